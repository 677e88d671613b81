package client

import (
	"bytes"
	"fmt"
	"slices"

	"edged/record"
)

const (
	// MaxConsumedRecord is the size of the largest record that a Consumer decompresses. It skips a larger one.
	MaxConsumedRecord = 128 << 20
	// partRecords bounds the messages of one Poll. record.MaxDecompressed bounds their bytes, but for the last message.
	partRecords = 1 << 16
	// gatherRecords and gatherBytes say when a Poll takes no further batch. They lie far below the bounds, because
	// every partition holds the messages of one Poll, and the other partitions wait while the caller handles them.
	gatherRecords = 2048
	gatherBytes   = 4 << 20
)

// SkipError is the error of Poll for records that the log has and that cannot be read. Reading goes on at Next.
// It is an ErrSkipped.
type SkipError struct {
	Partition  record.TopicPartition
	From, Next record.Offset
	Err        error
}

func (e *SkipError) Error() string {
	return fmt.Sprintf("offsets %d to %d of %v are skipped: %v", e.From, e.Next-1, e.Partition, e.Err)
}

func (e *SkipError) Unwrap() []error { return []error{ErrSkipped, e.Err} }

// part collects the messages that one Poll returns, from verified batches of one fetch.
type part struct {
	tp       record.TopicPartition
	messages []Message
	size     int64         // size counts the bytes of the messages' keys, values and headers.
	skipped  *SkipError    // skipped follows the messages.
	next     record.Offset // next is the offset behind the messages and behind what is skipped.
}

// hasRoomFor reports whether a batch may join the part. share is the partition's share of the consumer's buffer.
func (p *part) hasRoomFor(batch record.Batch, share int64) bool {
	memory := p.size + int64(len(p.messages))*recordCost
	recordsFit := int(batch.Count()) <= gatherRecords-len(p.messages)
	return p.skipped == nil && recordsFit && memory < min(share, gatherBytes)
}

// addControl passes a batch that has no records for the reader.
func (p *part) addControl(batch record.Batch, withMarker bool) {
	p.next = batch.NextOffset()
	if withMarker {
		marker := Message{Topic: p.tp.Topic, Partition: p.tp.Partition, Marker: true}
		marker.Offset = p.next - 1
		p.messages = append(p.messages, marker)
	}
}

// add takes the records of a batch from p.next on. It stops early at the bounds of one Poll, and behind records that
// cannot be read.
func (p *part) add(batch record.Batch) {
	p.reserve(int(batch.Count()))
	mayFitWhole := p.next <= batch.BaseOffset() && batch.Count() <= partRecords
	if !mayFitWhole || !p.addWhole(batch) {
		p.addByScan(batch)
	}
}

// reserve makes room for more messages. It grows in larger steps than append, which would copy each message often.
func (p *part) reserve(more int) {
	const growth = 16
	held := len(p.messages)
	if more > cap(p.messages)-held {
		p.messages = slices.Grow(p.messages, min(max(more, growth*held), gatherRecords-held))
	}
}

// addWhole takes all records of a batch without a copy of their bytes. If a record cannot be read, or lies beyond the
// bytes of one Poll, addWhole takes no record and returns false.
func (p *part) addWhole(batch record.Batch) bool {
	before := *p
	for r, err := range batch.Records() {
		if err != nil || p.size >= record.MaxDecompressed {
			clear(p.messages[len(before.messages):])
			*p = before
			return false
		}
		p.addRecord(r, batch.Epoch())
	}
	p.next = batch.NextOffset()
	return true
}

func (p *part) addRecord(r record.Record, epoch record.Epoch) {
	p.messages = append(p.messages, Message{Topic: p.tp.Topic, Partition: p.tp.Partition, Epoch: epoch, Record: r})
	p.size += recordSize(Record{Key: r.Key, Value: r.Value, Headers: r.Headers}) - recordCost
	p.next = r.Offset + 1
}

// addByScan copies the records of a batch one by one.
func (p *part) addByScan(batch record.Batch) {
	for r, err := range batch.Scan(record.ScanOptions{From: p.next, MaxRecord: MaxConsumedRecord}) {
		switch {
		case err != nil:
			p.skip(batch.NextOffset(), err)
			return
		case r.Omitted:
			p.skip(r.Offset+1, fmt.Errorf("%w: the record unpacks to %d bytes, and this client unpacks at most %d; "+
				"read it with a Kafka client", record.ErrLimit, r.Size, MaxConsumedRecord))
			return
		}
		r.Key = bytes.Clone(r.Key)
		r.Value = bytes.Clone(r.Value)
		for i := range r.Headers {
			r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
		}
		p.addRecord(r.Record, batch.Epoch())
		if p.size >= record.MaxDecompressed || len(p.messages) == partRecords {
			return
		}
	}
	p.next = batch.NextOffset()
}

func (p *part) skip(next record.Offset, err error) {
	if p.next < next {
		p.skipped = &SkipError{p.tp, p.next, next, err}
		p.next = next
	}
}
