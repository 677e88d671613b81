package finding

// The comments in this file become docs/reference/findings.md; see manual_test.go.

// Code names a kind of trouble. Nodes send codes and scripts read them, so a released code keeps its meaning. A reader
// shows a finding whether or not it knows the code.
type Code string

// A node reports these troubles of itself.
const (
	General Code = "general" // The problem has no more exact code, or its node runs an older release.

	Address         Code = "address"           // The advertised address or a listener's is not there yet.
	Alone           Code = "alone"             // The node misses the nodes that it expects.
	BackupFailed    Code = "backup_failed"     // The last run of the backup has failed.
	BackupHoldsMore Code = "backup_holds_more" // The backup holds records that the cluster lacks.
	BackupStopped   Code = "backup_stopped"    // The next backup is overdue.
	BridgeSettings  Code = "bridge_settings"   // The settings of a bridge differ between nodes.
	CannotServe     Code = "cannot_serve"      // The network keeps the node from a majority.
	Certificate     Code = "certificate"       // A certificate or a secret cannot be used, now or soon.
	ClientLimit     Code = "client_limit"      // A client has met a limit.
	Clone           Code = "clone"             // Another process has run under the identity of the node.
	CrashLoop       Code = "crash_loop"        // The node has ended uncleanly 3 times in an hour of one boot.
	Damage          Code = "damage"            // The store or a replica is damaged, or has been repaired.
	DevicesBehind   Code = "devices_behind"    // The list of devices has been behind for 30 s.
	DiskFull        Code = "disk_full"         // The disk has no room for records.
	DiskLostWrites  Code = "disk_lost_writes"  // The disk has lost synced writes in a power cut.
	DiskLow         Code = "disk_low"          // Under 4 % and under 2 GiB of the disk are free.
	DiskStalled     Code = "disk_stalled"      // A sync does not return.
	DiskVolatile    Code = "disk_volatile"     // The data directory does not outlast a boot.
	ForeignCluster  Code = "foreign_cluster"   // A node of another cluster has the same cluster name.
	Gossip          Code = "gossip"            // Gossip has refused a member.
	History         Code = "history"           // An old disk waits, or two nodes have different histories.
	LeadersFlap     Code = "leaders_flap"      // A node has lost leadership 5 times in an hour by its disk or links.
	LinkFlaps       Code = "link_flaps"        // A node has heard no peer for 3 s, 5 times in an hour.
	Lockout         Code = "lockout"           // The removal of a stolen node is not finished.
	Loss            Code = "loss"              // Records were deleted before their reader had them.
	NearLimit       Code = "near_limit"        // The site uses 80 % or more of a limit on what it stores.
	NoEffect        Code = "no_effect"         // A security setting cannot have its effect.
	Outdated        Code = "outdated"          // The cluster needs a newer release than the node runs.
	PeerRefused     Code = "peer_refused"      // A connection with another node is refused for a lasting reason.
	RetentionEarly  Code = "retention_early"   // A limit that the owner never set deletes records.
	Shared          Code = "shared"            // For 20 s the shared address has had no holder, several, or no network.
	SharedMoves     Code = "shared_moves"      // The shared address has moved among healthy nodes 3 times in an hour.
	Split           Code = "split"             // A former node or a rival side of the cluster has appeared.
	Stalled         Code = "stalled"           // A background task keeps failing.
	StorageFailed   Code = "storage_failed"    // The store takes no more writes.
	StrandedRecords Code = "stranded_records"  // The node holds records that the cluster lacks.
)

// Package judge finds these troubles in the answers of all nodes.
const (
	BrokenLink       Code = "broken_link"        // Two nodes run, and have no connection with each other.
	ClockSkew        Code = "clock_skew"         // The clocks of two nodes differ.
	DependsOnZone    Code = "depends_on_zone"    // Partitions would stop with one zone, which a rebalance mends.
	InternalUnwell   Code = "internal_unwell"    // An internal partition lacks its leader or replicas.
	Leaderless       Code = "leaderless"         // Partitions have no leader.
	Network          Code = "network"            // A probe from one node to another fails or is slow.
	NoMetadataLeader Code = "no_metadata_leader" // The metadata has no leader.
	NodeAway         Code = "node_away"          // No node reaches the node.
	NodeCutOff       Code = "node_cut_off"       // The node runs, but the answering node does not reach it.
	NodeReplaced     Code = "node_replaced"      // The node is away, and a live node has its name.
	NodeSilent       Code = "node_silent"        // The node runs, but has not described itself.
	OpenPorts        Code = "open_ports"         // An open port reaches the records that another port guards.
	Pair             Code = "pair"               // The finding says which of two nodes with records may fail.
	TooFewNodes      Code = "too_few_nodes"      // Topics ask for more replicas than there are nodes.
	UnderReplicated  Code = "under_replicated"   // Partitions have too few replicas in sync.
)

// Cause says why a probe from one node to another has failed. It is empty if the node is older, or if the type of
// the error does not tell.
type Cause string

// The causes of a failed probe.
const (
	CauseRefused  Cause = "refused"  // The machine runs, and nothing listens on the port.
	CauseUnlisted Cause = "unlisted" // The certificate is valid, but not known as a node's.
	CauseTLS      Cause = "tls"      // The TLS handshake has failed for another reason.
)
