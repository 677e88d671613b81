package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// An LZ4 frame has a magic number, a descriptor with a checksum, blocks behind their lengths, and an end mark. The
// descriptor begins with a byte of flags and a byte for the size of the blocks. Numbers are little-endian.
const (
	lz4Magic = "\x04\x22\x4d\x18"

	lz4ContentChecksum = 1 << 2
	lz4ContentSize     = 1 << 3
	lz4BlockChecksums  = 1 << 4
	lz4Independent     = 1 << 5
	lz4Version1        = 1 << 6
	lz4Options         = lz4ContentChecksum | lz4ContentSize | lz4BlockChecksums

	lz4EndMark      = 0
	lz4Uncompressed = 1 << 31 // This bit of a block's length marks a block that is stored as it is.

	lz4WordBytes        = 4 // A block's length takes a word, and so does a checksum of a block or of the content.
	lz4ContentSizeBytes = 8
)

// lz4BlockLimits has the largest size of a block in bytes, for each valid second byte of a descriptor.
var lz4BlockLimits = map[byte]uint32{0x40: 64 << 10, 0x50: 256 << 10, 0x60: 1 << 20, 0x70: 4 << 20}

var errLZ4CutOff = errors.New("the frame is cut off")

// LZ4Error is in the error of CheckLZ4, beside ErrInvalidRequest.
type LZ4Error struct {
	// Fault says what is wrong with the frame.
	Fault error
}

func (e *LZ4Error) Error() string {
	return fmt.Sprintf("Kafka's clients cannot read this lz4 batch: %v; send one frame of independent blocks", e.Fault)
}

// CheckLZ4 returns ErrInvalidRequest for an LZ4 batch that is not exactly one frame of independent blocks. The format
// allows more, and Records and Scan read more, but Kafka's clients do not. So the check is for a batch that a client
// brings, and not for a stored batch. The check does not decompress.
func (b Batch) CheckLZ4() error {
	if b.Codec() != LZ4 {
		return nil
	}
	if err := checkLZ4Frame(b[BatchHeaderSize:]); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidRequest, &LZ4Error{Fault: err})
	}
	return nil
}

func checkLZ4Frame(frame []byte) error {
	c := cursor{b: frame}
	flags, blockLimit, err := c.lz4Header()
	if err != nil {
		return err
	}
	if err := c.skipLZ4Blocks(flags, blockLimit); err != nil {
		return err
	}
	if flags&lz4ContentChecksum != 0 {
		c.take(lz4WordBytes)
	}
	if c.bad {
		return errLZ4CutOff
	}
	if len(c.b) > 0 { // The Java client ignores these bytes, even if they hold records, and librdkafka fails at them.
		return fmt.Errorf("%d bytes follow the first frame", len(c.b))
	}
	return nil
}

// lz4Header reads a frame up to its first block.
func (c *cursor) lz4Header() (flags byte, blockLimit uint32, err error) {
	if string(c.take(int32(len(lz4Magic)))) != lz4Magic {
		return 0, 0, errors.New("the batch does not begin with a standard frame")
	}
	descriptor := c.b
	fixed := c.take(2)
	if c.bad {
		return 0, 0, errLZ4CutOff
	}
	flags = fixed[0]
	if flags&lz4Independent == 0 {
		return 0, 0, errors.New("the blocks are linked")
	}
	blockLimit, isKnownSize := lz4BlockLimits[fixed[1]]
	hasKnownFlags := flags&^lz4Options == lz4Version1|lz4Independent
	if !isKnownSize || !hasKnownFlags {
		return 0, 0, fmt.Errorf("the descriptor %x asks for a dictionary or has a reserved value", fixed)
	}
	if flags&lz4ContentSize != 0 {
		c.take(lz4ContentSizeBytes)
	}
	descriptor = descriptor[:len(descriptor)-len(c.b)]
	checksum := c.take(1)
	if c.bad {
		return 0, 0, errLZ4CutOff
	}
	if checksum[0] != byte(xxh32(descriptor)>>8) {
		return 0, 0, errors.New("the checksum of the descriptor is wrong")
	}
	return flags, blockLimit, nil
}

// skipLZ4Blocks passes over the blocks of a frame and its end mark.
func (c *cursor) skipLZ4Blocks(flags byte, blockLimit uint32) error {
	// The Java client can take an empty block for the end. As the last block it does no harm.
	hasSeenEmpty := false
	for {
		word := c.take(lz4WordBytes)
		if c.bad {
			return errLZ4CutOff
		}
		length := binary.LittleEndian.Uint32(word)
		if length == lz4EndMark {
			return nil
		}
		size := length &^ lz4Uncompressed
		if size > blockLimit {
			return fmt.Errorf("a block has %d bytes, and the descriptor allows %d", size, blockLimit)
		}
		const emptyCompressed = 1 // Such a block is a single token, without literals.
		isEmpty := size == 0 || length == emptyCompressed
		if hasSeenEmpty && !isEmpty {
			return errors.New("data follows an empty block")
		}
		hasSeenEmpty = isEmpty
		block := c.take(int32(size))
		isCompressed := length&lz4Uncompressed == 0
		if isCompressed && !c.bad && !lz4BlockEndsRight(block, blockLimit) {
			return errors.New("a block does not end with the literals that the format requires")
		}
		if flags&lz4BlockChecksums != 0 {
			c.take(lz4WordBytes)
		}
	}
}

// A compressed block is a row of sequences. A sequence has a token with two lengths, literal bytes, and a match, which
// repeats earlier bytes. The last sequence has no match.
const (
	lz4LongLength  = 15 // This length in a token continues in further bytes.
	lz4OffsetBytes = 2
	lz4MinMatch    = 4

	lz4LastLiterals = 5  // At least this many literals follow the last match.
	lz4MatchMargin  = 12 // A match begins at least this many bytes before the limit of a block.
)

// lz4BlockEndsRight reports whether a compressed block keeps the format's rules for its end. The library of the Java
// client and of librdkafka insists on those rules, and the library of this package does not.
func lz4BlockEndsRight(block []byte, blockLimit uint32) bool {
	plainBytes := 0
	for at := 0; at < len(block); {
		token := block[at]
		literals, literalsAt := lz4Length(block, at+1, token>>4)
		at = literalsAt + literals
		if at == len(block) {
			hasMatch := plainBytes > 0
			return !hasMatch || literals >= lz4LastLiterals
		}
		plainBytes += literals
		if plainBytes > int(blockLimit)-lz4MatchMargin {
			return false
		}
		match, next := lz4Length(block, at+lz4OffsetBytes, token&lz4LongLength)
		plainBytes += lz4MinMatch + match
		at = next
	}
	return false
}

// lz4Length completes a length of a token with the bytes from a position on, and returns the position behind them. A
// block has at most 4 MiB, so its lengths add up to less than 1<<31.
func lz4Length(block []byte, at int, inToken byte) (length, next int) {
	length = int(inToken)
	continues := inToken == lz4LongLength
	for continues && at < len(block) {
		length += int(block[at])
		continues = block[at] == math.MaxUint8
		at++
	}
	return length, at
}
