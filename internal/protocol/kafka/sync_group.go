package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// SyncGroup, key 14, versions 0-5.
//
// Returns the member's assignment, once the leader's request has supplied the assignments of
// all members. From version 5 the request's protocol is checked against the group's.

func syncGroup(c *call, req *kmsg.SyncGroupRequest) {
	resp := kmsg.NewPtrSyncGroupResponse()
	switch {
	case !c.allows(access.Consume, access.Group, req.Group):
		resp.ErrorCode = errGroupAuthorizationFailed
		c.reply(resp)
		return
	case req.Version >= 5 && (req.ProtocolType == nil || req.Protocol == nil):
		resp.ErrorCode = errInconsistentGroupProtocol
		c.reply(resp)
		return
	}
	s := &group.Sync{
		Group: req.Group, Member: req.MemberID, Instance: orEmpty(req.InstanceID), Generation: req.Generation,
		ProtocolType: orEmpty(req.ProtocolType), Protocol: orEmpty(req.Protocol),
		Assignments: make([]group.Assignment, len(req.GroupAssignment)),
	}
	for i, a := range req.GroupAssignment {
		s.Assignments[i] = group.Assignment{Member: a.MemberID, Data: a.MemberAssignment}
	}
	c.member = c.server.opts.Broker.Groups.SyncGroup(s, func(r group.SyncReply) {
		resp.ErrorCode = coordinatorCode(r.Err)
		if r.Err == nil {
			resp.ProtocolType, resp.Protocol = &r.ProtocolType, &r.Protocol
			resp.MemberAssignment = r.Assignment
		}
		c.reply(resp)
	})
}
