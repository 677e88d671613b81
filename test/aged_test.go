// The MQTT client of these tests is in a file for 64 bits.

//go:build linux && (amd64 || arm64)

package test

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// agedTimeout bounds each wait for a node that reads its whole log in the background.
const agedTimeout = 45 * time.Minute

// agedSite is a node whose data fillAged has written.
type agedSite struct {
	t       *testing.T
	node    *node
	sensors int
	// socket, if set, is how edgectl reaches a node that may have users.
	socket string
	// commandCPU is the processor time of edgectl in the present row of the table.
	commandCPU time.Duration
}

// TestAged measures searches by key at a site that is a year old. The test checks each answer, and sets no bound on
// time. EDGED_AGED_SIZE multiplies the site's 200 sensors. EDGED_AGED_DATA names a data directory to keep and reuse.
func TestAged(t *testing.T) {
	sizeText := os.Getenv("EDGED_AGED_SIZE")
	if sizeText == "" {
		t.Skip("make bench-aged runs it")
	}
	size, err := strconv.Atoi(sizeText)
	if err != nil || size < 1 {
		t.Fatalf("the size is %q; give a whole number, such as 1 or 10", sizeText)
	}
	data := cmp.Or(os.Getenv("EDGED_AGED_DATA"), t.TempDir())
	if t.Run("fill", func(t *testing.T) { newAgedSite(t, data, size).fillOnce() }) {
		t.Run("search", func(t *testing.T) { newAgedSite(t, data, size).measureAll() })
	}
}

// newAgedSite makes a node with the budget of a 512 MB board, and does not start the node.
func newAgedSite(t *testing.T, data string, size int) *agedSite {
	n := newNode(t, "aged", "--memory-limit", "128MiB", "--clock-trust", "always")
	n.data = data
	return &agedSite{t: t, node: n, sensors: size * agedSensorsPerSize}
}

// fillOnce fills the data directory, unless an earlier run has done so.
func (s *agedSite) fillOnce() {
	n := s.node
	marker := filepath.Join(n.data, fmt.Sprintf("aged-%d-sensors", s.sensors))
	if _, err := os.Stat(marker); err == nil {
		return
	}
	if entries, _ := os.ReadDir(n.data); len(entries) > 0 {
		s.t.Fatalf("%s holds no whole site of this size; name an empty directory", n.data)
	}
	n.start()
	n.awaitReadyz()
	fillAged(s.t, n, s.sensors)
	s.t.Logf("filling took the node %.0f s of CPU", n.cpu().Seconds())
	n.stop()
	if s.t.Failed() {
		s.t.FailNow()
	}
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *agedSite) measureAll() {
	const ordinarySensor = 7
	ordinaryKey := agedKey(ordinarySensor)
	var ordinary, leak []string
	for round := range agedLastRound + 1 {
		ordinary = append(ordinary, string(agedReading(ordinarySensor, round)))
		if round%agedRoundsPerLeak == 0 {
			leak = append(leak, string(agedLeakReading(round)))
		}
	}
	all := s.lastValues()
	one := map[string]string{ordinaryKey: all[ordinaryKey]}

	n := s.node
	// The checkpoints of an earlier run would answer the first request for last values.
	if err := os.RemoveAll(filepath.Join(n.data, "last-values")); err != nil {
		s.t.Fatal(err)
	}
	n.start()
	n.awaitReadyz()
	s.awaitIdle()
	s.t.Logf("%d sensors; the node took %.2f s of CPU from its start until it was idle", s.sensors, n.cpu().Seconds())
	s.logBytes()

	s.printRow("seconds", "CPU", "node", "edgectl", "elapsed", "answer")
	s.measure("a leak sensor", func() (int, error) { return s.consume(leak, agedLeakKey, "--last", "10") })
	s.measure("a leak sensor, HTTP", func() (int, error) { return s.getRecords(leak, agedLeakKey) })
	s.measure("a leak sensor, CSV by HTTP", func() (int, error) { return s.getCSV(leak, agedLeakKey) })
	s.measure("a leak sensor, --csv", func() (int, error) { return s.consumeCSV(leak, agedLeakKey) })
	s.measure("a mistyped topic", func() (int, error) { return s.consume(nil, "site/typo", "--last", "1") })
	s.measure("an ordinary sensor", func() (int, error) { return s.consume(ordinary, ordinaryKey) })
	s.measure("an ordinary sensor, HTTP", func() (int, error) { return s.getRecords(ordinary, ordinaryKey) })
	s.measure("an ordinary sensor, CSV by HTTP", func() (int, error) { return s.getCSV(ordinary, ordinaryKey) })
	s.measure("an ordinary sensor, --csv", func() (int, error) { return s.consumeCSV(ordinary, ordinaryKey) })
	s.measure("the first keys for one sensor", func() (int, error) { return s.keys(one, ordinaryKey) })
	s.measure("keys '#', the first time", func() (int, error) { return s.keys(all, "#") })
	s.measure("keys '#', again", func() (int, error) { return s.keys(all, "#") })

	s.logBytes()
	s.t.Logf("peak RSS %d MiB", n.peakRSS()>>20)
	n.stop()
}

