// Package keep decides which records a partition keeps, and explains that. It does no I/O and reads no clock.
package keep
