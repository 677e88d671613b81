package config

const (
	defaultTopicAliases = 16
	// maxTopicAliases bounds MQTTMaxTopicAlias. A connection keeps a topic of up to 1 KiB for each alias.
	maxTopicAliases = 1024
)

// MQTTTopicAliases returns how many topic aliases a client of MQTT 5 may use. 0 means none.
func (c Config) MQTTTopicAliases() int {
	// A program that has written its Config without the field has not asked for 0.
	if c.MQTTMaxTopicAlias == 0 && !c.beganAsDefault {
		return defaultTopicAliases
	}
	return c.MQTTMaxTopicAlias
}

func (v *validator) mqttAliases() {
	if n := v.c.MQTTMaxTopicAlias; n < 0 || n > maxTopicAliases {
		v.fault("mqtt-max-topic-alias", "is %d; write a number from 0 to %d", n, maxTopicAliases)
	}
}
