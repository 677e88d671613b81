// Package setting holds the settings that are newer than release 98a7dfe8. They are part of config.Config, whose exported
// fields are frozen: package config loads, checks, shows and reloads them like the others.
package setting

import (
	"time"

	"edged/units"
)

// Values has one field for each setting, with the tags of config.Config.
type Values struct {
	// UpgradeFinishAfter is the running time after which an upgrade finishes by itself: a duration, or "never".
	UpgradeFinishAfter string `toml:"upgrade-finish-after" reload:"yes" value:"DURATION" usage:"finish an upgrade when every node has run the new release this long, or never; until then the previous release still starts on the data"`
}

// Default returns the defaults.
func Default() Values {
	return Values{
		UpgradeFinishAfter: "7d",
	}
}

// UpgradeDelay returns UpgradeFinishAfter as a duration. Like other settings, it takes 0 for never.
func (v Values) UpgradeDelay() (time.Duration, error) {
	if v.UpgradeFinishAfter == "never" || v.UpgradeFinishAfter == "" {
		return 0, nil
	}
	return units.Duration(v.UpgradeFinishAfter)
}

// Of returns the values inside a *config.Config. Package config sets it during initialization.
var Of func(config any) *Values
