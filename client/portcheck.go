package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Limits for probing an address that accepts connections but does not answer the hello.
const (
	probeTimeout = time.Second // for each probe
	// probeConfirmAfter is how long all connections must be reset before the port counts as one of another protocol. A
	// node that is being killed also resets them for a moment.
	probeConfirmAfter = 500 * time.Millisecond
)

// diagnosePort improves the error of a failed hello if the address is another port of a node. It probes for TLS, MQTT,
// HTTP and Kafka. The gossip port closes every connection that lacks its cluster's name.
func (p *peer) diagnosePort(err error) error {
	if certificateRefused(err) {
		return &ConnError{p.addr, fmt.Errorf("%w: %w", ErrCertificate, err)}
	}
	cut := errors.Is(err, io.EOF) || wasReset(err)
	if !cut && !errors.Is(err, errSilent) || p.probed && !cut {
		p.resetSince = time.Time{}
		return err
	}
	p.probed = true
	if cut && p.speaksTLS() {
		return &ConnError{p.addr, ErrEncrypted}
	}
	// A client without a name that wants no session. The MQTT port answers HTTP too, for WebSocket.
	mqtt, _ := p.probe([]byte("\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"), 2)
	if string(mqtt) == "\x20\x02" {
		return p.wrongPort("it is a port for MQTT clients")
	}
	// Correlation id, what is asked first of a Kafka broker: which versions it speaks.
	kafka := binary.BigEndian.AppendUint32(nil, 10)
	kafka = append(kafka, 0, 18, 0, 0, 'e', 'd', 'g', 'e', 0xff, 0xff)
	http, httpErr := p.probe([]byte("GET /livez HTTP/1.0\r\n\r\n"), 5)
	if string(http) == "HTTP/" {
		return p.wrongPort("it is an HTTP port")
	}
	broker, kafkaErr := p.probe(kafka, 8)
	if len(broker) == 8 && string(broker[4:]) == "edge" {
		return p.wrongPort("it is a port for Kafka clients")
	}
	silent := func(err error) bool { var t net.Error; return errors.As(err, &t) && t.Timeout() }
	if !cut || silent(httpErr) || silent(kafkaErr) {
		p.resetSince = time.Time{}
		return err
	}
	if p.resetSince.IsZero() {
		p.resetSince = time.Now()
	}
	if time.Since(p.resetSince) < probeConfirmAfter {
		return err
	}
	return p.wrongPort("it closes every connection, as a gossip port does")
}

func (p *peer) wrongPort(what string) error {
	return &ConnError{p.addr, fmt.Errorf("%w: %s", ErrNotNative, what)}
}

// certificateRefused reports whether a TLS handshake failed over a certificate, the node's or the client's.
func certificateRefused(err error) bool {
	var unknown x509.UnknownAuthorityError
	var alert *net.OpError
	return errors.As(err, &unknown) || errors.As(err, &alert) && alert.Op == "remote error"
}

// speaksTLS reports whether the address completes a TLS handshake, with any certificate.
func (p *peer) speaksTLS() bool {
	ctx, cancel := context.WithTimeout(p.c.ctx, probeTimeout)
	defer cancel()
	nc, err := p.c.cfg.Dial(ctx, p.addr)
	if _, already := nc.(interface{ NetConn() net.Conn }); err != nil || already {
		return false
	}
	defer nc.Close()
	return tls.Client(nc, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx) == nil // nothing is said to it
}

// probe sends bytes on a new connection and reads the first n of the answer.
func (p *peer) probe(question []byte, n int) (answer []byte, err error) {
	ctx, cancel := context.WithTimeout(p.c.ctx, probeTimeout)
	defer cancel()
	nc, err := p.c.cfg.Dial(ctx, p.addr)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := nc.Write(question); err != nil {
		return nil, err
	}
	answer = make([]byte, n)
	read, err := io.ReadFull(nc, answer)
	return answer[:read], err
}
