package devices

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"edged/node/metadata/choices"
)

const bridge = "zigbee2mqtt/bridge/state="

func young() *site { return newSite().run(hour, "a=1") }

func old() *site { return newSite().run(proven, "a=1") }

func skewed(skew int64) *site {
	s := newSite()
	s.skew = skew
	return s.run(hour, "a=1")
}

func behindDeadGateway() *site {
	return newSite().send(bridge+"online").run(proven, "zigbee2mqtt/a=1").send(bridge + "offline").run(hour)
}

// repeat runs a part of a story several times.
func (s *site) repeat(times int, part func(*site) *site) *site {
	for range times {
		part(s)
	}
	return s
}

func sleeper(wakes int) *site {
	return newSite().repeat(wakes, func(s *site) *site {
		return s.run(hour).send("soil/status=online", "soil/wet=1").run(minute).send("soil/status=offline")
	})
}

func inverter(days int) *site {
	return newSite().repeat(days, func(s *site) *site { return s.run(16*hour).run(8*hour, "roof=1") })
}

func forgotten() *site {
	s := young().send("a/availability=offline")
	s.marks.set("a", mark{Forgotten: slices.Clone(s.Next)}, s.now)
	return s
}

// story is a site, and its states at the end.
type story struct {
	*site
	want string
}

func expectStates(t *testing.T, stories map[string]story) {
	t.Helper()
	for name, c := range stories {
		if got := c.states(); got != c.want {
			t.Errorf("%s: the states are %q, want %q", name, got, c.want)
		}
	}
}

func TestEvidence_ofRhythms(t *testing.T) {
	const radio = `rtl_433/events={"model":"M","temperature_C":1,"id":`
	twoRadios := newSite().run(hour, radio+"1}", radio+"2}")
	room := newSite().run(proven, "h/r/temp=1", "h/r/hum=1")
	failed := func(s *site) *site { return s.run(2*day).run(day, "a=1") }
	workweek := func(s *site) *site { return s.run(2*day).run(5*day, "a=1") }
	expectStates(t, map[string]story{
		"a young rhythm stops":       {young().run(week), "a?"},
		"a proven rhythm is late":    {old().run(20 * minute), "a?"},
		"a proven rhythm stops":      {old().run(31 * minute), "a"},
		"online but silent":          {old().send("a/availability=online").run(hour, "a/availability=online"), "a"},
		"commands stop":              {newSite().run(hour, "a/set=1", "cmnd/a/POWER=1").run(hour), ""},
		"half of a device sends":     {room.run(day, "h/r/hum=1"), "h/r?"},
		"one of a receiver":          {twoRadios.run(hour, radio+"2}"), "rtl_433/events/M 1?"},
		"a visitor":                  {newSite().run(day).run(10*minute, "a=1").run(hour), ""},
		"an inverter's first night":  {inverter(1).run(16 * hour), "roof?"},
		"an inverter's later night":  {inverter(16).run(16 * hour), ""},
		"an inverter stays dark":     {inverter(16).run(33 * hour), "roof"},
		"a machine's second weekend": {newSite().repeat(2, workweek).run(2 * day), "a?"},
		"a machine's third weekend":  {newSite().repeat(3, workweek).run(2 * day), ""},
		"a machine stays off":        {newSite().repeat(3, workweek).run(5 * day), "a"},
		"one failure is no habit":    {old().repeat(1, failed).run(hour), "a"},
		"two failures are a habit":   {old().repeat(2, failed).run(day), "a?"},
		"a slow clock":               {skewed(-week), ""},
		"a slow clock stops":         {skewed(-week).run(hour), "a?"},
		"a fast clock stops":         {skewed(week).run(hour), "a?"},
	})
}

func TestEvidence_ofOutages(t *testing.T) {
	nodeFails := func(s *site) *site { return s.down(day).run(day, "a=1") }
	gatewayFails := func(s *site) *site {
		return s.send(bridge+"offline").run(day).send(bridge+"online").run(4*day, "zigbee2mqtt/a=1")
	}
	zigbee := newSite().send(bridge+"online").run(day, "zigbee2mqtt/a=1")
	radios := []string{"radio/a=1", "radio/b=1", "radio/c=1"}
	receiver := func() *site { return newSite().run(proven, radios...) }
	shop := newSite().repeat(20, func(s *site) *site { return s.run(14*hour).run(10*hour, radios...) })
	missedWeekend := newSite().run(5*day, "a=1").down(2*day).run(5*day, "a=1")
	expectStates(t, map[string]story{
		"two outages":                  {old().down(day).run(minute).down(hour).run(2 * minute), ""},
		"no return after an outage":    {old().down(day).run(31 * minute), "a"},
		"dead before an outage":        {old().run(hour).down(day), "a"},
		"the will of an outage":        {old().down(hour).send("a/status=offline").run(minute), ""},
		"a reading after an outage":    {old().send("a/status=offline").down(20 * second).send("a=1"), ""},
		"a dead node teaches nothing":  {old().repeat(3, nodeFails).run(31 * minute), "a"},
		"a weekend that was not seen":  {missedWeekend.run(day), "a?"},
		"a gateway dies":               {behindDeadGateway(), "zigbee2mqtt/bridge"},
		"a gateway's will came late":   {lateWill(), ""},
		"a device dies after that":     {lateWill().run(hour), "zigbee2mqtt/a"},
		"a neighbour is no sign of it": {behindDeadGateway().run(hour, "zigbee2mqtt/b=2"), "zigbee2mqtt/bridge"},
		"a gateway returns":            {behindDeadGateway().send(bridge + "online").run(minute), ""},
		"a gateway returns alone":      {behindDeadGateway().send(bridge + "online").run(hour), "zigbee2mqtt/a"},
		"a gateway teaches nothing":    {zigbee.repeat(2, gatewayFails).run(31 * minute), "zigbee2mqtt/a"},
		"a gateway without a will":     {receiver().run(hour), "radio/# radio/a? radio/b? radio/c?"},
		"such a gateway returns":       {receiver().run(hour).send("radio/a=1").run(minute), ""},
		"the night of a whole family":  {shop.run(14 * hour), ""},
		"a gateway repeats its values": {replayedCache(), "zigbee2mqtt/a"},
	})
}

