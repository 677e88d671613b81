// Package memory divides the memory budget of a node among its caches, queues and buffers.
package memory
