package devices

import "slices"

const (
	maxOutages = 32
	// outageSlack is how inexact the ends of an outage are.
	outageSlack = 30 * second
	// reconnectTime is how long devices may take to connect after an outage.
	reconnectTime = 3 * minute
	// A silence of the whole log is an outage if it lasts reconnectTime, and silenceRatio times the mean gap.
	silenceRatio = 50
)

// outage is a time in which messages may not have reached the log.
type outage struct {
	From, To int64
	Initial  bool // the time before the table existed
}

// timeline knows when a log took messages. Silence counts against a device only then.
type timeline struct {
	First, Newest int64 // timestamps
	MeanGap       float64
	Outages       []outage // by To
	Silent        bool     // the time since Newest is known to be an outage
}

// resume notes an outage from the newest record until a time.
func (l *timeline) resume(at int64) {
	i := len(l.Outages)
	for i > 0 && l.Outages[i-1].To > at {
		i--
	}
	l.Newest = min(l.Newest, at) // the clock may have gone back
	l.Outages = slices.Insert(l.Outages, i, outage{From: l.Newest, To: at, Initial: len(l.Outages) == 0})
	l.Outages = l.Outages[max(0, len(l.Outages)-maxOutages):]
}

// heard takes the time of a record. A record within an outage shortens it: another node took it, or it was imported.
func (l *timeline) heard(at int64) {
	for i := len(l.Outages) - 1; i >= 0 && at < l.Outages[i].To-outageSlack; i-- {
		l.Outages[i].From = max(l.Outages[i].From, at)
	}
	if l.First == 0 {
		l.First, l.Newest = at, at
	}
	if gap := at - l.Newest; gap > 0 {
		if l.Silent && gap > minKeepAlive || gap > reconnectTime && l.MeanGap > 0 && float64(gap) > silenceRatio*l.MeanGap {
			l.resume(at)
		}
		l.Silent = false
		l.MeanGap += (float64(gap) - l.MeanGap) / silenceRatio
	}
	l.First, l.Newest = min(l.First, at), max(l.Newest, at)
}

// interrupted reports whether an outage explains most of a gap.
func (l *timeline) interrupted(from, to int64) bool {
	return to-from > minute && slices.ContainsFunc(l.Outages, func(o outage) bool { return min(o.To, to)-max(o.From, from) > (to-from)*3/5 })
}

// resumed reports whether an outage ended between two times.
func (l *timeline) resumed(from, to int64) bool {
	return slices.ContainsFunc(l.Outages, func(o outage) bool { return from < o.To && o.To <= to })
}

// deadline returns when a timeout ends that began at a time. An outage suspends it.
func (l *timeline) deadline(since, timeout int64) int64 {
	end := since + timeout
	for _, o := range l.Outages {
		if since < o.To && end > o.From {
			end = max(min(end+o.To-o.From, o.To+timeout), o.To+reconnectTime)
		}
	}
	return end
}

// willDeadline returns from when a will counts. An outage causes the wills of devices that were last alive before it.
func (l *timeline) willDeadline(alive, will int64) int64 {
	for _, o := range l.Outages {
		if !o.Initial && alive > 0 && alive < o.To && will > o.From-outageSlack {
			will = max(will, o.To+reconnectTime)
		}
	}
	return will
}
