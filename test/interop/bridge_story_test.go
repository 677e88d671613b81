//go:build linux

package interop

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
)

const (
	defaultStories = 4 // They have each protocol as a small and as a large story, which also has a rule of QoS 0.
	storiesAtOnce  = 4
)

// TestBridgeStories tells each story to a site with mosquitto and to a site with edged. Each site has a bridge to a hub
// of its own, which is a mosquitto. STORIES is the number of seeds.
//
// A story is a calm episode, and then an episode for each fault, in an order that the seed chooses. After each episode:
//
//   - Every message that mosquitto's bridge has carried, edged's has carried too. With MQTT 5, so it has those that the
//     hub refused for a while, which mosquitto's bridge drops.
//   - On both brokers, each retained value with edged is that with mosquitto, or a later one. A deletion is a value.
//   - edged has set nothing aside.
//
// The comparison leaves out only what chance decides for any bridge:
//
//   - A message with QoS 0, or under a rule with QoS 0, in an episode with a fault. If the message sets a retained
//     value, that value is still compared.
//   - A message at the hub that a crash of the hub may wipe out, or that finds no session there.
//   - Until a topic is written again, its value if such a message has deleted it. A subscription replays no deletion.
//   - Until a topic is written again, its two-way value if the hub has set it with such a message. mosquitto's bridge
//     swaps the values then, and edged keeps the site's value on both brokers.
//   - Until a topic is written again, its value if the hub has crashed since the hub set it or anybody deleted it.
//
// In every second pair of stories the link is slow, and the brokers share 3,000 further values. None of those may go back
// to an earlier value, on either broker.
//
// A two-way topic has one writer in each episode, because with two writers mosquitto's brokers swap their values.
func TestBridgeStories(t *testing.T) {
	if !chosen("mosquitto") {
		t.Skip("not chosen")
	}
	t.Parallel()
	stories, err := strconv.Atoi(cmp.Or(os.Getenv("STORIES"), strconv.Itoa(defaultStories)))
	if err != nil {
		t.Fatalf("STORIES: %v", err)
	}
	j := &testedClient{name: "mosquitto, as the model of a bridge"}
	row := newRow(t, j)
	withMosquitto(t, j)
	edged(t)
	row.run("stories", func(t *testing.T) string {
		var running sync.WaitGroup
		turns := make(chan struct{}, storiesAtOnce)
		for seed := range stories {
			turns <- struct{}{}
			running.Go(func() {
				defer func() { <-turns }()
				t.Run(fmt.Sprint("seed", seed), newBridgeStory(seed).tell)
			})
		}
		running.Wait()
		return fmt.Sprintf("in %d, edged ends with all that mosquitto ends with", stories)
	})
}

// bridgeSide is one of the two brokers that a bridge connects.
type bridgeSide string

const (
	atSite bridgeSide = "site"
	atHub  bridgeSide = "hub"
)

func (s bridgeSide) other() bridgeSide {
	if s == atSite {
		return atHub
	}
	return atSite
}

// name returns what the broker calls a topic of the site.
func (s bridgeSide) name(topic string) string {
	if s == atHub {
		return hubPrefix + topic
	}
	return topic
}

const (
	hubPrefix    = "site7/"
	refusedTopic = "out/b"     // The hub's ACL forbids this topic for a while.
	weatherTopic = "weather/a" // The rule for this topic has the QoS of bridgeStory.weatherQoS.
)

var (
	oneWayTopics = map[bridgeSide][]string{atSite: {"out/a", refusedTopic}, atHub: {"in/a", "in/b", weatherTopic}}
	twoWayTopics = []string{"both/a", "both/b"}
)

type bridgeFault string

const (
	noFault      bridgeFault = "calm"
	linkOutage   bridgeFault = "outage"
	hubRestart   bridgeFault = "restart of the hub"
	hubPowerCut  bridgeFault = "power cut of the hub" // The hub returns to the state that it has last saved.
	hubWiped     bridgeFault = "loss of the hub's database"
	siteRestart  bridgeFault = "restart of the site"
	sitePowerCut bridgeFault = "power cut of the site"
	hubRefusal   bridgeFault = "refusal"
	hubRateLimit bridgeFault = "rate limit"
)

