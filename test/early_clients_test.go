//go:build linux && (amd64 || arm64)

package test

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/client"
	"edged/record"
	"edged/transport/wire"
)

// This file has the clients that knock at a starting node. Each makes one attempt, and retries nothing by itself.

// answer is what a client makes of one attempt. Any text but tryAgain is final.
type answer string

const (
	tryAgain   answer = "try again"
	served     answer = "served"
	turnedAway answer = "turned away"
)

// credential is what a client signs in with. A client without a user does not sign in.
type credential struct{ user, password string }

const (
	privateTopic  = "orders"
	privateRecord = "private-order"
	// knockTimeout is longer than a start takes.
	knockTimeout = 15 * time.Second
)

// knock makes one attempt at one way in.
type knock func(context.Context, addresses, credential) answer

var waysIn = map[string]knock{
	"HTTP's post":  knockHTTP(http.MethodPost, "/topics/"+privateTopic),
	"HTTP's read":  knockHTTP(http.MethodGet, "/topics/"+privateTopic+"/records?last=1"),
	"the page":     knockHTTP(http.MethodGet, "/"),
	"the metrics":  knockHTTP(http.MethodGet, "/metrics"),
	"MQTT":         knockMQTT,
	"WebSocket":    knockWebSocket,
	"Kafka":        knockKafka,
	"native write": knockNative,
}

// value returns the record that a client tries to store.
func (c credential) value() string { return "from:" + c.user + ":" + c.password }

var knockingHTTP = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func knockHTTP(method, path string) knock {
	return func(ctx context.Context, at addresses, as credential) answer {
		var body io.Reader
		if method == http.MethodPost {
			body = strings.NewReader(as.value())
		}
		request, err := http.NewRequestWithContext(ctx, method, "http://"+at.HTTP+path, body)
		if err != nil {
			return answer(err.Error())
		}
		if as.user != "" {
			request.SetBasicAuth(as.user, as.password)
		}
		response, err := knockingHTTP.Do(request)
		if err != nil {
			return tryAgain
		}
		_ = response.Body.Close() // The status is the answer.
		switch response.StatusCode {
		case http.StatusOK:
			return served
		case http.StatusUnauthorized:
			return turnedAway
		case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return tryAgain
		}
		return answer(response.Status)
	}
}

// withConnection calls talk with a connection that ends with ctx.
func withConnection(ctx context.Context, addr string, talk func(net.Conn) answer) answer {
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return tryAgain
	}
	defer func() { _ = nc.Close() }() // The answer has been read.
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	return talk(nc)
}

func knockMQTT(ctx context.Context, at addresses, as credential) answer {
	return withConnection(ctx, at.MQTT, func(nc net.Conn) answer { return connectMQTT(nc, as) })
}

func knockWebSocket(ctx context.Context, at addresses, as credential) answer {
	direct := &http.Client{Transport: new(http.Transport)}
	options := &websocket.DialOptions{Subprotocols: []string{"mqtt"}, HTTPClient: direct}
	ws, response, err := websocket.Dial(ctx, "ws://"+at.MQTT, options) //nolint:bodyclose // The library closes it.
	if err != nil && response != nil {
		return answer(response.Status)
	}
	if err != nil {
		return tryAgain
	}
	defer func() { _ = ws.CloseNow() }() // The answer has been read.
	return connectMQTT(websocket.NetConn(ctx, ws, websocket.MessageBinary), as)
}

// connectMQTT sends a CONNECT of MQTT 3.1.1 without a client id.
func connectMQTT(nc net.Conn, as credential) answer {
	const flagsAt, withLogin = 9, 0xc0
	packet := []byte(connectClean)
	if as.user != "" {
		packet[flagsAt] |= withLogin
		for _, text := range []string{as.user, as.password} {
			packet = append(binary.BigEndian.AppendUint16(packet, uint16(len(text))), text...)
		}
		packet[1] = byte(len(packet) - 2)
	}
	if _, err := nc.Write(packet); err != nil {
		return tryAgain
	}
	var connack [4]byte
	if _, err := io.ReadFull(nc, connack[:]); err != nil {
		return tryAgain
	}
	const accepted, unavailable, notAuthorized = 0, 3, 5
	switch connack[3] {
	case accepted:
		return served
	case unavailable:
		return tryAgain
	case notAuthorized:
		return turnedAway
	}
	return answer(fmt.Sprintf("CONNACK % x", connack))
}

