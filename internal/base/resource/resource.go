// Package resource names the resources of rights.Policy.May that are not part of the public API.
package resource

import "strings"

// Key is the rights.Kind of a record's key, or of an MQTT filter of keys. No rule has this kind: a key is allowed unless
// an MQTT deny rule matches it. The right on the record's topic is a separate question.
const Key = 65

// AllKeys is allowed only for a user whom no MQTT deny rule binds.
const AllKeys = "#"

// SummaryPrefix begins the name of each topic of hourly summaries.
const SummaryPrefix = "__hourly."

// IsSummaries reports whether a topic holds the hourly summaries of another.
func IsSummaries(topic string) bool { return strings.HasPrefix(topic, SummaryPrefix) }
