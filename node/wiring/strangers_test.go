//go:build linux

package wiring

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"edged/client"
	"edged/test/kit/testrun"
)

// dialer connects from an address.
type dialer func(ctx context.Context, network, addr string) (net.Conn, error)

func dialFrom(ip string) dialer {
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}).DialContext
}

// signIns try a name and a password once, by each way to sign in. They may be called by any goroutine.
func signIns(n *testNode) map[string]func(ctx context.Context, dial dialer, user, password string) error {
	kafka := func(ctx context.Context, m sasl.Mechanism, dial dialer) error {
		c, err := kgo.NewClient(kgo.SeedBrokers(n.Addrs().Kafka), kgo.SASL(m), kgo.Dialer(dial), kgo.RequestRetries(0))
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Ping(ctx)
	}
	return map[string]func(ctx context.Context, dial dialer, user, password string) error{
		"SCRAM": func(ctx context.Context, dial dialer, user, password string) error {
			return kafka(ctx, scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), dial)
		},
		"PLAIN": func(ctx context.Context, dial dialer, user, password string) error {
			return kafka(ctx, plain.Auth{User: user, Pass: password}.AsMechanism(), func(ctx context.Context, network, addr string) (net.Conn, error) {
				nc, err := dial(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return tls.Client(nc, &tls.Config{InsecureSkipVerify: true}), nil
			})
		},
		"native": func(ctx context.Context, dial dialer, user, password string) error {
			c, err := client.New(client.Config{Nodes: []string{n.Addrs().Native}, User: user, Password: password,
				Dial: func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }})
			if err != nil {
				return err
			}
			_, err = c.Metadata(ctx, nil)
			return errors.Join(err, c.Close())
		},
		"MQTT": func(ctx context.Context, dial dialer, user, password string) error {
			nc, err := dial(ctx, "tcp", n.mqttAddr())
			if err != nil {
				return err
			}
			defer nc.Close()
			defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
			text := func(s string) string { return "\x00" + string(rune(len(s))) + s }
			body := text("MQTT") + "\x04\xc2\x00\x00" + text("") + text(user) + text(password)
			answer := make([]byte, 4)
			if _, err = nc.Write([]byte("\x10" + string(rune(len(body))) + body)); err == nil {
				_, err = io.ReadFull(nc, answer)
			}
			if err == nil && answer[3] != 0 {
				err = fmt.Errorf("CONNACK with code %d", answer[3])
			}
			return err
		},
		"HTTP": func(ctx context.Context, dial dialer, user, password string) error {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Addrs().HTTP+"/topics", http.NoBody)
			if err != nil {
				return err
			}
			req.SetBasicAuth(user, password)
			resp, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(req)
			if err == nil && resp.StatusCode != http.StatusOK {
				err = errors.New(resp.Status)
			}
			if resp != nil {
				_ = resp.Body.Close()
			}
			return err
		},
	}
}

// Strangers who try passwords have to wait for each answer, in every protocol, so however many they are they cost next to nothing.
// Meanwhile users sign in as fast as ever.
func TestUsers_strangersSlowNobody(t *testing.T) {
	testrun.SkipIn(t, testrun.Quick, "its nodes wait in real time")
	t.Parallel()
	const pause, each, newcomers = time.Second, 16, 4
	files, _ := fleetKeys(t)
	n := startNodeWith(t, t.TempDir(), func(c *Config, _ *Options) { c.TLSCert, c.TLSKey, c.TLSCA = files.Cert, files.Key, files.CA }, 1)
	awaitReady(t, n)
	for i := range newcomers {
		if err := addUser(t, n, fmt.Sprint("user", i), "secret"); err != nil {
			t.Fatal(err)
		}
	}
	ways := signIns(n)
	ctx, cancel := context.WithCancel(t.Context())
	var flood sync.WaitGroup
	defer flood.Wait()
	defer cancel()
	began := time.Now()
	tried := map[string]*atomic.Int64{}
	for way, signIn := range ways {
		count := &atomic.Int64{}
		tried[way] = count
		net := len(tried) // each way has addresses of its own
		for i := range each {
			flood.Go(func() {
				dial := dialFrom(fmt.Sprintf("127.9.%d.%d", net, 1+i%2))
				for ctx.Err() == nil {
					if err := signIn(ctx, dial, fmt.Sprint("user", i), fmt.Sprint("guess", i)); err == nil {
						t.Errorf("%s: a stranger is in", way)
					}
					count.Add(1)
				}
			})
		}
	}
	for way, count := range tried {
		await(t, "answers to strangers by "+way, func() bool { return count.Load() > 0 })
	}
	for way, signIn := range ways {
		var took []time.Duration
		for i := range newcomers {
			before := time.Now()
			if err := signIn(within(t), dialFrom(fmt.Sprint("127.8.9.", 1+i)), fmt.Sprint("user", i), "secret"); err != nil {
				t.Errorf("user%d, %s: %v", i, way, err)
			}
			took = append(took, time.Since(before))
		}
		if slices.Sort(took); took[newcomers/2] > 3*pause { // strangers wait for up to 10
			t.Errorf("%s: users sign in after %v", way, took)
		}
	}
	for way, count := range tried {
		if most := each * int64(1+time.Since(began)/pause); count.Load() > most {
			t.Errorf("%s: %d wrong passwords in %v, want at most %d", way, count.Load(), time.Since(began), most)
		}
	}
	before := time.Now()
	n.stop()
	if took := time.Since(before); took > 7*pause {
		t.Errorf("the node waits %v for strangers before it stops", took)
	}
}
