//go:build linux

package interop

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"

	"edged/client"
	"edged/test/interop/driver"
)

// sensorTopics begins the topic of each MQTT message. The record's key follows.
const sensorTopics = "sensors/"

// column is a client whose pauses the tables show.
type column struct {
	name   string
	client *program

	isKafka, isTuned, isAtShared bool
	// longestBackoff is how long the client may wait by itself, after a node has closed or refused its connections.
	longestBackoff time.Duration
}

func (c *column) String() string {
	if c.isAtShared {
		return "shared: " + c.name
	}
	return c.name
}

// isServed reports whether the client has got an acknowledgement or a record.
func (c *column) isServed() bool {
	c.client.mu.Lock()
	defer c.client.mu.Unlock()
	return len(c.client.heard) > 0
}

// writer is a client that writes numbered records.
type writer struct {
	*producer
	*column
	topic     string   // Its records are stored there.
	tolerated []string // The application may get these errors.
	// isIdempotent is true if the client promises each record once, and in order.
	isIdempotent bool
}

// keyPrefix returns a word that begins the keys of one column and of no other.
func (c *column) keyPrefix() string {
	return strings.NewReplacer(" ", "", ":", "", ",", "", "-", "").Replace(c.String()) + "_"
}

// installWriters returns the Kafka clients that write to a site, by name. Even the check of a client that is installed
// can take a second, so that check must not run while pauses are measured.
func installWriters(t *testing.T) map[string]testedClient {
	return installClients(t, "confluent", "java", "kgo")
}

// idempotence is the setting with which librdkafka stores each record once.
const idempotence = "enable.idempotence=true"

// kafkaWriter runs the driver of a Kafka client. settings are NAME=VALUE, beside the defaults.
func (s *sharingSite) kafkaWriter(name, clientName, bootstrap string, settings ...string) *writer {
	j := s.installed[clientName]
	j.login = []string{"PRODUCER_SETTINGS=" + strings.Join(settings, " ")}
	c := &column{name: name, isKafka: true, isAtShared: bootstrap == sharedKafka}
	p := j.produce(s.t, bootstrap, readingTopic, driver.Default, "default", c.keyPrefix())
	c.client = p.program
	isIdempotent := j.modes[0].once || slices.Contains(settings, idempotence)
	return &writer{producer: p, column: c, topic: readingTopic, isIdempotent: isIdempotent}
}

// kcatReader follows the readings at the shared address. Without -E, kcat ends when it loses its only connection.
func kcatReader(t *testing.T) *column {
	const longestBackoff = 10 * time.Second // This is the default of reconnect.backoff.max.ms.
	kcat := testedClient{name: "kcat", argv: []string{"kcat"}}
	p := kcat.run(t, "-C", "-E", "-q", "-u", "-b", sharedKafka, "-t", readingTopic, "-f", `rec %p %o %s\n`)
	return &column{name: "`kcat -C`", client: p, isKafka: true, isAtShared: true, longestBackoff: longestBackoff}
}

// idleSubscriber follows the messages of one MQTT writer at the shared address. Any packet from the subscriber would let
// the next holder reset its connection. So it uses QoS 0, which has no acknowledgements, and lacks Go's TCP probes.
func idleSubscriber(t *testing.T, publisher *writer) *column {
	const keepAlive, noProbes = 60 * time.Second, -1
	c := &column{name: "idle MQTT subscriber", isAtShared: true}
	c.client = &program{t: t, what: c.String(), recs: map[string][]at{}, heard: map[string]time.Time{}}
	published := sensorTopics + publisher.keyPrefix()
	receive := func(_ paho.Client, m paho.Message) {
		if strings.HasPrefix(m.Topic(), published) {
			c.client.line("rec -1 -1 " + string(m.Payload()))
		}
	}
	options := paho.NewClientOptions().AddBroker("tcp://" + sharedIP + ":1883")
	options.SetKeepAlive(keepAlive)
	options.SetDialer(&net.Dialer{Timeout: options.ConnectTimeout, KeepAlive: noProbes})
	// The session is clean, so each connection subscribes. A subscription that fails shows as a pause.
	options.SetOnConnectHandler(func(cl paho.Client) { cl.Subscribe(sensorTopics+"#", 0, receive) })
	cl := paho.NewClient(options)
	eventually(t, c.String()+" connects", func() error { return finished(cl.Connect()) })
	t.Cleanup(func() { cl.Disconnect(0) })
	return c
}

