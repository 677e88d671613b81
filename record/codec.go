package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is how the records of a batch are compressed. The numbers are Kafka's.
type Codec int8

// All codecs there are. Snappy is written in the xerial framing, as Java clients do,
// and read with and without it; LZ4 is the frame format.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

func (c Codec) String() string {
	switch c {
	case None:
		return "none"
	case Gzip:
		return "gzip"
	case Snappy:
		return "snappy"
	case LZ4:
		return "lz4"
	case Zstd:
		return "zstd"
	}
	return fmt.Sprintf("codec %d", int8(c))
}

// CodecNamed returns the codec whose String is name, and None if there is no such codec.
func CodecNamed(name string) Codec {
	for c := Zstd; c > None; c-- {
		if c.String() == name {
			return c
		}
	}
	return None
}

func (c Codec) known() bool { return c >= None && c <= Zstd }

// MaxDecompressed bounds in bytes what Records decompresses of one batch. A few KiB from an untrusted client can expand
// to gigabytes. Scan reads larger batches.
const MaxDecompressed = 32 << 20

var (
	errTooLong = fmt.Errorf("more than %d bytes come out", MaxDecompressed)
	errWindow  = limitError("its zstd window is larger than 32 MiB; compress at level 20 or below, without long-distance matching")
)

// Encoders and decoders hold up to several MiB of tables each. They are pooled, and the garbage collector frees them
// when a node is idle. None of them has goroutines.
var (
	gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	lz4Writers  = sync.Pool{New: func() any { return newLZ4Writer() }}
	lz4Readers  = sync.Pool{New: func() any { return lz4.NewReader(nil) }}
	zstdWriters = sync.Pool{New: func() any { return newZstdWriter() }}
	zstdReaders = sync.Pool{New: func() any { return newZstdReader() }}
)

// newLZ4Writer uses small blocks to keep memory low, and no checksum: the batch has its CRC.
func newLZ4Writer() *lz4.Writer {
	w := lz4.NewWriter(nil)
	must(w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)))
	return w
}

// zstdWindow is the encoder's window size. A larger one costs memory, and gains little on batches of a few MiB.
const zstdWindow = 1 << 20

func newZstdWriter() *zstd.Encoder {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true),
		zstd.WithWindowSize(zstdWindow), zstd.WithEncoderCRC(false))
	must(err)
	return w
}

// newZstdReader accepts no window above MaxDecompressed either, which is that of level 20:
// the library has one limit for both.
func newZstdReader(more ...zstd.DOption) *zstd.Decoder {
	r, err := zstd.NewReader(nil, append([]zstd.DOption{zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxMemory(MaxDecompressed)}, more...)...)
	must(err)
	return r
}

// must panics on an error from constant options, which is a programming error.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// compress appends src in the codec's format to dst, which has to be empty.
func compress(c Codec, dst, src []byte) ([]byte, error) {
	switch c {
	case Gzip:
		if len(src) < tinyBatch { // one block needs none of the megabyte of tables
			w, err := gzip.NewWriterLevel(nil, gzip.StatelessCompression)
			must(err)
			return writeAll(w, dst, src)
		}
		w := gzipWriters.Get().(*gzip.Writer)
		defer gzipWriters.Put(w)
		return writeAll(w, dst, src)
	case Snappy:
		return xerial.Encode(dst, src), nil
	case LZ4:
		w := lz4Writers.Get().(*lz4.Writer)
		defer lz4Writers.Put(w)
		return writeAll(w, dst, src)
	case Zstd:
		w := zstdWriters.Get().(*zstd.Encoder)
		defer zstdWriters.Put(w)
		return w.EncodeAll(src, dst), nil
	}
	return nil, fmt.Errorf("unknown compression codec %d", int8(c))
}

func writeAll(w interface {
	io.WriteCloser
	Reset(io.Writer)
}, dst, src []byte) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	w.Reset(out)
	if _, err := w.Write(src); err != nil {
		return nil, err
	}
	err := w.Close()
	w.Reset(nil) // the pool must not keep the buffer
	return out.Bytes(), err
}

// decompress returns the plain bytes in memory of their own, at most MaxDecompressed.
// Memory grows with what really comes out, never with what a header claims.
func decompress(c Codec, src []byte) ([]byte, error) {
	if len(src) > MaxDecompressed {
		return nil, errTooLong
	}
	switch c {
	case Gzip, LZ4:
		r, done, err := decompressor(c, src, MaxDecompressed)
		if err != nil {
			return nil, err
		}
		defer done()
		return readAll(r, len(src))
	case Snappy:
		return decompressSnappy(src, MaxDecompressed)
	case Zstd:
		r := zstdReaders.Get().(*zstd.Decoder)
		defer zstdReaders.Put(r)
		out, err := r.DecodeAll(src, nil)
		switch {
		case errors.Is(err, zstd.ErrDecoderSizeExceeded):
			err = errTooLong
		case errors.Is(err, zstd.ErrWindowSizeExceeded):
			err = errWindow
		}
		return out, err
	}
	return nil, fmt.Errorf("unknown compression codec %d", int8(c))
}