// storyMessage is one publication.
type storyMessage struct {
	serial  int // It counts from 1 through the story, and is the payload.
	from    bridgeSide
	topic   string
	qos     byte
	retain  bool
	deletes bool // The payload is empty.
	chancy  bool // Chance decides whether the message crosses.
	owed    bool // edged has to carry the message even if mosquitto does not.
}

func (m storyMessage) payload() string {
	if m.deletes {
		return ""
	}
	return strconv.Itoa(m.serial)
}

// bridgeEpisode is a fault with the messages around it. It begins and ends with a bridge that has nothing to do.
type bridgeEpisode struct {
	fault       bridgeFault
	oneWay      bool // Before the fault, the link already drops what the hub sends.
	loseConnack bool // The first connection after the fault loses its CONNACK.
	// The messages before the fault race with its beginning, and those after it race with the reconnection.
	before, during, after []storyMessage
}

func (e bridgeEpisode) messages() []storyMessage { return slices.Concat(e.before, e.during, e.after) }

type bridgeStory struct {
	mqtt5      bool
	isLarge    bool // The link is slow, and the brokers have many values.
	weatherQoS int
	episodes   []bridgeEpisode
}

// storyWriter makes the episodes of a story.
type storyWriter struct {
	bridgeStory
	random *rand.Rand
	serial int
	topics map[bridgeSide][]string // Each side writes these topics in the current episode.
}

func newBridgeStory(seed int) bridgeStory {
	w := storyWriter{random: rand.New(rand.NewPCG(uint64(seed), 0))}
	w.mqtt5 = seed%2 == 0
	w.weatherQoS = 1 - seed/2%2
	w.isLarge = seed/2%2 == 1
	faults := []bridgeFault{
		noFault, linkOutage, hubRestart, hubPowerCut, hubWiped, siteRestart, sitePowerCut, hubRefusal, hubRateLimit,
	}
	w.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	for _, fault := range append([]bridgeFault{noFault}, faults...) {
		w.episodes = append(w.episodes, w.episode(fault))
	}
	return w.bridgeStory
}

func (w *storyWriter) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func (w *storyWriter) side() bridgeSide {
	if w.oneIn(2) {
		return atHub
	}
	return atSite
}

func (w *storyWriter) episode(fault bridgeFault) bridgeEpisode {
	w.topics = map[bridgeSide][]string{}
	for side, topics := range oneWayTopics {
		w.topics[side] = slices.Clone(topics)
	}
	for _, topic := range twoWayTopics {
		writer := w.side()
		w.topics[writer] = append(w.topics[writer], topic)
	}
	const few, some, aboveRate = 4, 16, 6 * ratePackets
	e := bridgeEpisode{fault: fault}
	switch fault {
	case noFault:
		e.during = w.burst(2*some, fault)
		return e
	case hubRefusal:
		e.during = w.burst(2*some, fault)
	case hubRateLimit:
		e.during = w.burst(aboveRate, fault)
	default:
		e.oneWay = w.oneIn(2)
		e.loseConnack = fault == hubWiped || w.oneIn(4)
		e.before = w.burst(some, fault)
		e.during = w.burst(some, fault)
	}
	e.after = w.burst(few, fault)
	switch fault {
	case hubPowerCut:
		leaveHubsToChance(e.before)
	case hubWiped:
		leaveHubsToChance(e.before, e.during, e.after)
	}
	return e
}

// leaveHubsToChance marks the messages that are published at the hub.
func leaveHubsToChance(bursts ...[]storyMessage) {
	for _, burst := range bursts {
		for i, m := range burst {
			burst[i].chancy = m.chancy || m.from == atHub
		}
	}
}

