package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pierrec/lz4/v4"
)

const (
	usualFlags = lz4Version1 | lz4Independent
	blocks64K  = 0x40
)

func word(n uint32) []byte { return binary.LittleEndian.AppendUint32(nil, n) }

// frameOf returns an LZ4 frame with a right checksum of its descriptor.
func frameOf(descriptor []byte, blocks ...[]byte) []byte {
	checksum := []byte{byte(xxh32(descriptor) >> 8)}
	return slices.Concat([]byte(lz4Magic), descriptor, checksum, slices.Concat(blocks...), word(lz4EndMark))
}

func uncompressedBlock(data []byte) []byte {
	return append(word(lz4Uncompressed|uint32(len(data))), data...)
}

func compressedBlock(data ...byte) []byte { return append(word(uint32(len(data))), data...) }

// zeros returns a compressed block of zeros, and their number. The block has a literal, a match of at most 18 bytes,
// and fewer than 15 last literals. With -1 of those, the block ends with the match.
func zeros(match, lastLiterals int) (block []byte, plainBytes int) {
	block = []byte{1<<4 | byte(match-lz4MinMatch), 0, 1, 0}
	if lastLiterals < 0 {
		return block, 1 + match
	}
	return slices.Concat(block, []byte{byte(lastLiterals << 4)}, make([]byte, lastLiterals)), 1 + match + lastLiterals
}

// fullBlock returns a compressed block of 64 KiB of zeros, whose last match begins margin bytes before the end.
func fullBlock(margin int) (block []byte, plainBytes int) {
	const size = 64 << 10
	end, endBytes := zeros(margin-lz4LastLiterals, lz4LastLiterals)
	rest := size - endBytes - 1 - lz4MinMatch - lz4LongLength
	longMatch := append(bytes.Repeat([]byte{255}, rest/255), byte(rest%255))
	return slices.Concat([]byte{1<<4 | lz4LongLength, 0, 1, 0}, longMatch, end), size
}

func libraryFrame(t *testing.T, data []byte, options ...lz4.Option) []byte {
	t.Helper()
	w := lz4.NewWriter(nil)
	must(w.Apply(options...))
	frame, err := writeAll(w, nil, data)
	if err != nil {
		t.Fatal(err)
	}
	return frame
}

type lz4Case struct {
	name     string
	frame    []byte
	refusal  string // The refusal contains this text. It is empty for a frame that is accepted.
	isStored bool   // isStored is true for a refused frame that a log or a backup may hold, and that Scan reads.
}

// lz4Cases returns a batch with a single record, and frames of that record.
func lz4Cases(t *testing.T) (Batch, []lz4Case) {
	builder := NewBuilder(None, MaxBatchBytes)
	builder.Append(1, nil, make([]byte, 65<<10), nil)
	batch := builder.Build()
	plain := []byte(batch[BatchHeaderSize:])
	head := uncompressedBlock(plain[:10<<10])
	tail := uncompressedBlock(plain[10<<10:])
	usual := []byte{usualFlags, blocks64K}
	good := frameOf(usual, head, tail)
	skippable := slices.Concat(word(0x184d2a50), word(1), []byte{0})
	allOptions := []lz4.Option{
		lz4.BlockSizeOption(lz4.Block64Kb), lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(plain))),
	}
	endingWith := func(block []byte, plainBytes int) []byte { // The record ends with zeros.
		before := plain[:len(plain)-plainBytes]
		half := len(before) / 2
		start := slices.Concat(uncompressedBlock(before[:half]), uncompressedBlock(before[half:]))
		return frameOf(usual, start, compressedBlock(block...))
	}
	wrongChecksum := slices.Clone(good)
	setLZ4Checksum(wrongChecksum, 0)
	return batch, []lz4Case{
		{"uncompressed blocks", good, "", false},
		{"the library's defaults", libraryFrame(t, plain), "", false},
		{"all options", libraryFrame(t, plain, allOptions...), "", false},
		{"blocks of 256 KiB", libraryFrame(t, plain, lz4.BlockSizeOption(lz4.Block256Kb)), "", false},
		{"blocks of 1 MiB", libraryFrame(t, plain, lz4.BlockSizeOption(lz4.Block1Mb)), "", false},
		{"an empty last block", frameOf(usual, head, tail, uncompressedBlock(nil)), "", false},
		{"an empty compressed last block", frameOf(usual, head, tail, compressedBlock(0)), "", false},
		{"five literals last", endingWith(zeros(8, 5)), "", false},
		{"a match 12 bytes before the limit", endingWith(fullBlock(12)), "", false},

		{"linked blocks", frameOf([]byte{lz4Version1, blocks64K}, head, tail), "linked", true},
		{"two frames", append(frameOf(usual, head), frameOf(usual, tail)...), "follow the first frame", true},
		{"an empty second frame", slices.Concat(good, frameOf(usual)), "follow the first frame", true},
		{"a skippable frame first", slices.Concat(skippable, good), "standard frame", true},
		{"a skippable frame last", slices.Concat(good, skippable), "follow the first frame", true},
		{"a legacy frame", libraryFrame(t, plain, lz4.LegacyOption(true)), "standard frame", true},
		{"an empty block inside", frameOf(usual, head, uncompressedBlock(nil), tail), "empty block", true},
		{"an empty compressed block first", frameOf(usual, compressedBlock(0), head, tail), "empty block", true},
		{"a match last", endingWith(zeros(8, -1)), "literals", true},
		{"four literals last", endingWith(zeros(8, 4)), "literals", true},
		{"a match 11 bytes before the limit", endingWith(fullBlock(11)), "literals", true},

		{"a trailing byte", slices.Concat(good, []byte{0}), "1 bytes follow", false},
		{"a dictionary", frameOf([]byte{usualFlags | 1, blocks64K, 1, 0, 0, 0}, head, tail), "dictionary", false},
		{"a reserved flag", frameOf([]byte{usualFlags | 2, blocks64K}, head, tail), "reserved", false},
		{"version 0", frameOf([]byte{lz4Independent, blocks64K}, head, tail), "reserved", false},
		{"a reserved size of blocks", frameOf([]byte{usualFlags, 0x30}, head, tail), "reserved", false},
		{"a block above the declared size", frameOf(usual, uncompressedBlock(plain)), "allows 65536", false},
		{"the checksum of format 0", wrongChecksum, "checksum", false},
		{"no end mark", good[:len(good)-lz4WordBytes], "cut off", false},
	}
}

