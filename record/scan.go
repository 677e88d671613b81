package record

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
)

const (
	// maxStreamed bounds what Scan decompresses of one batch, and so its time.
	maxStreamed = 1 << 30
	// headerCost is the memory of a Header beside its bytes.
	headerCost = 48
	// maxRecordHead is the most that attributes, timestamp and offset of a record take.
	maxRecordHead = 1 + 2*binary.MaxVarintLen64
)

// ScanOptions say which records Scan returns.
type ScanOptions struct {
	// From is the first offset.
	From Offset
	// MaxRecord bounds the memory of one record, in bytes. A record that takes more is Omitted. The bytes of an
	// uncompressed record take none.
	MaxRecord int
	// MaxExpanded bounds the bytes that the batch may decompress to. 0: 1 GiB.
	MaxExpanded int64
	// Repack gives each Omitted record its Repacked.
	Repack bool
	// Cut, if above 0, keeps so many bytes of the value of a record that is too large to decompress. The record is then
	// Omitted only if its key or its headers take more than Cut. Cut needs a MaxRecord of 1 MiB or more, and no Repack.
	Cut int

	alone  bool // see ScanAlone
	narrow bool // no window beyond MaxDecompressed, whatever the memory limit
}

// Scanned is a record that Scan has found.
type Scanned struct {
	Record
	// Size is the memory of a copy of its key, value and headers, in bytes.
	Size int64
	// Omitted means that the record is larger than MaxRecord. It has its offset and timestamp, and an empty key unless
	// the key is null.
	Omitted bool
	// CutBytes counts the bytes that ScanOptions.Cut has taken off the end of the value.
	CutBytes int64
	// Repacked is nil unless the record is Omitted and the options ask for it.
	Repacked *Repacked
}

// Scan goes through the records as Records does, in bounded memory. A compressed batch is read as a stream, and the
// bytes of its records are valid only until the next one. Few such scans run at a time in a process, so the body of the
// loop must neither block nor scan. A scan that goes on where the last one stopped does not decompress the batch from
// its start. ErrLimit, unlike ErrCorrupt, means that the batch may be valid: it expands too far, or its window is too
// large.
func (b Batch) Scan(o ScanOptions) iter.Seq2[Scanned, error] {
	o.MaxExpanded = cmp.Or(o.MaxExpanded, maxStreamed)
	return func(yield func(Scanned, error) bool) {
		switch err := b.verifyFrame(); {
		case err != nil:
			yield(Scanned{}, err)
		case b.IsLost():
			yield(Scanned{}, errLost)
		case b.Count() <= 0:
			yield(Scanned{}, corrupt("its record count is %d", b.Count()))
		case b.Codec() == None:
			s := scanner{batch: b, plain: b[BatchHeaderSize:], previous: -1}
			s.run(o, yield)
		case o.alone:
			b.scanAlone(o, yield)
		case !b.scanSmall(o, yield):
			b.scanLarge(o, yield)
		}
	}
}

// scanner is a position in the records of a batch. They are in plain, or come from stream.
type scanner struct {
	batch    Batch
	plain    []byte
	stream   *bufio.Reader
	window   *zstdStream // the source of stream, if that is Zstandard
	expanded int64       // bytes taken from the stream
	index    int32       // of the next record
	previous int32       // offset delta of the last one
}

// run yields records. It reports whether yield stopped it, so that it can go on.
func (s *scanner) run(o ScanOptions, yield func(Scanned, error) bool) (paused bool) {
	b := s.batch
	s.skipTo(o.From)
	for count := b.Count(); s.index < count; {
		rec, err := s.next(o)
		if s.index++; err != nil {
			yield(Scanned{}, s.failure(err))
			return false
		}
		delta := int32(rec.Offset - b.BaseOffset())
		if delta <= s.previous || delta > b.LastOffsetDelta() {
			yield(Scanned{}, corrupt("record %d of %d has offset delta %d after %d, the last allowed is %d",
				s.index, count, delta, s.previous, b.LastOffsetDelta()))
			return false
		}
		if s.previous = delta; rec.Offset >= o.From && !yield(rec, nil) {
			return s.index < count
		}
	}
	more := len(s.plain) > 0
	if s.stream != nil {
		_, err := s.stream.ReadByte()
		more = err != io.EOF
	}
	if more && s.window != nil && s.window.tooFar {
		yield(Scanned{}, s.failure(errWindow))
	} else if more {
		yield(Scanned{}, corrupt("it does not end after its %d records", b.Count()))
	}
	return false
}

