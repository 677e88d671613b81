package embed

import (
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"edged/node"
	"edged/record"
)

func TestEmbed_aChosenPortThatIsTakenFails(t *testing.T) {
	const usual = ":1883"
	taken, err := net.Listen("tcp", "127.0.0.1"+usual)
	if err != nil {
		t.Skip("another program has the port, and may release it:", err)
	}
	defer func() { _ = taken.Close() }()
	addr := taken.Addr().String()
	for name, configure := range map[string]func(*node.Config){
		"mqtt-addr":      func(c *node.Config) { c.MQTTAddr = usual },
		"native-addr":    func(c *node.Config) { c.NativeAddr = addr },
		"gossip-addr":    func(c *node.Config) { c.GossipAddr = addr },
		"kafka-addr":     func(c *node.Config) { c.KafkaAddr = addr },
		"http-addr":      func(c *node.Config) { c.HTTPAddr = addr },
		"mqtt-listener":  func(c *node.Config) { c.MQTTListeners = []string{addr} },
		"kafka-listener": func(c *node.Config) { c.KafkaListeners = []string{"second=" + addr + "/" + addr} },
	} {
		e, err := node.Embed(t.Context(), node.EmbedOptions{Configure: configure})
		if err == nil {
			must(t, e.Close())
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEmbed_createsTheLogTopicsAsASensorWould(t *testing.T) {
	t.Parallel()
	mapped := func(c *node.Config) { c.MQTTMap = []string{"a/#=alarms", "b/#=alarms", "c/#=(none)"} }
	plain := start(t, node.EmbedOptions{Configure: mapped})
	sensor, err := net.Dial("tcp", plain.MQTT)
	must(t, err)
	defer func() { _ = sensor.Close() }()
	_, err = io.WriteString(sensor, anonymousConnect+"\x32\x06\x00\x01x\x00\x011") // It publishes with QoS 1.
	must(t, err)
	_, err = io.ReadFull(sensor, make([]byte, 8)) // These are CONNACK and PUBACK.
	must(t, err)
	want, err := plain.Client.Admin().Topic(t.Context(), "mqtt")
	must(t, err)

	opts := node.EmbedOptions{Dir: t.TempDir(), Configure: mapped, CreateMQTTTopics: true, NoWait: true}
	for range 2 {
		e := start(t, opts)
		for _, name := range []string{"mqtt", "alarms"} {
			got, err := e.Client.Admin().Topic(t.Context(), name)
			must(t, err)
			// The size limit follows the free space, which other tests change.
			isAlike := slices.Equal(slices.Sorted(maps.Keys(got.Configs)), slices.Sorted(maps.Keys(want.Configs)))
			if !isAlike || len(got.Partitions) != len(want.Partitions) {
				t.Errorf("the topic is %+v, and a sensor makes %+v", got, want)
			}
		}
		must(t, e.Close())
	}
}

const anonymousConnect = "\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01s"

func TestEmbed_makesTheFirstAdminAndChangesNoPassword(t *testing.T) {
	t.Parallel()
	opts := node.EmbedOptions{Dir: t.TempDir(), User: "gateway", Password: "first"}
	must(t, start(t, opts).Close())
	for user, password := range map[string]string{"gateway": "second", "other": "first"} {
		wrong := node.EmbedOptions{Dir: opts.Dir, User: user, Password: password, CreateMQTTTopics: true}
		if _, err := node.Embed(t.Context(), wrong); !errors.Is(err, record.ErrNotSignedIn) {
			t.Fatalf("%s: %v", user, err)
		}
	}
	admin := start(t, opts).Client.Admin()
	if all, err := admin.Users(t.Context()); err != nil || len(all.Users) != 1 || !all.Users[0].Admin {
		t.Errorf("the users are %+v: %v", all.Users, err)
	}
	if _, err := admin.Topic(t.Context(), "mqtt"); !errors.Is(err, record.ErrUnknownTopic) {
		t.Errorf("a refused start has made a topic: %v", err)
	}
}

func TestEmbed_refusesAUserThatCannotSignIn(t *testing.T) {
	t.Parallel()
	for _, opts := range []node.EmbedOptions{
		{User: "gateway"}, {Password: "first"}, {User: "a\nb", Password: "first"}, {User: "gateway", Password: "a\n"},
	} {
		if _, err := node.Embed(t.Context(), opts); err == nil || !strings.Contains(err.Error(), "EmbedOptions.") {
			t.Errorf("%q, %q: %v", opts.User, opts.Password, err)
		}
	}
}

func TestEmbed_admitsNoStrangerBeforeTheFirstAdmin(t *testing.T) {
	t.Parallel()
	early := make(chan net.Conn, 1)
	listening := regexp.MustCompile(`msg=listening.* mqtt=(\S+)`)
	log := onLog(func(line string) {
		match := listening.FindStringSubmatch(line)
		if match == nil {
			return
		}
		if nc, err := net.Dial("tcp", match[1]); err == nil {
			_, _ = io.WriteString(nc, anonymousConnect) // The read reports a failure.
			early <- nc
		}
	})
	start(t, node.EmbedOptions{User: "gateway", Password: "first", Logger: slog.New(slog.NewTextHandler(log, nil))})
	nc := receive(t, early)
	defer func() { _ = nc.Close() }()
	connack := make([]byte, 4)
	if _, err := io.ReadFull(nc, connack); err != nil || connack[3] == 0 {
		t.Errorf("CONNACK %x, %v", connack, err)
	}
}
