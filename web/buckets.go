package web

import "edged/internal/history/fields"

const (
	// maxPoints bounds the buckets of one field, and maxSeries the fields of one answer.
	maxPoints = 1000
	maxSeries = 64
	// bucketBytes is the memory of a bucket.
	bucketBytes = 40
)

// bucket sums up the readings of one field during one step.
type bucket struct {
	least, most, mean float64
	count             int64
	changed           bool
}

// buckets reduces the readings between two times to a bounded number of points. The readings may come in any order.
type buckets struct {
	from, to, step int64 // ms; to is excluded
	points         int
	fields         map[string][]bucket
	truncated      bool // a bound left fields out
	splitter       fields.Splitter
}

// newBuckets needs 0 <= from < to and points > 0.
func newBuckets(from, to int64, points int) *buckets {
	step := (to-from-1)/int64(points) + 1
	return &buckets{from: from, to: to, step: step, points: points, fields: map[string][]bucket{}}
}

func (b *buckets) add(timestamp int64, value []byte) {
	if timestamp < b.from || timestamp >= b.to {
		return
	}
	whole := b.splitter.Split(value, func(f fields.Field) {
		v, ok := f.Level()
		if !ok {
			return
		}
		all := b.fields[string(f.Name)]
		if all == nil {
			if len(b.fields) == maxSeries {
				b.truncated = true
				return
			}
			all = make([]bucket, b.points)
			b.fields[string(f.Name)] = all
		}
		all[(timestamp-b.from)/b.step].add(v)
	})
	b.truncated = b.truncated || !whole
}

func (k *bucket) add(v float64) {
	if k.count == 0 {
		k.least, k.most = v, v
	}
	k.count++
	k.least, k.most, k.changed = min(k.least, v), max(k.most, v), true
	n := float64(k.count)
	k.mean = min(max(k.mean+(v/n-k.mean/n), k.least), k.most) // a sum could overflow, and JSON has no infinity
}

func (b *buckets) size() int64 { return int64(len(b.fields)) * int64(b.points) * bucketBytes }

// takeChanged returns the buckets of a field that changed since the last call, each as start, least, most, mean and count.
func (b *buckets) takeChanged(name string) (points [][5]float64) {
	for i := range b.fields[name] {
		if k := &b.fields[name][i]; k.changed {
			k.changed = false
			points = append(points, [5]float64{float64(b.from + int64(i)*b.step), k.least, k.most, k.mean, float64(k.count)})
		}
	}
	return points
}
