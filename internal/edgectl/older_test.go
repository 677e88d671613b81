package edgectl

import (
	"testing"

	"edged/internal/base/detail"
	"edged/record"
)

func TestDetailOf_readsTheSentencesOfRelease011(t *testing.T) {
	for _, c := range []struct {
		code *record.Error
		text string
		want detail.Kind
	}{
		{record.ErrNotReady, "the node waits for its disk: the disk is full; free some space", detail.WaitsForDisk},
		{record.ErrNotReady, "the copy of the metadata here is damaged and out of service", detail.DamagedReplica},
		{record.ErrNotReady, "the node is not part of a cluster yet; retry", ""},
		{record.ErrNotSignedIn, "this cluster has users: give a user name and a password", detail.NoSignIn},
		{record.ErrNotSignedIn, "the user is not known, or the password is wrong", ""},
		{record.ErrForbidden, "a witness only votes; use a node that holds records", detail.NoAllowRuleHelps},
		{record.ErrForbidden, "this user needs `edgectl acl allow USER read history:`", detail.NoAllowRuleHelps},
		{record.ErrForbidden, `bob may not write the key "a" to topic "mqtt": an MQTT deny rule matches it`,
			detail.NoAllowRuleHelps},
		{record.ErrForbidden, "this user may not do that", ""},
	} {
		older := &record.Error{Code: c.code.Code, Message: c.text}
		reworded := detail.Add(&record.Error{Code: c.code.Code, Message: "in other words"}, c.want)
		if got := detailOf(older); got != c.want || nextStep(reworded) != nextStep(older) {
			t.Errorf("%q has the detail %q, and the next step %q", c.text, got, nextStep(older))
		}
	}
}
