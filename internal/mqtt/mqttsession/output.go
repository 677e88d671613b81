package mqttsession

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"edged/record"
	"edged/transport/mqtt"
)

// MaxOutput is how many bytes of messages wait for one client. It reads the others from the log later.
const MaxOutput = 256 << 10

// Output is the encoded packets for the client. Packets that wait for an update are held, and deliveries behind them
// wait too, so their order does not depend on their QoS.
type Output struct {
	Ready    []byte
	heldNow  []byte // for the update that is under way
	heldNext []byte // for the next one
	// The conn sets these: congested while all clients together have too much output, tight while large messages have to
	// wait, and throttled while the client's quota is used up.
	Congested, Tight, Throttled bool
	LargeWaits                  bool              // a packet above UsualPacket has to wait; the conn sets it too
	starved                     bool              // a large message waits for OnRoom
	aliasOf                     map[string]uint16 // topic aliases
}

func (o *Output) Size() int { return len(o.Ready) + len(o.heldNow) + len(o.heldNext) }

func (o *Output) hasRoom() bool {
	return !o.starved && !o.Throttled && (o.Size() == 0 || o.Size() < MaxOutput && !o.Congested)
}

func (o *Output) holds() bool { return len(o.heldNow)+len(o.heldNext) > 0 }

func (o *Output) dropHeld() { o.heldNow, o.heldNext = nil, nil }

// saving is called with each snapshot, and saved when its update has taken effect.
func (o *Output) saving() { o.heldNow, o.heldNext = append(o.heldNow, o.heldNext...), nil }
func (o *Output) saved()  { o.Ready, o.heldNow = append(o.Ready, o.heldNow...), nil }

// Take returns the bytes that may be written.
func (o *Output) Take() (b []byte) {
	b, o.Ready = o.Ready, nil
	return b
}

// send queues a packet ahead of the held ones.
func (s *Session) send(p *mqtt.Packet) { s.encode(&s.Output.Ready, p) }

// sendInOrder queues a packet behind all others.
func (s *Session) sendInOrder(p *mqtt.Packet) {
	switch o := &s.Output; {
	case len(o.heldNext) > 0:
		s.encode(&o.heldNext, p)
	case len(o.heldNow) > 0:
		s.encode(&o.heldNow, p)
	default:
		s.encode(&o.Ready, p)
	}
}

// sendAfterSave queues a packet that leaves once the state log has the session as it is now.
func (s *Session) sendAfterSave(p *mqtt.Packet) {
	if !s.Persistent() {
		s.sendInOrder(p)
	} else if s.Phase == Online {
		s.requestSave()
		s.encode(&s.Output.heldNext, p)
	}
}

// sendReason tells the client why its connection ends, where its protocol has a way to.
func (s *Session) sendReason(reason error) {
	p := &mqtt.Packet{Kind: mqtt.DISCONNECT, Code: CodeOf(reason)}
	switch {
	case errors.Is(reason, errUnexpected):
		return
	case s.Phase == Claiming:
		if p.Kind = mqtt.CONNACK; p.Code == mqtt.TakenOver || p.Code == mqtt.ShuttingDown { // CONNACK has neither
			p.Code = mqtt.Unavailable
		}
		if s.Version == mqtt.V5 && errors.Is(reason, record.ErrLimit) && mqtt.ValidText(reason.Error()) {
			p.Properties = mqtt.Properties{{ID: mqtt.ReasonString, Text: reason.Error()}}
		}
	case s.Version != mqtt.V5:
		return
	case !IsViolation(reason) && mqtt.ValidText(reason.Error()):
		p.Properties = mqtt.Properties{{ID: mqtt.ReasonString, Text: reason.Error()}}
	}
	if p = s.trimmed(p); s.fits(p) {
		s.Output.Ready = p.Append(s.Output.Ready, s.Version)
	}
}

var errUnexpected = &mqtt.Error{Code: mqtt.ProtocolError, Text: "is not expected here"}

// Unexpected returns the error for a packet that is out of place. As with mosquitto, the connection ends without an answer.
func Unexpected(k mqtt.Kind) error { return fmt.Errorf("a packet of type %d %w", k, errUnexpected) }

// IsViolation reports whether the client has broken the protocol. As with mosquitto, it gets no Reason String. The node
// logs the cause.
func IsViolation(err error) bool {
	code := CodeOf(err)
	return code == mqtt.Malformed || code == mqtt.ProtocolError || code == mqtt.BadAlias
}

// CodeOf returns the reason code for an error.
func CodeOf(err error) mqtt.Code {
	var e *mqtt.Error
	switch {
	case errors.As(err, &e):
		return e.Code
	case errors.Is(err, record.ErrLimit):
		return mqtt.Quota
	case errors.Is(err, record.ErrShuttingDown):
		return mqtt.ShuttingDown
	}
	return mqtt.Busy
}

func (s *Session) encode(to *[]byte, p *mqtt.Packet) {
	if s.Phase != Online {
		return
	}
	if s.fx.Packets++; p.Kind == mqtt.PUBLISH {
		s.fx.Sent++
		s.fx.Payload += int64(len(p.Payload))
		p = s.aliased(p)
	} else {
		p = s.trimmed(p)
	}
	if len(*to) > chunkBytes/8 && cap(*to) < chunkBytes {
		*to = append(chunks.Get().(*chunk)[:0], *to...)
	}
	*to = p.Append(*to, s.Version)
}

// fits reports whether a packet is within the client's Maximum Packet Size.
func (s *Session) fits(p *mqtt.Packet) bool {
	return s.MaxPacket == 0 || len(p.Append(nil, s.Version)) <= s.MaxPacket
}

// trimmed leaves out a reason string that makes a packet too large for the client.
func (s *Session) trimmed(p *mqtt.Packet) *mqtt.Packet {
	if s.fits(p) {
		return p
	}
	short := *p
	short.Properties = p.Properties.Without(mqtt.ReasonString)
	return &short
}

// aliased puts a topic alias in place of the topic. Each of the first topics gets one.
func (s *Session) aliased(p *mqtt.Packet) *mqtt.Packet {
	alias, known := s.Output.aliasOf[p.Topic]
	if !known && len(s.Output.aliasOf) >= s.Aliases {
		return p
	}
	short := *p
	if known {
		short.Topic = ""
	} else {
		alias = uint16(len(s.Output.aliasOf) + 1)
	}
	short.Properties = append(slices.Clip(p.Properties), mqtt.Value{ID: mqtt.TopicAlias, Number: uint32(alias)})
	if !s.fits(&short) {
		return p
	}
	if s.Output.aliasOf == nil {
		s.Output.aliasOf = map[string]uint16{}
	}
	s.Output.aliasOf[p.Topic] = alias
	return &short
}

// chunk is a pooled buffer for a client that has several packets waiting.
type chunk [chunkBytes]byte

const chunkBytes = 8 << 10

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// Recycle takes output that is written.
func Recycle(b []byte) {
	if cap(b) == chunkBytes {
		chunks.Put((*chunk)(b[:chunkBytes]))
	}
}
