// Package wiring starts, connects and stops the features of one node, and keeps its replicas in line with the metadata.
//
//	clients ─────> ports.go ─> transport/wire, transport/kafka ─> serve ─> partition, storage
//	MQTT, HTTP ──> mqtt_front.go, web.go ─> router.go ─> serve, here or on the leader
//	other nodes ─> ports.go ─> transport/peer ─> rpc.go, partition
//	metadata ────> reconcile.go ─> partition
//
// # Two parts own their state
//
//	base       settings, log, identity, view, board       base.go
//	mqttFront  MQTT's listeners, server and users         mqtt_front.go, mqtt_listeners.go
//
//	Node     = base + mqttFront + the features, the store, the other ports, and the loops of Node.parts
//	LiveMQTT = base + mqttFront, for a single node whose disk takes no write (live_only.go)
//
// Node and mqttFront embed the same base. Neither part has a pointer to Node: mqttDeps lists what mqttFront needs.
//
// # The rest of Node
//
//	start and stop      node.go (the parts and their loops), options.go, open.go, stop.go,
//	                    member.go (joining), identity.go (clones), drain.go, reopen.go (failed disk),
//	                    cut_off.go (a member that would refuse its peers),
//	                    reopen_loop.go (makes the next node)
//	other programs      embed_start.go, embed_user.go, embed_run.go, observe.go
//	listeners           ports.go, listen.go (binds them, also when their address comes late), local.go (Unix socket)
//	the metadata        placement.go (move replicas), reconcile.go (follow it),
//	                    reconcile_replicas.go, reconcile_connections.go, reconcile_reports.go (what the replicas have done)
//	deleted topics      deleted_epoch.go (a new partition starts above their epochs)
//	damage              heal.go, disk.go, failed_reads.go, stale.go (two replicas), recovery.go (a lost majority), split.go
//	upgrades            upgrade.go (what every node knows), outdated.go (what this one does not), baseline.go (what all must)
//	every few seconds   janitor.go, retention.go
//	other nodes         rpc.go, calls.go, network.go (probes), pauses.go (Wi-Fi)
//	MQTT in a cluster   mqtt.go (gives mqttFront the cluster), mqtt_live.go, devices.go
//	other protocols     web.go (HTTP), links.go (upstream, MQTT bridges, pairing), site_health.go (for a hub)
//	access              access.go, certs.go, lock.go, recheck.go, known.go (clients that come too early)
//	operators           describe.go, events.go, findings.go, http.go, metrics.go, reload.go, watchdog.go
//	what they are told  health.go, stalls.go, losses.go, audit.go, errors.go, systemd_status.go, reload_preview.go,
//	                    losses_groups.go (abandoned groups), crashloop.go
//	native requests     broker.go, admin.go, transact.go (transactions)
//	MQTT's requests     mqtt_admin.go, mqtt_elsewhere.go (moved keys)
//	Kafka's clients     kafka_clients.go
//	history             keys.go (last values), keyindex.go, summaries.go, truetime.go
//	limits              large.go (the size of a message), refusals.go (who was turned away),
//	                    limits.go (how full the site is)
//	nodes that return   resync.go (old disk), inquiry.go (locked out), meet.go (other keys), split_tls.go (advice)
//	a witness           witness.go
//
// Goroutines start through base.wg, and Node.stop waits for them. There is one for each entry of Node.parts, one for
// each listener, and those of requests.
package wiring
