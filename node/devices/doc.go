// Package devices finds the devices behind MQTT topics, and notices when one is dead.
//
// Each node reads the MQTT log topics into tables of its own. The leader of a topic's first partition reports changes,
// and the nodes share those reports as marks. Only the Watcher does I/O or reads a clock. Times are ms since 1970.
//
// # An example
//
// A freezer's plug sends tele/freezer/LWT, and every 5 minutes tele/freezer/STATE and tele/freezer/SENSOR.
//
//  1. Each topic is a stream of a table (table.go). The conventions of Tasmota make one device of the three streams
//     (conventions.go, bundles.go). Each field keeps its newest value (newest.go), and the temperature is a main value
//     (values.go, rank.go).
//  2. On its first day the plug loses Wi-Fi, and its will says "Offline". That first absence makes the device late.
//     From then on, an absence of 10 minutes is a death (evidence.go).
//  3. A month later the probe breaks. STATE goes on, and SENSOR has a temperature of null. The value is missing, so
//     the device is late (stale.go). That raises no alarm.
//  4. The owner taps Watch, and so expects the temperature every 5 minutes. Only that counts from now on. The device
//     is dead, and the leader marks the death (marks.go), so that all nodes raise the same alarm (alarm.go).
//
// Another edged that reports its health is a site, which has rules of its own (sites.go).
//
// # Invariants
//
//  1. Only evidence makes a device dead. A guess makes it late.
//  2. Only an outage of the node, or of a site that raises the alarm, suspends the owner's expectation.
//  3. A death ends by a message or by the owner, and never by an outage or a step of the clock.
//  4. A rule for a reader changes what that reader sees of a device (readers.go), and never the device or its alarm.
package devices