// skipTo passes over valid records in memory that lie before an offset, without building them. It stops before an invalid
// one, which run reports.
func (s *scanner) skipTo(from Offset) {
	base, last := s.batch.BaseOffset(), s.batch.LastOffsetDelta()
	for count := s.batch.Count(); s.index < count && base+Offset(s.previous)+1 < from; s.index++ {
		rest := cursor{b: s.plain}
		c := cursor{b: rest.take(rest.varint())}
		c.take(1)   // attributes
		c.varlong() // timestamp
		delta := c.varint()
		c.nullable() // key
		c.nullable() // value
		if _, ok := c.skipHeaders(); !ok || delta <= s.previous || delta > last || base+Offset(delta) >= from {
			return
		}
		s.plain, s.previous = rest.b, delta
	}
}

// skipHeaders passes over the headers of a record. ok reports whether the record is valid and ends with them.
func (c *cursor) skipHeaders() (count int32, ok bool) {
	count = c.varint()
	for i := int32(0); i < count && !c.bad; i++ {
		c.take(c.varint())
		c.nullable()
	}
	return count, !c.bad && count >= 0 && len(c.b) == 0
}

// limitError names the limit that a possibly valid batch exceeds.
type limitError string

func (e limitError) Error() string { return string(e) }

// failure returns the error of Scan for a record that could not be read.
func (s *scanner) failure(err error) error {
	if s.window != nil && s.window.tooFar {
		err = errWindow
	}
	if limit := limitError(""); errors.As(err, &limit) {
		return fmt.Errorf("%w: record %d of %d: %w", errScanLimit, s.index, s.batch.Count(), limit)
	}
	return corrupt("record %d of %d: %v", s.index, s.batch.Count(), err)
}

var (
	errScanLimit = &Error{Code: ErrLimit.Code, Message: "the batch is too large to decompress"}
	errRecord    = errors.New("it does not parse")
	errLost      = corrupt("its records were damaged on the disk, and no replica has them")
)

func (s *scanner) next(o ScanOptions) (Scanned, error) {
	if s.stream == nil {
		c := cursor{b: s.plain}
		raw := c.take(c.varint())
		s.plain = c.b
		return s.parse(raw, o)
	}
	size, err := binary.ReadVarint(s.stream)
	switch {
	case err != nil:
		return Scanned{}, err
	case size < 0 || size > math.MaxInt32:
		return Scanned{}, errRecord
	}
	if s.expanded += size + 1; s.expanded > o.MaxExpanded {
		return Scanned{}, limitError(fmt.Sprintf("more than %d bytes come out", o.MaxExpanded))
	}
	if size > int64(s.stream.Size()) {
		return s.nextLarge(int(size), o)
	}
	raw, err := s.stream.Peek(int(size))
	if err == nil {
		_, err = s.stream.Discard(len(raw))
	}
	if err != nil {
		return Scanned{}, err
	}
	return s.parse(raw, o)
}

// head reads the fields before the key.
func (s *scanner) head(c *cursor) (rec Scanned) {
	c.take(1) // attributes: no bit is in use
	rec.Timestamp = s.batch.BaseTimestamp() + c.varlong()
	rec.Offset = s.batch.BaseOffset() + Offset(c.varint())
	if s.batch.LogAppendTime() {
		rec.Timestamp = s.batch.MaxTimestamp()
	}
	return rec
}

