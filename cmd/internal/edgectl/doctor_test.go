package edgectl

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"edged/internal/finding"
	"edged/node/health/judge"
	"edged/record"
	"edged/transport/wire"
)

// tree is a machine of files below a directory that stands for /.
func tree(t *testing.T, files map[string]string) machine {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return machine{root}
}

// judged returns what doctor lists for a status and for what the nodes have answered.
func judged(st wire.Status, seen ...nodeView) *findings {
	var md wire.Metadata
	for _, v := range seen {
		md.Nodes = append(md.Nodes, v.node)
	}
	f := &findings{}
	checkNodes(f, judge.Cluster(doctorFacts(st, md, seen)), seen, namesOf(md.Nodes))
	return f
}

func verdictOf(f *findings, check string) (verdict finding.Severity, text string) {
	for _, x := range f.all {
		if x.check() == check {
			return x.Severity, x.What
		}
	}
	return "", ""
}

func TestDoctor_mounts(t *testing.T) {
	info := `22 1 179:2 / / rw,noatime shared:1 - ext4 /dev/root rw
23 22 0:21 / /run rw,nosuid - tmpfs tmpfs rw,mode=755
24 22 179:3 / /var/lib/edged rw,noatime - ext4 /dev/mmcblk0p3 rw,%s
25 22 179:4 / /mnt/a\040b ro,noatime - ext4 /dev/mmcblk0p4 ro
26 22 179:1 / /boot rw - vfat /dev/mmcblk0p1 rw
27 22 0:30 / /overlay rw - overlay overlay rw,lowerdir=/lower
`
	for _, tt := range []struct {
		dir, options string
		want         finding.Severity
		text         string
	}{
		{"/home/pi", "", verdictOK, "ext4 at /"},
		{"/var/lib/edged", "errors=remount-ro", verdictOK, "ext4 at /var/lib/edged"},
		{"/var/lib/edgedother", "data=writeback", verdictOK, "ext4 at /"},
		{"/var/lib/edged/data", "data=writeback", verdictFailure, "power cut"},
		{"/var/lib/edged", "nobarrier", verdictFailure, "power cut"},
		{"/var/lib/edged", "commit=600", verdictWarning, "commit=600"},
		{"/run/edged", "", verdictFailure, "tmpfs at /run"},
		{"/mnt/a b/c", "", verdictFailure, "read-only"},
		{"/boot/x", "", verdictFailure, "vfat"},
		{"/overlay", "", verdictFailure, "next boot"},
	} {
		m := tree(t, map[string]string{"proc/self/mountinfo": strings.Replace(info, "%s", tt.options, 1)})
		verdict, text, do := checkMount(m.mountOf(tt.dir))
		if verdict != tt.want || !strings.Contains(text, tt.text) || verdict != verdictOK && do == "" {
			t.Errorf("%s with %q: %s, %q, %q", tt.dir, tt.options, verdict, text, do)
		}
	}
}

func TestDoctor_cards(t *testing.T) {
	m := tree(t, map[string]string{
		"sys/devices/mmc0/block/mmcblk0/mmcblk0p2/partition": "2\n",
		"sys/devices/mmc0/block/mmcblk0/device/type":         "MMC\n",
		"sys/devices/mmc0/block/mmcblk0/device/name":         "BJTD4R\n",
		"sys/devices/mmc0/block/mmcblk0/device/life_time":    "0x02 0x0a\n",
		"sys/dev/block/none":                                 "",
	})
	if err := os.Symlink("../../devices/mmc0/block/mmcblk0/mmcblk0p2", filepath.Join(m.root, "sys/dev/block/179:2")); err != nil {
		t.Fatal(err)
	}
	if got := m.card("179:2"); got != "mmcblk0 MMC BJTD4R life used (tenths): 0x02 0x0a" {
		t.Errorf("%q", got)
	}
	if verdict, _ := m.checkCard("179:2"); verdict != verdictFailure {
		t.Errorf("a worn eMMC: %s", verdict)
	}
	if got := m.card("8:1"); got != "" {
		t.Errorf("a device that is not there: %q", got)
	}
}