// writeFunc writes one record. It calls told once, at any time, with the result.
type writeFunc func(key, value string, told func(error))

// inProcess returns a writer that calls write for each record, where a driver would read a line.
func inProcess(t *testing.T, c *column, write writeFunc) *writer {
	lines, stdin, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stdin.Close() }) // finish may have closed it.
	p := &program{
		t: t, what: c.String(), stdin: stdin, ended: make(chan struct{}),
		acked: map[string]at{}, heard: map[string]time.Time{},
	}
	queue := make(chan string, 2*freezeLasts/readingEvery) // A writer that waits does not hold up the others.
	go func() {
		defer close(queue)
		for in := bufio.NewScanner(lines); in.Scan(); {
			queue <- in.Text()
		}
	}()
	go func() {
		defer close(p.ended)
		var untold sync.WaitGroup
		defer untold.Wait()
		for line := range queue {
			key, value, _ := strings.Cut(line, " ")
			untold.Add(1)
			write(key, value, func(err error) {
				defer untold.Done()
				if err != nil {
					p.line(fmt.Sprintf("fail %s %v", value, err))
				} else {
					p.line("ack " + value + " -1 -1")
				}
			})
		}
	}()
	pad := strings.Repeat("padding-", 20)
	c.client = p
	return &writer{producer: &producer{program: p, prefix: c.keyPrefix(), pad: pad}, column: c, topic: readingTopic}
}

func goWriter(t *testing.T, nodes []string) *writer {
	cl, err := client.New(client.Config{Nodes: nodes})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cl.Close() }) // It returns nil.
	p := cl.NewProducer(client.ProducerConfig{})
	w := inProcess(t, &column{name: "Go client"}, func(key, value string, told func(error)) {
		r := client.Record{Topic: readingTopic, Key: []byte(key), Value: []byte(value)}
		if err := p.Produce(t.Context(), r, func(ack client.Ack) { told(ack.Err) }); err != nil {
			told(err)
		}
	})
	w.isIdempotent = true
	return w
}

// mqttWriter publishes with QoS 1. Paho connects again by itself, and does not tell what became of the messages that
// were under way. So a message without an acknowledgement fails after a time.
func mqttWriter(t *testing.T, ip string) *writer {
	const ackTimeout = 20 * time.Second
	c := &column{name: "MQTT", isAtShared: ip == sharedIP}
	cl := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + ip + ":1883"))
	eventually(t, c.String()+" connects", func() error {
		token := cl.Connect()
		token.Wait()
		return token.Error()
	})
	t.Cleanup(func() { cl.Disconnect(0) })
	w := inProcess(t, c, func(key, value string, told func(error)) {
		token := cl.Publish(sensorTopics+key, 1, false, value)
		go func() {
			if token.WaitTimeout(ackTimeout) {
				told(token.Error())
			} else {
				told(os.ErrDeadlineExceeded)
			}
		}()
	})
	w.topic = mqttLog
	if c.isAtShared {
		w.tolerated = append([]string{os.ErrDeadlineExceeded.Error()}, lostConnection...)
	}
	return w
}

// httpWriter posts one record at a time. After an error it goes on with the next record.
func httpWriter(t *testing.T, ip string) *writer {
	c := &column{name: "HTTP", isAtShared: ip == sharedIP}
	cl := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{}}
	post := func(key, value string) error {
		resp, err := cl.Post("http://"+ip+":7480/topics/"+readingTopic+"?key="+key, "text/plain",
			strings.NewReader(value))
		if err != nil {
			return err
		}
		defer func() { _ = resp.Body.Close() }() // The body has been read.
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
		}
		return err
	}
	w := inProcess(t, c, func(key, value string, told func(error)) { told(post(key, value)) })
	if c.isAtShared {
		w.tolerated = append([]string{
			"503 Service Unavailable", "504 Gateway Timeout", "Timeout", "no route to host", "closed idle connection",
		}, lostConnection...)
	}
	return w
}
