// Package interop lets the clients that people use test edged: each produces, consumes, shares
// topics in groups, and loses a leader under load, against three real edged processes on loopback.
// MQTT clients play what the software of homes and plants relies on, and Home Assistant itself runs a large house.
// Programs that run beside Kafka keep their state here.
// The recipes of docs/reference/recipes.md run as that page has them.
//
//	make interop                                all clients, all that is tried
//	make interop JUDGES="kcat kgo"              some of them
//	make interop SHORT=1                        without what takes long; what CI runs
//	make interop RUN=TestPage PICTURES=DIR      the page in Chromium, with pictures
//	make interop RUN=TestFindsLeader            the pauses of clients when a node fails, as a table (root)
//	make interop RUN=TestKafkaMistakes          ten common mistakes of Kafka clients, each with its remedy
//	make interop RUN=TestStress STRESS=10m      24 clients for ten minutes while leaders are killed
//	make interop RUN=TestTransactions FOR=10m   Streams and three clients copy exactly once under kills
//	make interop RUN=TestMQTTKills CUTS=33      100 MQTT clients while leaders vanish
//	make interop RUN=TestMQTTLinks FOR=10m      200 real MQTT clients whose links drop while nodes are killed
//	make interop-troubles                       all clients go on after restarts, power cuts, bad cards and DHCP (root)
//	make interop-suites                         the clients' own test suites against edged
//	make interop-bridge STORIES=40              edged's bridge beside mosquitto's, in seeded stories of faults
//	make bench-mqtt                             MQTT beside mosquitto and NATS
//
// It is a module of its own, so that the clients stay out of edged's. Each has a folder with a
// small driver in its own language that speaks the lines of package driver; all checks are here
// and the same for all. Their versions are pinned: in go.mod, package-lock.json or requirements.txt,
// but for kcat, mosquitto and rsyslog, which are the distribution's. What is missing is installed, into
// EDGED_INTEROP_CACHE or the user's cache directory.
package interop
