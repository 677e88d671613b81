package record

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"slices"
)

// Kafka's formats before there were batches, which clients older than 0.11 write and read, are sets of messages, one
// after the other. A compressed set is the value of one message, the wrapper. Format 0 has no timestamps, neither has
// headers or producers. These are the fields of a message; a timestamp follows in format 1, then key and value, each
// behind its length as int32.
const (
	posMessageOffset = 0
	posMessageSize   = 8 // of what follows it
	posMessageCRC    = 12
	posMessageMagic  = 16 // as in a batch
	posMessageAttrs  = 17
	messageHeader    = 18

	notInMessageSize = posMessageCRC
	timestampSize    = 8
)

// MessageFormat is 0 or 1.
type MessageFormat int8

// The formats of messages.
const (
	MessagesV0 MessageFormat = 0
	MessagesV1 MessageFormat = 1
)

// message is one message. Key and value are nil where they are null; they share memory with the set.
type message struct {
	format     MessageFormat
	attributes int8
	timestamp  int64 // NoTimestamp in format 0
	key, value []byte
}

func (m *message) codec() Codec { return Codec(m.attributes & attrCodec) }

// IsMessages reports whether b begins with a message of format 0 or 1. The magic byte is at the same position as in a
// batch.
func IsMessages(b []byte) bool {
	return len(b) > posMessageMagic && (b[posMessageMagic] == byte(MessagesV0) || b[posMessageMagic] == byte(MessagesV1))
}

// FromMessages makes one batch of a set of messages as a producer sends it, in memory of its own. The offsets in it
// have no meaning: the leader gives them. The batch is compressed as the set was, and takes at most limit bytes before
// compression. Errors are ErrCorrupt, ErrInvalidRequest, ErrInvalidTimestamp and ErrTooLarge.
func FromMessages(set []byte, limit int) (Batch, error) {
	first, rest, err := parseMessage(set)
	if err != nil {
		return nil, err
	}
	codec := first.codec()
	b := NewBuilder(codec, limit)
	if codec == None {
		b.records = make([]byte, 0, min(len(set), limit)) // as a rule a record takes less than its message
		for len(set) > 0 {
			var m message
			if m, set, err = parseMessage(set); err == nil {
				err = b.appendMessage(&m, first.format)
			}
			if err != nil {
				return nil, err
			}
		}
		return b.Build(), nil
	}
	switch {
	case codec >= Zstd:
		return nil, fmt.Errorf("%w: a message of format %d is compressed with %v, which that format does not have",
			ErrInvalidRequest, first.format, codec)
	case len(rest) > 0:
		return nil, fmt.Errorf("%w: %d bytes follow a compressed message; it has to be the only one",
			ErrInvalidRequest, len(rest))
	case first.format == MessagesV1 && first.attributes&attrLogAppendTime != 0:
		return nil, errAppendTime
	}
	if err := b.unwrap(&first, limit); err != nil {
		return nil, err
	}
	if b.Count() == 0 {
		return nil, fmt.Errorf("%w: a compressed message without a message in it", ErrInvalidRequest)
	}
	return b.Build(), nil
}

var errAppendTime = fmt.Errorf("%w: a produced message claims the append time; only brokers set it", ErrInvalidTimestamp)

// unwrap appends the messages in a wrapper. It holds one of them at a time.
func (b *Builder) unwrap(wrapper *message, limit int) error {
	value := wrapper.value
	if wrapper.codec() == LZ4 && wrapper.format == MessagesV0 {
		value = slices.Clone(value) // the set stays as it is
		setLZ4Checksum(value, lz4Descriptor)
	}
	r, done, err := decompressor(wrapper.codec(), value, limit)
	if err != nil {
		return corrupt("decompressing %d bytes of %v: %v", len(value), wrapper.codec(), err)
	}
	defer done()
	one := make([]byte, 0, 512)
	for {
		one, err = readMessage(r, one[:0], limit)
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, errTooLong) || errors.Is(err, ErrTooLarge):
			return tooLarge("compressed records expand to", limit)
		case err != nil:
			return corrupt("decompressing %d bytes of %v: %v", len(value), wrapper.codec(), err)
		}
		m, _, err := parseMessage(one)
		if err == nil && m.codec() != None {
			err = fmt.Errorf("%w: a compressed message in a compressed message", ErrInvalidRequest)
		}
		if err == nil {
			err = b.appendMessage(&m, wrapper.format)
		}
		if err != nil {
			return err
		}
	}
}

