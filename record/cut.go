package record

import "bytes"

// cut reads the rest of a record from its key on, and keeps at most limit bytes of its value. A part of a key could
// pass a rule that denies the whole key, so the key and the headers are either whole, or the record is Omitted.
func (k *skipper) cut(rec Scanned, limit int) (Scanned, error) {
	size := k.left
	key, keyLacks := k.start(k.varint(), limit)
	value, valueLacks := k.start(k.varint(), limit)
	rawHeaders, headersLack := k.start(k.left, limit)
	headers := cursor{b: rawHeaders}
	checked := headers
	count, areValid := checked.skipHeaders()
	if k.bad || (headersLack == 0 && !areValid) {
		return Scanned{}, errRecord
	}
	headerMemory := int64(count) * headerCost
	if keyLacks > 0 || headersLack > 0 || headerMemory > int64(limit) {
		rec.Key, rec.Size, rec.Omitted = key[:0:0], size, true
		return rec, nil
	}
	rec.Key, rec.Value, rec.Headers = key, value, headers.headers()
	rec.Size, rec.CutBytes = size-valueLacks+headerMemory, valueLacks
	return rec, nil
}

// start passes over a field of a length, and returns at most limit bytes of the field. The length -1 is null.
func (k *skipper) start(length int64, limit int) (kept []byte, lacks int64) {
	k.bad = k.bad || length < -1 || length > k.left
	if k.bad || length == -1 {
		return nil, 0
	}
	keep := min(length, int64(limit))
	out := bytes.NewBuffer(make([]byte, 0, keep))
	k.copyTo(out, keep)
	k.skip(length - keep)
	return out.Bytes(), length - keep
}
