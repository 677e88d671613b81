package keep

import (
	"maps"
	"slices"
	"strconv"
)

// This file concerns mapped MQTT topics only: nodes give no other topic a size limit.

const (
	timeKey, sizeKey = string(ByTime), string(BySize)
	// originKey records who chose retention.bytes: it holds the size that a node chose, or byOwner. It is a setting of
	// Kafka that every release stores and ignores, so it needs no feature flag.
	originKey = "local.retention.bytes"
	byOwner   = "-2" // Kafka's default
)

// MinAutomatic is the smallest automatic limit. It holds a few messages of the largest size.
const MinAutomatic = 4 << 20

// AutomaticSettings returns the settings for a size limit that a node has chosen.
func AutomaticSettings(limit int64) map[string]string {
	text := strconv.FormatInt(limit, 10)
	return map[string]string{sizeKey: text, originKey: text}
}

// Automatic returns the size limit that a node chose for a topic, also after a time has lifted it. It returns 0 if the
// owner has decided on the size.
//
// Older releases did not record who chose. They chose whole MiB, so such a limit counts as automatic, unless it is
// whole GiB.
func Automatic(settings map[string]string) int64 {
	size, origin := settings[sizeKey], settings[originKey]
	if origin == "" {
		if n, err := strconv.ParseInt(size, 10, 64); err == nil && n >= MinAutomatic && n%(1<<20) == 0 && n%(1<<30) != 0 {
			return n
		}
	} else if n, err := strconv.ParseInt(origin, 10, 64); err == nil && n >= MinAutomatic && (size == "" || size == origin) {
		return n
	}
	return 0
}

// Created returns the settings to store for a new topic.
func Created(settings map[string]string) map[string]string {
	if settings[originKey] != "" || Automatic(settings) == 0 {
		return settings
	}
	return Change{Set: settings}.with(originKey, byOwner).Set
}

// ByOwner completes the owner's change of a topic with these settings. A time lifts the automatic limit, and a size
// replaces it.
func (c Change) ByOwner(settings map[string]string) Change {
	switch automatic := Automatic(settings); {
	case c.Set[sizeKey] != "":
		return c.with(originKey, byOwner)
	case automatic > 0 && c.Set[timeKey] != "":
		return c.with(sizeKey, "").with(originKey, strconv.FormatInt(automatic, 10))
	case automatic > 0 && slices.Contains(c.Unset, sizeKey):
		return c.with(originKey, "")
	}
	return c
}

// with returns a copy that sets a key, or unsets it if value is empty.
func (c Change) with(key, value string) Change {
	c.Set = Change{Unset: []string{key}}.Apply(c.Set)
	c.Unset = slices.DeleteFunc(slices.Clone(c.Unset), func(k string) bool { return k == key })
	if value == "" {
		c.Unset = append(c.Unset, key)
	} else {
		c.Set[key] = value
	}
	return c
}

// Apply returns a changed copy of settings.
func (c Change) Apply(settings map[string]string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, settings)
	for _, key := range c.Unset {
		delete(out, key)
	}
	maps.Copy(out, c.Set)
	return out
}
