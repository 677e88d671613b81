//go:build linux

package wiring

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/net/websocket"

	"edged/record"
	"edged/transport/mqtt"
	"edged/transport/wire"
)

// link is a connection of a client that never retries.
type link struct {
	net.Conn
	in             *bufio.Reader
	user, password string
}

// dialect is what TestShares needs of a protocol.
type dialect struct {
	addr  func(*testNode) string
	limit func(*testNode) int // connections
	// opening is the beginning of a first request that announces much.
	opening string
	// signIn returns once the connection counts for its user.
	signIn func(*link) error
	// write is a request that stores size bytes, and read one that brings what write stored.
	write func(l *link, size int) []byte
	read  func(l *link) []byte
	// use signs in, writes size bytes and reads them.
	use func(l *link, size int) error
}

func sharedConns(n *testNode) int { return n.memory.Conns }

var dialects = map[string]dialect{
	"native": {
		addr: func(n *testNode) string { return n.Addrs().Native }, limit: sharedConns, opening: "\x00\x10\x00\x00\x94\x00",
		signIn: nativeSignIn, write: portWrite("native"), read: portRead("native"), use: nativeUse,
	},
	"Kafka": {
		addr: func(n *testNode) string { return n.Addrs().Kafka }, limit: sharedConns, opening: "\x00\x00\xea\x60\x00\x12\x00\x03\x00\x00\x00\x01\xff\xff",
		signIn: kafkaSignIn, write: portWrite("kafka"), read: portRead("kafka"), use: kafkaUse,
	},
	"MQTT":      mqttDialect("\x10\xa0\xdc\x3f\x00\x04MQTT", mqttSignIn),
	"WebSocket": mqttDialect("GET /mqtt HTTP/1.1\r\nHost: 127.0.0.1\r\n", webSocketSignIn),
	"HTTP": {
		addr: func(n *testNode) string { return n.Addrs().HTTP }, limit: sharedConns, opening: "POST /topics/t HTTP/1.1\r\nContent-Length: 1000000\r\n",
		signIn: func(l *link) error { return httpAsk(l, httpRead(l, "/topics"), 0) },
		write:  httpWrite, read: func(l *link) []byte { return httpRead(l, httpRecords) }, use: httpUse,
	},
}

func oneRecord(size int) record.Batch {
	b := record.NewBuilder(record.None, 1<<20)
	b.Append(1000, nil, make([]byte, size), nil)
	return b.Build()
}

func portWrite(port string) func(*link, int) []byte {
	return func(_ *link, size int) []byte { return portProtocols[port].produce(oneRecord(size)) }
}

func portRead(port string) func(*link) []byte {
	return func(*link) []byte { return portProtocols[port].fetch(0) }
}

// exchange sends a request and returns the answer, for the protocols that put a length in front.
func (l *link) exchange(request []byte) ([]byte, error) {
	if _, err := l.Write(request); err != nil {
		return nil, err
	}
	return wire.ReadFrame(l.in, 4<<20)
}

// prove goes through SCRAM-SHA-256.
func (l *link) prove(step func([]byte) ([]byte, error)) error {
	session, out, err := scram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism().Authenticate(context.Background(), "")
	for done := false; err == nil && !done; {
		var in []byte
		if in, err = step(out); err == nil {
			done, out, err = session.Challenge(in)
		}
	}
	return err
}

func nativeAsk(l *link, request []byte, into wire.Message) error {
	frame, err := l.exchange(request)
	if err != nil {
		return err
	}
	resp, err := wire.ParseResponse(frame)
	if err != nil {
		return err
	}
	if resp.Err != nil {
		return resp.Err
	}
	return resp.Decode(into)
}

func nativeSignIn(l *link) error {
	if err := nativeAsk(l, portProtocols["native"].hello, &wire.HelloInfo{}); err != nil {
		return err
	}
	return l.prove(func(out []byte) ([]byte, error) {
		var resp wire.SignInResponse
		err := nativeAsk(l, nativeRequest(wire.APISignIn, &wire.SignInRequest{Mechanism: wire.Mechanism, Message: out}), &resp)
		return resp.Message, err
	})
}

func nativeUse(l *link, size int) error {
	var fetched wire.FetchResponse
	err := nativeSignIn(l)
	if err == nil {
		err = nativeAsk(l, portWrite("native")(l, size), &wire.ProduceResponse{})
	}
	if err == nil {
		err = nativeAsk(l, portRead("native")(l), &fetched)
	}
	return brought(len(fetched.Batches), size, err)
}

// brought returns err, or an error if a read brought too little.
func brought(got, want int, err error) error {
	if err == nil && got < want {
		return fmt.Errorf("a read brought %d bytes of %d", got, want)
	}
	return err
}

func kafkaAsk(l *link, request []byte, into kmsg.Response) error {
	frame, err := l.exchange(request)
	if err != nil {
		return err
	}
	if frame = frame[4:]; into.IsFlexible() {
		frame = frame[1:]
	}
	return into.ReadFrom(frame)
}

