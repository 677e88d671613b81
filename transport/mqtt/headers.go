package mqtt

// Headers of records in log topics.
const (
	// OriginHeader is on each record that came by MQTT.
	OriginHeader = "mqtt"
	// ReachHeader says for which topics a discovery message speaks, if its sender may not describe all devices.
	ReachHeader = "mqtt.reach"
	// OldHeader marks a copy of an earlier message. MQTT subscribers and bridges do not get it.
	OldHeader = "mqtt.old"
	// OldForBridges is the value of OldHeader with which bridges do get the message, without its retain flag.
	OldForBridges = "bridges"
	// SummarisedHeader marks a copy of a message that the hourly summaries include.
	SummarisedHeader = "mqtt.summarised"
)
