package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// ConsumerGroupHeartbeat, key 68, versions 0-1.
//
// Joins, stays in or leaves a consumer group (KIP-848), and returns the member's assignment. A
// null field is unchanged since the last heartbeat. From version 1 the client generates its
// member id and may subscribe by a pattern, which matches the topics that it may describe. The
// rules are in internal/state/group.

func consumerGroupHeartbeat(c *call, req *kmsg.ConsumerGroupHeartbeatRequest) {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	switch {
	case !c.allows(access.Consume, access.Group, req.Group):
		resp.ErrorCode = errGroupAuthorizationFailed
	case slices.ContainsFunc(req.SubscribedTopicNames, func(name string) bool { return !c.allows(access.Describe, access.Topic, name) }):
		resp.ErrorCode = errTopicAuthorizationFailed
	case req.Version >= 1 && req.MemberID == "", req.InstanceID != nil && *req.InstanceID == "":
		resp.ErrorCode, resp.ErrorMessage = errInvalidRequest, new("member id and instance id must not be empty")
	}
	if resp.ErrorCode != errNone {
		c.reply(resp)
		return
	}
	h := &group.Heartbeat{
		Type: group.Consumer, Group: req.Group, Member: req.MemberID, Epoch: req.MemberEpoch,
		Instance: orEmpty(req.InstanceID), Rack: orEmpty(req.RackID), ClientID: string(c.header.ClientID), ClientHost: c.client,
		RebalanceTimeout: req.RebalanceTimeoutMillis, Topics: req.SubscribedTopicNames, Pattern: req.SubscribedTopicRegex,
		Assignor: orEmpty(req.ServerAssignor), Owned: ownedPartitions(req.Topics),
	}
	server, who := c.server, c.principal // copied, because the closure below outlives the call
	sees := func(name string) bool { return server.authorizeAs(who, access.Describe, access.Topic, name) == nil }
	c.server.opts.Broker.Groups.GroupHeartbeatAs(h, sees, func(r group.HeartbeatReply) {
		resp.ErrorCode, resp.ErrorMessage = coordinatorCode(r.Err), messageOf(r.Err)
		resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = orNull(r.Member), r.Epoch, r.Interval
		if r.Assigned {
			resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
			for _, t := range r.Assignment {
				resp.Assignment.Topics = append(resp.Assignment.Topics,
					kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t.UUID, Partitions: t.Partitions})
			}
		}
		c.reply(resp)
	})
}

// ownedPartitions keeps null (unchanged) distinct from empty.
func ownedPartitions(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) group.Partitions {
	if topics == nil {
		return nil
	}
	owned := []group.Partition{}
	for i := range topics {
		for _, number := range topics[i].Partitions {
			owned = append(owned, group.Partition{Topic: topics[i].TopicID, Number: number})
		}
	}
	return group.NewPartitions(owned)
}
