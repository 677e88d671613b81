package devices

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"edged/node/history/fields"
	"edged/node/mqtt/discovery"
)

// This file writes values as people read them.

const (
	meterDecimals = 3
	// A number from leastUnnamedMeter on may be the reading of a meter, whatever its name.
	leastUnnamedMeter = 1000
	// A number below 1 keeps smallDigits significant digits. Beyond maxDecimals or maxPlain it gets an exponent.
	smallDigits = 3
	maxDecimals = 9
	maxPlain    = 1e15
)

var (
	isMeterWord = words("energy total today yesterday meter counter wh kwh mwh m3 m³")
	// Every digit counts in values with these names.
	isExact = words("lat latitude lon lng longitude version ver fw firmware id serial code")
)

// statePairs has the words for level 1 and level 0, and after them other payloads that mean the same.
var statePairs = [...]string{
	"on off", "yes no true false", "open closed opened close", "online offline", "locked unlocked lock unlock",
	"home away not_home", "present absent", "detected clear motion no_motion", "occupied vacant unoccupied", "wet dry",
	"connected disconnected", "active inactive", "enabled disabled", "running stopped", "pressed released", "high low",
	"up down",
}

// show sets Shown, On and Off. The value still has the name of its field. e is zero for a value without an entity.
func (v *Value) show(f fields.Field, e *discovery.Entity) {
	v.Shown = v.Text
	level, isDrawn := f.Level()
	switch {
	case e.On != "" && (strings.EqualFold(v.Text, e.On) || strings.EqualFold(v.Text, e.Off)):
		v.showAnnouncedState(e)
	case f.IsState():
		v.On, v.Off = wordsOfState(v.Name, v.Text)
		v.Shown = v.Off
		if level == 1 {
			v.Shown = v.On
		}
	case isDrawn && e.Precision != nil && math.Abs(level) < maxPlain:
		v.Shown = fixed(level, *e.Precision)
	case isDrawn:
		v.Shown = v.rounded(level)
	}
}

// showAnnouncedState follows the entity's payloads: a contact that is true, and so drawn as 1, may be a closed door.
func (v *Value) showAnnouncedState(e *discovery.Entity) {
	on, off := e.Words()
	v.Shown = off
	if strings.EqualFold(v.Text, e.On) {
		v.Shown = on
	}
	isDrawnAs := func(payload string, want float64) bool {
		level, isDrawn := fields.Field{Text: []byte(payload)}.Level()
		return isDrawn && level == want
	}
	switch {
	case isDrawnAs(e.On, 1) && isDrawnAs(e.Off, 0):
		v.On = on
		v.Off = off
	case isDrawnAs(e.On, 0) && isDrawnAs(e.Off, 1):
		v.On = off
		v.Off = on
	}
}

// wordsOfState returns the words for level 1 and level 0 of a state that no discovery message describes.
func wordsOfState(name, text string) (on, off string) {
	text = strings.ToLower(text)
	if lastPart(name) == "contact" && (text == "true" || text == "false") {
		return "closed", "open"
	}
	if kindOf(stem(name)) == kindOf("switch") && (text == "true" || text == "false") {
		return "on", "off"
	}
	for _, pair := range statePairs {
		if all := strings.Fields(pair); slices.Contains(all, text) {
			return all[0], all[1]
		}
	}
	return "on", "off"
}

// rounded drops the decimals that nobody reads. It adds none, and leaves whole numbers alone.
func (v *Value) rounded(number float64) string {
	nameWords := strings.FieldsFunc(lastPart(v.Name), func(r rune) bool { return r == '_' || r == '-' })
	size := math.Abs(number)
	if slices.ContainsFunc(nameWords, isExact) || size >= maxPlain {
		return v.Text
	}
	decimals := 1
	if size > 0 && size < 1 {
		decimals = smallDigits - 1 - int(math.Floor(math.Log10(size)))
	} else if size < 10 {
		decimals = 2
	}
	isNamedAsMeter := slices.ContainsFunc(nameWords, isMeterWord) && kindOfName(v.Name) != powerKind
	_, fraction, _ := strings.Cut(v.Text, ".")
	kind := kindOfName(v.Name)
	mayCount := kind == meterKind || kind == len(kinds)
	looksLikeMeter := mayCount && size >= leastUnnamedMeter && len(fraction) <= meterDecimals
	if strings.HasPrefix(v.StateClass, "total") || isMeterWord(v.Unit) || isNamedAsMeter || looksLikeMeter {
		decimals = max(decimals, meterDecimals)
	}
	switch {
	case len(fraction) <= decimals && !strings.ContainsAny(v.Text, "eE"):
		return v.Text
	case decimals > maxDecimals:
		return strconv.FormatFloat(number, 'g', smallDigits, 64)
	case size > 0 && size < 1:
		return strings.TrimSuffix(strings.TrimRight(fixed(number, decimals), "0"), ".")
	}
	return fixed(number, decimals)
}

// fixed writes a number with some decimals, and never as -0.
func fixed(number float64, decimals int) string {
	text := strconv.FormatFloat(number, 'f', decimals, 64)
	if strings.Trim(text, "-0.") == "" {
		return strings.TrimPrefix(text, "-")
	}
	return text
}
