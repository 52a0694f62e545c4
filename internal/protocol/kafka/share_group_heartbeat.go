package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// ShareGroupHeartbeat, key 76, version 1.
//
// Joins, stays in or leaves a share group (KIP-932), and returns the member's partitions, which
// other members may share. The rules are in internal/state/group.

func shareGroupHeartbeat(c *call, req *kmsg.ShareGroupHeartbeatRequest) {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	switch {
	case !c.allows(access.Consume, access.Group, req.GroupID):
		resp.ErrorCode = errGroupAuthorizationFailed
	case slices.ContainsFunc(req.SubscribedTopicNames, func(name string) bool { return !c.allows(access.Describe, access.Topic, name) }):
		resp.ErrorCode = errTopicAuthorizationFailed
	case req.MemberID == "" || len(req.MemberID) > lease.MaxMemberLen:
		resp.ErrorCode, resp.ErrorMessage = errInvalidRequest, new("the member id is empty or too long")
	}
	if resp.ErrorCode != errNone {
		c.reply(resp)
		return
	}
	h := &group.Heartbeat{
		Type: group.Share, Group: req.GroupID, Member: req.MemberID, Epoch: req.MemberEpoch, Topics: req.SubscribedTopicNames,
		Rack: orEmpty(req.RackID), ClientID: string(c.header.ClientID), ClientHost: c.client,
	}
	c.server.opts.Broker.Groups.GroupHeartbeat(h, func(r group.HeartbeatReply) {
		resp.ErrorCode, resp.ErrorMessage = coordinatorCode(r.Err), messageOf(r.Err)
		resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = orNull(r.Member), r.Epoch, r.Interval
		if r.Assigned {
			resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
			for _, t := range r.Assignment {
				resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
					kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.UUID, Partitions: t.Partitions})
			}
		}
		c.reply(resp)
	})
}
