package refusals

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"edged/internal/base/detail"
	"edged/record"
)

// This file reads the texts of older leaders. Release 0.11 is the last that needs it.

var batchSize = regexp.MustCompile(`a batch of (\d+) bytes.*\(max\.message\.bytes\)`)

// detailOf returns the detail of a refused batch. It reads the text only if the error has no detail.
func detailOf(err error) (kind detail.Kind, number int64) {
	if kind, number := detail.Of(err); kind != "" {
		return kind, number
	}
	switch {
	case errors.Is(err, record.ErrInvalidRequest) && strings.Contains(err.Error(), "has no key"):
		return detail.NoKey, 0
	case errors.Is(err, record.ErrTooLarge):
		if found := batchSize.FindStringSubmatch(err.Error()); found != nil {
			size, _ := strconv.ParseInt(found[1], 10, 64) // A number that is too large gives the largest.
			return detail.BatchSize, size
		}
	}
	return "", 0
}
