package mqttsession

import (
	"edged/internal/mqtt/mqttstate"
	"edged/transport/mqtt"
)

// plannedStop holds what a session has to finish before its node stops, or hands over the shared address.
//
// A client sends a message again unless it has seen the end of the exchange. Paho repeats even the PUBLISH of a QoS 2
// message that lacks only its PUBCOMP, and by then the packet id is free. So a stop finishes each exchange.
type plannedStop struct {
	// reason is nil until OnStop. The connection ends with it.
	reason error
	// awaitsRelease holds the packet ids that this connection has accepted by PUBREC, until their PUBREL.
	awaitsRelease mqttstate.IDSet
	// completedBy is the sequence number of the update that the last PUBCOMP waits for.
	completedBy int64
	// hasDropped is true once DropsPublish has dropped a message.
	hasDropped bool
}

// OnStop says that the node stops. The session begins no further exchange, and ends the connection once the earlier
// publishes have their PUBACK or PUBCOMP.
func (s *Session) OnStop(reason error) {
	if s.Phase != Online {
		s.OnClose(reason)
		return
	}
	s.stop.reason = reason
	s.advanceInbound()
}

// DropsPublish reports whether a stop drops a PUBLISH without an acknowledgement. The conn reads on, because a PUBREL
// may follow. QoS 0 passes until it would overtake a dropped message, which the client sends again.
func (s *Session) DropsPublish(p *mqtt.Packet) bool {
	if s.stop.reason == nil {
		return false
	}
	if p.QoS > 0 {
		s.stop.hasDropped = true
	}
	isNewExchange := p.QoS == 2 && !s.In.unreleased.Has(p.ID)
	if isNewExchange {
		s.In.refused.Add(p.ID) // Some clients send PUBREL without waiting for PUBREC.
	}
	return s.stop.hasDropped
}

// readyToStop reports whether OnStop has nothing more to wait for.
func (s *Session) readyToStop() bool {
	if s.Phase != Online || s.stop.reason == nil {
		return false
	}
	owesCompletion := len(s.stop.awaitsRelease) > 0 || s.Saves.confirmed < s.stop.completedBy
	return s.In.Unacked == 0 && !owesCompletion
}
