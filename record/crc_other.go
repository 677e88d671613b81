//go:build !arm

package record

// crcBlocks leaves all of b to package crc32, which knows the instructions of this processor.
func crcBlocks(sum uint32, b []byte) (uint32, []byte) { return sum, b }
