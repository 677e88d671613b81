// Package watermark lets a node show its MQTT server what it has acknowledged on any port, for which the frozen public API
// has no field.
package watermark

// Source returns how far a partition that this node leads is committed and on its disk, else 0. It must not block.
type Source func(topic, topicID string, partition int32) int64

// Set gives a *mqtt.Server its Source. Package mqtt sets it.
var Set func(server any, source Source)
