// Package security has no code. Its folders decide who may connect to a node, and what a caller may see.
//
//	nodes and TLS   trust/, certs/ (the inventory), pairing/ (the exchange), pairer/ (a node's part in the exchange)
//	users           users/, userbatch/ and userops/ (their requests), visible/ (filters answers)
//	the owner       lock/ (what the nodes require of other machines)
package security