func TestDoctor_memoryPowerAndHeat(t *testing.T) {
	m := tree(t, map[string]string{
		"proc/meminfo": "MemTotal: 440320 kB\nMemAvailable: 9000 kB\n", "proc/swaps": "Filename\n/dev/zram0 partition\n",
		"proc/cmdline":                           "console=tty1 cgroup_disable=memory",
		"sys/class/hwmon/hwmon1/name":            "rpi_volt\n",
		"sys/class/hwmon/hwmon1/in0_lcrit_alarm": "1\n",
		"sys/class/thermal/thermal_zone0/temp":   "82500\n",
	})
	f := &findings{}
	m.check(f)
	for check, want := range map[string]struct {
		verdict finding.Severity
		text    string
	}{
		"memory": {verdictWarning, "compressed swap, no memory control groups"}, "power": {verdictFailure, "4.63 V"}, "heat": {verdictWarning, "82 °C"},
	} {
		if verdict, text := verdictOf(f, check); verdict != want.verdict || !strings.Contains(text, want.text) {
			t.Errorf("%s: %s, %q", check, verdict, text)
		}
	}
}

func TestDoctor_syncsAndLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	f := &findings{}
	checkDisk(f, machine{"/"}, dir, true)
	if verdict, text := verdictOf(f, "fsync"); verdict == "" || !strings.Contains(text, "a synced write of 4 KiB takes") {
		t.Errorf("%s, %q", verdict, text)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
	f = &findings{}
	checkDisk(f, machine{"/"}, filepath.Join(dir, "none"), true)
	if verdict, _ := verdictOf(f, "disk"); verdict != verdictFailure {
		t.Errorf("a directory that is not there: %+v", f.all)
	}
	if do := f.all[0].Do; !strings.Contains(do, "mount that disk") {
		t.Errorf("the advice overlooks a disk that is not mounted: %q", do)
	}
}

// A cluster's key that only edged may read is as it should be.
func TestDoctor_whatThisUserMayNotReadIsNoFault(t *testing.T) {
	shut := "edged: cluster-secret-file (edged.toml:3) cannot be read: open /etc/edged/cluster.key: permission denied"
	for _, tt := range []struct {
		lines   []string
		err     error
		verdict finding.Severity
	}{
		{[]string{"the configuration is valid"}, nil, verdictOK},
		{[]string{shut}, errors.New("exit status 78"), verdictWarning},
		{[]string{shut, "edged: zone (edged.toml:4) is wrong"}, errors.New("exit status 78"), verdictFailure},
	} {
		f := &findings{}
		reportConfig(f, "edged.toml", tt.lines, tt.err)
		if verdict, _ := verdictOf(f, "config"); verdict != tt.verdict {
			t.Errorf("%q: %+v", tt.lines, f.all)
		}
	}
}

// Partitions that nobody can read, or that have too few copies, are no good state.
func TestDoctor_partitions(t *testing.T) {
	for _, tt := range []struct {
		st      wire.Status
		verdict finding.Severity
		text    string
	}{
		{wire.Status{Partitions: 6, Leaderless: 2, UnderReplicated: 2}, verdictFailure,
			"2 of 6 partitions have no leader"},
		{wire.Status{Partitions: 6, UnderReplicated: 3}, verdictWarning, "3 of 6 partitions are still being copied"},
		{wire.Status{Partitions: 1}, verdictOK, "1 partition, each with a leader"},
	} {
		f := judged(tt.st)
		verdict, text := verdictOf(f, "partitions")
		isListed := len(f.all) == 1 && verdict == tt.verdict && strings.Contains(text, tt.text)
		if !isListed || (tt.verdict == verdictOK) != (f.all[0].Do == "") {
			t.Errorf("%+v: %+v", tt.st, f.all)
		}
	}
	if f := judged(wire.Status{}); len(f.all) != 0 {
		t.Errorf("of none: %+v", f.all)
	}
}

