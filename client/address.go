package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
)

// nativePort is the port of an address in Config.Nodes that names none.
const nativePort = "7400"

// nodeAddress returns an entry of Config.Nodes as host:port.
func nodeAddress(given string) (string, error) {
	addr := strings.TrimSpace(given)
	const example = "such as pi1.local or pi1.local:" + nativePort
	if strings.ContainsAny(addr, `'"`) { // cmd.exe passes ' on, and keeps " in a variable
		return "", fmt.Errorf("node address %q has quotes; write it without them, %s", given, example)
	}
	if host, port, err := net.SplitHostPort(addr); err == nil && !strings.ContainsAny(host, "@,;\\ \t") {
		if n, err := net.DefaultResolver.LookupPort(context.Background(), "tcp", port); err == nil && n != 0 {
			return addr, nil
		}
		if !strings.Contains(addr, "/") {
			return "", fmt.Errorf("node address %q: %q is not a port, which is 1 to 65535", given, port)
		}
	}
	literal := addr
	if strings.HasPrefix(addr, "[") && strings.HasSuffix(addr, "]") {
		literal = addr[1 : len(addr)-1]
	}
	if _, err := netip.ParseAddr(literal); err == nil {
		return net.JoinHostPort(literal, nativePort), nil
	}
	switch {
	case strings.Contains(addr, "/"):
		return "", fmt.Errorf("node address %q is a URL or a path; write only the host and, if it is not %s, the native port, %s",
			given, nativePort, example)
	case addr != "" && strings.Trim(addr, "0123456789") == "":
		return "", fmt.Errorf("node address %q is a port without a host; write 127.0.0.1:%s for this machine", given, addr)
	case addr == "" || strings.ContainsAny(addr, ":[]@,;\\ \t"):
		return "", fmt.Errorf("node address %q is not one HOST or HOST:PORT, %s", given, example)
	}
	return net.JoinHostPort(addr, nativePort), nil
}

// otherPorts says what a node usually serves on its other ports.
var otherPorts = map[string]string{
	"1883": "MQTT", "8883": "MQTT with TLS", "7480": "HTTP", "7946": "gossip", "9092": "Kafka clients",
}

// portHint explains a connection that failed without an answer, if its port usually serves something else.
func portHint(addr string, err error) string {
	_, port, _ := net.SplitHostPort(addr) // no port, no hint
	var op *net.OpError
	var lookup *net.DNSError
	connectionFailed := errors.As(err, &op) && !errors.As(err, &lookup)
	unanswered := connectionFailed || errors.Is(err, io.EOF) || errors.Is(err, errSilent)
	if use := otherPorts[port]; use != "" && (unanswered || errors.Is(err, ErrEncrypted)) {
		return fmt.Sprintf(" (port %s is usually for %s; the native port is %s by default)", port, use, nativePort)
	}
	return ""
}