// lastValues returns the newest value of each key that fillAged writes.
func (s *agedSite) lastValues() map[string]string {
	all := map[string]string{agedLeakKey: string(agedLeakReading(agedLastRound))}
	for sensor := range s.sensors {
		all[agedKey(sensor)] = string(agedReading(sensor, agedLastRound))
	}
	for i := range s.sensors * agedSettingsPerSensor {
		key, value := agedSetting(i)
		all[key] = value
	}
	return all
}

// awaitIdle waits until the node hardly computes, and its index has stopped growing. Work in the background rests most
// of the time, so the window is long and the bound is low.
func (s *agedSite) awaitIdle() {
	const window = 15 * time.Second
	const idleCPU = window / 100
	err := await(agedTimeout, func() error {
		cpuBefore := s.node.cpu()
		bytesBefore := s.folderBytes("keyindex")
		pass(s.t, window)
		used := s.node.cpu() - cpuBefore
		grown := s.folderBytes("keyindex") - bytesBefore
		if used > idleCPU || grown != 0 {
			return fmt.Errorf("in %v the node took %v of CPU, and its index grew by %d bytes", window, used, grown)
		}
		return nil
	})
	if err != nil {
		s.t.Fatalf("the node does not become idle: %v", err)
	}
}

// folderBytes returns the size of the files in a folder of the data directory, and 0 if the folder does not exist.
func (s *agedSite) folderBytes(name string) (sum int64) {
	err := filepath.Walk(filepath.Join(s.node.data, name), func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // The node may delete a file meanwhile.
			return nil
		}
		if err == nil && !info.IsDir() {
			sum += info.Size()
		}
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return sum
}

func (s *agedSite) logBytes() {
	index := float64(s.folderBytes("keyindex"))
	store := float64(s.folderBytes("store"))
	messages := s.node.metric(fmt.Sprintf("edged_topic_bytes{topic=%q}", agedTopic))
	s.t.Logf("keyindex has %.0f bytes, which is %.1f %% of the %.0f bytes of store; the topic %s counts %.0f bytes",
		index, 100*index/store, store, agedTopic, messages)
}

func (s *agedSite) printRow(what, cpu, node, command, elapsed, answer string) {
	s.t.Logf("| %-31s | %7s | %7s | %7s | %7s | %6s |", what, cpu, node, command, elapsed, answer)
}

// measure prints a row of the table. A search returns how many messages or keys it has found, and an error if its
// answer is wrong.
func (s *agedSite) measure(what string, search func() (int, error)) {
	s.commandCPU = 0
	before := s.node.cpu()
	began := time.Now()
	found, err := search()
	elapsed := time.Since(began)
	nodeCPU := s.node.cpu() - before
	cell := func(d time.Duration) string { return fmt.Sprintf("%.2f", d.Seconds()) }
	s.printRow(what, cell(nodeCPU+s.commandCPU), cell(nodeCPU), cell(s.commandCPU), cell(elapsed), strconv.Itoa(found))
	if err != nil {
		s.t.Errorf("%s: %v", what, err)
	}
}