// askKafka sends a request in version 1.
func askKafka[R kmsg.Response](nc net.Conn, request kmsg.Request) (response R, _ error) {
	request.SetVersion(1)
	if _, err := nc.Write(kmsg.NewRequestFormatter().AppendRequest(nil, request, 1)); err != nil {
		return response, err
	}
	in := bufio.NewReader(nc)
	var head struct{ Size, Correlation uint32 }
	if err := binary.Read(in, binary.BigEndian, &head); err != nil {
		return response, err
	}
	body := make([]byte, head.Size-4)
	if _, err := io.ReadFull(in, body); err != nil {
		return response, err
	}
	response, _ = request.ResponseKind().(R) // The caller names the type that belongs to the request.
	return response, response.ReadFrom(body)
}

// signInToKafka returns a *kerr.Error for a refusal.
func signInToKafka(ctx context.Context, nc net.Conn, as credential) error {
	mechanism := scram.Auth{User: as.user, Pass: as.password}.AsSha256Mechanism()
	shaken, err := askKafka[*kmsg.SASLHandshakeResponse](nc, &kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()})
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(shaken.ErrorCode); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, "")
	for isDone := false; err == nil && !isDone; {
		request := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}
		step, lost := askKafka[*kmsg.SASLAuthenticateResponse](nc, request)
		if lost != nil {
			return lost
		}
		if err := kerr.ErrorForCode(step.ErrorCode); err != nil {
			return err
		}
		isDone, message, err = session.Challenge(step.SASLAuthBytes)
	}
	return err
}

// knockKafka asks for the topic. A producer such as nginx's takes the first metadata as final, whatever its error.
func knockKafka(ctx context.Context, at addresses, as credential) answer {
	return withConnection(ctx, at.Kafka, func(nc net.Conn) answer {
		if as.user != "" {
			err := signInToKafka(ctx, nc, as)
			if errors.Is(err, kerr.SaslAuthenticationFailed) {
				return turnedAway
			}
			if final, isFinal := errors.AsType[*kerr.Error](err); isFinal {
				return answer(final.Message)
			}
			if err != nil {
				return tryAgain
			}
		}
		request := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(privateTopic)}}}
		metadata, err := askKafka[*kmsg.MetadataResponse](nc, request)
		if err != nil {
			return tryAgain
		}
		if topic := metadata.Topics[0]; len(topic.Partitions) == 0 {
			return answer(fmt.Sprint("no partitions: ", kerr.ErrorForCode(topic.ErrorCode)))
		}
		if len(metadata.Brokers) == 1 && len(metadata.Topics[0].Partitions[0].Replicas) > 1 {
			return "only one broker"
		}
		return served
	})
}

// knockNative asks for the topic, and then writes to it. The client gives up at the first error.
func knockNative(ctx context.Context, at addresses, as credential) answer {
	cl, err := client.New(client.Config{
		Nodes: []string{at.Native}, User: as.user, Password: as.password, GiveUp: func(error) bool { return true },
	})
	if err != nil {
		return answer(err.Error())
	}
	defer func() { _ = cl.Close() }() // It returns nil.
	_, err = cl.Offsets(ctx, privateTopic, 0, wire.AtEnd)
	if err == nil {
		order := client.Record{Topic: privateTopic, Value: []byte(as.value())}
		_, err = cl.NewProducer(client.ProducerConfig{}).ProduceSync(ctx, order)
	}
	_, isLost := errors.AsType[*client.ConnError](err)
	isLate := errors.Is(err, context.DeadlineExceeded) // The lookup of a topic has its own timeout, and is repeated.
	switch {
	case err == nil:
		return served
	case errors.Is(err, record.ErrNotSignedIn):
		return turnedAway
	case errors.Is(err, record.ErrUnknownTopic):
		return "unknown topic"
	case isLost, isLate, record.Retriable(err), ctx.Err() != nil:
		return tryAgain
	}
	return answer(err.Error())
}
