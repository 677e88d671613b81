package main

import (
	"context"
	"fmt"
	"time"

	"edged/client"
	"edged/internal/mqtt/mosquitto"
	"edged/transport/wire"
	"edged/units"
)

// addBridges counts what mosquitto has queued for its bridges.
func (p *dbPlan) addBridges(db *mosquitto.DB, bridges map[string]string, now time.Time) error {
	for _, s := range db.Sessions {
		name, ok := bridges[s.Client]
		if !ok {
			continue
		}
		lost, why := 0, fmt.Sprintf("they are invalid or larger than %d KiB", wire.MaxMQTTImportQueue>>10)
		if name == "" {
			name, lost, why = s.Client, len(s.Queued), "the bridge is left out"
		} else if err := db.BridgeQueue(s, now, wire.MaxMQTTImportQueue, func(q mosquitto.DBQueue, _ string) error {
			p.Queued, lost = p.Queued+q.Count, lost+q.Lost
			return nil
		}); err != nil {
			return err
		}
		if lost > 0 {
			p.Notes = append(p.Notes, fmt.Sprintf("bridge %.80q has not sent %s, and edged will not send them: %s; "+
				"to keep them, let mosquitto run with its link up before the import", name, units.Count(lost, "queued message"), why))
		}
	}
	return nil
}

// addBridgeQueues imports what mosquitto has queued for its bridges. The journal keeps a second run from repeating it.
func (m *move) addBridgeQueues(cl client.Admin, db *mosquitto.DB) error {
	for _, s := range db.Sessions {
		name := m.bridges[s.Client]
		if name == "" {
			continue
		}
		if err := db.BridgeQueue(s, time.Now(), wire.MaxMQTTImportQueue, func(q mosquitto.DBQueue, mark string) error {
			if q.Count == 0 || m.journal.Done[mark] {
				return nil
			}
			ctx, cancel := context.WithTimeout(m.c.Context, m.c.Duration("timeout"))
			defer cancel()
			done, err := cl.ImportMQTT(ctx, nil, []wire.ImportedSession{{Client: mosquitto.QueueClient(name), Queued: q.Packets}})
			if err != nil {
				return err
			}
			for _, r := range done.Sessions {
				if r.Refusal != "" {
					m.report.Refused = append(m.report.Refused,
						fmt.Sprintf("%s of bridge %s: %s", units.Count(q.Count, "queued message"), name, r.Refusal))
					return nil
				}
			}
			m.journal.Done[mark] = true
			return m.files.saveJournal(m.journal)
		}); err != nil {
			return fmt.Errorf("the queue of bridge %s: %w", name, err)
		}
	}
	return nil
}
