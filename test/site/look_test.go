//go:build linux

package site

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/eclipse/paho.golang/paho"
)

// look reads all that a user can see of the site through one node, by the public protocols and commands. It changes
// nothing.
func (s *site) look(through *machine) (view, error) {
	seen := view{}
	return seen, errors.Join(
		seen.readTopics(through),
		seen.readOffsets(through),
		seen.readRetained(through),
		seen.readSessions(through, s.inbox),
		seen.readHub(s.hub),
		seen.readChart(through),
		seen.readDevices(through),
		seen.readUsers(through),
		seen.readRules(through),
		seen.readQuotas(through),
		seen.readPairing(s.serving(), s.authority),
		seen.readNightly(through, s.stick.timerIsOn),
	)
}

// listedTopic is a topic as edgectl lists it.
type listedTopic struct {
	Name       string
	Configs    configs
	Bytes      int64
	Partitions []struct {
		ChosenLeader int32 `json:"chosen_leader"`
	}
}

// describeTopic says of a size limit only that there is one, because edged chooses some by the size of the disk.
func describeTopic(partitions int, all configs) string {
	text := fmt.Sprint("partitions=", partitions)
	for _, setting := range slices.Sorted(maps.Keys(defaultConfigs)) {
		value := all[setting]
		if setting == "retention.bytes" && value != "-1" {
			value = "finite"
		}
		text += " " + setting + "=" + value
	}
	return text
}

// readTopics reads the settings, the chosen leaders and the records of each topic.
func (v view) readTopics(m *machine) error {
	type node struct {
		ID   int32
		Name string
	}
	nodes, err := ask[[]node](m, "node", "list")
	if err != nil {
		return err
	}
	names := map[int32]string{}
	for _, n := range nodes {
		names[n.ID] = n.Name
	}
	topics, err := ask[[]listedTopic](m, "topic", "list")
	if err != nil {
		return err
	}
	for _, t := range topics {
		if strings.HasPrefix(t.Name, "__") {
			continue
		}
		v[fact{topic, t.Name}] = describeTopic(len(t.Partitions), t.Configs)
		for i, p := range t.Partitions {
			if p.ChosenLeader > 0 {
				v[fact{leader, fmt.Sprint(t.Name, "/", i)}] = names[p.ChosenLeader]
			}
		}
		if t.Name == countsTopic || t.Name == eventsTopic { // checkTraffic reads their records.
			continue
		}
		records, err := consume(m, t.Name)
		if err != nil {
			return err
		}
		if t.Name == compactedTopic {
			v.addKeys(records)
		} else {
			v.addRecords(kindOfRecords(t.Name), t.Name+"/", records)
		}
	}
	return nil
}

// consumed is a record as edgectl prints it. A tombstone has an empty value.
type consumed struct {
	Partition  int32
	Key, Value string
	Headers    []header
}

type header struct{ Key string }

var putBackHeader = header{"mqtt.old"}

func (r consumed) wasPutBack() bool { return slices.Contains(r.Headers, putBackHeader) }

