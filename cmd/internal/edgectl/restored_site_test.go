package edgectl

import (
	"maps"
	"path/filepath"
	"testing"
	"time"

	"edged/client"
	"edged/node/backup"
	"edged/node/backup/restore"
	"edged/node/wiring"
	wiremqtt "edged/transport/mqtt"
)

// retainValue publishes a retained message with QoS 1, and waits for its acknowledgement.
func (d *device) retainValue(topic, value string) {
	d.send(0x33, mqttText(topic)+"\x00\x01"+value)
	d.await(wiremqtt.PUBACK)
}

// wantRetained checks the retained values below home that a new subscriber gets. Another value marks their end.
func wantRetained(t *testing.T, n *realNode, want map[string]string) {
	t.Helper()
	const lastTopic = "last"
	d := connectDevice(t, n, "reader", "")
	d.retainValue(lastTopic, "x")
	d.send(0x82, "\x00\x02"+mqttText("home/#")+"\x00"+mqttText(lastTopic)+"\x00")
	got := map[string]string{}
	for {
		body := string(d.await(wiremqtt.PUBLISH))
		topic := body[2 : 2+int(body[1])]
		if topic == lastTopic {
			break
		}
		got[topic] = body[2+len(topic):]
	}
	if !maps.Equal(got, want) {
		t.Errorf("the retained values are %v, want %v", got, want)
	}
}

// restoreSite restores a backup on a new card, and starts the node.
func restoreSite(t *testing.T, stick string, n *realNode) *realNode {
	t.Helper()
	n.dir = filepath.Join(t.TempDir(), "restored")
	options := restore.Options{DataDir: n.dir}
	if n.options.Wall != nil {
		options.Now = n.options.Wall()
	}
	if _, err := restore.Run(t.Context(), stick, options); err != nil {
		t.Fatal(err)
	}
	return startSite(t, n)
}

// backUpWithoutCheckpoint makes a backup as release 0.6 does, which leaves the latest values in the log topics.
func backUpWithoutCheckpoint(t *testing.T, n *realNode, stick string) {
	t.Helper()
	cl, err := client.New(client.Config{Nodes: []string{n.addrs.Native}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cl.Close() }()
	options := backup.Options{Now: time.Now()}
	if _, err := backup.Run(t.Context(), backupSource{cl, time.Minute}, stick, options); err != nil {
		t.Fatal(err)
	}
}

func TestRestore_findsTheRetainedValuesThatOnlyTheLogTopicsHave(t *testing.T) {
	rules := []string{"home/door=doors"}
	n := startSite(t, &realNode{mqttMap: rules})
	stick := filepath.Join(t.TempDir(), "stick")
	d := connectDevice(t, n, "panel", "")
	for range 3 { // The first values give the partitions their marks.
		d.retainValue("home/alarm", "disarmed")
		d.retainValue("home/door", "open")
		mustRun(t, "", "backup "+stick)
	}
	d.retainValue("home/guest", "here")
	d.retainValue("home/guest", "")
	d.retainValue("home/alarm", "arming")
	d.retainValue("home/alarm", "armed")
	d.retainValue("home/door", "shut")
	d.retainValue("home/setpoint", "21")
	backUpWithoutCheckpoint(t, n, stick)
	stopSite(t, n)

	want := map[string]string{"home/alarm": "armed", "home/door": "shut", "home/setpoint": "21"}
	n = restoreSite(t, stick, &realNode{mqttMap: rules})
	second := filepath.Join(t.TempDir(), "second")
	backUpWithoutCheckpoint(t, n, second)
	wantRetained(t, n, want)
	stopSite(t, n)
	wantRetained(t, restoreSite(t, second, &realNode{mqttMap: rules}), want)
}

func TestBackup_holdsTheLatestRetainedValuesOfQoS0(t *testing.T) {
	rules := []string{"home/camera=(none)"}
	n := startSite(t, &realNode{mqttMap: rules})
	stick := filepath.Join(t.TempDir(), "stick")
	d := connectDevice(t, n, "sensor", "").subscribe("home/#")
	for _, value := range []string{"1", "2", "3"} {
		for _, topic := range []string{"home/camera", "home/power"} {
			d.send(0x31, mqttText(topic)+value)
			d.await(wiremqtt.PUBLISH)
		}
	}
	mustRun(t, "", "backup "+stick)
	stopSite(t, n)
	n = restoreSite(t, stick, &realNode{mqttMap: rules})
	wantRetained(t, n, map[string]string{"home/camera": "3", "home/power": "3"})
}

func TestRestore_theSiteExpectsItsNextNightlyBackup(t *testing.T) {
	daysLater := func(days time.Duration) wiring.Options {
		return wiring.Options{Wall: func() time.Time { return time.Now().Add(days * 24 * time.Hour) }}
	}
	n := startSite(t, &realNode{})
	stick := t.TempDir()
	mustRun(t, "", "backup --scheduled "+stick)
	stopSite(t, n)

	n = restoreSite(t, stick, &realNode{options: daysLater(20)})
	wantHeadline(t, 0, "All is well")
	stopSite(t, n)

	startSite(t, &realNode{dir: n.dir, options: daysLater(23)})
	wantHeadline(t, exitFailed, "No backup was made in the 3 days since the restore")
	mustRun(t, "", "backup "+stick)
	wantHeadline(t, 0, "All is well")
}