func kafkaSignIn(l *link) error {
	encode := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1) }
	if err := kafkaAsk(l, encode(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-256"}), &kmsg.SASLHandshakeResponse{Version: 1}); err != nil {
		return err
	}
	return l.prove(func(out []byte) ([]byte, error) {
		var resp kmsg.SASLAuthenticateResponse
		err := kafkaAsk(l, encode(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: out}), &resp)
		if err == nil && resp.ErrorMessage != nil {
			err = fmt.Errorf("%w: %s", kerr.ErrorForCode(resp.ErrorCode), *resp.ErrorMessage)
		}
		return resp.SASLAuthBytes, err
	})
}

func kafkaUse(l *link, size int) error {
	written, fetched := kmsg.ProduceResponse{Version: 11}, kmsg.FetchResponse{Version: 12}
	if err := kafkaSignIn(l); err != nil {
		return err
	}
	if err := kafkaAsk(l, portWrite("kafka")(l, size), &written); err != nil {
		return err
	}
	if err := kerr.ErrorForCode(written.Topics[0].Partitions[0].ErrorCode); err != nil {
		return err
	}
	if err := kafkaAsk(l, portRead("kafka")(l), &fetched); err != nil {
		return err
	}
	return brought(len(fetched.Topics[0].Partitions[0].RecordBatches), size, nil)
}

// mqttDialect has a topic for each user. A client reads by subscribing to it and publishing.
func mqttDialect(opening string, signIn func(*link) error) dialect {
	write := func(l *link, size int) []byte {
		p := mqtt.Packet{Kind: mqtt.PUBLISH, Topic: l.user, Payload: make([]byte, size)}
		return p.Append(nil, mqtt.V5)
	}
	subscribe := func(l *link) []byte { return mqttPacket(0x82, "\x00\x01\x00"+mqttText(l.user)+"\x00") }
	return dialect{
		addr:    func(n *testNode) string { return n.mqttAddr() },
		limit:   func(n *testNode) int { return n.memory.MQTTConns },
		opening: opening, signIn: signIn, write: write,
		read: func(l *link) []byte { return append(subscribe(l), write(l, 60_000)...) },
		use: func(l *link, size int) (err error) {
			var message []byte
			if err = signIn(l); err == nil {
				_, err = mqttAsk(l, subscribe(l), mqtt.SUBACK)
			}
			if err == nil {
				message, err = mqttAsk(l, write(l, size), mqtt.PUBLISH)
			}
			return brought(len(message), size, err)
		},
	}
}

func mqttText(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

func mqttPacket(first byte, body string) []byte {
	return append(binary.AppendUvarint([]byte{first}, uint64(len(body))), body...)
}

func mqttAsk(l *link, request []byte, want mqtt.Kind) ([]byte, error) {
	if _, err := l.Write(request); err != nil {
		return nil, err
	}
	first, length, err := mqtt.ReadHeader(l.in, 2<<20)
	if err != nil {
		return nil, err
	}
	body := make([]byte, length)
	if _, err = io.ReadFull(l.in, body); err == nil && mqtt.Kind(first>>4) != want {
		err = fmt.Errorf("a packet of type %d: %.200q", first>>4, body)
	}
	return body, err
}

func mqttSignIn(l *link) error {
	connect := mqttText("MQTT") + "\x05\xc2\x00\x00\x00" + mqttText("") + mqttText(l.user) + mqttText(l.password)
	answer, err := mqttAsk(l, mqttPacket(0x10, connect), mqtt.CONNACK)
	if err == nil && answer[1] != 0 {
		err = fmt.Errorf("CONNACK %s", answer[1:])
	}
	return err
}

func webSocketSignIn(l *link) error {
	cfg, err := websocket.NewConfig("ws://127.0.0.1/mqtt", "http://127.0.0.1")
	if err != nil {
		return err
	}
	cfg.Protocol = []string{"mqtt"}
	ws, err := websocket.NewClient(cfg, l.Conn)
	if err != nil {
		return err
	}
	ws.PayloadType = websocket.BinaryFrame
	l.Conn, l.in = ws, bufio.NewReader(ws)
	return mqttSignIn(l)
}

const httpRecords = "/topics/t/records?from=earliest&limit=1"

func httpHead(l *link, line string) string {
	return line + " HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Basic " + base64.StdEncoding.EncodeToString([]byte(l.user+":"+l.password)) + "\r\n"
}

func httpRead(l *link, path string) []byte { return []byte(httpHead(l, "GET "+path) + "\r\n") }

func httpWrite(l *link, size int) []byte {
	return fmt.Appendf(nil, "%sContent-Length: %d\r\n\r\n%s", httpHead(l, "POST /topics/t?partition=0"), size, strings.Repeat("x", size))
}

// httpAsk wants a success with a body of at least so many bytes.
func httpAsk(l *link, request []byte, least int) error {
	if _, err := l.Write(request); err != nil {
		return err
	}
	resp, err := http.ReadResponse(l.in, nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode > http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	return brought(len(body), least, err)
}

func httpUse(l *link, size int) error {
	if err := httpAsk(l, httpWrite(l, size), 0); err != nil {
		return err
	}
	return httpAsk(l, httpRead(l, httpRecords), size)
}

// httpHold leaves the connection inside a request: HTTP counts it for its user only then.
func httpHold(l *link) error {
	return httpAsk(l, []byte(httpHead(l, "POST /topics/t")+"Content-Length: 9\r\nExpect: 100-continue\r\n\r\n"), 0)
}