// lateWill is a gateway whose devices go on sending after its will.
func lateWill() *site {
	const announcement = `homeassistant/sensor/a/config={"stat_t":"zigbee2mqtt/a","avty_t":"zigbee2mqtt/bridge/state"}`
	return behindDeadGateway().send(announcement).run(hour, "zigbee2mqtt/a=2")
}

func replayedCache() *site {
	return behindDeadGateway().send(bridge+"online").run(hour).send(bridge+"online", "zigbee2mqtt/a=1")
}

func TestEvidence_ofAvailability(t *testing.T) {
	wills := []string{"shellies/a/online=false", "b/tele/LWT=Offline", "homie/c/$state=lost", "lamp/state=off"}
	below := newSite().run(hour, "pump/in/flow=1", "home/a=1").send("pump/status=offline", "home/status=online")
	flaps := func(s *site) *site {
		return s.send("a/status=online").run(day).send("a/status=offline").run(2 * minute).send("a/status=online")
	}
	onlyWills := func(s *site) *site { return s.run(hour).send("a/t=1").run(minute).send("a/status=offline") }
	recovered := sleeper(1).run(hour).send("soil/status=online").run(3 * day)
	stale := newSite().send("a/status=offline")
	stale.now += 5 * second
	const expiring = `homeassistant/sensor/a/config={"state_topic":"a","expire_after":600}`
	expectStates(t, map[string]story{
		"wills":                        {newSite().send(wills...), "b? homie/c? shellies/a?"},
		"a reading after a will":       {stale.send("a/temp=1"), ""},
		"topics below a will":          {below.run(hour), "home/a? pump?"},
		"a first sleep":                {sleeper(1).run(day), "soil?"},
		"an early failure is no habit": {recovered.send("soil/status=offline").run(hour), "soil"},
		"a second sleep":               {sleeper(2).run(hour), ""},
		"a young sleeper sleeps on":    {sleeper(5).run(3 * hour), "soil?"},
		"an old sleeper sleeps on":     {sleeper(200).run(4 * hour), "soil"},
		"a sleeper with only a will":   {newSite().repeat(3, onlyWills).run(hour), ""},
		"a usual flap":                 {newSite().repeat(2, flaps).send("a/status=offline").run(2 * minute), "a?"},
		"more than a flap":             {newSite().repeat(2, flaps).send("a/status=offline").run(maxFlap), "a"},
		"a gateway repeats offline":    {young().run(day, "a/availability=offline"), "a"},
		"forgotten, and offline again": {forgotten().run(hour, "a/availability=offline"), ""},
		"forgotten, back, and silent":  {forgotten().run(hour, "a=1").run(hour), "a?"},
		"a value has not expired":      {newSite().send(expiring, "a=1").run(9 * minute), ""},
		"a value has expired":          {newSite().send(expiring, "a=1").run(11 * minute), "a"},
	})
}

