package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"edged/client"
	"edged/record"
	"edged/site"
	"edged/transport/wire"
	"edged/units"

	"github.com/urfave/cli/v2"
)

// Verdicts of a check, from good to bad.
const (
	verdictOK      = "ok"
	verdictWarning = "warning"
	verdictFailure = "failure"
)

// finding is what one check found.
type finding struct {
	Check   string `json:"check"`
	Where   string `json:"where"` // a node, or the machine that edgectl runs on
	Verdict string `json:"verdict"`
	Text    string `json:"text"`
	Do      string `json:"do"` // what to do, if it is not ok
}

// findings collects them in order. names has the name of a node for each Where that is one.
type findings struct {
	all   []finding
	names map[string]string
}

func (f *findings) add(check, where, verdict, text, do string) {
	if verdict == verdictOK {
		do = ""
	}
	f.all = append(f.all, finding{check, where, verdict, text, do})
}

// errChecksFailed is the error of a doctor that has printed a failure.
var errChecksFailed = errors.New("there are failures; they are listed above, with what to do")

func doctorCommand() *cli.Command {
	return leaf("doctor", "", "find faults of this machine, the nodes and the network, and say what to do", []cli.Flag{
		&cli.StringFlag{Name: "data-dir", Value: "/var/lib/edged", Usage: "check the disk of `DIR`, the data directory of a node on this machine", DefaultText: "as the settings say"},
		&cli.StringFlag{Name: "config", Value: settingsFile, Usage: "check `FILE`, the settings of a node on this machine"},
		&cli.BoolFlag{Name: "local", Usage: "check only this machine", DisableDefaultText: true},
	}, runDoctor)
}

// checkHere checks this machine, and the node on it.
func checkHere(c *cli.Context, f *findings) error {
	if !mayHaveNode() {
		for _, option := range []string{"local", "data-dir", "config"} {
			if c.IsSet(option) {
				return needsNode(c, "--"+option)
			}
		}
		f.add("machine", here, verdictOK, "no node runs here; to check a node's disk, memory and power, run edgectl doctor there", "")
		return nil
	}
	m := machine{root: "/"}
	m.check(f)
	dir := c.String("data-dir")
	if !c.IsSet("data-dir") {
		dir = dataDir(c.Context, c.String("config"), dir)
	}
	checkDisk(f, m, dir, c.IsSet("data-dir") || dir != c.String("data-dir"))
	if text := cmp.Or(stoppedText(dir), stoppedHere(c)); text != "" {
		f.add("node", here, verdictFailure, text, "edged does not start on this data again; a new node joins by: edgectl pair")
	}
	checkConfig(c.Context, f, c.String("config"), c.IsSet("config"))
	return nil
}

func runDoctor(c *cli.Context) error {
	f := &findings{}
	if err := checkHere(c, f); err != nil {
		return err
	}
	if !c.Bool("local") {
		if err := withClient(c, func(cl *client.Client) error { return checkCluster(c, f, cl.Admin()) }); err != nil {
			return err
		}
	}
	if err := f.print(c.App.Writer, c.Bool("json")); err != nil {
		return err
	}
	if slices.ContainsFunc(f.all, func(x finding) bool { return x.Verdict == verdictFailure }) {
		return errChecksFailed
	}
	return nil
}

func (f *findings) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return printJSON(w, struct {
			Checks []finding `json:"checks"`
		}{f.all})
	}
	t := newTable("VERDICT", "CHECK", "WHERE", "FOUND")
	for _, x := range f.all {
		t.row(x.Verdict, x.Check, cmp.Or(f.names[x.Where], x.Where), x.Text)
		if x.Do != "" {
			t.row("", "", "", "→ "+x.Do)
		}
	}
	return t.print(w)
}

// checkConfig runs edged to validate its settings file.
func checkConfig(ctx context.Context, f *findings, file string, asked bool) {
	if _, err := os.Stat(file); err != nil {
		if asked {
			f.add("config", here, verdictFailure, err.Error(), "name the settings file with --config")
		}
		return
	}
	program, err := edgedProgram()
	if err != nil {
		f.add("config", here, verdictWarning, file+" was not checked: edged is not installed here", "type: edged config validate --config "+file)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, program, "config", "validate", "--config", file).CombinedOutput()
	reportConfig(f, file, strings.Split(strings.TrimSpace(string(out)), "\n"), err)
}

