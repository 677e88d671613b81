package refusals

import (
	"bufio"
	"encoding/binary"
	"io"
	"net/http"
	"strings"
)

// This file recognizes an MQTT client at the port of another protocol.

// WrongPort is the kind for a client that speaks MQTT to the port of another protocol.
const WrongPort Kind = "wrong_port"

const (
	// connectType is the first byte of a CONNECT. The packet's length follows, and then the protocol's name.
	connectType = 0x10
	// maxLengthBytes bounds the encoding of that length.
	maxLengthBytes = 4
	// The name of MQTT 3.1.1 and 5, and as many bytes of the name of MQTT 3.1, each after its length.
	protocolName    = "\x00\x04MQTT"
	oldProtocolName = "\x00\x06MQIs"
	// maxConnectStart bounds what IsConnect reads. The client id, the user and the password lie behind those bytes.
	maxConnectStart = 1 + maxLengthBytes + len(protocolName)
)

// MayBeConnect reports whether a CONNECT can begin with these bytes. No valid request of another protocol begins so:
// HTTP and the nodes begin with a letter, TLS begins with 0x16, and a Kafka or native frame would have 256 MiB or more.
func MayBeConnect(first [4]byte) bool {
	length, size := binary.Uvarint(first[1:])
	lengthGoesOn := size == 0
	return first[0] == connectType && (lengthGoesOn || length > uint64(len(protocolName)))
}

// IsConnect reads the start of a connection, and reports whether that is a CONNECT of MQTT 3.1, 3.1.1 or 5.
func IsConnect(r io.Reader) bool {
	in := bufio.NewReaderSize(io.LimitReader(r, int64(maxConnectStart)), maxConnectStart)
	if packetType, err := in.ReadByte(); err != nil || packetType != connectType {
		return false
	}
	if _, err := binary.ReadUvarint(in); err != nil {
		return false
	}
	name, err := in.Peek(len(protocolName))
	return err == nil && (string(name) == protocolName || string(name) == oldProtocolName)
}

// IsMQTTUpgrade reports whether the headers of an HTTP request ask for MQTT over WebSocket.
func IsMQTTUpgrade(header http.Header) bool {
	if !strings.EqualFold(header.Get("Upgrade"), "websocket") {
		return false
	}
	offers := strings.Join(header.Values("Sec-WebSocket-Protocol"), ",")
	for offer := range strings.SplitSeq(strings.ToLower(offers), ",") {
		if strings.HasPrefix(strings.TrimSpace(offer), "mqtt") { // Clients of MQTT 3.1 offer mqttv3.1.
			return true
		}
	}
	return false
}
