package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteGroups, key 42, versions 0 to 2.
//
//	v2: flexible
func init() {
	register(0, 2, (*call).deleteGroups, toCoordinators(
		func(r *kmsg.DeleteGroupsRequest) []string { return distinct(r.Groups) },
		func(r *kmsg.DeleteGroupsRequest, group string) { r.Groups = []string{group} },
		func(all, one *kmsg.DeleteGroupsResponse) { all.Groups = append(all.Groups, one.Groups...) },
		func(r *kmsg.DeleteGroupsResponse) int16 {
			if len(r.Groups) == 0 {
				return 0
			}
			return r.Groups[0].ErrorCode
		},
	))
}

func (q *call) deleteGroups(req *kmsg.DeleteGroupsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
	ctx, cancel := q.context(0)
	defer cancel()
	for _, group := range distinct(req.Groups) {
		out := kmsg.NewDeleteGroupsResponseGroup()
		out.Group, out.ErrorCode = group, q.code(q.conn.groups.DeleteGroup(ctx, group))
		resp.Groups = append(resp.Groups, out)
	}
	return resp
}