// reportConfig turns the output of edged config validate into findings. It is no fault if this user cannot read a file
// that edged can, such as the cluster secret.
func reportConfig(f *findings, file string, lines []string, err error) {
	text := strings.Join(lines, "; ")
	faulty := slices.ContainsFunc(lines, func(line string) bool { return !strings.HasSuffix(line, "permission denied") })
	switch {
	case err == nil:
		f.add("config", here, verdictOK, text, "")
	case !faulty:
		f.add("config", here, verdictWarning, "not checked: "+text, "type: sudo edgectl doctor")
	default:
		f.add("config", here, verdictFailure, text, "correct "+file+", then type: edged config validate --config "+file)
	}
}

// dataDir returns the data directory that the settings in a file name, as edged reads them. usual is the one that
// systemd sets for a node whose settings name none.
func dataDir(ctx context.Context, file, usual string) string {
	program, err := edgedProgram()
	if err != nil {
		return usual
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "config", "show", "--config", file)
	cmd.Env = append(os.Environ(), "STATE_DIRECTORY="+usual)
	out, _ := cmd.Output() // settings with faults are shown too
	for line := range strings.Lines(string(out)) {
		if value, ok := strings.CutPrefix(line, "data-dir = "); ok {
			quoted, _ := strconv.QuotedPrefix(value)
			if dir, err := strconv.Unquote(quoted); err == nil {
				return dir
			}
		}
	}
	return usual
}

// edgedProgram returns the path of the edged beside this program, or of the one in $PATH.
func edgedProgram() (string, error) {
	if self, err := os.Executable(); err == nil {
		beside := filepath.Join(filepath.Dir(self), "edged")
		if _, err := os.Stat(beside); err == nil {
			return beside, nil
		}
	}
	return exec.LookPath("edged")
}

// checkCluster asks every node for its state, and makes it test its connections to the others.
func checkCluster(c *cli.Context, f *findings, cl client.Admin) error {
	ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
	defer cancel()
	md, err := cl.Metadata(ctx, []string{})
	asked := time.Now()
	if err != nil {
		if stoppedHere(c) != "" {
			return nil // checkHere has reported it
		}
		do := "start edged there, or name a running node with --node"
		if errors.Is(err, record.ErrNotReady) {
			do = "check that the other nodes are running and reachable; each needs the same bootstrap-expect, and join with the address of another one"
		}
		f.add("node", strings.Join(nodes(c), ","), verdictFailure, err.Error(), do)
		return nil
	}
	names := namesOf(md.Nodes)
	f.names = map[string]string{}
	for _, n := range md.Nodes {
		f.names[nodeName(n)] = names.of(n.ID)
	}
	st, err := cl.Status(ctx)
	if err != nil { // first, because a node that hangs uses up the time
		f.add("partitions", "cluster", verdictWarning, "not checked: "+oneLine(err), "type: edgectl doctor --timeout 60s")
	} else {
		checkPartitions(f, st)
		checkNodeCount(ctx, f, cl, st)
		checkSingleReplicas(ctx, f, cl, st)
	}
	checkAccess(ctx, f, cl)
	seen := make([]nodeView, len(md.Nodes))
	var wg sync.WaitGroup
	for i, n := range md.Nodes {
		wg.Go(func() {
			v := &seen[i]
			v.node = n
			if v.desc, v.err = cl.DescribeNode(ctx, n.ID); v.err == nil {
				v.reach, v.err = cl.Network(ctx, n.ID)
			}
		})
	}
	wg.Wait()
	for i := range seen {
		if n := &seen[i].node; n.AwayMs > 0 { // add the time that has passed since it was reported
			n.AwayMs += time.Since(asked).Milliseconds()
		}
	}
	down := downNodes(seen)
	for i := range seen {
		seen[i].check(f, names, down)
	}
	checkGrowth(ctx, f, cl, seen)
	checkRetention(ctx, f, cl)
	checkPorts(f, seen)
	checkIdentities(f, md.Nodes, names)
	checkVersionsAndLeader(f, md, site.CheckPair(st.Pair, md.Nodes, descriptions(seen)), seen, names)
	return nil
}

// checkAccess reports whether the cluster requires a sign-in.
func checkAccess(ctx context.Context, f *findings, cl client.Admin) {
	all, err := cl.Users(ctx)
	switch {
	case errors.Is(err, record.ErrForbidden): // a witness, or a user who is no admin
	case errors.Is(err, record.ErrUnsupported): // an older release
	case err != nil:
		f.add("access", "cluster", verdictWarning, "not checked: "+oneLine(err), "type: edgectl doctor --timeout 60s")
	case len(all.Users) == 0:
		f.add("access", "cluster", verdictOK, "there are no users: anyone who can connect can read and write; edgectl user add turns on passwords", "")
	default:
		admins := 0
		for _, u := range all.Users {
			if u.Admin {
				admins++
			}
		}
		who := units.Count(admins, "admin") + " may do everything, " + units.Count(len(all.Users)-admins, "other user")
		if admins == 0 {
			who = "there is no admin; " + units.Count(len(all.Users), "user") + " may do"
		}
		f.add("access", "cluster", verdictOK, "everybody has to sign in, on every port: "+who+" what the rules allow, and root on a node everything", "")
	}
}

