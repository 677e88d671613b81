package kafka

import (
	"bytes"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"edged/record"
)

// JoinGroup, key 11, versions 0 to 9.
//
// The response waits until the rebalance ends.
//
//	v1: rebalance timeout; v0 uses the session timeout
//	v4: a new member gets its id first and joins again with it
//	v5: static members
//	v6: flexible
//	v7: protocol type in the response
//	v8: reason
//	v9: the leader may skip the assignment
func init() {
	register(0, 9, (*call).joinGroup, ofMember, toCoordinator(
		func(r *kmsg.JoinGroupRequest) string { return r.Group },
		func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode },
	))
}

func (q *call) joinGroup(req *kmsg.JoinGroupRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
	join := JoinGroupRequest{
		Group: req.Group, Member: req.MemberID, Instance: deref(req.InstanceID), ClientID: q.clientID, ClientHost: q.clientHost(),
		ProtocolType: req.ProtocolType, SessionTimeout: ms(req.SessionTimeoutMillis), RebalanceTimeout: ms(req.RebalanceTimeoutMillis),
		NeedsMemberID: q.version >= 4, CanSkipAssignment: q.version >= 9, Reason: deref(req.Reason),
	}
	if q.version < 1 {
		join.RebalanceTimeout = join.SessionTimeout
	}
	for _, p := range req.Protocols {
		join.Protocols = append(join.Protocols, GroupProtocol{p.Name, bytes.Clone(p.Metadata)})
	}
	a := q.conn.groups.JoinGroup(q.conn.ctx, join)
	resp.ErrorCode, resp.MemberID = q.code(a.Err), a.Member
	if a.Err != nil {
		resp.Generation = NoGeneration
		if !errors.Is(a.Err, record.ErrMemberIDRequired) {
			resp.MemberID = req.MemberID
		}
		if q.version < 7 {
			resp.Protocol = new(string)
		}
		return resp
	}
	resp.Generation, resp.LeaderID, resp.SkipAssignment = a.Generation, a.Leader, a.SkipAssignment
	resp.ProtocolType, resp.Protocol = &a.ProtocolType, &a.Protocol
	for _, m := range a.Members {
		out := kmsg.NewJoinGroupResponseMember()
		out.MemberID, out.InstanceID, out.ProtocolMetadata = m.Member, nonEmpty(m.Instance), m.Metadata
		resp.Members = append(resp.Members, out)
	}
	return resp
}

// clientHost is the client's address as Kafka shows it.
func (q *call) clientHost() string {
	host := q.conn.at.Remote
	if i := strings.LastIndexByte(host, ':'); i >= 0 {
		host = host[:i]
	}
	return "/" + strings.Trim(host, "[]")
}

func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func nonEmpty(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