func TestEvidence_ofEverydayAbsences(t *testing.T) {
	unplugged := func(after int64) *site { return newSite().send("a/lwt=1").run(after).send("a/lwt=0") }
	const availability = "zigbee2mqtt/a/availability="
	zigbee := func() *site { return newSite().send(bridge+"online", availability+"online") }
	button := func(silence int64) *site {
		s := zigbee()
		for i := range int64(12) {
			s.run((i*i + 20) * 17 * minute).send("zigbee2mqtt/a=pressed")
		}
		return s.run(silence).send(availability + "offline")
	}
	newButton := zigbee().send("zigbee2mqtt/a=pressed").run(25 * hour).send(availability + "offline")
	thermometer := zigbee().run(day, "zigbee2mqtt/a=1").run(25 * hour).send(availability + "offline")
	wakes := func(s *site) *site { return s.run(day).send("a/lwt=1", "a/wet=0").run(minute).send("a/lwt=0") }
	workshop := func() *site {
		return newSite().repeat(3, func(s *site) *site { return s.run(2*day).run(5*day, "w/a=1", "w/b=1", "w/c=1") })
	}
	pluggedIn := unplugged(hour).run(minute).send("a/lwt=1")
	expectStates(t, map[string]story{
		"a first absence on the first day": {unplugged(23 * hour).run(week), "a?"},
		"a second absence on that day":     {pluggedIn.run(hour).send("a/lwt=0").run(maxFlap), "a"},
		"a first loss of Wi-Fi":            {unplugged(day).run(6 * minute), "a?"},
		"a loss that lasts":                {unplugged(day).run(maxFlap), "a"},
		"a button over a weekend":          {button(25 * hour).run(2 * day), "zigbee2mqtt/a?"},
		"a new button":                     {newButton.run(day), "zigbee2mqtt/a?"},
		"a button stays silent":            {button(25 * hour).run(3 * day), "zigbee2mqtt/a"},
		"a gateway has asked the device":   {button(hour).run(maxFlap), "zigbee2mqtt/a"},
		"a thermometer is never unused":    {thermometer.run(maxFlap), "zigbee2mqtt/a"},
		"a sensor wakes once a day":        {newSite().repeat(2, wakes).run(hour), ""},
		"one machine has a day off":        {workshop().run(day, "w/b=1", "w/c=1"), "w/a?"},
		"one machine stays off":            {workshop().run(5*day, "w/b=1", "w/c=1"), "w/a"},
	})
}

func TestEvidence_theOwnerHasTheLastWord(t *testing.T) {
	hourly := choices.Device{ExpectMs: hour}
	reported := func() *site {
		s := old().run(hour)
		for range 2 {
			s.completeAt = s.now
			s.report(s.marks)
		}
		return s
	}
	expectStates(t, map[string]story{
		"within the interval":           {newSite().choose(hourly).send("a=1").run(119 * minute), ""},
		"past the interval":             {newSite().choose(hourly).send("a=1").run(121 * minute), "a"},
		"the interval beats a will":     {sleeper(1).choose(hourly).run(hour), "soil?"},
		"a long interval beats a guess": {young().choose(hourly).run(hour), ""},
		"no gateway suspends it": {behindDeadGateway().choose(hourly).run(2 * hour),
			"zigbee2mqtt/a zigbee2mqtt/bridge"},
		"an outage of the node does": {young().choose(hourly).down(day).run(minute), ""},
		"never":                      {old().choose(choices.Device{NeverAlarm: true}).send("a/lwt=0").run(day), ""},
		"hidden":                     {old().choose(choices.Device{Hidden: true}).run(day), ""},
		"never ends a death":         {reported().choose(choices.Device{NeverAlarm: true}), ""},
		"an interval ends a death":   {reported().choose(choices.Device{ExpectMs: day}), ""},
		"a name ends no death":       {reported().choose(choices.Device{Name: "x"}).down(day), "a"},
	})
}

func TestDevice_saysHowItIsWatched(t *testing.T) {
	lamp := newSite()
	for i := range int64(12) {
		lamp.send("a=on").run((i*i + 20) * 17 * minute)
	}
	newcomer := newSite().run(proven, "b=1")
	for range 30 {
		newcomer.send("a=1").run(10*minute, "b=1")
	}
	for want, s := range map[string]*site{
		"due within 30 min, learned from 7 days":          old(),
		"says when it is offline":                         young().settle("a/availability=online"),
		"not watched yet: a first absence":                young().send("a/availability=online"),
		"not watched yet: its rhythm has held for 59":     young(),
		"not watched yet: it has sent too few":            newSite().send("a=1"),
		"not watched: it sends only on change":            lamp,
		"not watched yet: its rhythm is too new":          newcomer,
		"not watched yet: its rhythm has held for 6 days": newSite().run(7*day-hour, "a=1"),
		"expected every 10 min, dead after 25 min":        young().choose(choices.Device{ExpectMs: 10 * minute}),
	} {
		d := s.device("a")
		if !strings.HasPrefix(d.Watch, want) || d.Watched == strings.HasPrefix(want, "not") {
			t.Errorf("%q and %t, want %q", d.Watch, d.Watched, want)
		}
	}
	if d := lamp.device("a"); !d.Old || d.Late || young().device("a").Old {
		t.Errorf("only the silent lamp has old values: %+v", d)
	}
	if d := sleeper(5).device("soil"); d.SuggestedMs != hour {
		t.Errorf("an hourly sensor is suggested every %d ms", d.SuggestedMs)
	}
}

func TestUpgrade_keepsWhatRelease04HasLearned(t *testing.T) {
	const stored = `{"Key":"a","Rhythm":{"Count":20000,"Sum":1200000000,
		"Recent":[60000,60000,60000,60000,60000,60000],"Longest":[60000,60000,60000,60000]}}`
	s := newSite().send("a=1")
	if err := json.Unmarshal([]byte(stored), s.Streams["a"]); err != nil {
		t.Fatal(err)
	}
	s.Streams["a"].upgrade()
	if got := s.run(31 * minute).states(); got != "a" {
		t.Errorf("the states are %q", got)
	}
}