// checkPorts warns if one port is closed and another reaches the same records openly.
func checkPorts(f *findings, seen []nodeView) {
	if text, do := site.OpenPorts(descriptions(seen)); text != "" {
		f.add("ports", "cluster", verdictWarning, text, do)
	}
}

// descriptions returns what the nodes say of themselves.
func descriptions(seen []nodeView) (described []wire.NodeDescription) {
	for _, v := range seen {
		described = append(described, v.desc)
	}
	return described
}

// checkPartitions checks that all partitions have a leader, and all their replicas in sync.
func checkPartitions(f *findings, st wire.Status) {
	switch all := units.Count(int(st.Partitions), "partition"); {
	case st.Leaderless > 0:
		f.add("partitions", "cluster", verdictFailure, fmt.Sprintf("%d of %s have no leader and cannot be read or written", st.Leaderless, all),
			"check the nodes that `edgectl node list` shows as away")
	case st.UnderReplicated > 0:
		f.add("partitions", "cluster", verdictWarning, fmt.Sprintf("%d of %s have too few replicas in sync", st.UnderReplicated, all),
			"check the nodes that `edgectl node list` shows as away, or wait for the copying to end; to see which partitions, type: edgectl partition list")
	case st.Partitions > 0:
		f.add("partitions", "cluster", verdictOK, all+", each with a leader and all replicas in sync", "")
	}
}

// checkNodeCount warns if topics ask for more replicas than the cluster has nodes.
func checkNodeCount(ctx context.Context, f *findings, cl client.Admin, st wire.Status) {
	if st.UnderReplicated == 0 {
		return
	}
	md, err := cl.Metadata(ctx, nil)
	if err != nil {
		f.add("replicas", "cluster", verdictWarning, "not checked: "+oneLine(err), "type: edgectl doctor --timeout 60s")
	} else if _, text, do := site.TooFewNodes(md); text != "" {
		f.add("replicas", "cluster", verdictWarning, text, do)
	}
}

// nodeView is what a node reports about itself and the others, or the error of asking it.
type nodeView struct {
	node  wire.Node
	desc  wire.NodeDescription
	reach []wire.Reach
	err   error
}

// nodeName returns the id and the name of a node, as doctor --json shows it.
func nodeName(n wire.Node) string { return strings.TrimSpace(fmt.Sprintf("%d %s", n.ID, n.Name)) }

// downNodes returns the nodes whose edged answers neither edgectl nor any other node, each with the connections that
// were tried. A node that answers on one port and not on another is not down.
func downNodes(seen []nodeView) map[record.NodeID][]wire.Reach {
	ways := map[record.NodeID][]wire.Reach{}
	for _, v := range seen {
		for _, r := range v.reach {
			ways[r.Node] = append(ways[r.Node], r)
		}
	}
	down := map[record.NodeID][]wire.Reach{}
	for _, v := range seen {
		if v.err != nil && !v.node.Alive && !slices.ContainsFunc(ways[v.node.ID], answered) {
			down[v.node.ID] = ways[v.node.ID]
		}
	}
	return down
}

// answered reports whether edged itself responded. On the other ports the test only connects, and the kernel accepts
// connections even for a hung process.
func answered(r wire.Reach) bool { return r.Up && (r.Protocol == "native" || r.Protocol == "gossip") }

// downText returns since when a node is down, and what to do.
func downText(n wire.Node, names nodeNames, ways []wire.Reach, now time.Time) (text, do string) {
	text = "down"
	if n.AwayMs > 0 {
		away := time.Duration(n.AwayMs) * time.Millisecond
		text += " since " + now.Add(-away).Format(time.DateTime) + " (" + ageText(away) + ")"
	}
	switch {
	case slices.ContainsFunc(ways, func(r wire.Reach) bool { return r.Up }):
		text += ": the machine accepts connections, but edged does not answer"
		do = "type there: sudo systemctl restart edged. The log says more: journalctl -u edged"
	case slices.ContainsFunc(ways, func(r wire.Reach) bool { return strings.Contains(r.Problem, "connection refused") }):
		text += ": the machine runs, but edged does not"
		do = "type there: sudo systemctl start edged. The log says why it ended: journalctl -u edged"
	default:
		text += ": no other node can reach it"
		do = "check the machine's power and network"
	}
	return text, do + ". If the machine is permanently lost, type: edgectl node remove " + names.argument(n.ID)
}

