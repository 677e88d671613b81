package bridge

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"edged/internal/finding/subject"
	"edged/internal/progress"
	"edged/record"
	"edged/test/kit/memnet"
	"edged/transport/mqtt"
)

// rig is a site with one log topic, and a remote broker, for bridges that run in virtual time.
type rig struct {
	t       *testing.T
	net     *memnet.Network
	monitor *progress.Monitor

	mu          sync.Mutex
	grown       chan struct{}
	id          string
	log         []Message
	checkpoints map[record.TopicPartition]Checkpoint
	full        bool
	events      []string

	connack  func(*mqtt.Connect) *mqtt.Packet // nil closes the connection
	code     mqtt.Code                        // of each PUBACK
	offer    []*mqtt.Packet                   // sent after a SUBACK
	connects []*mqtt.Connect
	arrived  []*mqtt.Packet
	acked    []uint16
}

func withRig(t *testing.T, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		g := &rig{
			t: t, net: memnet.New(), monitor: progress.New(func(string, *subject.Set, bool) {}),
			grown: make(chan struct{}), id: "first",
			checkpoints: map[record.TopicPartition]Checkpoint{}, connack: func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{} },
		}
		l, err := g.net.Host("far").Listen(1883)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.net.Host("far").Kill)
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go g.serve(c)
			}
		}()
		test(g)
	})
}

func (g *rig) do(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// after lets virtual time pass, and then looks at the rig.
func (g *rig) after(d time.Duration, f func()) {
	<-time.After(d)
	synctest.Wait()
	g.do(f)
}

func (g *rig) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	r, version := bufio.NewReader(c), byte(0)
	for {
		first, length, err := mqtt.ReadHeader(r, 1<<24)
		body := make([]byte, length)
		if _, again := io.ReadFull(r, body); err != nil || again != nil {
			return
		}
		p, err := mqtt.ParseFromClient(first, body, version)
		if err != nil {
			g.t.Errorf("the bridge sent % x: %v", body, err)
			return
		}
		if p.Kind == mqtt.CONNECT {
			version = p.Connect.Version
		}
		answers, ok := g.answer(p)
		for _, a := range answers {
			if _, err := c.Write(a.Append(nil, version)); err != nil {
				return
			}
		}
		if !ok {
			return
		}
	}
}

func (g *rig) answer(p *mqtt.Packet) (answers []*mqtt.Packet, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch p.Kind {
	case mqtt.CONNECT:
		g.connects = append(g.connects, p.Connect)
		a := g.connack(p.Connect)
		if a == nil {
			return nil, false
		}
		a.Kind = mqtt.CONNACK
		return []*mqtt.Packet{a}, a.Code == mqtt.Success
	case mqtt.PUBLISH:
		if g.code == mqtt.Success {
			g.arrived = append(g.arrived, p)
		}
		answers = append(answers, &mqtt.Packet{Kind: mqtt.PUBACK, ID: p.ID, Code: g.code})
	case mqtt.PUBACK:
		g.acked = append(g.acked, p.ID)
	case mqtt.SUBSCRIBE:
		answers = append([]*mqtt.Packet{{Kind: mqtt.SUBACK, ID: p.ID, Codes: []mqtt.Code{1}}}, g.offer...)
	case mqtt.PINGREQ:
		answers = append(answers, &mqtt.Packet{Kind: mqtt.PINGRESP})
	}
	return answers, p.Kind != mqtt.DISCONNECT
}

func (g *rig) config(change func(*Spec)) Config {
	spec := Spec{Name: "cloud", Addresses: []string{"far:1883"}, ClientID: "site", Protocol: mqtt.V5, Out: Rules{{"#", "plant/", "site/"}}}
	if change != nil {
		change(&spec)
	}
	return Config{
		Spec: spec, Site: g, Dial: g.net.Host("near").Dial, MaxPacket: 256 << 10, Progress: g.monitor,
		Event: func(text string, _ bool) { g.do(func() { g.events = append(g.events, text) }) },
	}
}

