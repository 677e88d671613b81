package mqtt

// Headers of records in log topics.
const (
	// OriginHeader is on each record that came by MQTT.
	OriginHeader = "mqtt"
	// OldHeader marks a copy of an earlier message. MQTT subscribers and bridges do not get it.
	OldHeader = "mqtt.old"
)
