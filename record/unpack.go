package record

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/klauspost/compress/zstd"
)

// The memory in which Scan decompresses belongs to the process, as the memory limit does. Batches of up to smallBatch
// bytes are decompressed whole, smallScans at a time, and never wait for a larger one. Larger batches are streamed one
// at a time, because the window of a decoder or a block of Snappy can take up to MaxDecompressed.
const (
	smallBatch   = 1 << 20
	smallScans   = 4
	streamBuffer = 64 << 10
	// openStreams is how many streams stay open between scans. Only the first may hold more than lightStream bytes.
	openStreams = 3
	lightStream = 3 << 20
)

var small struct {
	next  atomic.Uint32
	slots [smallScans]sync.Mutex
}

var (
	smallBuffers = sync.Pool{New: func() any { return new([smallBatch]byte) }}
	smallZstd    = sync.Pool{New: func() any { return newZstdReader(zstd.WithDecodeAllCapLimit(true)) }}
)

// scanSmall scans a compressed batch in one buffer. It reports false, and has yielded nothing, if the batch does not
// fit or does not decompress.
func (b Batch) scanSmall(o ScanOptions, yield func(Scanned, error) bool) bool {
	slot := &small.slots[small.next.Add(1)%smallScans]
	slot.Lock()
	defer slot.Unlock()
	return b.scanBuffer(o, yield)
}

// scanBuffer is scanSmall without a slot.
func (b Batch) scanBuffer(o ScanOptions, yield func(Scanned, error) bool) bool {
	if len(b) <= tinyBatch/4 {
		buf := tinyBuffers.Get().(*[tinyBatch]byte)
		defer tinyBuffers.Put(buf)
		if b.scanIn(buf[:], o, yield) {
			return true
		}
	}
	buf := smallBuffers.Get().(*[smallBatch]byte)
	defer smallBuffers.Put(buf)
	return b.scanIn(buf[:], o, yield)
}

// scanIn scans a batch if it decompresses into buf.
func (b Batch) scanIn(buf []byte, o ScanOptions, yield func(Scanned, error) bool) bool {
	size := min(int64(len(buf)), o.MaxExpanded)
	plain, err := decompressInto(buf[:size:size], b.Codec(), b[BatchHeaderSize:])
	if err == nil {
		s := scanner{batch: b, plain: plain, previous: -1}
		s.run(o, yield)
	}
	return err == nil
}

// decompressInto returns errTooLong if buf may be too small. With another error, plain is what came out before it.
func decompressInto(buf []byte, c Codec, src []byte) (plain []byte, err error) {
	if c == Zstd {
		z := smallZstd.Get().(*zstd.Decoder)
		defer smallZstd.Put(z)
		plain, err := z.DecodeAll(narrowZstd(src, MaxDecompressed), buf[:0])
		if exceedsDecoder(err) || (err != nil && len(plain)+zstdBlock > len(buf)) {
			err = errTooLong
		}
		return plain, err
	}
	r, done, err := decompressor(c, src, len(buf))
	if err != nil {
		return nil, err
	}
	defer done()
	n := 0
	for n < len(buf) && err == nil {
		var more int
		more, err = r.Read(buf[n:])
		n += more
	}
	switch err {
	case io.EOF:
		return buf[:n], nil
	case nil:
		return nil, errTooLong
	}
	return buf[:n], err
}

// large holds the open streams. A stream stays open where its last scan stopped, because a reader returns for the next
// part, and decompressing from the start each time would take quadratic time. alive keeps the streams until the garbage
// collector has run twice.
var large struct {
	sync.Mutex
	last  weak.Pointer[largeScans]
	alive sync.Pool
}

type largeScans struct {
	all   [openStreams]largeScan
	scans uint64
}

type largeScan struct {
	scanner // its batch is a copy, nil if none is open
	zstd    *zstd.Decoder
	done    func()
	used    uint64 // largeScans.scans at its last scan; 0 if it is closed
}