// start runs a bridge. stop ends it, and returns the result of Run.
func (g *rig) start(change func(*Spec)) (b *Bridge, stop func() error) {
	b = New(g.config(change))
	ctx, cancel := context.WithCancel(g.t.Context())
	result := make(chan error, 1)
	go func() { result <- b.Run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-result
	})
	g.t.Cleanup(func() { _ = stop() })
	return b, stop
}

func (g *rig) add(messages ...Message) {
	for _, m := range messages {
		m.Offset, m.Time = record.Offset(len(g.log)), time.Now().UnixMilli()
		g.log = append(g.log, m)
	}
	close(g.grown)
	g.grown = make(chan struct{})
}

func (g *rig) publish(payloads ...string) {
	for _, p := range payloads {
		g.do(func() { g.add(Message{Topic: "plant/a", Payload: []byte(p)}) })
	}
}

func (g *rig) wantArrived(within time.Duration, want ...string) {
	g.t.Helper()
	var got []string
	var events []string
	g.after(within, func() {
		for _, p := range g.arrived {
			got = append(got, string(p.Payload))
		}
		events = g.events
	})
	if !slices.Equal(got, want) {
		g.t.Errorf("arrived: %.20q, want %.20q; events: %q", got, want, events)
	}
}

func (g *rig) wantEvent(text string) {
	g.t.Helper()
	g.do(func() {
		if !slices.ContainsFunc(g.events, func(e string) bool { return strings.Contains(e, text) }) {
			g.t.Errorf("no event says %q: %q", text, g.events)
		}
	})
}

func (g *rig) Sources(context.Context) (all []Source, err error) {
	g.do(func() { all = []Source{{TopicPartition: storySource.TopicPartition, ID: g.id}} })
	return all, nil
}

func (g *rig) Bounds(context.Context, Source, int64) (first, end record.Offset, err error) {
	g.do(func() { end = record.Offset(len(g.log)) })
	return 0, end, nil
}

func (g *rig) End(ctx context.Context, src Source) (record.Offset, error) {
	_, end, err := g.Bounds(ctx, src, 0)
	return end, err
}

func (g *rig) SinceStart(Source) record.Offset { return anywhere }

func (g *rig) Poll(ctx context.Context, src Source, from record.Offset) (Piece, error) {
	return g.Read(ctx, src, from)
}

func (g *rig) Read(ctx context.Context, src Source, from record.Offset) (Piece, error) {
	g.mu.Lock()
	id, log, grown := g.id, g.log, g.grown
	g.mu.Unlock()
	switch end := record.Offset(len(log)); {
	case id != src.ID:
		return Piece{}, record.ErrUnknownTopic
	case from < end:
		return Piece{From: from, Next: min(end, from+100), Messages: log[from:min(end, from+100)]}, nil
	}
	select {
	case <-grown:
	case <-ctx.Done():
	}
	return Piece{From: from, Next: from}, ctx.Err()
}

func (g *rig) Retained(context.Context, string, func(Message) bool) error { return nil }

func (g *rig) Publish(_ context.Context, messages []Message) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.full {
		return 0, errors.New("the disk is full")
	}
	g.add(messages...)
	return len(messages), nil
}

func (g *rig) SetAside(_ context.Context, r Refusal) error {
	g.do(func() { g.events = append(g.events, fmt.Sprintf("offset %d: %s", r.Messages[0].Offset, r.Reason)) })
	return nil
}

func (g *rig) Swap(_ context.Context, tp record.TopicPartition, was, now Checkpoint) (Checkpoint, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	current, ok := g.checkpoints[tp]
	if !ok {
		current = noCheckpoint
	}
	if current == was {
		current, g.checkpoints[tp] = now, now
	}
	return current, nil
}