func TestCheckLZ4(t *testing.T) {
	plain, cases := lz4Cases(t)
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			b := plain.withBody(LZ4, 1, c.frame)
			err := b.CheckLZ4()
			if c.refusal == "" && err != nil {
				t.Errorf("the batch is refused: %v", err)
			}
			isRefused := errors.Is(err, ErrInvalidRequest) && strings.Contains(err.Error(), c.refusal)
			if c.refusal != "" && !isRefused {
				t.Errorf("got %v, want a refusal with %q", err, c.refusal)
			}
			if err := b.Verify(); err != nil {
				t.Errorf("Verify: %v", err)
			}
			mustDecode := c.refusal == "" || c.isStored
			if _, err := collect(b); mustDecode && err != nil {
				t.Errorf("the records cannot be read: %v", err)
			}
		})
	}
}

func TestCheckLZ4_refusesEveryPartOfAFrame(t *testing.T) {
	plain := sample(t, None, 3)
	records := plain[BatchHeaderSize:]
	frame := libraryFrame(t, records, lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(records))))
	for size := range len(frame) {
		if plain.withBody(LZ4, 3, frame[:size]).CheckLZ4() == nil {
			t.Errorf("%d of %d bytes are accepted", size, len(frame))
		}
	}
}

// The node's own LZ4 batches pass the check too, whatever the place of the last match in a block.
func TestCheckLZ4_acceptsWhatTheBuilderMakes(t *testing.T) {
	for _, around := range []int{32, 64 << 10} {
		for size := around - 32; size < around+32; size++ {
			frame, err := compress(LZ4, nil, bytes.Repeat([]byte("abc"), size)[:size])
			if err := errors.Join(err, checkLZ4Frame(frame)); err != nil {
				t.Errorf("%d bytes: %v", size, err)
			}
		}
	}
}

// The messages of an old client are compressed again, so their frame needs no check.
func TestCheckLZ4_acceptsWhatOldClientsSend(t *testing.T) {
	for _, format := range []MessageFormat{MessagesV0, MessagesV1} {
		inner := appendMessage(nil, format, 0, 0, 1, nil, make([]byte, 4<<10))
		frame := frameOf([]byte{lz4Version1, blocks64K}, uncompressedBlock(inner))
		if format == MessagesV0 {
			setLZ4Checksum(frame, 0)
		}
		b, err := FromMessages(appendMessage(nil, format, 0, int8(LZ4), 1, nil, frame), MaxBatchBytes)
		if err != nil {
			t.Fatalf("format %d: %v", format, err)
		}
		if err := b.CheckLZ4(); err != nil || b.Codec() != LZ4 {
			t.Errorf("format %d: a batch in %v, and %v", format, b.Codec(), err)
		}
	}
}
