package wiring

import (
	"errors"
	"testing"

	"edged/internal/admin"
	"edged/internal/rights"
	"edged/record"
)

// rightHolder is a client with one right on the cluster.
type rightHolder rights.Operation

func (h rightHolder) OnCluster(op rights.Operation) error {
	if op != rights.Operation(h) {
		return record.ErrForbidden
	}
	return nil
}

func (rightHolder) Attempted(error, string) {}

func (rightHolder) Reader() admin.Reader {
	return admin.NewReader(&rights.Policy{Unknown: true}, rights.Who{}, func(string) bool { return false })
}

func TestAdminHandlers_keepTheirRights(t *testing.T) {
	virtual(t, func(t *testing.T) {
		handlers := startCluster(t, 1)[0].Broker().AdminHandlers()
		for right, names := range map[rights.Operation][]string{
			rights.Describe: {"retention.preview", "retention.explain", "backup.last", "losses", "devices", "mqtt.route", "upgrade_status"},
			rights.Alter: {"pause-compaction", "backup.done", "losses-clear", "devices.forget", "dismiss-returned",
				"give-up.plan", "give-up", "upgrade_finish", "users.add", "devices.choose"},
		} {
			for _, name := range names {
				// With the right, a request gets as far as its missing body.
				for client, want := range map[rightHolder]error{rightHolder(right): record.ErrInvalidRequest, 0: record.ErrForbidden} {
					if _, err := admin.Answer(t.Context(), handlers, client, admin.Request{Name: name}); !errors.Is(err, want) {
						t.Errorf("%s with the right %v: %v", name, rights.Operation(client), err)
					}
				}
			}
		}
	})
}
