package putback

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"edged/metadata"
	"edged/record"
	"edged/units"
)

// This file decides what the settings of a topic mean for old records. It is pure.

// alter returns the command that changes a setting.
func alter(topic, setting, value string) string {
	return fmt.Sprintf("`edgectl topic alter %s --config %s=%s`", topic, setting, value)
}

// isExpired reports whether retention may delete a record as soon as it is written.
func isExpired(c metadata.Configs, timestamp int64, now time.Time) bool {
	limited := c.Cleanup != metadata.CleanupCompact && c.RetentionMs != metadata.Unlimited
	return limited && timestamp != record.NoTimestamp && now.UnixMilli()-timestamp > c.RetentionMs
}

// exceedsSize reports whether retention deletes records of a partition of a size in bytes.
func exceedsSize(c metadata.Configs, bytes int64) bool {
	return c.Cleanup != metadata.CleanupCompact && c.RetentionBytes != metadata.Unlimited && bytes > c.RetentionBytes
}

// refusal returns why a topic cannot take records, or nil. added has their bytes for each partition.
func refusal(topic string, c metadata.Configs, added []int64) error {
	if c.LogAppendTime {
		return fmt.Errorf("topic %s would give the records the present time; run %s, repeat this command, "+
			"and set LogAppendTime again: %w",
			topic, alter(topic, metadata.TimestampType, "CreateTime"), record.ErrRefused)
	}
	if exceedsSize(c, slices.Max(added)) {
		return fmt.Errorf("the records exceed retention.bytes of topic %s, which would delete them at once; "+
			"run %s and repeat this command: %w", topic, alter(topic, metadata.RetentionBytes, "-1"), record.ErrRefused)
	}
	return nil
}

// crowding returns a warning if the records push others out of a topic that has a size in bytes.
func crowding(topic string, c metadata.Configs, size int64, added []int64) []string {
	usualPartition := size / int64(len(added))
	if !exceedsSize(c, usualPartition+slices.Max(added)) {
		return nil
	}
	return []string{fmt.Sprintf("topic %s reaches retention.bytes, so the records push out the first ones that it has "+
		"now; %s prevents that", topic, alter(topic, metadata.RetentionBytes, "-1"))}
}

// LeftOut returns a sentence for each setting that keeps records out of a topic, with the command that changes it.
func (c Counts) LeftOut(topic string) (sentences []string) {
	if c.Expired > 0 {
		sentences = append(sentences, fmt.Sprintf("topic %s does not get %s that its retention.ms would delete "+
			"at once; run %s and repeat this command", topic, units.Count(c.Expired, "old record"),
			alter(topic, metadata.RetentionMs, "-1")))
	}
	if c.TooLarge > 0 {
		sentences = append(sentences, fmt.Sprintf("topic %s does not get %s above its max.message.bytes; "+
			"run %s and repeat this command", topic, units.Count(c.TooLarge, "record"),
			alter(topic, metadata.MaxMessageBytes, fmt.Sprint(record.MaxBatchBytes))))
	}
	return sentences
}

// settingsForOldRecords returns the settings with which a missing topic is created, and a note for each that differs
// from the topic's former settings.
func settingsForOldRecords(topic string, former map[string]string) (settings map[string]string, notes []string) {
	settings = map[string]string{}
	maps.Copy(settings, former)
	for _, name := range []string{metadata.TimestampType, metadata.TimestampBefore} {
		if value := settings[name]; value != "" && value != metadata.DefaultConfigs().Map()[name] {
			delete(settings, name)
			notes = append(notes, fmt.Sprintf("topic %s lacks a former setting, so that the records keep their times; "+
				"afterwards run %s", topic, alter(topic, name, value)))
		}
	}
	if settings[metadata.UpstreamKey] != "" || settings[metadata.UpstreamFrom] != "" {
		settings[metadata.UpstreamPaused] = "true"
		notes = append(notes, fmt.Sprintf("the upstream of topic %s is paused, because it would repeat records; "+
			"run `edgectl upstream reset %s --to end`, and then `edgectl upstream resume %s`", topic, topic, topic))
	}
	return settings, notes
}
