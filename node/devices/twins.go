package devices

import (
	"slices"

	"edged/node/mqtt/discovery"
)

// Two flats may run one program, whose devices then have equal identifiers. An identifier stands for such twins if
// topics that different users read announce different names for the device, or the same value without a convention
// that joins them. Each audience then has a device of its own. The owner's choices go with the expected value, or else
// with the oldest topic.

// identity is an identifier among the messages of one sender.
type identity struct{ sender, id string }

// twins holds the identifiers that stand for several devices.
type twins map[identity]bool

// plainField is the field of a payload without names.
const plainField = "value"

// value is what an entity shows. The last level of its topic counts only if the entity describes nothing.
type value struct {
	identity
	field, name, class, leaf string
}

func valueOf(of identity, e discovery.Entity) value {
	v := value{identity: of, field: e.Field, name: e.Name, class: e.Class}
	if e.Title() == "" && e.Field == plainField {
		_, v.leaf = cutLeaf(e.Topic)
	}
	return v
}

// spread collects a text of each of some topics, with the audiences of those topics.
type spread struct {
	audiences []Audience
	texts     []string
}

// with adds a topic. Two of a kind are enough to show a difference.
func (s spread) with(readers Audience, text string) spread {
	if len(s.audiences) < 2 {
		s.audiences = appendNew(s.audiences, readers)
	}
	if len(s.texts) < 2 {
		s.texts = appendNew(s.texts, text)
	}
	return s
}

func (s spread) differs() bool { return len(s.audiences) > 1 && len(s.texts) > 1 }

func findTwins(messages map[string]*announcement, audiences *AudienceFinder) twins {
	if audiences == nil {
		return nil
	}
	owners := map[value]spread{}
	names := map[identity]spread{}
	found := twins{}
	for _, m := range messages {
		for _, e := range m.Entities {
			readers := audiences.Of(e.Topic)
			ownerID, _ := owner(&stream{Key: e.Topic}, "", nil)
			for _, id := range m.Device.IDs {
				device := identity{m.Reach.Sender, id}
				v := valueOf(device, e)
				owners[v] = owners[v].with(readers, ownerID)
				if m.Device.Name != "" {
					names[device] = names[device].with(readers, m.Device.Name)
				}
				if owners[v].differs() || names[device].differs() {
					found[device] = true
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

// noteExpectedValues gives a twin the id of another twin, if the choices for that id expect one of its values.
func (t *table) noteExpectedValues(all []*bundle) {
	if len(t.chosen) == 0 {
		return
	}
	byIdentity := map[identity][]*bundle{}
	for _, b := range all {
		if d := b.device; d != nil && d.id != "" {
			device := identity{d.reach.Sender, d.id}
			byIdentity[device] = append(byIdentity[device], b)
		}
	}
	for _, same := range byIdentity {
		for _, b := range same {
			id := slices.MinFunc(b.members, byAge).id
			key := t.choicesOf(id).ExpectValue.Key
			if key == "" || b.hasKey(key) {
				continue
			}
			if at := slices.IndexFunc(same, func(twin *bundle) bool { return twin.hasKey(key) }); at >= 0 {
				same[at].inheritedID = id
			}
		}
	}
}

func (b *bundle) hasKey(key string) bool {
	return slices.ContainsFunc(b.members, func(m *placement) bool { return m.Key == key })
}
