// Package node starts, connects and stops the parts of one edged node, and keeps its replicas in line with the metadata.
//
//	clients ────> ports.go ─> transport/wire, transport/kafka ─> serve ─> partition, storage
//	MQTT, HTTP ─> mqtt.go, web.go ─> router.go ─> serve, here or on the leader
//	other nodes ─> ports.go ─> transport/peer ─> rpc.go, partition
//	metadata ──> reconcile.go ─> partition
//
// The packages below it have one job each and do not import it. config has the settings, and board the device. join gets
// the node into a cluster, and cluster is its view of the other nodes. trust authenticates peers (TLS, the cluster's
// secret), and serve answers clients. internal/data/retention owns retention, disk room and compaction, and internal/metrics
// the metrics. A package that calls back gets a small interface, which a type named ...Deps implements.
//
//	start and stop      node.go, ports.go, router.go, member.go (joining), identity.go (clones), reopen.go (failed disk)
//	other programs      embed.go (a node inside one)
//	the metadata        propose.go (change it), reconcile.go (follow it), placement.go (wires internal/cluster/placement)
//	damage              heal.go (wires internal/cluster/heal)
//	two replicas        stale.go (wires internal/cluster/stale)
//	a lost majority     recovery.go (wires internal/cluster/recovery)
//	upgrades            features.go (what every node knows), outdated.go (what this one does not)
//	every few seconds   janitor.go, retention.go
//	listeners           listen.go (binds them, also when their address comes late)
//	clients' addresses  client_addrs.go (where the clients of each network are sent)
//	other nodes         rpc.go, advertise.go (this node's address), network.go (probes), pauses.go (Wi-Fi)
//	other protocols     web.go (HTTP), mqtt.go, links.go (upstream, MQTT bridges, pairing)
//	operators           describe.go, events.go, health.go, http.go, metrics.go, watchdog.go, systemd_status.go
//
// Goroutines start through Node.wg, and stop waits for them. There is one for each entry of Node.parts, one for each
// listener, and those of requests.
package node