// tooLarge is an ErrTooLarge that says what is.
func tooLarge(what string, limit int) error {
	return &Error{ErrTooLarge.Code, fmt.Sprintf("%s more than %d bytes; send fewer records at once", what, limit), false}
}

// readMessage appends a whole message to buf; io.EOF if there is none.
func readMessage(r io.Reader, buf []byte, limit int) ([]byte, error) {
	buf = slices.Grow(buf, posMessageCRC)[:posMessageCRC]
	if n, err := io.ReadFull(r, buf); err != nil {
		if n > 0 {
			err = io.ErrUnexpectedEOF
		}
		return buf, err
	}
	size := int32(binary.BigEndian.Uint32(buf[posMessageSize:]))
	if size < 0 {
		return buf, fmt.Errorf("a message of %d bytes", size)
	}
	return readPart(r, buf, int64(size), limit)
}

// readStep is how many bytes a buffer grows by at least, before they are there.
const readStep = 4 << 10

// readPart appends n bytes to buf, at most limit. Memory grows with what really comes.
func readPart(r io.Reader, buf []byte, n int64, limit int) ([]byte, error) {
	if n > int64(limit) {
		return buf, ErrTooLarge
	}
	for n > 0 {
		from, step := len(buf), int(min(n, int64(max(cap(buf)-len(buf), readStep))))
		buf = slices.Grow(buf, step)[:from+step]
		if _, err := io.ReadFull(r, buf[from:]); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return buf, err
		}
		n -= int64(step)
	}
	return buf, nil
}

// parseMessage takes the first message off set.
func parseMessage(set []byte) (m message, rest []byte, err error) {
	if len(set) < messageHeader {
		return m, set, corrupt("%d bytes left, a message takes at least %d", len(set), messageHeader+8)
	}
	size := notInMessageSize + int64(int32(binary.BigEndian.Uint32(set[posMessageSize:])))
	if size < messageHeader || size > int64(len(set)) {
		return m, set, corrupt("a message says that it has %d bytes, %d are there", size, len(set))
	}
	whole, rest := set[:size], set[size:]
	if stored, sum := binary.BigEndian.Uint32(whole[posMessageCRC:]), crc32.ChecksumIEEE(whole[posMessageMagic:]); stored != sum {
		return m, set, corrupt("the CRC of a message is %08x, which its bytes do not give", stored)
	}
	m = message{format: MessageFormat(whole[posMessageMagic]), attributes: int8(whole[posMessageAttrs]), timestamp: NoTimestamp}
	if m.format != MessagesV0 && m.format != MessagesV1 {
		return m, set, fmt.Errorf("%w: a message of format %d among those of format 0 or 1", ErrInvalidRequest, m.format)
	}
	c := cursor{b: whole[messageHeader:]}
	if m.format == MessagesV1 {
		if t := c.take(timestampSize); t != nil {
			m.timestamp = int64(binary.BigEndian.Uint64(t))
		}
	}
	m.key, m.value = c.sized(), c.sized()
	if c.bad || len(c.b) > 0 {
		return m, set, corrupt("the fields of a message do not fit its %d bytes", size)
	}
	return m, rest, nil
}

// sized reads a length of four bytes and that many bytes; length -1 is null.
func (c *cursor) sized() []byte {
	length := c.take(4)
	if length == nil {
		return nil
	}
	n := int32(binary.BigEndian.Uint32(length))
	if n == -1 {
		return nil
	}
	return c.take(n)
}

// appendMessage adds a message as a record. All messages of a set have one format.
func (b *Builder) appendMessage(m *message, format MessageFormat) error {
	switch {
	case m.format != format:
		return fmt.Errorf("%w: a message of format %d among those of format %d", ErrInvalidRequest, m.format, format)
	case m.codec() != None:
		return fmt.Errorf("%w: a compressed message among others; it has to be the only one", ErrInvalidRequest)
	case m.format == MessagesV1 && m.attributes&attrLogAppendTime != 0:
		return errAppendTime
	case m.timestamp < NoTimestamp:
		return fmt.Errorf("%w: it is %d", ErrInvalidTimestamp, m.timestamp)
	case !b.Append(m.timestamp, m.key, m.value, nil):
		return tooLarge("the messages make a batch of", b.maxBytes)
	}
	return nil
}