// A node that is down has one finding, with the commands that help. Ports and addresses are named only if another port of
// the same node answers.
func TestDoctor_aNodeThatIsDown(t *testing.T) {
	all := []wire.Node{{ID: 1, Name: "pi1", Alive: true}, {ID: 2, Name: "pi2", Alive: true}, {ID: 3, Name: "pi3", AwayMs: 90_000}}
	const away = "has been away"
	lost := errors.New("no connection")
	way := func(to record.NodeID, protocol, problem string) wire.Reach {
		causes := map[string]finding.Cause{
			"dial tcp h:1: connect: connection refused":     finding.CauseRefused,
			"x509: certificate signed by unknown authority": finding.CauseTLS,
		}
		return wire.Reach{
			Node: to, Protocol: protocol, Addr: "h:1", Up: problem == "", Problem: problem, Cause: causes[problem],
		}
	}
	for name, tt := range map[string]struct {
		third     error
		native    string // what the others hear from the third
		gossip    string
		kafka     string
		wants     []string
		wantsNone []string
	}{
		"killed": {lost, "dial tcp h:1: connect: connection refused", "no answer", "connection refused",
			[]string{"node 3 pi3: pi3 has been away for 1 minute", "systemctl start edged", "edgectl node remove pi3"},
			[]string{"open the port", "advertise", "cannot reach"}},
		"switched off": {lost, "i/o timeout", "no answer", "i/o timeout",
			[]string{away, "Check the machine's power and network", "edgectl node remove pi3"},
			[]string{"open the port", "advertise", "systemctl"}},
		"hung": {errors.New("no answer"), "i/o timeout", "no answer", "",
			[]string{away, "The machine accepts connections, but edged does not answer", "systemctl restart edged"},
			[]string{"open the port", "advertise", "cannot reach", "No other node"}},
		"a shut port": {nil, "i/o timeout", "", "",
			[]string{"cannot reach pi3 at h:1 (native)", "open the port"}, []string{away}},
		"another CA": {lost, "x509: certificate signed by unknown authority", "", "",
			[]string{"certificates of the same authority"}, []string{away, "open the port"}},
		"gossip alone": {lost, "i/o timeout", "", "i/o timeout",
			[]string{"did not report its state: no connection", "open the port"}, []string{away}},
		"all is well": {nil, "", "", "",
			[]string{"reaches every live node on every port, 6 connections"}, []string{away, "cannot reach"}},
	} {
		seen := make([]nodeView, len(all))
		for i, n := range all {
			seen[i].node = n
			for _, o := range all {
				if o.ID != n.ID {
					native, gossip, kafka := "", "", ""
					if o.ID == 3 {
						native, gossip, kafka = tt.native, tt.gossip, tt.kafka
					}
					seen[i].reach = append(seen[i].reach, way(o.ID, "native", native), way(o.ID, "gossip", gossip), way(o.ID, "kafka", kafka))
				}
			}
		}
		if seen[2].err = tt.third; tt.third != nil {
			seen[2].reach = nil
		}
		f := judged(wire.Status{}, seen...)
		text := ""
		for _, x := range f.all {
			text += x.check() + " " + x.where + ": " + x.What + " → " + x.Do + "\n"
		}
		for _, want := range tt.wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q is missing:\n%s", name, want, text)
			}
		}
		for _, not := range tt.wantsNone {
			if strings.Contains(text, not) {
				t.Errorf("%s: %q is said:\n%s", name, not, text)
			}
		}
		if strings.Count(text, away) > 1 {
			t.Errorf("%s: said more than once:\n%s", name, text)
		}
	}
}

func TestDoctor_saysHowToKeepADiskOutOfTheOverlay(t *testing.T) {
	if _, _, do := checkMount(mount{fstype: "overlay"}); !strings.Contains(do, "overlayroot=tmpfs:recurse=0") {
		t.Errorf("the advice is %q", do)
	}
}

func TestDoctor_listsALowDiskOnce(t *testing.T) {
	f := judged(wire.Status{}, nodeView{node: wire.Node{ID: 1, Alive: true}, desc: wire.NodeDescription{
		DiskFree: 28 << 20,
		Device:   wire.DeviceStatus{MemoryBudget: 1, DiskTotal: 1 << 30, WearDays: -1, ClockTrusted: true},
		Findings: []finding.Finding{{Code: finding.DiskLow, Severity: finding.Warning, What: "the disk is low"}},
	}})
	var troubles []string
	for _, x := range f.all {
		if x.Severity != verdictOK {
			troubles = append(troubles, string(x.Severity)+" "+x.check()+" "+x.What)
		}
	}
	if len(troubles) != 1 || troubles[0] != "warning disk 28.0 MiB of 1.0 GiB free" {
		t.Errorf("doctor lists %q", troubles)
	}
}
