package client

import (
	"regexp"
	"strconv"
)

// This file reads the texts of older nodes. Release 0.11 is the last that needs it.

var nextSequence = regexp.MustCompile(`where (\d+) should follow`)

// sequenceInText returns the sequence that a leader expects, or 0 if its error names none.
func sequenceInText(err error) int32 {
	found := nextSequence.FindStringSubmatch(err.Error())
	if found == nil {
		return 0
	}
	sequence, err := strconv.ParseInt(found[1], 10, 32)
	if err != nil {
		return 0
	}
	return int32(sequence)
}
