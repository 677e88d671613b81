//go:build race

package transport

import "syscall"

// Only these calls show the race detector which bytes they touch, and that a read comes after a write.
var sysRead, sysWrite = syscall.Read, syscall.Write