// parse reads a record that is in memory. It allocates the headers only if the record is wanted.
func (s *scanner) parse(raw []byte, o ScanOptions) (Scanned, error) {
	c := cursor{b: raw}
	rec := s.head(&c)
	rec.Key, rec.Value = c.nullable(), c.nullable()
	headers := c
	count, ok := c.skipHeaders()
	if !ok {
		return Scanned{}, errRecord
	}
	needs := int64(count) * headerCost
	if rec.Size = needs + int64(len(raw)); s.batch.Codec() != None {
		needs = rec.Size
	}
	if rec.Omitted = needs > int64(o.MaxRecord); rec.Omitted && o.Repack && rec.Offset >= o.From {
		return s.repack(bufio.NewReader(bytes.NewReader(raw)), len(raw))
	} else if rec.Omitted {
		rec.Key, rec.Value = rec.Key[:0:0], nil
	} else if rec.Offset >= o.From {
		rec.Headers = headers.headers()
	}
	return rec, nil
}

// nextLarge reads a record that is larger than the buffer of the stream. One that is not wanted is checked as it passes.
func (s *scanner) nextLarge(size int, o ScanOptions) (Scanned, error) {
	first, err := s.stream.Peek(maxRecordHead)
	if err != nil {
		return Scanned{}, err
	}
	c := cursor{b: first}
	rec := s.head(&c)
	if rec.Offset >= o.From && size <= o.MaxRecord {
		raw := make([]byte, size)
		if _, err := io.ReadFull(s.stream, raw); err != nil {
			return Scanned{}, err
		}
		return s.parse(raw, o)
	}
	if rec.Offset >= o.From && o.Repack {
		return s.repack(s.stream, size)
	}
	k := skipper{stream: s.stream, left: int64(size), bad: c.bad}
	k.skip(int64(len(first) - len(c.b)))
	if rec.Offset >= o.From && o.Cut > 0 {
		return k.cut(rec, o.Cut)
	}
	if k.nullable() {
		rec.Key = []byte{}
	}
	k.nullable()
	count := k.headers()
	if k.bad || k.left != 0 {
		return Scanned{}, errRecord
	}
	rec.Size, rec.Omitted = int64(size)+count*headerCost, true
	return rec, nil
}

// skipper passes over the fields of one record in a stream. After one that is not there it is bad.
type skipper struct {
	stream *bufio.Reader
	copy   *bufio.Writer // gets the bytes, unless it is nil
	left   int64         // bytes of the record
	bad    bool
}

func (k *skipper) ReadByte() (byte, error) {
	k.left--
	b, err := k.stream.ReadByte()
	if err == nil && k.copy != nil {
		err = k.copy.WriteByte(b)
	}
	return b, err
}

// headers passes over the headers, and returns their count.
func (k *skipper) headers() int64 {
	count := k.varint()
	k.bad = k.bad || count < 0
	for i := int64(0); i < count && !k.bad; i++ {
		k.skip(k.varint())
		k.nullable()
	}
	return count
}

func (k *skipper) copyTo(w io.Writer, n int64) {
	k.bad = k.bad || n < 0 || n > k.left
	for n > 0 && !k.bad {
		part, err := k.stream.Peek(int(min(n, int64(k.stream.Size()))))
		if err == nil {
			_, err = w.Write(part)
		}
		if err == nil {
			_, err = k.stream.Discard(len(part))
		}
		n, k.left, k.bad = n-int64(len(part)), k.left-int64(len(part)), err != nil
	}
}

func (k *skipper) varint() int64 {
	v, err := binary.ReadVarint(k)
	k.bad = k.bad || err != nil
	return v
}

func (k *skipper) skip(n int64) {
	if k.copy != nil {
		k.copyTo(k.copy, n)
	} else if k.bad = k.bad || n < 0 || n > k.left; !k.bad {
		_, err := k.stream.Discard(int(n))
		k.left, k.bad = k.left-n, err != nil
	}
}

// nullable passes over a length and that many bytes. It reports false for null.
func (k *skipper) nullable() bool {
	n := k.varint()
	if n != -1 {
		k.skip(n)
	}
	return n != -1
}