func consume(m *machine, name string) ([]consumed, error) {
	out, _, err := m.execute("", "edgectl", "--json", "consume", name)
	if err != nil {
		return nil, err
	}
	var records []consumed
	for line := range strings.Lines(out) {
		var r consumed
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	return records, nil
}

// recordPrefix begins the value of each record that the model counts. The record's serial number follows.
const recordPrefix = "n"

// addRecords counts records, and checks their order in each partition. A record that was put back may be anywhere.
func (v view) addRecords(k kind, prefix string, records []consumed) {
	newest := map[int32]int{}
	for _, r := range records {
		digits, isCounted := strings.CutPrefix(r.Value, recordPrefix)
		serial, err := strconv.Atoi(digits)
		if !isCounted || err != nil {
			continue
		}
		f := fact{k, prefix + r.Value}
		switch {
		case v[f] != absent:
			v[f] = repeated
		case r.wasPutBack():
			v[f] = once
		case serial < newest[r.Partition]:
			v[f] = "out of order"
		default:
			v[f] = once
			newest[r.Partition] = serial
		}
	}
}

func (v view) addKeys(records []consumed) {
	for _, r := range records {
		value, _, _ := strings.Cut(r.Value, " ")
		v[fact{key, r.Key}] = value
	}
}

func (v view) readOffsets(m *machine) error {
	type position struct {
		Topic     string
		Partition int32
		Committed int64
	}
	described, err := ask[struct{ Offsets []position }](m, "group", "describe", group)
	for _, p := range described.Offsets {
		if p.Committed >= 0 {
			v[fact{offset, fmt.Sprint(p.Topic, "/", p.Partition)}] = fmt.Sprint(p.Committed)
		}
	}
	return err
}

// readRetained reads the values as a new subscriber gets them. The list of edgectl says how many will come.
func (v view) readRetained(m *machine) error {
	listed, err := ask[[]struct{ Topic string }](m, "mqtt", "retained")
	if err != nil || len(listed) == 0 {
		return err
	}
	missing := len(listed)
	reader := mqttClient{at: m, user: owner, take: func(got *paho.Publish) bool {
		if got.Retain {
			v[fact{retained, got.Topic}] = string(got.Payload)
			missing--
		}
		return missing == 0
	}}
	return reader.visit(subscribe("#", 0))
}

func describeSession(user string, filters []string) string { return fmt.Sprint(user, filters) }

func (v view) readSessions(m *machine, inbox []consumed) error {
	type listed struct {
		Client, User string
		Filters      []string
	}
	sessions, err := ask[[]listed](m, "mqtt", "sessions")
	for _, s := range sessions {
		v[fact{session, s.Client}] = describeSession(s.User, s.Filters)
	}
	v.addRecords(queued, "", inbox)
	return err
}

func (v view) readHub(hub *machine) error {
	messages, bridgeErr := consume(hub, mqttTopic)
	v.addRecords(bridged, "", messages)
	records, upstreamErr := consume(hub, outboundTopic)
	v.addRecords(upstream, "", records)
	return errors.Join(bridgeErr, upstreamErr)
}

func describeHour(startMs int64) string { return time.UnixMilli(startMs).UTC().Format("of 15:04") }

func describePoint(most, count float64) string { return fmt.Sprint(count, " readings up to ", most) }

func (v view) readChart(m *machine) error {
	const start, most, count = 0, 2, 4 // These are positions in a point.
	signedIn := m.addr
	signedIn.HTTP = url.UserPassword(owner, password).String() + "@" + m.addr.HTTP
	text, err := signedIn.Get(httpClient, "/topics/"+meterTopic+"/series?from=-1d&step=hour&key="+meter)
	if err != nil {
		return err
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	var series struct {
		Fields map[string][][5]float64
		Error  string
	}
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &series); err != nil || series.Error != "" {
		return fmt.Errorf("the chart is %q: %v", text, err)
	}
	for _, point := range series.Fields["value"] {
		if point[count] > 0 {
			v[fact{chart, describeHour(int64(point[start]))}] = describePoint(point[most], point[count])
		}
	}
	return nil
}

func describeDevice(name string, expected time.Duration, temperature string) string {
	return fmt.Sprintf("%s, expected every %v, at %s degrees", name, expected, temperature)
}

// readDevices reads each device that has an expectation or is dead.
func (v view) readDevices(m *machine) error {
	type listed struct {
		ID, Name      string
		Dead, Watched bool
		Values        []struct{ Field, Text string }
		Choices       struct {
			ExpectMs int64 `json:"expect_ms"`
		}
	}
	list, err := ask[struct {
		Complete bool
		Devices  []listed
	}](m, "devices")
	if err != nil || !list.Complete {
		return errors.Join(errors.New("the list of devices is not complete"), err)
	}
	for _, d := range list.Devices {
		temperature := "unknown"
		for _, value := range d.Values {
			if value.Field == "temperature" {
				temperature = value.Text
			}
		}
		expected := time.Duration(d.Choices.ExpectMs) * time.Millisecond
		switch {
		case d.Dead:
			v[fact{device, d.ID}] = "dead"
		case d.Watched && expected > 0:
			v[fact{device, d.ID}] = describeDevice(d.Name, expected, temperature)
		}
	}
	return nil
}

func describeUser(isAdmin bool) string { return fmt.Sprint("signs in, admin=", isAdmin) }

func (v view) readUsers(m *machine) error {
	type listed struct {
		Name  string
		Admin bool
	}
	users, err := ask[[]listed](m, "user", "list")
	for _, u := range users {
		v[fact{access, "of " + u.Name}] = describeUser(u.Admin)
		err = errors.Join(err, mqttClient{at: m, user: u.Name}.visit(nil))
	}
	return err
}

func (v view) readRules(m *machine) error {
	rules, err := ask[[]struct{ User, Access, Operation, Kind, Name string }](m, "acl", "list")
	for _, r := range rules {
		where := r.Name
		if r.Kind == "history" {
			where = "history:"
		}
		v[fact{access, "of " + r.User + " to " + r.Operation + " " + where}] = r.Access
	}
	return err
}

func (v view) readQuotas(m *machine) error {
	type listed struct {
		User       string
		WriteBytes int64 `json:"write_bytes"`
	}
	quotas, err := ask[[]listed](m, "quota", "list")
	for _, q := range quotas {
		v[fact{access, "quota of " + q.User}] = fmt.Sprint(q.WriteBytes)
	}
	return err
}

const trusted = "trusted by the clients"

// readPairing connects to each node as a client that has the authority of the first pairing.
func (v view) readPairing(machines []*machine, authority []byte) error {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	for _, m := range machines {
		dialer := &net.Dialer{Timeout: waitTimeout}
		conn, err := tls.DialWithDialer(dialer, "tcp", m.addr.MQTT, &tls.Config{RootCAs: roots})
		if err != nil {
			return fmt.Errorf("TLS with %s: %w", m.name, err)
		}
		_ = conn.Close() // The handshake was all.
	}
	v[fact{pairing, "of each node"}] = trusted
	return nil
}

// readNightly reads whether the timer runs, and whether the site would warn if the backups stopped.
func (v view) readNightly(m *machine, timerIsOn bool) error {
	status, err := ask[struct {
		LastBackup struct{ Time time.Time } `json:"last_backup"`
	}](m, "status")
	v[fact{nightly, "is expected"}] = fmt.Sprint(!status.LastBackup.Time.IsZero())
	v[fact{nightly, "has its timer"}] = fmt.Sprint(timerIsOn)
	return err
}
