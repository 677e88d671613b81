package record

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"runtime/debug"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// The header of a Zstandard frame has a magic number, a descriptor, and then the window unless it is a single segment.
const (
	zstdDescriptor    = 4
	zstdSingleSegment = 1 << 5
)

// wideWindow is the window of level 22, and the largest that Kafka's clients read by default.
const wideWindow = 128 << 20

// wideFits reports whether the memory limit of the process has room for wideWindow.
func wideFits() bool { return debug.SetMemoryLimit(-1) >= 4*wideWindow }

// CheckWindow returns ErrTooLarge for a batch that refers further back than every reader can follow. It decompresses
// only a batch that declares such a window.
func (b Batch) CheckWindow() error {
	src := b[BatchHeaderSize:]
	if b.Codec() != Zstd || (zstdWindowOf(src) <= MaxDecompressed && oneZstdFrame(src)) {
		return nil
	}
	for _, err := range b.Scan(ScanOptions{From: math.MaxInt64, narrow: true}) {
		if errors.Is(err, ErrLimit) {
			return TooLargeToRead(err)
		}
	}
	return nil
}

// TooLargeToRead turns the ErrLimit of a Scan into the ErrTooLarge that a producer gets. Other errors stay.
func TooLargeToRead(err error) error {
	if !errors.Is(err, ErrLimit) {
		return err
	}
	return &Error{Code: ErrTooLarge.Code, Message: fmt.Sprintf("%v; send smaller batches", err)}
}

// zstdWindowOf returns the window that the first frame of src declares, 0 if its header does not parse.
func zstdWindowOf(src []byte) uint64 {
	var h zstd.Header
	switch {
	case h.Decode(src) != nil:
		return 0
	case h.SingleSegment:
		return h.FrameContentSize
	}
	return h.WindowSize
}

// narrowZstd returns src, or a copy that declares a window, a power of two, if src declares a larger one. Levels 21 and
// 22 do that for every batch, however small. The plain bytes are the same. A frame that really refers further back
// fails there.
func narrowZstd(src []byte, window uint64) []byte {
	if zstdWindowOf(src) <= window {
		return src
	}
	descriptor, rest := src[zstdDescriptor], src[zstdDescriptor+1:]
	if descriptor&zstdSingleSegment == 0 {
		rest = rest[1:]
	}
	return slices.Concat(src[:zstdDescriptor],
		[]byte{descriptor &^ zstdSingleSegment, byte(bits.TrailingZeros64(window)-10) << 3}, rest)
}

// oneZstdFrame reports whether src ends with its first frame.
func oneZstdFrame(src []byte) bool {
	const blockHeader, repeatedByte, checksum = 3, 1, 4
	var h zstd.Header
	if h.Decode(src) != nil || h.Skippable {
		return false
	}
	for at := h.HeaderSize; at+blockHeader <= len(src); {
		block := int(src[at]) | int(src[at+1])<<8 | int(src[at+2])<<16
		size := block >> 3
		if block>>1&3 == repeatedByte {
			size = 1
		}
		if at += blockHeader + size; block&1 != 0 { // the last one
			return len(src)-at <= checksum
		}
	}
	return false
}

// streamMemory estimates the bytes that an open stream of a compressed batch holds.
func streamMemory(b Batch) uint64 {
	const lz4BlockDescriptor = 5
	size, src := uint64(len(b)), b[BatchHeaderSize:]
	switch c := b.Codec(); {
	case c == Gzip:
		return size
	case c == Zstd && oneZstdFrame(src):
		return size + min(zstdWindowOf(src), MaxDecompressed)
	case c == LZ4 && len(src) > lz4BlockDescriptor:
		return size + 2<<(8+2*(src[lz4BlockDescriptor]>>4&7)) // a block, compressed and plain
	}
	return size + MaxDecompressed // Snappy declares no window, and each frame of Zstandard has its own
}
