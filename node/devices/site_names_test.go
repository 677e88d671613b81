package devices

import (
	"slices"
	"strings"
	"testing"

	"edged/node/health/sitehealth"
	"edged/node/metadata/choices"
)

const belowShop = "from/shop7/"

// atHub returns messages as a hub gets them from the shop.
func atHub(messages ...string) (forwarded []string) {
	for _, m := range messages {
		forwarded = append(forwarded, belowShop+m)
	}
	return forwarded
}

// keysOfDevices returns the keys of each device of the shop, as the shop knows them.
func (s *site) keysOfDevices() (all []string) {
	for _, g := range s.groups(s.marks) {
		if !g.Site && g.ID != "healthy" {
			all = append(all, strings.ReplaceAll(strings.Join(g.Keys, " "), belowShop, ""))
		}
	}
	slices.Sort(all)
	return all
}

func TestHub_formsTheSameDevicesAsItsSite(t *testing.T) {
	messages := []string{
		"shellies/shellyht-77/sensor/temperature=21", "shellies/shellyht-77/sensor/error=0",
		`shellies/shellyht-77/info={"uptime":3}`, "shellies/em/emeter/0/power=1", "shellies/em/emeter/1/power=2",
		"shellies/em/relay/0=on", "zigbee2mqtt/office/temp=1", "zigbee2mqtt/office/power=2",
		"tele/plug/LWT=Online", "stat/plug/POWER=ON", `tele/plug/SENSOR={"Power":1}`,
		"shellyplus-1/online=true", `shellyplus-1/rpc={"id":1}`, "homeassistant/status=online",
		"attic/temperature=1", "attic/humidity=2", "homie/lamp/light/level=3", "homie/lamp/fan/speed=1",
	}
	want := newSite().send(messages...).keysOfDevices()
	hub := newHub().connects().reports(minute).send(atHub(messages...)...)
	if got := hub.keysOfDevices(); !slices.Equal(got, want) {
		t.Errorf("the hub has %q, and the site has %q", got, want)
	}
	if d := hub.device(belowShop + "tele/plug"); d.AtSite != "shop7" || len(d.Keys) != 3 {
		t.Errorf("the plug is %+v", d)
	}
}

func TestHub_keepsTheChoicesForTheIDsOfRelease013(t *testing.T) {
	const office, meter = belowShop + "zigbee2mqtt/office", belowShop + "shellies/em"
	power := choices.Value{Key: office + "/power", Field: plainField}
	chosen := map[string]choices.Device{
		office:              {ExpectMs: hour, ExpectValue: power},
		meter + "/emeter/0": {Name: "Mains"},
		meter + "/relay/0":  {Hidden: true},
	}
	s := newHub().connects().reports(minute).chooseEach(chosen).send(atHub(
		"zigbee2mqtt/office/temp=1", "zigbee2mqtt/office/power=2", "shellies/em/emeter/0/power=1",
	)...).run(minute, meter+"/emeter/0/power=1", meter+"/emeter/1/power=2", meter+"/relay/0=on").round()
	if len(s.Unheard) > 0 {
		t.Errorf("the choices for %v have no device", s.Unheard)
	}
	if s.device(power.Key).Choices.ExpectMs != hour || s.device(office+"/temp").Choices.ExpectMs != 0 {
		t.Error("the expectation has not gone with its value")
	}
	if d := s.device(meter); d.Name != "Mains" || d.Choices.Hidden {
		t.Errorf("the meter is %+v", d)
	}
}

func TestHub_namesADeadDeviceAsItsSiteDoes(t *testing.T) {
	s := newHub().connects().says(deadAtShop(0)).send(shopFreezer + "=-18")
	s.rounds()
	const died = `device "Cold store" at shop7 is dead: its site reports that it is dead`
	if got := s.says(deadAtShop(1, "freezer")).rounds(); got != died {
		t.Errorf("the event is %q", got)
	}
	const want = "1 device is dead: Cold store at shop7."
	if got, _ := Headline(s.watcher().Dead(), true, "", nil); got != want {
		t.Errorf("the headline is %q", got)
	}
	if found := s.narrowed("cold", "#").Devices; len(found) != 1 {
		t.Errorf("the search finds %+v", found)
	}
	if name := s.says(deadAtShop(2, "freezer")).device(shopFreezer).Name; name != shopFreezer {
		t.Errorf("a health that lacks a topic gives the name %q", name)
	}
	s.says(deadAtShop(1, "freezer")).chooseFor(map[string]choices.Device{shopFreezer: {Name: "Ice"}})
	if name := s.device(shopFreezer).Name; name != "Ice" {
		t.Errorf("the site's name has replaced that of the hub's owner: %q", name)
	}
}

func TestHub_hasOneRowForAZigbeeBridgeWithoutAWill(t *testing.T) {
	for _, deadTopic := range []string{bridgeKey, bridgeKey + sitehealth.SensorMark + "0x662E"} {
		s := newHub().connects().says(deadAtShop(0)).send(atHub(doorReport)...).run(minute, atHub(hallReport)...)
		s.rounds()
		s.says(deadAtShop(1, deadTopic)).rounds()
		dead := s.watcher().Dead()
		if len(dead) != 1 || dead[0].ID != belowShop+"tele/hub" || dead[0].Name != "Cold store" {
			t.Errorf("for %s the hub shows %+v", deadTopic, dead)
		}
		s.send(atHub(hallReport)...).says(deadAtShop(0)).rounds()
		if dead := s.watcher().Dead(); len(dead) > 0 {
			t.Errorf("after the return of %s the hub shows %+v", deadTopic, dead)
		}
	}
}
