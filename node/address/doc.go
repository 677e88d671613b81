// Package address says where a node is found, and whether clients should come to it.
//
//	the advertised address   advertise*.go, check.go, machine.go
//	the shared address       shared_*.go (the node's side of a lease)
//	whether the node serves  verdict.go
//	the routes of clients    client_routes.go
//	the node's listeners     listener.go
package address
