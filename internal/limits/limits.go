// Package limits has the table of the limits on what a site stores. The finding near_limit, the gauge
// edged_limit_used_ratio and the table of the manual all come from here. The package is pure.
//
// The part of a node that refuses at a limit also reports its Use, so both follow the same rule. For example, a
// coordinator holds 4,000 groups, of which one client may fill 3,500. With 2,800 groups its Use is 2,800 of 3,500, the
// gauge shows 0.8, and the node has a finding.
//
// Connections, and stores that forget old entries in place of refusing new ones, have no row.
package limits

// Name identifies a limit. It is a label of the gauge, so a released name stays.
type Name string

// The limits.
const (
	RetainedMessages Name = "retained_messages"
	RetainedBytes    Name = "retained_bytes"
	RetainedMemory   Name = "retained_memory"
	Sessions         Name = "sessions"
	SessionMemory    Name = "session_memory"
	Groups           Name = "groups"
	GroupBytes       Name = "group_bytes"
	Topics           Name = "topics"
	Partitions       Name = "partitions"
	Replicas         Name = "replicas"
	Users            Name = "users"
	Rules            Name = "rules"
	UserBytes        Name = "user_bytes"
	Nodes            Name = "nodes"
	Tombstones       Name = "tombstones"
)

// WarnPercent is the share from which a limit has a finding. The alert EdgedLimitNear has the same threshold.
const WarnPercent = 80

// Limit is a row of the table.
type Limit struct {
	Name Name
	// What names the things that the limit counts.
	What string
	// InBytes is true if the limit counts their bytes.
	InBytes bool
	// Refusal says what happens at the limit.
	Refusal string
	// Command makes room. Its words in capitals are those of the command's help.
	Command string
	// Setting raises the limit. It is empty if the limit is fixed.
	Setting string
}

const (
	notRetained    = "new messages are not retained"
	noSessions     = "new sessions are refused"
	noGroups       = "new groups are refused"
	noTopics       = "new topics are refused"
	deleteRetained = "edgectl mqtt retained delete --filter FILTER"
	deleteSessions = "edgectl mqtt sessions delete --client GLOB"
	deleteGroups   = "edgectl group delete --pattern GLOB"
	deleteTopics   = "edgectl topic delete --pattern GLOB"
	removeUser     = "edgectl user remove NAME"
	removeNode     = "edgectl node remove NODE"
	removeRule     = "edgectl acl remove USER WHAT WHERE"
)

// Table has all limits, in the order of the manual.
var Table = []Limit{
	{RetainedMessages, "retained MQTT messages", false, notRetained, deleteRetained, "mqtt-max-retained"},
	{RetainedBytes, "the payloads of retained messages", true, notRetained, deleteRetained, "mqtt-max-retained-bytes"},
	{RetainedMemory, "retained messages in memory", true, notRetained, deleteRetained, "memory-limit"},
	{Sessions, "persistent MQTT sessions", false, noSessions, deleteSessions, "mqtt-max-sessions"},
	{SessionMemory, "MQTT sessions in memory", true, noSessions, deleteSessions, "memory-limit"},
	{Groups, "groups on the fullest coordinator", false, noGroups, deleteGroups, ""},
	{GroupBytes, "the offsets of groups on the fullest coordinator", true, noGroups, deleteGroups, ""},
	{Topics, "topics", false, noTopics, deleteTopics, ""},
	{Partitions, "partitions", false, noTopics, deleteTopics, ""},
	{Replicas, "replicas on the fullest node", false, noTopics, deleteTopics, ""},
	{Users, "users", false, "new users are refused", removeUser, ""},
	{Rules, "rules", false, "new rules are refused", removeRule, ""},
	{UserBytes, "the bytes of users and rules", true, "new users and rules are refused", removeUser, ""},
	{Nodes, "nodes, with the replaced nodes", false, "new nodes are refused", removeNode, ""},
	{Tombstones, "replicas that absent nodes must still delete", false, "no replica can move", removeNode, ""},
}

// Bound says what sets the Room of a Use.
type Bound int

// The bounds.
const (
	// Usual is the limit itself, or the part of the limit that one client may fill.
	Usual Bound = iota
	// AutoCreation is the limit less the reserve that auto-creation leaves.
	AutoCreation
)

// Use says how much of a limit is in use, as one node sees it.
type Use struct {
	Name Name
	Used int64
	// Room is the value of Used at which refusals can begin. Used may exceed Room, because other clients have a reserve.
	Room  int64
	Bound Bound
}

// Share returns the used part of the room. Refusals can begin at 1.
func (u Use) Share() float64 { return float64(u.Used) / float64(max(u.Room, 1)) }

// percent is Share, rounded down.
func (u Use) percent() int64 { return 100 * u.Used / max(u.Room, 1) }
