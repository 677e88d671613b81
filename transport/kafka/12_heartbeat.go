package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Heartbeat, key 12, versions 0 to 4.
//
//	v3: static members
//	v4: flexible
func init() {
	register(0, 4, (*call).heartbeat, ofMember, toCoordinator(
		func(r *kmsg.HeartbeatRequest) string { return r.Group },
		func(r *kmsg.HeartbeatResponse) int16 { return r.ErrorCode },
	))
}

func (q *call) heartbeat(req *kmsg.HeartbeatRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	err := checkGroup(req.Group)
	if err == nil {
		err = q.conn.groups.Heartbeat(ctx, HeartbeatRequest{MemberIdentity{
			Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), Generation: req.Generation,
		}})
	}
	resp.ErrorCode = q.code(err)
	return resp
}
