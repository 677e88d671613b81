package keep

import "math"

const (
	hourMs = 3600_000
	dayMs  = 24 * hourMs
	// horizonDays is how far a forecast looks ahead.
	horizonDays = 100 * 365
)

// Disk is the space of one node, in bytes.
type Disk struct {
	Live  int64 // of all records
	Spare int64 // what they may still grow by
	Trims bool  // retention-percent is set
}

// Replica is what a node stores of one partition.
type Replica struct {
	Topic  string
	Policy Policy
	Bytes  int64
	AgeMs  int64 // of the oldest record; 0 without records, -1 if not known
	PerDay int64 // bytes, as they have lately arrived; 0 if not known
}

// rate returns the bytes of a day. Without a recent figure it is the average of what is stored, over at least an hour.
func (r Replica) rate() float64 {
	switch {
	case r.Policy.Compacts:
		return 0
	case r.PerDay > 0 || r.AgeMs <= 0:
		return float64(r.PerDay)
	}
	return float64(r.Bytes) * dayMs / float64(max(r.AgeMs, hourMs))
}

// growth returns the bytes that the replica adds in so many days, within its own limits.
func (r Replica) growth(days float64) float64 {
	size := float64(r.Bytes) + r.rate()*days
	if r.Policy.Ms != Unlimited {
		size = min(size, r.rate()*float64(r.Policy.Ms)/dayMs)
	}
	if r.Policy.Bytes != Unlimited {
		size = min(size, float64(r.Policy.Bytes))
	}
	return max(size-float64(r.Bytes), 0)
}

// Near reports whether the replica has used three quarters of a space at whose end its records are deleted.
func (r Replica) Near(d Disk) bool {
	p := r.Policy
	yields := d.Trims || p.Lifted() && r.Bytes >= p.Automatic/4*3
	return !p.CompactOnly && (p.Bytes != Unlimited && r.Bytes >= p.Bytes/4*3 || yields && d.Spare <= d.Live/3)
}

// Forecast returns the Reach of each replica of a disk, in their order. They grow together until the disk is full.
func Forecast(d Disk, replicas []Replica) []Reach {
	left := func(days float64) float64 {
		spare := float64(max(d.Spare, 0))
		for _, r := range replicas {
			spare -= r.growth(days)
		}
		return spare
	}
	days := 0.0
	for step := horizonDays / 2.0; step > 1.0/dayMs; step /= 2 { // a binary search
		if left(days+step) >= 0 {
			days += step
		}
	}
	unused := left(days)
	out := make([]Reach, len(replicas))
	for i, r := range replicas {
		out[i] = r.reach(d, float64(r.Bytes)+r.growth(days)+unused)
	}
	return out
}

// reach returns how far the replica gets with room bytes of the disk.
func (r Replica) reach(d Disk, room float64) Reach {
	p := r.Policy
	out := Reach{Topic: r.Topic, Policy: p, AgeMs: r.AgeMs, FitsMs: Unlimited, Binds: ByDisk, Trims: d.Trims}
	rate := r.rate()
	if p.Bytes != Unlimited && (rate == 0 || float64(p.Bytes) <= room+1) {
		room, out.Binds = float64(p.Bytes), BySize
	}
	if rate > 0 {
		out.FitsMs = int64(math.Round(min(room/rate, horizonDays) * dayMs))
	}
	switch {
	case p.CompactOnly:
		out.Binds = NoLimit
	case p.Ms != Unlimited && (rate == 0 || out.FitsMs >= min(p.Ms, horizonDays*dayMs)):
		out.Binds = ByTime
	}
	out.Early = out.Short() && r.Near(d)
	return out
}
