package record

import "encoding/binary"

// What a partition answers to a transaction.
var (
	ErrTransactionState = &Error{"invalid_transaction_state", "the request does not fit the state of the producer's transaction", false}
	ErrNoTransactions   = &Error{"no_transactions", "the topic takes no transactions", false}
)

// NoRecords is the first offset of a transaction that has no batch in a partition.
const NoRecords Offset = -1

// Marker ends a transaction in one partition. It is a control batch of one record, as in Kafka. Serial and First are in
// a header of that record, which clients ignore.
type Marker struct {
	Producer         int64
	Epoch            int16 // of the producer
	Commit           bool  // false: abort
	CoordinatorEpoch int32
	Serial           int64  // the coordinator's number of the transaction
	First            Offset // of the transaction's first batch in this partition, or NoRecords
}

const markerHeader = "edged"

// Batch returns the marker with a timestamp in ms since 1970, at base offset 0.
func (m Marker) Batch(timestamp int64) Batch {
	key := []byte{0, 0, 0, 0} // version, type
	if m.Commit {
		key[3] = 1
	}
	value := binary.BigEndian.AppendUint32([]byte{0, 0}, uint32(m.CoordinatorEpoch))
	own := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(m.Serial)), uint64(m.First))
	builder := NewBuilder(None, UsualBatchBytes)
	builder.SetProducer(m.Producer, m.Epoch, NoSequence)
	builder.Append(timestamp, key, value, []Header{{markerHeader, own}})
	b := builder.Build()
	binary.BigEndian.PutUint16(b[posAttributes:], attrControl|attrTransactional)
	b.setCRC()
	return b
}

const attrsInTransaction = attrTransactional | attrOwnTransaction

// IsMarker reports whether b ends a transaction. It reads only the header.
func (b Batch) IsMarker() bool { return b.IsControl() && b.IsTransactional() }

// InTransaction reports whether b holds records of a transaction of this cluster. It reads only the header.
func (b Batch) InTransaction() bool {
	return b.Attributes()&(attrsInTransaction|attrControl) == attrsInTransaction && b.ProducerID() >= 0
}

// Marker decodes a whole batch that Marker.Batch has made. The error is ErrCorrupt.
func (b Batch) Marker() (Marker, error) {
	if b.IsMarker() && b.Codec() == None && b.Count() == 1 {
		for r, err := range b.Records() {
			if err != nil || len(r.Key) != 4 || len(r.Value) != 6 || len(r.Headers) == 0 || len(r.Headers[0].Value) < 16 {
				break
			}
			own := r.Headers[0].Value
			return Marker{
				Producer: b.ProducerID(), Epoch: b.ProducerEpoch(), Commit: r.Key[3] == 1,
				CoordinatorEpoch: int32(binary.BigEndian.Uint32(r.Value[2:])),
				Serial:           int64(binary.BigEndian.Uint64(own)), First: Offset(binary.BigEndian.Uint64(own[8:])),
			}, nil
		}
	}
	return Marker{}, corrupt("it is no marker of a transaction")
}

// SetTransactional puts a batch into a transaction or takes it out, in place, and makes the CRC again.
func (b Batch) SetTransactional(on bool) {
	attributes := b.Attributes() &^ attrsInTransaction
	if on {
		attributes |= attrsInTransaction
	}
	binary.BigEndian.PutUint16(b[posAttributes:], uint16(attributes))
	b.setCRC()
}

// Aborted is a transaction in one partition whose records no committed reader may see: those of Producer from First to
// Last.
type Aborted struct {
	Producer    int64
	First, Last Offset // Last is the offset of the marker, unless that is lost
	// Lost means that damage or a recovery has taken the marker. A Kafka client must not get such a range in its list: it
	// would drop the producer's later records too.
	Lost bool
}

// Covers reports whether b holds records of the transaction. It reads only the header.
func (a Aborted) Covers(b Batch) bool {
	return b.InTransaction() && b.ProducerID() == a.Producer && a.First <= b.BaseOffset() && b.BaseOffset() <= a.Last
}