// decompressor returns a reader of the plain bytes of src, which holds little more than it is asked for. done gives
// the reader back; it must be called once, unless there is an error. Snappy holds at most about limit bytes.
func decompressor(c Codec, src []byte, limit int) (r io.Reader, done func(), err error) {
	in := bytes.NewReader(src)
	switch c {
	case Gzip:
		z := gzipReaders.Get().(*gzip.Reader)
		done = func() { in.Reset(nil); gzipReaders.Put(z) } // the pool must not keep src
		if err := z.Reset(in); err != nil {
			done()
			return nil, nil, err
		}
		return z, done, nil
	case Snappy:
		return newSnappyReader(src, limit), func() {}, nil
	case LZ4:
		l := lz4Readers.Get().(*lz4.Reader)
		l.Reset(in)
		return l, func() { in.Reset(nil); lz4Readers.Put(l) }, nil
	}
	return nil, nil, fmt.Errorf("%v cannot be read in parts", c)
}

// firstGuess is how many times larger than its input a buffer for plain bytes starts.
const firstGuess = 4

func readAll(r io.Reader, compressed int) ([]byte, error) {
	out := bytes.NewBuffer(make([]byte, 0, firstGuess*compressed+bytes.MinRead))
	n, err := out.ReadFrom(io.LimitReader(r, MaxDecompressed+1))
	if err == nil && n > MaxDecompressed {
		err = errTooLong
	}
	return out.Bytes(), err
}

// snappyMaxRatio bounds Snappy's expansion: its densest element turns 3 bytes into 64. A larger declared length is
// invalid, and gets no memory.
const snappyMaxRatio = 22

// decompressSnappy returns at most limit bytes. It does not trust the length in front of the data. The buffer grows from
// a guess until it is larger than the format could fill from so few bytes.
func decompressSnappy(src []byte, limit int) ([]byte, error) {
	most := min(snappyMaxRatio*len(src), limit)
	for size := firstGuess * len(src); ; size *= 2 {
		size = min(size, most)
		out, err := xerial.DecodeCapped(make([]byte, 0, size), src)
		switch {
		case !errors.Is(err, xerial.ErrDstTooSmall):
			return out, err
		case size == limit:
			return nil, errTooLong
		case size == most:
			return nil, xerial.ErrMalformed
		}
	}
}

// The xerial framing of Snappy: a header of which only the first bytes matter, then blocks, each behind its length.
const (
	xerialMagic  = "\x82SNAPPY\x00"
	xerialHeader = 16
)

// snappyReader decompresses one block at a time. Without the framing there is only one.
type snappyReader struct {
	src    []byte
	framed bool
	limit  int // bytes that one block may give
	plain  []byte
	large  *snappyStream // instead of plain, for a large block
}

func newSnappyReader(src []byte, limit int) *snappyReader {
	if len(src) >= xerialHeader && string(src[:len(xerialMagic)]) == xerialMagic {
		return &snappyReader{src: src[xerialHeader:], framed: true, limit: limit}
	}
	return &snappyReader{src: src, limit: limit}
}

func (r *snappyReader) Read(p []byte) (int, error) {
	for len(r.plain) == 0 {
		if r.large != nil {
			if n, err := r.large.Read(p); err == nil {
				return n, nil
			}
			r.large = nil // it has ended
		}
		if len(r.src) == 0 {
			return 0, io.EOF
		}
		block := r.src
		if r.framed {
			if len(block) < 4 || int64(binary.BigEndian.Uint32(block)) > int64(len(block)-4) {
				return 0, xerial.ErrMalformed
			}
			block = block[4 : 4+binary.BigEndian.Uint32(block)]
			r.src = r.src[4:]
		}
		r.src = r.src[len(block):]
		if r.large = newSnappyStream(block, r.limit); r.large != nil {
			continue
		}
		if out, err := xerial.DecodeCapped(p[:0:min(len(p), r.limit)], block); err == nil && len(out) > 0 {
			return copy(p, out), nil // a block that fits needs no buffer of its own
		}
		var err error
		if r.plain, err = decompressSnappy(block, r.limit); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.plain)
	r.plain = r.plain[n:]
	return n, nil
}
