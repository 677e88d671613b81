package devices

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"edged/node/metadata/choices"
)

// The payloads have the fields and the order of recorded messages, with other names and ids.

const shellyPlug = "shelly1pmminig3-aabbcc000001"

func notification(device, change string) string {
	return fmt.Sprintf(`%s/events/rpc={"src":%[1]q,"dst":"%[1]s/events","method":"NotifyStatus",`+
		`"params":{"ts":1757059829.08,%s}}`, device, change)
}

func zigbeeReport(address, readings string) string {
	return fmt.Sprintf(`tele/hub/SENSOR={"ZbReceived":{%q:{"Device":%[1]q,%s,"Endpoint":1,"LinkQuality":92}}}`,
		address, readings)
}

func meshPacket(from, id int) string {
	return fmt.Sprintf(`msh/EU_868/2/json/LongFast/!aabb0001={"channel":0,"from":%d,"hop_start":3,"hops_away":0,`+
		`"id":%d,"payload":{"barometric_pressure":985.3,"relative_humidity":41.5,"temperature":23.5},`+
		`"sender":"!aabb0001","timestamp":1760748340,"to":4294967295,"type":"telemetry"}`, from, id)
}

func chirpStackEvent(kind, rest string) string {
	return `application/17c82e96-0000-4f38-aef3-f83d48582d97/device/a840410000000001/event/` + kind +
		`={"time":"2027-01-04T09:34:15+00:00","deviceInfo":{"applicationName":"Farm","deviceName":"Cold store",` +
		`"devEui":"a840410000000001"},` + rest + `}`
}

// restarted returns the site after its table has been saved and loaded.
func (s *site) restarted(t *testing.T) *site {
	t.Helper()
	stored, err := json.Marshal(checkpoint{Tables: map[string]*table{"log": s.table}})
	var loaded checkpoint
	if err == nil {
		err = json.Unmarshal(stored, &loaded)
	}
	if err != nil {
		t.Fatal(err)
	}
	loaded.upgrade()
	next := *s
	next.table = loaded.Tables["log"]
	next.maxBytes = s.maxBytes
	next.catalog = s.catalog
	next.choices = s.choices
	return &next
}

func (s *site) listed(mayRead reader, id string) Device {
	s.completeAt = s.now
	w := &Watcher{tables: map[string]*table{"log": s.table}}
	return w.listing(mayRead, id).Devices[0]
}

func valueIn(d Device, field string) Value {
	return d.Values[slices.IndexFunc(d.Values, func(v Value) bool { return strings.HasSuffix(v.Field, field) })]
}

