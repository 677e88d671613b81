package series

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unsafe"

	"edged/node/history/fields"
	"edged/node/history/summary"
	"edged/record"
)

const (
	// MaxPoints bounds the points of a series without a Step, and MaxSeries the series of a chart.
	MaxPoints = 1000
	MaxSeries = 64

	hour = summary.Hour
	day  = 24 * hour
	// maxTime is far beyond the year 9999, and leaves room to round up.
	maxTime = 1 << 53
	// pointBytes is the memory of a point of one series.
	pointBytes = int64(unsafe.Sizeof(summary.Stat{}))
)

// Kind says how a field is shown. It is empty for a plain number.
type Kind string

// These are the kinds. Answers have them in this spelling.
const (
	State Kind = "state"
	Meter Kind = "meter"
)

// Chart reduces readings to a bounded number of points. The readings may come in any order. It is pure.
type Chart struct {
	From, To, Step int64     // ms; To is excluded. A calendar day or month may differ from Step.
	Series         []*Series // by key and field
	Truncated      bool      // a bound left fields out
	Skipped        int64     // records that cannot be read
	Incomplete     string    // why readings may be missing
	Shifted        bool      // points begin with the next whole hour of UTC, because only summaries were read

	starts   []int64 // of the points
	since    int64   // readings from here to From are read at once, because the first point needs the last of them
	horizon  int64   // all readings from here on are in the chart; of earlier ones, only some
	tally    tally
	chosen   map[seriesID]int64 // see Query
	crowded  bool               // MaxSeries left out readings of the range
	byName   map[[2]string]*Series
	keys     map[keyID]bool // of Series and of chosen
	wants    func(key, field string) bool
	splitter fields.Splitter
	now      int64 // See Query.

	pieceMs           int64 // pieceMs is the length of a piece (pieces.go).
	pieces, maxPieces int   // pieces counts the pieces of all series.
}

// Series is one field of one key.
type Series struct {
	Key, Field string
	// UseDoubt says why the Increase of some point may be wrong. It means something only if the field is a meter.
	UseDoubt summary.Doubt
	// OnChange means that the key has a value only when that value changes.
	OnChange bool

	figures []figures // figures has an element for each point of a finished chart.
	id      seriesID
	stats   []summary.Stat            // the time before Chart.From, and then the points
	pieces  map[pieceID]*summary.Stat // pieces has the same readings, or is nil.

	readings []Reading // readings has some or all readings of the range (few.go).
	// lastHeard is the time of the key's last reading in the range of a finished chart, of any field.
	lastHeard int64
}

// newChart returns an empty chart. With hourly its points are whole hours.
func newChart(q Query, hourly bool) *Chart {
	c := &Chart{From: min(q.From, maxTime-1), To: min(q.To, maxTime), byName: map[[2]string]*Series{}, wants: q.Field, chosen: q.chosen}
	c.keys = map[keyID]bool{}
	for id := range q.chosen {
		c.keys[id.key()] = true
	}
	c.now = cmp.Or(q.now, maxTime)
	c.pieceMs = hour
	c.maxPieces = piecesWithin(q.MaxBytes)
	if q.Step.IsSet() {
		c.cutIntoSteps(q.Step, q.lookBack)
		return c
	}
	unit := int64(1)
	if hourly {
		unit = hour
	}
	up := func(v int64) int64 { return (v + unit - 1) / unit * unit }
	c.From, c.To = c.From/unit*unit, up(c.To)
	c.since, c.Step = c.From, up((c.To-c.From-1)/int64(min(q.Points, MaxPoints))+1)
	for at := c.From; at < c.To; at += c.Step {
		c.starts = append(c.starts, at)
	}
	return c
}

// slot returns the index in Series.stats for a time, or -1.
func (c *Chart) slot(at int64) int {
	if at >= c.To {
		return -1
	}
	i, _ := slices.BinarySearch(c.starts, at+1)
	return i
}

