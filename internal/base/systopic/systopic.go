// Package systopic lets a node add MQTT topics below $SYS/broker/, for which the frozen public API has no field.
package systopic

// Source passes its topics and their present values for one subscriber to add. It must not block.
type Source func(mayRead func(topic string) bool, add func(topic, value string))

// Set gives a *mqtt.Server its Source. Package mqtt sets it.
var Set func(server any, source Source)