func TestTile_showsWhatRealDevicesSendAlsoAfterARestart(t *testing.T) {
	for want, messages := range map[string][]string{
		shellyPlug + ": switch:0.output=on switch:0.apower=1850.5 W switch:0.aenergy.total=152669.987 Wh": {
			notification(shellyPlug, `"input:0":{"id":0,"state":false}`),
			notification(shellyPlug, `"switch:0":{"id":0,"output":true,"source":"button"}`),
			notification(shellyPlug, `"switch:0":{"id":0,"apower":1850.5,"current":7.9,"temperature":{"tC":41}}`),
			notification(shellyPlug, `"switch:0":{"aenergy":{"by_minute":[30800.1,30790.0],"total":152669.987}}`),
			notification(shellyPlug, `"switch:0":{"counts":{"on_time":241680,"switch_on":192}}`),
		},
		"shellyhtg3-1: temperature:0.tC=21.4 humidity:0.rh=48": {
			notification("shellyhtg3-1", `"humidity:0":{"id":0,"rh":48},"temperature:0":{"id":0,"tC":21.4,"tF":70.5}`),
			notification("shellyhtg3-1", `"events":[{"component":"sys","event":"sleep","ts":1757059830.1}]`),
		},
		"shellypro3em-1: em:0.total_act_power=103.6 W temperature:0.tC=40 emdata:0.total_act=5000 Wh": {
			notification("shellypro3em-1", `"em:0":{"id":0,"a_act_power":3.9,"a_aprt_power":31.0,"b_act_power":45.4,`+
				`"n_current":null,"total_act_power":103.610,"total_aprt_power":258.799,"total_current":1.094}`),
			notification("shellypro3em-1", `"emdata:0":{"id":0,"a_total_act_energy":1666,"total_act":5000}`),
			notification("shellypro3em-1", `"temperature:0":{"id":0,"tC":40,"tF":104}`),
		},
		"plug: relay=on power=12 W energy=23570 Wmin": {
			"shellies/plug/relay/0=on", "shellies/plug/relay/0/power=12", "shellies/plug/relay/0/energy=23570",
			"shellies/plug/temperature=31.2", "shellies/plug/temperature_f=88.2",
		},
		"ht: temperature=21":  {"shellies/ht/sensor/temperature=21", "shellies/ht/sensor/error=0"},
		"tank: level=missing": {`tank={"level":5}`, `tank={"level":null}`},
		"cellar: gas=1240.99": {`cellar={"gas":1240.99}`},
		"two: relay.0=on relay.1=off power.0=12 W power.1=0 W": {
			"shellies/two/relay/0=on", "shellies/two/relay/1=off",
			"shellies/two/relay/0/power=12", "shellies/two/relay/1/power=0",
		},
		"meter: SML.Power_curr=-27 SML.Total_in=5953.344 SML.Total_out=8620.380": {
			`tele/meter/SENSOR={"Time":"2027-01-04T18:28:19","SML":{"Total_in":5953.3436,"Total_out":8620.3801,` +
				`"Power_curr":12}}`,
			`tele/meter/SENSOR={"Time":"2027-01-04T18:28:20","SML":{"Power_curr":-27}}`,
		},
		"0x662E: ZbReceived.0x662E.Contact=0; " +
			"0xB2A2: ZbReceived.0xB2A2.Temperature=28.1 ZbReceived.0xB2A2.Humidity=44.5": {
			zigbeeReport("0xB2A2", `"Temperature":28.1`), zigbeeReport("0x662E", `"Contact":0`),
			zigbeeReport("0xB2A2", `"Humidity":44.5`),
		},
		"strip: POWER1=on POWER2=off POWER3=on POWER4=on": {
			"tele/strip/LWT=Online", "stat/strip/POWER1=ON", "stat/strip/POWER3=ON",
			`tele/strip/STATE={"Heap":25,"POWER1":"ON","POWER2":"ON","POWER3":"ON","POWER4":"ON"}`,
			"stat/strip/POWER2=OFF",
		},
		"dual: POWER1=on POWER2=off ENERGY.Power.0=12 W ENERGY.Power.1=7 W ENERGY.Total=7 kWh": {
			`stat/dual/STATUS10={"StatusSNS":{"ENERGY":{"Total":1,"Power":[0,0]}}}`,
			`tele/dual/STATE={"POWER1":"ON","POWER2":"OFF"}`, `tele/dual/SENSOR={"ENERGY":{"Total":7,"Power":[12,7]}}`,
		},
		"porch: POWER=off": {
			`tele/porch/STATE={"POWER":"ON"}`, `stat/porch/RESULT={"POWER":"OFF"}`, "stat/porch/POWER=OFF",
		},
		"wall: state_left=on state_right=off": {`zigbee2mqtt/wall={"state_left":"ON","state_right":"OFF"}`},
		"valve: local_temperature=19.5 position=30": {
			`zigbee2mqtt/valve={"current_heating_setpoint":21,"local_temperature":19.5,"position":30}`,
		},
		"Cold store: object.door_open=0": {
			chirpStackEvent("join", `"devAddr":"00189440"`),
			chirpStackEvent("up", `"adr":true,"dr":5,"fCnt":7,"object":{"door_open":0}`),
			chirpStackEvent("status", `"margin":6,"batteryLevel":75.5`), chirpStackEvent("txack", `"fCntDown":1`),
		},
		"own: t=21.5 h=40":             {`own={"t":21.5,"h":40}`},
		"solar: pv=0 grid=-200 soc=55": {`solar={"site":"roof","pv":0,"grid":-200,"soc":55,"load":3}`},
		"tag: battery=90 rssi=-70":     {`tag={"battery":90,"rssi":-70}`},
	} {
		s := newSite().send(messages...)
		for _, got := range []string{s.cards(), s.restarted(t).cards()} {
			got = strings.ReplaceAll(got, "params.", "")
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestRelay_hasTheNewestStateThatItsReaderMayRead(t *testing.T) {
	s := newSite().send("stat/pc/POWER=ON")
	s.now += 9 * day
	s.send(`tele/pc/STATE={"POWER":"OFF"}`)
	if v := s.listed(readsAll, "pc").Values[0]; v.Shown != "off" || v.Key != "tele/pc/STATE" || v.LastSeen != s.now {
		t.Errorf("the relay is %+v", v)
	}
	readsStat := func(_, key string) bool { return strings.HasPrefix(key, "stat/") }
	if v := s.listed(readsStat, "pc").Values[0]; v.Shown != "on" || v.LastSeen != epoch {
		t.Errorf("a reader of one topic sees %+v", v)
	}
	s.choose(choices.Device{Main: []choices.Value{{Key: "stat/pc/POWER", Field: "value"}}})
	if v := s.listed(readsAll, "pc").Values[0]; v.Shown != "off" || v.Key != "stat/pc/POWER" {
		t.Errorf("the chosen copy is %+v", v)
	}
}

func TestValue_hasItsOwnAgeAndItsAbsenceMakesNoSenderOfChangesLate(t *testing.T) {
	const hall, cellar = `tele/hub/SENSOR={"Hall":{"Temperature":21}}`, `tele/hub/SENSOR={"Cellar":{"Humidity":60}}`
	s := newSite().send(hall, cellar).run(hour, hall).run(hour, cellar)
	d := s.restarted(t).listed(readsAll, "hub")
	if v := valueIn(d, "Temperature"); v.LastSeen != s.now-hour || v.Old || d.Late {
		t.Errorf("after an hour the device is %+v", d)
	}
	d = s.run(day, cellar).listed(readsAll, "hub")
	if !valueIn(d, "Temperature").Old || valueIn(d, "Humidity").Old || d.Late {
		t.Errorf("after a day the device is %+v", d)
	}
	if err := (Change{Parts: choices.Main, Choices: choices.Device{
		Main: []choices.Value{valueIn(d, "Temperature").Ref()},
	}}).checkMain(d); err != nil {
		t.Error(err)
	}

	const power, totals = `tele/m/SENSOR={"Power":1}`, `tele/m/SENSOR={"Power":1,"Total":5}`
	if d := newSite().run(hour, power).run(minute, totals).run(hour, power).device("m"); d.Late {
		t.Errorf("a meter between two totals is %+v", d)
	}

	s = newSite().run(hour, notification(shellyPlug, `"switch:0":{"apower":0,"aenergy":{"total":1}}`))
	d = s.run(2*day, notification(shellyPlug, `"switch:0":{"aenergy":{"total":1}}`)).listed(readsAll, shellyPlug)
	if d.Late || valueIn(d, "apower").Old {
		t.Errorf("a Shelly whose power does not change is %+v", d)
	}
}

func TestFields_areBoundedAndDisplaceNeitherASwitchNorADevice(t *testing.T) {
	const topics = 40
	s := newSite().send("quiet=1")
	for topic := range topics {
		s.send(fmt.Sprintf(`t%d={"output":true}`, topic))
		for i := range maxFields + 10 {
			s.send(fmt.Sprintf(`t%d={"n%d":1}`, topic, i))
		}
		if kept := len(s.Streams[fmt.Sprint("t", topic)].Fields); kept > maxFields || s.bytes > s.maxBytes {
			t.Fatalf("a topic keeps %d fields, and the table has %d bytes", kept, s.bytes)
		}
	}
	if got := s.cards(); strings.Count(got, "output=on") != topics || !strings.Contains(got, "quiet=1") {
		t.Errorf("the cards are %q", got)
	}
}

func TestMeshtastic_aPacketIsNoDevice(t *testing.T) {
	const key, packets = "msh/EU_868/2/json/LongFast/!aabb0001", 200
	const want = key + "/2102560276 " + key + "/2102560277"
	s, stored := newSite(), newSite()
	for i := range packets {
		packet := meshPacket(2102560276+i%2, 1000+i)
		s.send(packet)
		sensor := fmt.Sprint("0 ", 1000+i) // Release 0.12 gave the packet that name.
		stored.Streams[streamID(key, sensor)] = &stream{
			Key: key, Sensor: sensor, Value: []byte(strings.TrimPrefix(packet, key+"=")), Seen: epoch + int64(i),
		}
	}
	if got, upgraded := s.ids(), stored.restarted(t).ids(); got != want || upgraded != want {
		t.Errorf("the devices are %q, and after an upgrade %q", got, upgraded)
	}
}

func TestUpgrade_keepsTheLostProbeOfRelease012(t *testing.T) {
	s := newSite().run(hour, `a={"temp":2,"rssi":5}`).run(hour, `a={"rssi":5}`)
	s.Streams["a"].Fields = nil
	s.Streams["a"].Fuller = &fuller{Value: []byte(`{"temp":2,"rssi":5}`), Seen: s.now - hour}
	if d := s.restarted(t).listed(readsAll, "a"); !d.Late || valueIn(d, "temp").LastSeen != s.now-hour {
		t.Errorf("the device is %+v", d)
	}
}