func (v *nodeView) check(f *findings, names nodeNames, down map[record.NodeID][]wire.Reach) {
	where := nodeName(v.node)
	if ways, is := down[v.node.ID]; is {
		text, do := downText(v.node, names, ways, time.Now())
		f.add("node", where, verdictFailure, text, do)
		return
	}
	if v.err != nil {
		f.add("node", where, verdictFailure, "no answer: "+names.text(v.err.Error()), "see the log there: journalctl -u edged")
		return
	}
	for _, p := range v.desc.Problems {
		f.add("node", where, verdictFailure, names.text(p), "type: edgectl events "+names.argument(v.node.ID))
	}
	for _, w := range v.desc.Warnings {
		f.add("security", where, verdictWarning, w, "change that on the node; new settings need: sudo systemctl reload edged")
	}
	v.checkDevice(f, where)
	for _, p := range v.desc.Peers {
		if pause := time.Duration(p.PauseMs) * time.Millisecond; pause > 0 {
			f.add("network", where, verdictWarning, fmt.Sprintf("the connection from %s pauses again and again, for up to %v", names.of(p.ID), pause),
				"on Wi-Fi, type on both nodes: "+powerSaveOff)
		}
	}
	bad, ways := 0, 0
	for _, r := range v.reach {
		if _, is := down[r.Node]; is {
			continue // that node has a finding of its own
		}
		ways++
		to := names.of(r.Node)
		switch skew := time.Duration(r.SkewMs) * time.Millisecond; {
		case !r.Up:
			bad++
			do := "open the port in the firewall, or correct advertise or kafka-advertise in the settings of " + to
			if strings.Contains(r.Problem, "tls-node-name") {
				do = "list the certificates of all nodes in tls-node-name on each node, then type there: sudo systemctl reload edged"
			} else if strings.Contains(r.Problem, "tls: ") || strings.Contains(r.Problem, "x509: ") {
				do = "give both nodes valid certificates of the same authority (tls-cert, tls-key, tls-ca), then type there: sudo systemctl reload edged"
			}
			f.add("network", where, verdictFailure, fmt.Sprintf("cannot reach %s at %s (%s): %s", to, r.Addr, r.Protocol, r.Problem), do)
		case r.RTTMicros > time.Second.Microseconds():
			f.add("network", where, verdictWarning, fmt.Sprintf("%s takes %v to answer (%s)", to, time.Duration(r.RTTMicros)*time.Microsecond, r.Protocol),
				"on Wi-Fi, type on both nodes: "+powerSaveOff)
		case r.Protocol == "native" && skew.Abs() > time.Second:
			verdict := verdictWarning
			if skew.Abs() > time.Minute {
				verdict = verdictFailure
			}
			f.add("skew", where, verdict, fmt.Sprintf("the clock of %s differs by %v", to, skew), "connect both nodes to a time server; without one, let a node serve the time with chrony")
		}
	}
	if bad == 0 && ways > 0 {
		f.add("network", where, verdictOK, "reaches every live node on every port, "+units.Count(ways, "connection"), "")
	}
}

// powerSaveOff is the command that keeps Wi-Fi awake.
const powerSaveOff = "sudo iw dev wlan0 set power_save off"

// checkDevice checks a node's report of its memory, disk and clock.
func (v *nodeView) checkDevice(f *findings, where string) {
	v.checkMQTT(f, where)
	d := v.desc.Device
	if d.MemoryBudget == 0 {
		return // an older node
	}
	verdict := verdictOK
	if d.MemoryUsed > d.MemoryBudget+d.MemoryBudget/4 {
		verdict = verdictWarning
	}
	f.add("memory", where, verdict, fmt.Sprintf("%s of %s used (%s)", bytesText(d.MemoryUsed), bytesText(d.MemoryBudget), d.MemoryFrom), "raise memory-limit in the settings, or keep fewer partitions on the node")
	switch low := d.DiskTotal > 0 && v.desc.DiskFree < d.DiskTotal/10; {
	case d.DiskLow:
		f.add("disk", where, verdictFailure, "full, no records are accepted: "+bytesText(v.desc.DiskFree)+" free", freeSpace)
	case d.DiskStalledMs > 0:
		f.add("disk", where, verdictFailure, fmt.Sprintf("stuck, no answer for %v", time.Duration(d.DiskStalledMs)*time.Millisecond), "if this happens again, replace the card")
	case low:
		f.add("disk", where, verdictWarning, bytesText(v.desc.DiskFree)+" of "+bytesText(d.DiskTotal)+" free", freeSpace)
	default:
		f.add("disk", where, verdictOK, bytesText(v.desc.DiskFree)+" of "+bytesText(d.DiskTotal)+" free", "")
	}
	verdict = verdictOK
	if d.WearDays >= 0 && d.WearDays < 365 {
		verdict = verdictWarning
	}
	f.add("wear", where, verdict, wearText(d), "write larger batches, or use a card with a higher endurance")
	verdict = verdictOK
	if !d.ClockTrusted {
		verdict = verdictWarning
	}
	f.add("clock", where, verdict, d.Clock, syncClock)
}

