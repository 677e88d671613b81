package edgectl

import (
	"errors"
	"slices"
	"strings"

	"edged/internal/base/detail"
	"edged/record"
)

// This file reads the texts of older nodes. Release 0.11 is the last that needs it.

// olderDetails has the phrases by which an error's text shows its detail.
var olderDetails = []struct {
	code    error
	detail  detail.Kind
	phrases []string
}{
	{record.ErrNotReady, detail.WaitsForDisk, []string{"the node waits for its disk: "}},
	{record.ErrNotReady, detail.DamagedReplica, []string{"damaged"}},
	{record.ErrNotSignedIn, detail.NoSignIn, []string{"this cluster has users: give a user name and a password"}},
	{record.ErrForbidden, detail.NoAllowRuleHelps, []string{" history", "deny rule", "a witness only votes"}},
}

// detailOf returns the detail of an error. It reads the text only if the error has no detail.
func detailOf(err error) detail.Kind {
	if kind, _ := detail.Of(err); kind != "" {
		return kind
	}
	isInText := func(phrase string) bool { return strings.Contains(err.Error(), phrase) }
	for _, older := range olderDetails {
		if errors.Is(err, older.code) && slices.ContainsFunc(older.phrases, isInText) {
			return older.detail
		}
	}
	return ""
}
