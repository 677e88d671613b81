// Package resource names the resources of rights.Policy.May that are not part of the public API.
package resource

// Key is the rights.Kind of a record's key, or of an MQTT filter of keys. No rule has this kind: a key is allowed unless
// an MQTT deny rule matches it. The right on the record's topic is a separate question.
const Key = 65

// AllKeys is allowed only for a user whom no MQTT deny rule binds.
const AllKeys = "#"