func (w *storyWriter) burst(count int, fault bridgeFault) (all []storyMessage) {
	for range count {
		w.serial++
		m := storyMessage{serial: w.serial, from: w.side(), qos: 1, retain: w.oneIn(2)}
		m.topic = w.topics[m.from][w.random.IntN(len(w.topics[m.from]))]
		m.deletes = m.retain && w.oneIn(5)
		mayDieInMemory := fault == sitePowerCut && m.from == atSite // That loss would not be the bridge's.
		if w.oneIn(3) && !mayDieInMemory {
			m.qos = 0
		}
		atMostOnce := m.qos == 0 || (m.topic == weatherTopic && w.weatherQoS == 0)
		m.chancy = atMostOnce && fault != noFault
		m.owed = fault == hubRefusal && w.mqtt5 && m.topic == refusedTopic
		all = append(all, m)
	}
	return all
}

// bridgeOutcome is what the two brokers have after an episode.
type bridgeOutcome struct {
	arrived  map[int]bool                  // It has the serials of the messages that have crossed.
	retained map[bridgeSide]map[string]int // It has the serial of each value, by the topic's name on that side.
}

// tell plays the story in both worlds at once. edged's world waits after each episode for the outcome in mosquitto's.
func (s bridgeStory) tell(t *testing.T) {
	outcomes := make(chan bridgeOutcome, len(s.episodes))
	var model sync.WaitGroup
	defer model.Wait()
	model.Go(func() {
		defer close(outcomes)
		t.Run("mosquitto", func(t *testing.T) {
			w := newBridgeWorld(t, s, startMosquittoSite)
			for i := range s.episodes {
				w.play(i)
				outcomes <- w.outcome(i)
			}
		})
	})
	t.Run("edged", func(t *testing.T) {
		w := newBridgeWorld(t, s, startEdgedSite)
		for i := range s.episodes {
			w.play(i)
			want, ok := <-outcomes
			if !ok {
				t.Skip("mosquitto has not come so far")
			}
			eventually(t, w.now+": edged has all that mosquitto has", func() error {
				got := w.outcome(i)
				return errors.Join(s.compareMessages(i, got, want), s.compareValues(i, got, want), w.site.check())
			})
		}
		w.checkManyValues()
	})
}

// compareMessages returns an error for each message of an episode that edged has to carry and has not.
func (s bridgeStory) compareMessages(episode int, got, want bridgeOutcome) (err error) {
	for _, m := range s.episodes[episode].messages() {
		due := !m.chancy && !m.deletes && (want.arrived[m.serial] || m.owed)
		if due && !got.arrived[m.serial] {
			err = errors.Join(err, fmt.Errorf("a message has not crossed: %+v", m))
		}
	}
	return err
}

// compareValues returns an error for each retained value that is older with edged than with mosquitto.
func (s bridgeStory) compareValues(episode int, got, want bridgeOutcome) (err error) {
	last := map[string]storyMessage{} // It has the latest write of each topic that is compared.
	deletedBy := map[string]int{}
	note := func(burst []storyMessage) {
		for _, m := range burst {
			if m.retain {
				last[m.topic] = m
			}
			if m.deletes {
				deletedBy[m.topic] = m.serial
			}
		}
	}
	for _, e := range s.episodes[:episode+1] {
		note(e.before)
		if e.fault == hubPowerCut || e.fault == hubWiped {
			maps.DeleteFunc(last, func(_ string, m storyMessage) bool { return m.from == atHub || m.deletes })
		}
		note(e.during)
		note(e.after)
	}
	maps.DeleteFunc(last, func(_ string, m storyMessage) bool { return m.chancy && m.deletes })
	for topic, m := range last {
		if m.chancy && m.from == atHub && slices.Contains(twoWayTopics, topic) {
			if site, hub := got.retained[atSite][topic], got.retained[atHub][atHub.name(topic)]; site != hub {
				err = errors.Join(err,
					fmt.Errorf("%s has the value %d at the site, and %d at the hub", topic, site, hub))
			}
			continue
		}
		for _, side := range []bridgeSide{atSite, atHub} {
			ours := cmp.Or(got.retained[side][side.name(topic)], deletedBy[topic])
			theirs := cmp.Or(want.retained[side][side.name(topic)], deletedBy[topic])
			if ours < theirs {
				const format = "the %s has the value of message %d, and with mosquitto of %d; the last write is %+v"
				err = errors.Join(err, fmt.Errorf(format, side, ours, theirs, m))
			}
		}
	}
	return err
}
