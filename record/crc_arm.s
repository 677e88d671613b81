#include "textflag.h"

// crc32cw r0, r0, rm: the assembler does not know it.
#define CRC32CW(m) WORD $(0xe1400240|m)

// func crcARMv8(state uint32, p *byte, blocks int) uint32
TEXT ·crcARMv8(SB), NOSPLIT, $0-16
	MOVW	state+0(FP), R0
	MOVW	p+4(FP), R1
	MOVW	blocks+8(FP), R2
block:
	// MOVM would need an aligned address.
	MOVW.P	4(R1), R3
	MOVW.P	4(R1), R4
	MOVW.P	4(R1), R5
	MOVW.P	4(R1), R6
	CRC32CW(3)
	CRC32CW(4)
	CRC32CW(5)
	CRC32CW(6)
	SUB.S	$1, R2
	BNE	block
	MOVW	R0, ret+12(FP)
	RET