// wrapperBytes is how many bytes of messages are compressed together, but for one that is larger.
const wrapperBytes = 128 << 10

// ToMessages appends the records of a batch from an offset on to dst, as messages that a client of that format reads,
// until dst would have more than most bytes; with an empty dst the first ones come whatever their size. next is the
// offset that follows them. They are compressed as the batch is, which must not be Zstd. Headers are dropped, and so
// are control batches. What it holds beside dst is bounded by a few times limit, above which a record is ErrTooLarge.
func (b Batch) ToMessages(dst []byte, format MessageFormat, from Offset, most, limit int) (out []byte, next Offset, err error) {
	if err := b.verifyFrame(); err != nil {
		return dst, from, err
	}
	if count := b.Count(); count <= 0 || b.Span() < count {
		return dst, from, corrupt("its record count is %d, it takes %d offsets", count, b.Span())
	}
	if b.IsControl() {
		return dst, b.NextOffset(), nil
	}
	w := messageWriter{out: dst, format: format, codec: b.Codec(), most: most, next: from}
	if b.LogAppendTime() {
		w.attributes = attrLogAppendTime
	}
	if w.codec != None {
		if done, err := b.rewrap(&w, from, limit); !done || err != nil {
			return w.out, w.next, err
		}
		return w.out, b.NextOffset(), nil
	}
	for rec, err := range b.Records() {
		if err != nil {
			return w.out, w.next, err
		}
		if rec.Offset >= from && !w.add(&rec) {
			return w.out, w.next, nil
		}
	}
	return w.out, b.NextOffset(), nil
}

// rewrap reads compressed records one by one and writes them in wrappers. It reports whether all are written.
func (b Batch) rewrap(w *messageWriter, from Offset, limit int) (done bool, err error) {
	plain, release, err := decompressor(w.codec, b[BatchHeaderSize:], limit)
	if err != nil {
		return false, corrupt("decompressing %d bytes of %v: %v", len(b)-BatchHeaderSize, w.codec, err)
	}
	defer release()
	r := bufio.NewReader(plain)
	one, previous := make([]byte, 0, 512), int32(-1)
	for i := range b.Count() {
		size, err := binary.ReadVarint(r)
		if err == nil && size < 0 {
			err = fmt.Errorf("it has %d bytes", size)
		}
		if err == nil {
			one, err = readPart(r, binary.AppendVarint(one[:0], size), size, limit)
		}
		if errors.Is(err, ErrTooLarge) || errors.Is(err, errTooLong) {
			return false, tooLarge("compressed records expand to", limit)
		}
		if err != nil {
			return false, corrupt("record %d of %d: %v", i+1, b.Count(), err)
		}
		rec, delta, _, ok := b.parseRecord(one)
		if !ok || delta <= previous || delta > b.LastOffsetDelta() {
			return false, corrupt("record %d of %d does not parse", i+1, b.Count())
		}
		previous = delta
		if rec.Offset < from {
			continue
		}
		if size := messageSize(w.format, rec.Key, rec.Value); len(w.inner) > 0 && len(w.inner)+size > min(wrapperBytes, limit) {
			if ok, err := w.wrap(); !ok || err != nil {
				return false, err
			}
		}
		w.wrapped(&rec)
	}
	return w.wrap()
}

// messageWriter writes messages behind each other.
type messageWriter struct {
	out        []byte
	format     MessageFormat
	codec      Codec
	attributes int8
	most       int    // bytes of out, but for the first message
	next       Offset // that follows what is in out

	inner       []byte // messages of the next wrapper
	small       []byte // the same, compressed
	first, last Offset // of them
	latest      int64  // timestamp of them
}

