package devices

import "slices"

const (
	second int64 = 1000
	minute       = 60 * second
	hour         = 60 * minute
	day          = 24 * hour
	week         = 7 * day

	// A rhythm needs minGaps, and is judged by the newest maxGaps.
	minGaps = 5
	maxGaps = 16
	// maxHeartbeat is the longest gap of a sensor that reports on change, day and night.
	maxHeartbeat = 3 * hour
	// night is the least timeout of a solar device.
	night = 20 * hour
)

// rhythm learns from the gaps between a stream's reports. For availability, the gaps are the times spent offline.
type rhythm struct {
	Count, Sum int64
	Recent     []int64
	Longest    [4]int64 // the two longest gaps of this week, and of the week before
}

func (r *rhythm) add(gap int64) {
	if (r.Sum+gap)/week != r.Sum/week {
		r.Longest = [4]int64{2: r.Longest[0], 3: r.Longest[1]}
	}
	r.Longest[0], r.Longest[1] = max(r.Longest[0], gap), max(r.Longest[1], min(r.Longest[0], gap))
	if len(r.Recent) < maxGaps {
		r.Recent = append(r.Recent, gap)
	} else {
		r.Recent[uint64(r.Count)%maxGaps] = gap
	}
	r.Count, r.Sum = r.Count+1, r.Sum+gap
}

// pause returns the longest gap that has recurred, such as a night. A single failure is none.
func (r *rhythm) pause() int64 {
	longest := r.Longest
	slices.Sort(longest[:])
	return longest[2]
}

// timeout returns the silence after which the rhythm has stopped, or 0 if it is not steady.
func (r *rhythm) timeout() int64 {
	if len(r.Recent) < minGaps {
		return 0
	}
	var buf [maxGaps]int64
	gaps := buf[:copy(buf[:], r.Recent)]
	slices.Sort(gaps)
	usual := gaps[len(gaps)/2]
	mostWithin := func(tolerance int64) bool {
		from, _ := slices.BinarySearch(gaps, usual-tolerance)
		end, _ := slices.BinarySearch(gaps, usual+tolerance+1)
		return 4*(end-from) >= 3*len(gaps)
	}
	periodic := mostWithin(min(usual/10, 5*minute)) || len(gaps) == maxGaps && usual < maxHeartbeat && mostWithin(usual*2/5)
	mostlyOn := usual*r.Count >= r.Sum/5 // unlike a washing machine
	if periodic && mostlyOn || r.Sum-slices.Max(r.Longest[:]) >= day && r.pause() <= maxHeartbeat {
		// The last term outlasts a restart of the Wi-Fi.
		return max(usual*7/2, 2*r.pause(), minute, min(r.Sum/10, 5*minute))
	}
	return 0
}
