package limits

import (
	"strconv"
	"strings"

	"edged/internal/base/finding"
)

// This file reads the texts of older nodes. Release 0.11 is the last that needs it.

// shareOf returns the name of a finding's limit, and its percentage. It reads the text only if the node sent no fields.
// A text that names no limit gives "" and 0.
func shareOf(f finding.Finding) (limit string, percent int) {
	if f.Limit != "" {
		return f.Limit, int(f.Percent)
	}
	number, rest, _ := strings.Cut(f.What, " % of the room for ")
	percent, err := strconv.Atoi(number)
	if err != nil {
		return "", 0
	}
	what, _, _ := strings.Cut(rest, " is in use")
	for _, l := range Table {
		if l.What == what {
			return string(l.Name), percent
		}
	}
	return what, percent
}