func (c *Chart) merge(key, field []byte, slot int, stat summary.Stat) {
	if slot < 0 {
		return
	}
	s, id := c.byName[[2]string{string(key), string(field)}], idOf(key, field)
	if s == nil && c.wants != nil && !c.wants(string(key), string(field)) {
		return
	}
	if slot > 0 {
		c.tally.add(id, stat.Count)
	}
	if s == nil {
		if len(c.Series) == MaxSeries || (c.chosen != nil && c.chosen[id] == 0) {
			c.crowded = c.crowded || slot > 0
			return
		}
		s = &Series{Key: string(key), Field: string(field), id: id, stats: make([]summary.Stat, len(c.starts)+1)}
		s.pieces = map[pieceID]*summary.Stat{}
		s.OnChange = fields.SendsOnlyChanges(s.Key)
		c.keys[id.key()] = true
		c.Series, c.byName[[2]string{s.Key, s.Field}] = append(c.Series, s), s
	}
	stat.OnChange = s.OnChange
	s.stats[slot].Merge(stat)
	c.addPiece(s, slot, stat)
	if slot > 0 {
		s.keepReadings(stat)
	}
}

// weightOf returns for how many records the next record of a key counts. It is 0 if the record need not be parsed, and
// above 1 only for a key that has no place in the chart, whose records count for the tally alone.
func (c *Chart) weightOf(key []byte, slot int) int64 {
	id := keyIDOf(key)
	switch {
	case c.keys[id], !c.crowded:
		return 1
	case c.chosen != nil, slot == 0:
		return 0
	}
	return c.tally.sample(id)
}

func (c *Chart) addRecord(r *record.Record) {
	slot := c.slot(r.Timestamp)
	if slot < 0 {
		return
	}
	weight := c.weightOf(r.Key, slot)
	if weight == 0 {
		return
	}
	whole := c.splitter.Split(r.Value, func(f fields.Field) {
		if v, ok := f.Level(); ok {
			reading := summary.Reading(r.Timestamp, v, f.IsState())
			reading.Count *= weight
			c.merge(r.Key, f.Name, slot, reading)
		}
	})
	c.Truncated = c.Truncated || (!whole && slot > 0)
}

// splits reports whether the readings of a summary belong to more than one point.
func (c *Chart) splits(s summary.Summary) bool {
	for _, row := range s.Fields {
		stat := row.Stat(s.Hour)
		if c.slot(stat.FirstAt) != c.slot(stat.LastAt) {
			return true
		}
	}
	return false
}

func (c *Chart) addSummary(key string, s summary.Summary) {
	for _, name := range slices.Sorted(maps.Keys(s.Fields)) { // so that MaxSeries always leaves out the same
		stat := s.Fields[name].Stat(s.Hour)
		c.merge([]byte(key), []byte(name), c.slot(stat.FirstAt), stat)
	}
	c.Truncated = c.Truncated || (s.Truncated && s.Hour+hour > c.From)
}

// better returns the most frequent series if rarer ones have taken their places, and else nil.
func (c *Chart) better() map[seriesID]int64 {
	if !c.crowded || c.chosen != nil {
		return nil
	}
	c.tally.keep(MaxSeries)
	for _, s := range c.Series {
		if c.tally.readings[idOf([]byte(s.Key), []byte(s.Field))] == 0 {
			return c.tally.readings
		}
	}
	return nil
}

// needsEarlier reports whether readings before the horizon may matter: to a value that holds into the range, to a
// meter, or because there are no others.
func (c *Chart) needsEarlier() bool {
	empty := true
	for _, s := range c.Series {
		known := c.knowsPrevious(s)
		beginsLate := s.stats[1].Count == 0 || s.stats[1].FirstAt > c.From
		mayHold := s.holdsUntilNext() || c.horizon > c.From-summary.MaxHold
		lacksFirstValue := !known && beginsLate && mayHold
		mayLackFields := s.OnChange && c.horizon > c.From-changeLookBack
		if lacksFirstValue || mayLackFields || c.useNeedsEarlier(s) {
			return true
		}
		empty = empty && !known && s.total().Count == 0
	}
	return empty
}

