package wiring

import (
	"cmp"
	"context"
	"slices"
	"time"

	"edged/internal/admin"
	"edged/node/history/keys"
	"edged/node/mqtt/route"
	"edged/transport/wire"
)

// elsewhereTimeout bounds the search of the log topics for a hint, which holds up the client's read.
const elsewhereTimeout = 2 * time.Second

// findElsewhere answers route.Elsewhere.
func (n *Node) findElsewhere(ctx context.Context, caller admin.Caller, s route.Search) ([]route.Found, error) {
	if err := keys.CheckFilter(s.Filter); err != nil {
		return nil, err
	}
	return n.searchMQTTLogs(ctx, caller.Reader(), s), nil
}

// listMQTTLogs answers route.Logs.
func (n *Node) listMQTTLogs(_ context.Context, caller admin.Caller, _ struct{}) ([]string, error) {
	rules, err := n.Config().MQTTRules()
	if err != nil {
		return nil, err
	}
	reader := caller.Reader()
	logs := slices.Concat(rules.Topics(), n.mqttLogTopics())
	return slices.DeleteFunc(logs, func(topic string) bool { return !reader.SeesTopic(topic) }), nil
}

// otherTopics is web.Node.OtherTopics.
func (n *Node) otherTopics(ctx context.Context, client admin.Reader, topic, filter string) (names []string) {
	isMQTTLog := n.mqtt.isLog(topic) || slices.Contains(n.mqttLogTopics(), topic)
	if !isMQTTLog || !client.SeesTopic(topic) || keys.CheckFilter(filter) != nil {
		return nil
	}
	for _, found := range n.searchMQTTLogs(ctx, client, route.Search{Filter: filter, Except: []string{topic}}) {
		names = append(names, found.Topic)
	}
	return names
}

// searchMQTTLogs searches only the logs that the watcher of the devices names, so a site whose mqtt-map has never
// changed pays nothing. The search shows whether the messages are still there, and whether the client may read them.
func (n *Node) searchMQTTLogs(ctx context.Context, client admin.Reader, s route.Search) (found []route.Found) {
	if s.Filter == "" {
		return nil
	}
	topics := slices.DeleteFunc(n.mqttLogTopics(), func(topic string) bool { return !client.SeesTopic(topic) })
	topics = n.ports.devices.OtherLogs(topics, s.Except, keys.Filter(s.Filter))
	for _, topic := range topics {
		share := elsewhereTimeout / time.Duration(len(topics))
		req := wire.KeysRequest{Topic: topic, Filter: s.Filter, TimeoutMs: int32(share.Milliseconds())}
		search, cancel := context.WithTimeout(ctx, share)
		isSeen := func(key []byte) bool { return client.SeesKey(topic, string(key)) }
		var resp wire.KeysResponse
		var err error
		for err == nil && !resp.Complete && len(resp.Keys) == 0 { // Each call reads further.
			resp, err = n.ports.lastValues.Keys(search, req, isSeen)
			err = cmp.Or(err, search.Err())
		}
		cancel()
		isSearched := err == nil && resp.Complete
		if len(resp.Keys) > 0 || !isSearched {
			found = append(found, route.Found{Topic: topic, Unsure: len(resp.Keys) == 0})
		}
	}
	return found
}