func TestRun_aRestartRepeatsNothing(t *testing.T) {
	withRig(t, func(g *rig) {
		_, stop := g.start(nil)
		g.publish(numbers(0, 3000)...)
		g.wantArrived(time.Second, numbers(0, 3000)...)
		if err := stop(); err != nil {
			g.t.Error(err)
		}
		g.publish("3000")
		b, _ := g.start(nil)
		g.wantArrived(time.Second, numbers(0, 3001)...)
		if s := b.Stats(); s.Sent != 1 || s.Repeated != 0 || !s.Connected || s.Positions[storySource.TopicPartition] != 3001 {
			g.t.Errorf("%+v", s)
		}
	})
}

func TestRun_aDeposedHolderStops(t *testing.T) {
	withRig(t, func(g *rig) {
		_, stop := g.start(nil)
		g.publish("1")
		g.wantArrived(time.Minute, "1")
		g.start(nil)
		g.after(time.Second, func() { g.net.Reset("near", "far") })
		g.after(time.Second, func() {})
		g.publish("2")
		g.wantArrived(time.Minute, "1", "2")
		if err := stop(); !errors.Is(err, ErrDeposed) {
			g.t.Errorf("the first holder ends with %v", err)
		}
	})
}

func TestRun_aTopicThatIsCreatedAgainIsSentFromItsStart(t *testing.T) {
	withRig(t, func(g *rig) {
		b, _ := g.start(nil)
		g.publish("1", "2")
		g.after(time.Second, func() { g.id, g.log = "second", nil })
		g.publish("3", "4", "5")
		b.TopicsChanged()
		g.wantArrived(time.Minute, "1", "2", "3", "4", "5")
		g.wantEvent("created again")
	})
}

func TestRun_aMessageThatTakesLongerThanTheKeepaliveArrives(t *testing.T) {
	withRig(t, func(g *rig) {
		g.net.SetLinks(memnet.Link{Rate: 8000, Delay: 300 * time.Millisecond})
		large := strings.Repeat("x", 250<<10)
		g.offer = []*mqtt.Packet{{Kind: mqtt.PUBLISH, QoS: 1, ID: 1, Topic: "site/in", Payload: []byte(large)}}
		g.start(func(s *Spec) { s.In, s.Keepalive = s.Out, 5*time.Second })
		g.publish(large, large, "small")
		g.wantArrived(3*time.Minute, large, large, "small")
		g.do(func() {
			if len(g.connects) != 1 || len(g.acked) != 1 {
				g.t.Errorf("%d connections, %d acknowledgements", len(g.connects), len(g.acked))
			}
		})
	})
}

func TestRun_keepsToTheRate(t *testing.T) {
	withRig(t, func(g *rig) {
		g.start(func(s *Spec) { s.Rate = 10_000 })
		g.publish(slices.Repeat([]string{strings.Repeat("x", 985)}, 200)...)
		g.after(10*time.Second, func() {
			if n := len(g.arrived); n < 90 || n > 101 {
				g.t.Errorf("%d messages of 1000 bytes have arrived in 10 s", n)
			}
		})
	})
}

func TestRun_obeysTheConnackAndKeepsProperties(t *testing.T) {
	withRig(t, func(g *rig) {
		properties := mqtt.Properties{
			{ID: mqtt.PayloadFormat, Number: 1}, {ID: mqtt.MessageExpiry, Number: 60}, {ID: mqtt.ContentType, Text: "text/plain"},
			{ID: mqtt.ResponseTopic, Text: "r"}, {ID: mqtt.CorrelationData, Text: "\x00"}, {ID: mqtt.UserProperty, Name: "a", Text: "b"},
		}
		fits := &mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, Topic: "site/a", Payload: bytes.Repeat([]byte("x"), 200), Properties: properties}
		limits := mqtt.Properties{{ID: mqtt.MaximumPacketSize, Number: uint32(len(fits.Append(nil, mqtt.V5)))}, {ID: mqtt.RetainAvailable}}
		g.connack = func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{Properties: limits} }
		for _, payload := range []string{string(fits.Payload) + "x", string(fits.Payload)} {
			g.add(Message{Topic: "plant/a", Payload: []byte(payload), Properties: properties, Retain: true})
		}
		g.start(func(s *Spec) { s.Retain = true })
		g.wantArrived(time.Second, string(fits.Payload))
		g.wantEvent("offset 0: its packet has")
		g.do(func() {
			p := g.arrived[0]
			slices.SortFunc(p.Properties, func(a, b mqtt.Value) int { return int(a.ID) - int(b.ID) })
			if p.Retain || !slices.Equal(p.Properties, properties) {
				g.t.Errorf("%+v", p)
			}
		})
	})
}