// useNeedsEarlier reports whether a series may be a meter that lacks its previous reading or its usual rise, or whose 0
// or surge may belong to a glitch or a dip. A short range has too few readings for Kind to tell a meter.
func (c *Chart) useNeedsEarlier(s *Series) bool {
	known := c.knowsPrevious(s)
	beginsAtZero := known && s.stats[0].Most == 0
	if beginsAtZero && s.Kind() == Meter {
		return true
	}
	all := s.total()
	if all.Count == 0 || !all.MayBeMeter() || c.horizon <= c.From-meterLookBack {
		return false
	}
	all.Merge(s.stats[0])
	lacksUsualRise := all.Rises > 0 && all.Rises < enoughRises && all.MayBeMeter()
	return !known || lacksUsualRise || c.usageOf(s).surged
}

// finish sorts the series, and drops those without points. A key with only one sensor needs no id in its names.
func (c *Chart) finish() {
	var kept []*Series
	sensors, several := map[string]string{}, map[string]bool{}
	lastHeard := map[string]int64{}
	for _, s := range c.Series {
		s.putInOrder()
		lastHeard[s.Key] = max(lastHeard[s.Key], s.total().LastAt)
	}
	for _, s := range c.Series {
		c.carryIn(s)
		if s.total().Count == 0 && !s.stats[1].HoldsUntilNext() {
			continue
		}
		s.lastHeard = lastHeard[s.Key]
		c.setFigures(s)
		sensor, _ := fields.Cut(s.Field)
		if other, ok := sensors[s.Key]; ok && other != sensor {
			several[s.Key] = true
		}
		kept, sensors[s.Key] = append(kept, s), sensor
	}
	for _, s := range kept {
		if !several[s.Key] {
			_, s.Field = fields.Cut(s.Field)
		}
	}
	sort.Slice(kept, func(i, j int) bool {
		if kept[i].Key != kept[j].Key {
			return kept[i].Key < kept[j].Key
		}
		return kept[i].Field < kept[j].Field
	})
	c.Series, c.Truncated = kept, c.Truncated || c.crowded
}

// carryIn gives a first point without readings the value that holds from before the range. No value holds into a range
// that has not begun.
func (c *Chart) carryIn(s *Series) {
	before := s.stats[0]
	holds := c.knowsPrevious(s) && before.HoldsUntilNext() && s.holdsUntilNext()
	if !holds || s.stats[1].Count > 0 || c.From >= c.now {
		return
	}
	s.stats[1] = summary.Reading(c.From, before.Last, before.State)
	s.stats[1].OnChange = s.OnChange
	s.stats[1].Count = 0
}

func (s *Series) holdsUntilNext() bool { return s.OnChange || s.Kind() == State }

// Bytes returns the memory of the points. Their pieces have a bound of their own, and their figures add an eighth.
func (c *Chart) Bytes() int64 {
	return int64(len(c.Series)) * int64(len(c.starts)) * pointBytes
}

func (s *Series) total() (all summary.Stat) {
	for _, stat := range s.stats[1:] {
		all.Merge(stat)
	}
	return all
}

// noMeter matches the names of values that may rise for days and count no use: a measurement, a clock, or the use of a
// period that is over. The end of a name decides, so ENERGY.Power.0 and total_act_power are no meters.
var noMeter = regexp.MustCompile(`(power|voltage|current|temperature|humidity|pressure|yesterday|period|by_minute|` +
	`uptime|uptimesec|timestamp|unixtime|(^|[./_])(ts|temp)|(^|[./])time)` +
	`(_(k?w|v|a|c|f|m?s|sec))?([./]?\d+)?(/state)?$`)

// Kind returns the kind that the readings show. A meter hardly ever falls. Unless the field's name suggests a meter,
// the readings have to show that for most of a day, because a temperature also rises for hours.
func (s *Series) Kind() Kind {
	all, name := s.total(), strings.ToLower(s.Field)
	if name == "value" {
		name = strings.ToLower(s.Key)
	}
	named := slices.ContainsFunc([]string{"energy", "total", "kwh", "consumption", "counter"}, func(word string) bool {
		return strings.Contains(name, word)
	})
	switch {
	case all.State, all.Count == 0 && s.stats[0].State:
		return State
	case all.First < 0, all.Rises < 2, noMeter.MatchString(name):
		return ""
	case named && all.Falls <= all.Rises/4, all.Rises >= 6 && all.Falls <= all.Rises/20 && all.LastAt-all.FirstAt >= 18*hour:
		return Meter
	}
	return ""
}
