// Package keep decides which records a partition keeps, and explains that. It does no I/O and reads no clock.
//
//	decide.go      Decide, the one function that chooses a log start
//	automatic.go   the size limit that nodes choose, and how the owner's settings replace it
//	forecast.go    how long the limits and the disk last at today's rate
//	reach.go       the result in words
//	ops.go         the requests of edgectl and the page
package keep