// add writes a record unless there is no room.
func (w *messageWriter) add(rec *Record) bool {
	if len(w.out) > 0 && len(w.out)+messageSize(w.format, rec.Key, rec.Value) > w.most {
		return false
	}
	w.out = appendMessage(w.out, w.format, rec.Offset, w.attributes, rec.Timestamp, rec.Key, rec.Value)
	w.next = rec.Offset + 1
	return true
}

// wrapped adds a record to the next wrapper. In format 1 its offset there counts from the first one.
func (w *messageWriter) wrapped(rec *Record) {
	if len(w.inner) == 0 {
		w.first, w.latest = rec.Offset, rec.Timestamp
	}
	w.last, w.latest = rec.Offset, max(w.latest, rec.Timestamp)
	at := rec.Offset
	if w.format == MessagesV1 {
		at -= w.first
	}
	w.inner = appendMessage(w.inner, w.format, at, w.attributes, rec.Timestamp, rec.Key, rec.Value)
}

// wrap writes the next wrapper, which has the offset of its last message, unless there is no room.
func (w *messageWriter) wrap() (ok bool, err error) {
	if len(w.inner) == 0 {
		return true, nil
	}
	if w.small, err = compress(w.codec, w.small[:0], w.inner); err != nil {
		return false, err
	}
	if w.codec == LZ4 && w.format == MessagesV0 {
		setLZ4Checksum(w.small, 0)
	}
	if len(w.out) > 0 && len(w.out)+messageSize(w.format, nil, w.small) > w.most {
		return false, nil
	}
	w.out = appendMessage(w.out, w.format, w.last, w.attributes|int8(w.codec), w.latest, nil, w.small)
	w.next, w.inner = w.last+1, w.inner[:0]
	return true, nil
}

// messageSize is what a message takes.
func messageSize(format MessageFormat, key, value []byte) int {
	return messageHeader + int(format)*timestampSize + 4 + len(key) + 4 + len(value)
}

func appendMessage(dst []byte, format MessageFormat, at Offset, attributes int8, timestamp int64, key, value []byte) []byte {
	from := len(dst)
	dst = binary.BigEndian.AppendUint64(dst, uint64(at))
	dst = binary.BigEndian.AppendUint32(dst, uint32(messageSize(format, key, value)-notInMessageSize))
	dst = append(dst, 0, 0, 0, 0, byte(format)) // the CRC comes last
	if format == MessagesV0 {
		dst = append(dst, byte(attributes&attrCodec))
	} else {
		dst = append(dst, byte(attributes))
		dst = binary.BigEndian.AppendUint64(dst, uint64(timestamp))
	}
	dst = appendSized(appendSized(dst, key), value)
	binary.BigEndian.PutUint32(dst[from+posMessageCRC:], crc32.ChecksumIEEE(dst[from+posMessageMagic:]))
	return dst
}

func appendSized(dst, b []byte) []byte {
	if b == nil {
		return binary.BigEndian.AppendUint32(dst, 1<<32-1)
	}
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(b))), b...)
}

// lz4Descriptor is where the descriptor of an LZ4 frame begins, behind its magic number.
const lz4Descriptor = 4

// setLZ4Checksum recomputes the header checksum of an LZ4 frame, over the bytes from position from. LZ4 specifies the
// descriptor only. Kafka's message format 0 also includes the magic number, a bug that clients rely on.
func setLZ4Checksum(frame []byte, from int) {
	const dictionary = 1 << 0
	if len(frame) <= lz4Descriptor {
		return
	}
	at := lz4Descriptor + 2
	if frame[lz4Descriptor]&lz4ContentSize != 0 {
		at += 8
	}
	if frame[lz4Descriptor]&dictionary != 0 {
		at += 4
	}
	if at < len(frame) {
		frame[at] = byte(xxh32(frame[from:at]) >> 8)
	}
}

// xxh32 is the hash that LZ4 frames use, for less than 16 bytes and with seed 0.
func xxh32(b []byte) uint32 {
	const p1, p2, p3, p4, p5 uint32 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h := p5 + uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*p3, 17) * p4
	}
	for _, x := range b {
		h = bits.RotateLeft32(h+uint32(x)*p5, 11) * p1
	}
	h = (h ^ h>>15) * p2
	h = (h ^ h>>13) * p3
	return h ^ h>>16
}