// checkMQTT reports what the MQTT ports require.
func (v *nodeView) checkMQTT(f *findings, where string) {
	if text := site.MQTTListeners(v.desc.Ports); text != "" {
		f.add("mqtt", where, verdictOK, text, "")
		return
	}
	switch v.desc.MQTT {
	case "open":
		f.add("mqtt", where, verdictOK, "clients need no password; edgectl user add, or mqtt-users in the settings, changes that", "")
	case "users":
		f.add("mqtt", where, verdictOK, "clients need a password", "")
	}
}

// checkIdentities finds nodes that have the same name or address.
func checkIdentities(f *findings, all []wire.Node, names nodeNames) {
	byName, byAddr := map[string]wire.Node{}, map[string]wire.Node{}
	clean := true
	for _, n := range all {
		if other, ok := byAddr[n.Native]; ok && n.Native != "" {
			clean = false
			f.add("identity", nodeName(n), verdictFailure, "same address as "+names.of(other.ID)+": "+n.Native, "correct advertise in the settings of one of them; if one has replaced the other, type: edgectl node remove ID")
		}
		if other, ok := byName[n.Name]; ok && n.Name != "" {
			clean = false
			f.add("identity", nodeName(n), verdictWarning, "same name as node "+other.ID.String(), "change node-name in the settings of one of them; if one has replaced the other, type: edgectl node remove ID")
		}
		byName[n.Name], byAddr[n.Native] = n, n
	}
	if clean {
		f.add("identity", "cluster", verdictOK, units.Count(len(all), "node")+", each with its own name and address", "")
	}
}

// checkVersionsAndLeader checks the versions of the nodes and the leader of the metadata.
func checkVersionsAndLeader(f *findings, md wire.Metadata, pair wire.Pair, seen []nodeView, names nodeNames) {
	versions := map[string]bool{}
	for i := range seen {
		if seen[i].err == nil {
			versions[seen[i].node.Version] = true
		}
	}
	if len(versions) > 1 {
		f.add("version", "cluster", verdictWarning, fmt.Sprintf("the nodes run %d versions of edged", len(versions)), "install the same version on all nodes; to see which, type: edgectl node list")
	}
	holders := len(slices.DeleteFunc(slices.Clone(md.Nodes), func(n wire.Node) bool { return n.Witness }))
	switch n := len(md.Nodes); {
	case pair.Text != "":
		checkPair(f, md, pair)
	case md.MetadataLeader == record.NoNode:
		f.add("quorum", "cluster", verdictFailure, "the cluster's metadata has no leader: topics cannot be created or changed", "check the nodes that `edgectl node list` shows as away, until most are alive")
	case holders == 1 && n > 1:
		f.add("quorum", "cluster", verdictWarning, "only one node holds records, so the witness has no vote", "add a second node for records")
	case n == 1:
		f.add("quorum", "cluster", verdictOK, "only one node: if its card fails, all records are lost", "")
	case n == 2:
		f.add("quorum", "cluster", verdictWarning, "only two nodes: if one fails, nothing can be written", "install this version of edged on both nodes, or add a third node")
	default:
		f.add("quorum", "cluster", verdictOK, fmt.Sprintf("%s leads the metadata of %d nodes", names.of(md.MetadataLeader), n), "")
	}
}

// checkPair says which of two nodes with records may fail.
func checkPair(f *findings, md wire.Metadata, pair wire.Pair) {
	switch {
	case md.MetadataLeader == record.NoNode:
		f.add("quorum", "cluster", verdictFailure, pair.Text, "check the nodes that `edgectl node list` shows as away")
	case !pair.Well:
		f.add("quorum", "cluster", verdictWarning, pair.Text, "stop no node until `edgectl status` shows all nodes alive and in sync")
	default:
		f.add("quorum", "cluster", verdictOK, pair.Text, "")
	}
}