func (b Batch) scanLarge(o ScanOptions, yield func(Scanned, error) bool) {
	large.Lock()
	defer large.Unlock()
	wide := false
	b.scanStreams(o, func(r Scanned, err error) bool {
		if wide = errors.Is(err, errWindow) && !o.narrow && wideFits(); wide {
			return false
		}
		o.From = r.Offset + 1
		return yield(r, err)
	})
	if wide { // this stream does not stay open: it holds too much
		new(largeScan).once(b, wideWindow, o, yield)
	}
}

// once scans a batch from its start, and closes the stream.
func (s *largeScan) once(b Batch, window uint64, o ScanOptions, yield func(Scanned, error) bool) {
	defer s.close()
	if err := s.open(b, window); err != nil {
		yield(Scanned{}, err)
		return
	}
	s.run(o, yield)
}

// scanStreams scans a batch in one of the open streams. The caller holds the lock of large.
func (b Batch) scanStreams(o ScanOptions, yield func(Scanned, error) bool) {
	streams := large.last.Value()
	if streams == nil {
		streams = new(largeScans)
		large.last = weak.Make(streams)
	}
	large.alive.Get() // so that the pool does not grow
	defer large.alive.Put(streams)
	s := streams.nearest(b, o.From)
	if s == nil {
		s = streams.oldest(b)
		if err := s.open(b, MaxDecompressed); err != nil {
			yield(Scanned{}, err)
			return
		}
	}
	streams.scans++
	if s.used = streams.scans; !s.run(o, yield) {
		s.close()
	}
}

// nearest returns the open stream of a batch that stands closest before an offset, nil if there is none.
func (l *largeScans) nearest(b Batch, from Offset) (best *largeScan) {
	for i := range l.all {
		s := &l.all[i]
		if from > b.BaseOffset()+Offset(s.previous) && (best == nil || s.previous > best.previous) && bytes.Equal(s.batch, b) {
			best = s
		}
	}
	return best
}

// oldest returns the least recently used stream that may take a batch.
func (l *largeScans) oldest(b Batch) *largeScan {
	best := &l.all[0]
	if streamMemory(b) > lightStream {
		return best
	}
	for i := range l.all {
		if l.all[i].used < best.used {
			best = &l.all[i]
		}
	}
	return best
}

func (s *largeScan) open(b Batch, window uint64) (err error) {
	s.close()
	b = bytes.Clone(b)
	var r io.Reader
	var z *zstdStream
	if b.Codec() == Zstd {
		if s.zstd == nil {
			s.zstd = newZstdReader(zstd.WithDecoderMaxMemory(window))
		}
		src := b[BatchHeaderSize:]
		z = &zstdStream{decoder: s.zstd, window: window, narrowed: zstdWindowOf(src) > window}
		r, err = z, s.zstd.Reset(bytes.NewReader(narrowZstd(src, window)))
	} else {
		r, s.done, err = decompressor(b.Codec(), b[BatchHeaderSize:], MaxDecompressed)
	}
	if err != nil {
		return corrupt("decompressing %d bytes of %v: %v", len(b)-BatchHeaderSize, b.Codec(), err)
	}
	s.scanner = scanner{batch: b, stream: bufio.NewReaderSize(r, streamBuffer), window: z, previous: -1}
	return nil
}

// close ends the stream. The Zstandard decoder stays, so that the next batch needs no second window.
func (s *largeScan) close() {
	if s.done != nil {
		s.done()
	}
	s.scanner, s.done, s.used = scanner{}, nil, 0
}

// zstdBlock is the most that one block of Zstandard expands to.
const zstdBlock = 128 << 10

// zstdStream distinguishes a window that is too large from damage.
type zstdStream struct {
	decoder     *zstd.Decoder
	window, out uint64 // bytes
	narrowed    bool   // the frame declares a larger window
	tooFar      bool   // the window explains the error of Read
}

func (z *zstdStream) Read(p []byte) (int, error) {
	n, err := z.decoder.Read(p)
	z.out += uint64(n)
	if err != nil && err != io.EOF {
		z.tooFar = z.tooFar || exceedsDecoder(err) || (z.narrowed && z.out+zstdBlock > z.window)
	}
	return n, err
}

func exceedsDecoder(err error) bool {
	return errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded)
}