// edgectl returns the output of a command, and counts its processor time. Unlike ctl.run, it may take minutes.
func (s *agedSite) edgectl(args ...string) string {
	line := append([]string{"--node", cmp.Or(s.socket, s.node.addr.Native)}, args...)
	cmd := exec.CommandContext(s.t.Context(), program(s.t, "edgectl"), line...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := cmd.Output()
	if err != nil {
		s.t.Errorf("edgectl %q: %v: %s", args, err, stderr.String())
	}
	if cmd.ProcessState != nil {
		s.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return string(out)
}

func (s *agedSite) consume(want []string, args ...string) (int, error) {
	out := s.edgectl(append([]string{"consume"}, args...)...)
	return compareReadings(strings.Fields(out), want)
}

func (s *agedSite) consumeCSV(want []string, key string) (int, error) {
	return compareCSV(s.edgectl("consume", key, "--csv"), want)
}

func (s *agedSite) getCSV(want []string, key string) (int, error) {
	return compareCSV(getAll(s.t, s.node, "/topics/"+agedTopic+"/records?format=csv&from=earliest&key="+key), want)
}

// getRecords follows the cursor from the start of the log to its end.
func (s *agedSite) getRecords(want []string, key string) (int, error) {
	var got []string
	query := url.Values{"key": {key}, "count": {"10000"}, "from": {"earliest"}}
	for {
		var page struct {
			Records []struct{ Value string }
			Cursor  string
			More    bool
		}
		body := getAll(s.t, s.node, "/topics/"+agedTopic+"/records?"+query.Encode())
		if err := json.Unmarshal([]byte(body), &page); err != nil {
			return len(got), err
		}
		for _, r := range page.Records {
			got = append(got, r.Value)
		}
		if !page.More {
			return compareReadings(got, want)
		}
		query.Set("from", page.Cursor)
	}
}

// keys checks the last values. A list that says it is cut may lack the settings, which are older than all readings.
func (s *agedSite) keys(want map[string]string, filter string) (int, error) {
	var list struct {
		Keys                []struct{ Key, Value string }
		Complete, Truncated bool
	}
	if err := json.Unmarshal([]byte(s.edgectl("--json", "keys", filter)), &list); err != nil {
		return 0, err
	}
	found := len(list.Keys)
	if !list.Complete {
		return found, errors.New("the command gave up before the node had read the log")
	}
	listed := map[string]bool{}
	for _, row := range list.Keys {
		if row.Value != want[row.Key] {
			return found, fmt.Errorf("%s has the value %q, want %q", row.Key, row.Value, want[row.Key])
		}
		listed[row.Key] = true
	}
	for key := range want {
		mayLack := list.Truncated && strings.HasPrefix(key, "config/")
		if !listed[key] && !mayLack {
			return found, fmt.Errorf("the list lacks %s", key)
		}
	}
	return found, nil
}

func compareReadings(got, want []string) (int, error) {
	if len(got) != len(want) {
		return len(got), fmt.Errorf("the answer has %d messages, want %d", len(got), len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			return len(got), fmt.Errorf("message %d is %s, want %s", i, got[i], want[i])
		}
	}
	return len(got), nil
}

// compareCSV checks that each reading has a row, with each field in the column of its name.
func compareCSV(text string, want []string) (int, error) {
	const byteOrderMark = "\ufeff"
	text = strings.TrimPrefix(text, byteOrderMark)
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil {
		return 0, err
	}
	found := max(len(rows)-1, 0)
	if found != len(want) {
		return found, fmt.Errorf("the file has %d rows below its header, want %d", found, len(want))
	}
	header := rows[0]
	for i, row := range rows[1:] {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal([]byte(want[i]), &fields); err != nil {
			return found, err
		}
		for name, value := range fields {
			column := slices.Index(header, name)
			if column < 0 || row[column] != string(value) {
				return found, fmt.Errorf("row %d has %q in the columns %q, want %s", i, row, header, want[i])
			}
		}
	}
	return found, nil
}
