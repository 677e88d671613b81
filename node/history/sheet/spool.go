package sheet

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"
)

const (
	// maxSpool bounds the memory of a Spool. A day of one sensor that reports every two seconds fits.
	maxSpool = 2 << 20
	// maxSpooled bounds the records before compression. Their rows are written without new checks of rights and quotas.
	maxSpooled = 8 << 20
	// spoolBlock is how many bytes are compressed together.
	spoolBlock = 64 << 10
)

// Spool keeps the records of the first pass in memory, compressed, which spares a small sheet the second pass. A nil Spool
// keeps nothing.
type Spool struct {
	blocks [][]byte
	bytes  int    // of blocks
	added  int    // bytes of keys and values
	open   []byte // the records after blocks
	full   bool
}

// Add keeps a record. Beyond its bounds it drops all.
func (p *Spool) Add(timestamp int64, key, value []byte) {
	if !p.Whole() {
		return
	}
	size := len(key) + len(value)
	if p.added += size; p.added > maxSpooled || p.bytes+len(p.open)+size > maxSpool {
		*p = Spool{full: true}
		return
	}
	p.open = binary.AppendVarint(p.open, timestamp)
	for _, b := range [][]byte{key, value} {
		size := int64(len(b))
		if b == nil {
			size = -1
		}
		p.open = append(binary.AppendVarint(p.open, size), b...)
	}
	if len(p.open) >= spoolBlock {
		//lint:ignore SA1019 The store needs S2 anyway, so the program gets no second compressor.
		packed := s2.EncodeBetter(nil, p.open)  //nolint:staticcheck // The line above has the reason.
		block := append([]byte(nil), packed...) // without the encoder's spare room
		p.blocks, p.bytes, p.open = append(p.blocks, block), p.bytes+len(block), p.open[:0]
	}
}

// Whole reports whether the Spool has every record that was added.
func (p *Spool) Whole() bool { return p != nil && !p.full }

// Each calls row for the records in their order, until it fails.
func (p *Spool) Each(row func(timestamp int64, key, value []byte) error) (err error) {
	var records []byte
	for _, block := range p.blocks {
		if records, err = s2.Decode(records, block); err == nil {
			err = eachSpooled(records, row)
		}
		if err != nil {
			return err
		}
	}
	return eachSpooled(p.open, row)
}

func eachSpooled(b []byte, row func(timestamp int64, key, value []byte) error) error {
	number := func() int64 {
		v, n := binary.Varint(b)
		b = b[n:]
		return v
	}
	bytes := func() (field []byte) {
		if n := number(); n >= 0 {
			field, b = b[:n:n], b[n:]
		}
		return field
	}
	for len(b) > 0 {
		if err := row(number(), bytes(), bytes()); err != nil {
			return err
		}
	}
	return nil
}
