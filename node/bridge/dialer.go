package bridge

import (
	"errors"
	"time"

	"edged/transport/mqtt"
	"edged/transport/mqtt/envelope"
)

const (
	// stableAfter is how long a connection must last to end a problem of the link, if no message crosses it.
	stableAfter = 10 * time.Second
	// unreachedAfter is how long a bridge may try before it says that it has never connected.
	unreachedAfter = 5 * time.Second
	// On a fallback, the first address is probed every probeEvery. A broker that answers and refuses costs traffic.
	probeEvery        = 10 * time.Second
	refusedProbeEvery = 5 * time.Minute
)

// attempt describes a connection to make.
type attempt struct {
	private   bool // with mosquitto's bit for bridges
	plainWill bool // without the retain flag
	offers    bool // with the offer of envelopes
}

// properties returns the user properties of CONNECT.
func (a attempt) properties() mqtt.Properties {
	if !a.offers {
		return nil
	}
	return mqtt.Properties{{ID: mqtt.UserProperty, Name: envelope.Name}}
}

// offersEnvelopes reports whether the bridge begins with the offer of envelopes.
func (s *Spec) offersEnvelopes() bool { return s.Protocol == mqtt.V5 && s.Limits != LimitsAWS }

// mayRefuseOffer reports whether a broker that takes no user property in CONNECT may answer with a code.
func mayRefuseOffer(code mqtt.Code) bool {
	return code == mqtt.Malformed || code == mqtt.ProtocolError || code == mqtt.Refused
}

// dialer decides when and how the bridge connects, and remembers why the last connection has failed.
type dialer struct {
	*frame
	connecting   *attempt
	connectAt    time.Time
	triedAt      time.Time // the last attempt
	firstTry     time.Time
	probeAt      time.Time // zero unless a probe of the first address is to come
	wasConnected bool
	// isOnFirstTry is true from the start of a run until an attempt fails or a connection ends.
	isOnFirstTry bool
	failures     int   // the weight of what has failed since a connection worked
	unanswered   int   // attempts in a row with the bit for bridges that got no CONNACK
	plainWorks   bool  // the remote broker was seen to take a connection without that bit, or to refuse the bit
	plainWill    bool  // the last attempt was refused for the retain flag of its will
	refusesOffer bool  // the remote broker has refused the offer of envelopes, and no attempt has failed since
	linkErr      error // why the last connection failed, until one works
	reported     string
}

func (d *dialer) connectIfDue(hasWork bool) {
	if d.outsideHours() || !hasWork {
		d.linkErr = nil
		return
	}
	isAWS := d.spec.Limits == LimitsAWS
	if !d.due(d.connectAt) || (isAWS && !d.due(d.triedAt.Add(awsConnectInterval))) {
		return
	}
	d.triedAt = d.now
	if d.firstTry.IsZero() {
		d.firstTry = d.now
	}
	private := d.spec.Protocol != mqtt.V5 && d.spec.TryPrivate && !isAWS && d.unanswered < 2
	offers := d.spec.offersEnvelopes() && !d.refusesOffer
	d.connecting = &attempt{private: private, plainWill: d.plainWill, offers: offers}
	d.plainWill = false
	d.fx.connect = d.connecting
}

// failed reports that an attempt gave no connection.
func (d *dialer) failed(err error) {
	refused, isRefusal := errors.AsType[*signInError](err)
	tried := *d.connecting
	d.connecting, d.linkErr = nil, err
	switch {
	case tried.private && isRefusal && refused.code == mqtt.BadVersion:
		d.unanswered = 2
		d.plainWorks = true
		return
	case !tried.plainWill && isRefusal && refused.code == mqtt.NoRetain:
		d.plainWill = true
		return
	case tried.offers && isRefusal && mayRefuseOffer(refused.code):
		d.refusesOffer = true
		return
	case tried.private && errors.Is(err, errNoConnack):
		d.unanswered++
	case errors.Is(err, errNoConnack): // so the bit was not the cause
		d.unanswered = 0
	}
	d.refusesOffer = false
	if isRefusal || errors.As(err, new(setupError)) {
		d.warnOnce(err)
	}
	d.pause(!errors.As(err, new(dialError)))
}

// pause delays the next connection. An attempt that reaches the remote broker costs traffic, so those become rare sooner.
// The pauses grow to 30 seconds after such attempts, and to 5 seconds while the broker cannot be reached.
func (d *dialer) pause(reached bool) {
	const firstPause, failuresPerDoubling = 250 * time.Millisecond, 16
	weight, longest := 1, 5*time.Second
	if reached {
		weight, longest = 4, 30*time.Second
	}
	d.connectAt = d.now.Add(doubled(firstPause, d.failures/failuresPerDoubling, longest))
	d.failures += weight
}

// accepted notes a connection, and reports whether it has to make way for another try with the bit for bridges. An
// outage may have ended just when that bit was left out.
func (d *dialer) accepted(t terms) (triesAgain bool) {
	d.connecting = nil
	d.wasConnected = true
	d.probeAt = time.Time{}
	if t.address != d.spec.Addresses[0] {
		d.probeAt = d.now.Add(probeEvery)
	}
	triesAgain = !t.private && d.unanswered > 0 && !d.plainWorks
	if t.private || triesAgain {
		d.unanswered = 0
		d.plainWorks = triesAgain
	}
	return triesAgain
}

func (d *dialer) probeIfDue() {
	if !d.probeAt.IsZero() && d.due(d.probeAt) {
		d.probeAt = time.Time{}
		d.fx.probe = true
	}
}

func (d *dialer) probeFailed(err error) {
	d.probeAt = d.now.Add(refusedProbeEvery)
	if errors.As(err, new(dialError)) {
		d.probeAt = d.now.Add(probeEvery)
	}
}

// works notes that a connection does its job.
func (d *dialer) works(l *link) {
	d.failures = 0
	d.linkErr = nil
	if d.reported != "" && d.now.Sub(l.since) >= stableAfter {
		d.reported = ""
		d.fx.events = append(d.fx.events, event{"bridge " + d.spec.Name + " is connected again", true})
	}
}

// warnOnce reports a fault of the link, unless that fault was reported last.
func (d *dialer) warnOnce(err error) {
	if text := err.Error(); text != d.reported {
		d.reported = text
		d.warn("%s", text)
	}
}

// isUnreached reports whether the bridge has tried for a while, and has never been connected on this node.
func (d *dialer) isUnreached() bool {
	return !d.wasConnected && !d.firstTry.IsZero() && d.due(d.firstTry.Add(unreachedAfter))
}
