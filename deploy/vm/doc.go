// Package vm has no names, and stays so that a program which imports it still compiles.
//
// Deprecated: make try-kernels tries edged on emulated boards. See deploy/device.
package vm
