package record

import "golang.org/x/sys/cpu"

// crcBlock is how many bytes crcARMv8 takes at a time.
const crcBlock = 16

// crcBlocks adds the whole blocks of b to sum and returns the rest, if the processor has instructions for that. A Pi 3 or
// later has them under a 32-bit system too, where package crc32 does not use them.
func crcBlocks(sum uint32, b []byte) (uint32, []byte) {
	blocks := len(b) / crcBlock
	if blocks == 0 || !cpu.ARM.HasCRC32 {
		return sum, b
	}
	return ^crcARMv8(^sum, &b[0], blocks), b[blocks*crcBlock:]
}

// crcARMv8 needs at least one block. p may have any alignment.
//
//go:noescape
func crcARMv8(state uint32, p *byte, blocks int) uint32
