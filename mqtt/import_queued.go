package mqtt

import (
	"context"
	"errors"
	"fmt"

	"edged/internal/mqtt/mqttmsg"
	"edged/internal/mqtt/mqttstate"
	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// ImportTopic is the log topic of the messages that another broker had queued for its sessions.
//
// No subscription follows it. Each session has a checkpoint there that skips all but its own messages, and reads them as
// it reads a log topic that is no longer mapped: before all others. See markUnmapped. A bridge reads the records that
// have its name; see bridge.ImportPrefix.
const ImportTopic = "mqtt-import"

// maxImportQueue bounds the queued messages of one session, in bytes of their packets. They take far fewer batches than
// maxRanges, so no backlog grows over the messages of another session.
const maxImportQueue = wire.MaxMQTTImportQueue

// decodeQueue returns the messages of PUBLISH packets. forBridge is empty for a session, which gets no retain flags.
func decodeQueue(packets []byte, forBridge string) (all []*mqttmsg.Message, err error) {
	if len(packets) > maxImportQueue {
		return nil, fmt.Errorf("its queued messages have over %d KiB", maxImportQueue>>10)
	}
	for len(packets) > 0 {
		var p *mqtt.Packet
		if p, packets, err = nextPacket(packets, mqtt.PUBLISH, maxImportQueue); err != nil {
			return nil, err
		}
		p.Retain = p.Retain && forBridge != ""
		all = append(all, &newPublish(p, forBridge).Message)
	}
	return all, nil
}

// importQueues writes the queued messages of sessions, and gives each its checkpoint.
func (s *Server) importQueues(ctx context.Context, all []*sessionImport) error {
	var to mqttmsg.Log
	var owners []*sessionImport // of the records in b
	b := record.NewBuilder(record.None, mqttstate.StateBatchBytes)
	flush := func() (err error) {
		if to.TopicID == "" {
			if to, err = s.openImportTopic(ctx); err != nil {
				return err
			}
		}
		base, err := s.append(ctx, &to, b.Build(), mqttmsg.RequestTimeout)
		for i, im := range owners {
			at := base + record.Offset(i)
			im.queue = mqttmsg.Cursor{Log: to, Backlog: im.queue.Backlog.Add(at, at+1), Next: mqttmsg.EndOfLog}
		}
		b, owners = record.NewBuilder(record.None, mqttstate.StateBatchBytes), nil
		return err
	}
	for _, im := range all {
		for _, m := range im.queued {
			for !b.Append(m.Time, []byte(m.TopicName), m.Payload, m.Headers()) {
				if len(owners) == 0 {
					return fmt.Errorf("%w: a queued message of %.80q does not fit a batch", record.ErrInvalidRequest, im.id)
				} else if err := flush(); err != nil {
					return err
				}
			}
			owners = append(owners, im)
		}
	}
	if len(owners) == 0 {
		return nil
	}
	return flush()
}

// openImportTopic creates ImportTopic if needed. Its origin tells all nodes that its keys are topics of MQTT.
func (s *Server) openImportTopic(ctx context.Context) (mqttmsg.Log, error) {
	if s.hub.permanent[ImportTopic] != nil {
		return mqttmsg.Log{}, fmt.Errorf("%w: an import needs the log topic %s for itself; take it out of mqtt-map", record.ErrRefused, ImportTopic)
	}
	if err := s.log.CreateTopic(ctx, ImportTopic, nil); err != nil && !errors.Is(err, record.ErrTopicExists) {
		return mqttmsg.Log{}, err
	}
	t, err := s.awaitTopic(ctx, ImportTopic)
	to := mqttmsg.Log{TopicPartition: record.TopicPartition{Topic: ImportTopic}, TopicID: t.id}
	if err == nil && !s.hub.wasMapped(ImportTopic) {
		_, err = s.state.put(ctx, mqttstate.KeyOrigin+ImportTopic, mqttstate.EncodeJSON([]mqttmsg.Position{{Log: to, Offset: 0}}))
	}
	return to, err
}
