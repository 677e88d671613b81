// Package board describes the device that a node runs on: its memory budget, disk, card wear and clock. It also holds
// the event log.
package board