func TestRun_acknowledgesOnlyWhatIsStoredAndReportsAFullDisk(t *testing.T) {
	withRig(t, func(g *rig) {
		for i, size := range []int{1, 1 << 20, 1} {
			g.offer = append(g.offer, &mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, ID: uint16(i + 1), Topic: "site/in", Payload: make([]byte, size)})
		}
		g.full = true
		g.start(both)
		g.publish("goes out meanwhile")
		g.after(time.Minute, func() {
			if stalls := fmt.Sprint(g.monitor.Stalls()); len(g.acked) > 0 || !strings.Contains(stalls, "the disk is full") {
				g.t.Errorf("acknowledged %v; stalls %s", g.acked, stalls)
			}
			g.full = false
		})
		g.wantArrived(time.Minute, "goes out meanwhile")
		g.wantEvent("raise mqtt-max-packet")
		g.do(func() {
			if !slices.Equal(g.acked, []uint16{1, 2, 3}) || len(g.log) != 3 || len(g.monitor.Stalls()) > 0 {
				g.t.Errorf("acknowledged %v; %d records; stalls %v", g.acked, len(g.log), g.monitor.Stalls())
			}
		})
	})
}

func TestRun_namesAnotherClientWithItsID(t *testing.T) {
	withRig(t, func(g *rig) {
		g.offer = []*mqtt.Packet{{Kind: mqtt.DISCONNECT, Code: mqtt.TakenOver}}
		g.start(both)
		g.after(time.Minute, func() {
			if stalls := fmt.Sprint(g.monitor.Stalls()); !strings.Contains(stalls, "its own client-id") {
				g.t.Errorf("stalls %s", stalls)
			}
		})
		g.wantEvent(`another client has connected to the remote broker as "site"`)
	})
}

func TestRun_connectsWithoutTheBitForBridgesIfItIsRefused(t *testing.T) {
	for _, refusal := range []*mqtt.Packet{nil, {Code: mqtt.BadVersion}} {
		withRig(t, func(g *rig) {
			g.connack = func(c *mqtt.Connect) *mqtt.Packet {
				if c.Bridge {
					return refusal
				}
				return &mqtt.Packet{}
			}
			g.start(func(s *Spec) { s.Protocol, s.TryPrivate = mqtt.V3, true })
			g.publish("1")
			g.wantArrived(time.Second, "1")
			g.do(func() {
				if !g.connects[0].Bridge {
					g.t.Error("the bit was not tried")
				}
			})
		})
	}
}

func TestRun_aRefusedSignInStallsWithItsCause(t *testing.T) {
	withRig(t, func(g *rig) {
		g.connack = func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{Code: mqtt.BadCredentials} }
		g.start(nil)
		g.publish("1")
		const cause = "bad user name or password"
		if found := Check(g.t.Context(), g.config(nil)); !strings.Contains(found[0].Problem, cause) {
			g.t.Errorf("Check finds %+v", found)
		}
		g.after(time.Minute, func() {
			if stalls := fmt.Sprint(g.monitor.Stalls()); !strings.Contains(stalls, cause) || len(g.events) != 1 {
				g.t.Errorf("stalls %s; events %q", stalls, g.events)
			}
			g.connack = func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{} }
		})
		g.wantArrived(time.Minute, "1")
		g.wantEvent("connected again")
	})
}

