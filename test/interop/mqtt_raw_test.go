//go:build linux

package interop

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"edged/transport/mqtt"
)

// rawMQTT is a connection that sends any bytes. Only the test's goroutine reads it.
type rawMQTT struct {
	t  *testing.T
	nc *net.TCPConn
	r  *bufio.Reader
}

func dialRawMQTT(t *testing.T, addr string) rawMQTT {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return rawMQTT{t, nc.(*net.TCPConn), bufio.NewReader(nc)}
}

// send ignores an error, because read reports a closed connection.
func (c rawMQTT) send(packets string) { _, _ = io.WriteString(c.nc, packets) }

// read returns the next packet. first is 0 if the broker has closed the connection.
func (c rawMQTT) read() (first byte, body []byte) {
	_ = c.nc.SetReadDeadline(time.Now().Add(waitTimeout))
	first, n, err := mqtt.ReadHeader(c.r, 1<<20)
	if body = make([]byte, n); err == nil {
		_, err = io.ReadFull(c.r, body)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("%v sends nothing more", c.nc.RemoteAddr())
	} else if err != nil {
		return 0, nil
	}
	return first, body
}

// rawSized puts their length before fields, as packets and properties have it.
func rawSized(fields ...string) string {
	all := strings.Join(fields, "")
	return string(binary.AppendUvarint(nil, uint64(len(all)))) + all
}

func rawByte(n int) string    { return string([]byte{byte(n)}) }
func rawUint16(n int) string  { return rawByte(n>>8) + rawByte(n) }
func rawText(s string) string { return rawUint16(len(s)) + s }

func rawPacket(first int, fields ...string) string { return rawByte(first) + rawSized(fields...) }

// rawProperties returns nothing before MQTT 5.
func rawProperties(version int, properties ...string) string {
	if version != mqtt.V5 {
		return ""
	}
	return rawSized(properties...)
}

// rawConnect returns a CONNECT without a keep-alive.
func rawConnect(version, flags int, properties string, payload ...string) string {
	name := "MQTT"
	if version == mqtt.V31 {
		name = "MQIsdp"
	}
	return rawPacket(0x10, rawText(name), rawByte(version), rawByte(flags), rawUint16(0), rawProperties(version, properties), strings.Join(payload, ""))
}
