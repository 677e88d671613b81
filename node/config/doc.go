// Package config holds the settings of a node: it reads them from flags, variables and a file, checks them, and finds
// the address that other machines are given.
package config