func FuzzDecode(f *testing.F) {
	for _, p := range []*mqtt.Packet{
		{Kind: mqtt.CONNACK, Properties: mqtt.Properties{{ID: mqtt.ReceiveMax, Number: 5}}}, {Kind: mqtt.SUBACK, ID: 1, Codes: []mqtt.Code{1}},
		{Kind: mqtt.PUBLISH, QoS: 1, ID: 1, Topic: "a", Properties: mqtt.Properties{{ID: mqtt.UserProperty, Name: "a", Text: "b"}}},
		{Kind: mqtt.PUBLISH, Topic: "a", Payload: make([]byte, 100)}, {Kind: mqtt.DISCONNECT, Code: mqtt.TakenOver},
	} {
		f.Add(p.Append(nil, mqtt.V3))
		f.Add(p.Append(nil, mqtt.V5))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, version := range []byte{mqtt.V3, mqtt.V5} {
			if p, _, err := decode(bufio.NewReader(bytes.NewReader(data)), version, 64); err == nil && len(p.Payload) > 64 {
				t.Errorf("a payload of %d bytes was read", len(p.Payload))
			}
		}
	})
}

func TestRun_aWildcardDoesNotLetTheRemoteBrokerWriteToAnyLogTopic(t *testing.T) {
	withRig(t, func(g *rig) {
		for i, topic := range []string{"site/$kafka/billing/k", "site/a", "site/named/k"} {
			g.offer = append(g.offer, &mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, ID: uint16(i + 1), Topic: topic})
		}
		b, _ := g.start(func(s *Spec) { s.In = Rules{{"#", "$kafka/named/", "site/named/"}, {"#", "", "site/"}} })
		g.after(time.Minute, func() {
			stored := len(g.log) == 2 && g.log[0].Topic == "a" && g.log[1].Topic == "$kafka/named/k"
			if !stored || len(g.acked) != 3 || b.Stats().SetAside != 1 {
				g.t.Errorf("stored %+v, acknowledged %v, %+v", g.log, g.acked, b.Stats())
			}
		})
		g.wantEvent("begins with $")
	})
}

func TestRun_anIncomingMessageWithAnOddTopicIsSetAside(t *testing.T) {
	withRig(t, func(g *rig) {
		for i, topic := range []string{"site/hall\r", "site/door"} {
			g.offer = append(g.offer, &mqtt.Packet{Kind: mqtt.PUBLISH, QoS: 1, ID: uint16(i + 1), Topic: topic})
		}
		b, _ := g.start(func(s *Spec) { s.In = Rules{{"#", "", "site/"}} })
		g.after(time.Minute, func() {
			if len(g.log) != 1 || g.log[0].Topic != "door" || len(g.acked) != 2 || b.Stats().SetAside != 1 {
				g.t.Errorf("stored %+v, acknowledged %v, %+v", g.log, g.acked, b.Stats())
			}
		})
		g.wantEvent("control character")
	})
}

func TestRun_aStateTopicWorksWithABrokerThatRetainsNothing(t *testing.T) {
	withRig(t, func(g *rig) {
		g.connack = func(c *mqtt.Connect) *mqtt.Packet {
			if c.Will.Retain {
				return &mqtt.Packet{Code: mqtt.NoRetain}
			}
			return &mqtt.Packet{Properties: mqtt.Properties{{ID: mqtt.RetainAvailable}}}
		}
		g.start(func(s *Spec) { s.StateTopic = "state" })
		g.publish("a")
		g.wantArrived(time.Minute, "1", "a")
	})
}

func TestCheck_removesOnlyASessionThatItHasMade(t *testing.T) {
	for hasSession, want := range map[bool]string{true: "[false]", false: "[false true]"} {
		withRig(t, func(g *rig) {
			g.connack = func(*mqtt.Connect) *mqtt.Packet { return &mqtt.Packet{SessionPresent: hasSession} }
			found := Check(g.t.Context(), g.config(nil))
			var cleans []bool
			g.do(func() {
				for _, c := range g.connects {
					cleans = append(cleans, c.Clean)
				}
			})
			if fmt.Sprint(cleans) != want || found[0].Problem != "" {
				t.Errorf("with a session: %v; the sign-ins are clean: %v; %+v", hasSession, cleans, found)
			}
		})
	}
}
