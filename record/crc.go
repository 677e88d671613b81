package record

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// CRC32C returns the checksum of b after the bytes whose checksum is sum, which is 0 for none.
func CRC32C(sum uint32, b []byte) uint32 {
	sum, b = crcBlocks(sum, b)
	return crc32.Update(sum, castagnoli, b)
}
