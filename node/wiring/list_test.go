package wiring

import (
	"fmt"
	"testing"

	"edged/client"
)

func TestMetadata_everyNodeListsTheZonesAndTheVoters(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		started := 0
		nodes := startClusterWith(t, 4, func(cfg *Config, _ *Options) {
			started++
			cfg.NodeName = fmt.Sprint("pi", started)
			cfg.Zone = "room-" + cfg.NodeName
		})
		for _, n := range nodes {
			cl := native(t, client.Config{Nodes: []string{n.Addrs().Native}}).Admin()
			await(t, "three of four nodes vote", func() bool {
				md, err := cl.Metadata(within(t), []string{})
				if err != nil {
					t.Fatal(err)
				}
				voters := 0
				for _, listed := range md.Nodes {
					if listed.Zone != "room-"+listed.Name {
						t.Fatalf("%s is in the zone %q", listed.Name, listed.Zone)
					}
					if listed.Voter {
						voters++
					}
				}
				return len(md.Nodes) == 4 && voters == 3
			})
		}
	})
}
