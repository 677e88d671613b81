package audit

import "fmt"

// Move words the request to move a partition to nodes, or without nodes to cancel its move.
func Move[N ~int32](topic string, partition int32, to []N) string {
	if len(to) == 0 {
		return fmt.Sprintf("cancelled the move of partition %d of topic %s", partition, Quote(topic))
	}
	nodes := List(to, func(n N) string { return fmt.Sprint(int32(n)) })
	return fmt.Sprintf("moved partition %d of topic %s to nodes %s", partition, Quote(topic), nodes)
}
