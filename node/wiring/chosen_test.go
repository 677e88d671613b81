package wiring

import (
	"slices"
	"testing"
	"time"

	"edged/client"
	"edged/node/cluster/leaders"
	"edged/partition"
	"edged/record"
	"edged/transport/wire"
)

func TestChosenLeader_staysAndReturnsUntilTakenBack(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		const calm = 10 * time.Second
		withCalm := func(_ *Config, o *Options) {
			o.Timing = partition.DefaultTiming()
			o.Timing.CalmBeforeReturn = calm
		}
		nodes := startClusterWith(t, 3, withCalm)
		appendAt(t, nodes, 1000)
		time.Sleep(2 * calm)
		i := followerOf(nodes)
		chosen, other := nodes[i].view.Self(), nodes[(i+1)%3]
		admin := native(t, client.Config{Nodes: []string{other.Addrs().Native}}).Admin()
		shown := func() wire.Partition {
			topic, err := admin.Topic(within(t), "t")
			noErrors(t, err)
			return topic.Partitions[0]
		}

		resp, err := admin.TransferLeader(within(t), wire.TransferLeaderRequest{Topic: "t", To: chosen})
		if err != nil || !resp.Chosen {
			t.Fatalf("%+v, %v", resp, err)
		}
		time.Sleep(3 * calm)
		if p := shown(); p.Leader != chosen || p.ChosenLeader != chosen || p.Epoch != resp.Epoch {
			t.Fatalf("node %d was chosen in epoch %d, and the partition is %+v", chosen, resp.Epoch, p)
		}

		nodes[i].stop()
		await(t, "another node leads", func() bool {
			return !slices.Contains([]record.NodeID{chosen, record.NoNode}, shown().Leader)
		})
		startAgain(t, nodes[i], withCalm, other.Addrs().Gossip)
		await(t, "the chosen node leads again", func() bool { return shown().Leader == chosen })

		_, err = leaders.Choose.Call(within(t), admin, leaders.Choice{Topic: "t", Node: record.NoNode})
		noErrors(t, err)
		await(t, "the choice is gone", func() bool { return shown().ChosenLeader == 0 })
	})
}
