package devices

import (
	"slices"

	"edged/internal/history/audience"
)

// Two flats may run one program, whose devices then have equal identifiers. An identifier stands for such twins if it
// announces the same value on topics that no convention joins, and that different users read. Each audience then has a
// device of its own.

// identity is an identifier among the messages of one sender.
type identity struct{ sender, id string }

// twins holds the identifiers that stand for several devices.
type twins map[identity]bool

func findTwins(messages map[string]*announcement, audiences *audience.Finder) twins {
	if audiences == nil {
		return nil
	}
	type value struct {
		identity
		leaf, field, name, class string
	}
	audiencesOf := map[value]map[audience.Set]bool{}
	ownersOf := map[value]map[string]bool{}
	found := twins{}
	for _, m := range messages {
		for _, e := range m.Entities {
			_, leaf := cutLeaf(e.Topic)
			conventionalID, _ := owner(&stream{Key: e.Topic}, nil)
			for _, id := range m.Device.IDs {
				v := value{identity{m.Reach.Sender, id}, leaf, e.Field, e.Name, e.Class}
				if ownersOf[v] == nil {
					audiencesOf[v] = map[audience.Set]bool{}
					ownersOf[v] = map[string]bool{}
				}
				audiencesOf[v][audiences.Of(e.Topic)] = true
				ownersOf[v][conventionalID] = true
				if len(audiencesOf[v]) > 1 && len(ownersOf[v]) > 1 {
					found[v.identity] = true
				}
			}
		}
	}
	return found
}

// has reports whether a message is about one of several devices with its identifier.
func (all twins) has(m *announcement) bool {
	return slices.ContainsFunc(m.Device.IDs, func(id string) bool { return all[identity{m.Reach.Sender, id}] })
}
