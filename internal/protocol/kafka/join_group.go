package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// JoinGroup, key 11, versions 0-9.
//
// Adds a member to a group, or rejoins it, and responds when the rebalance ends. The leader
// receives all members with their subscriptions, and sends the assignment in SyncGroup. The
// rules are in internal/state/group.
//
// From version 4 a new dynamic member receives its id with MEMBER_ID_REQUIRED and joins again
// (KIP-394). Version 5 adds static members (KIP-345), and from version 9 a returning static
// leader skips the assignment (KIP-814). Unlike in Kafka, a member that has not received its id
// yet is removed when its connection closes, and does not delay the others. In a consumer group
// (KIP-848) the server assigns, and the join does not wait.

// maxInstanceID is the longest instance id, in bytes.
const maxInstanceID = 249

func joinGroup(c *call, req *kmsg.JoinGroupRequest) {
	switch {
	case !c.allows(access.Consume, access.Group, req.Group):
		c.reply(joinRefused(req, errGroupAuthorizationFailed))
		return
	case req.InstanceID != nil && !validInstanceID(*req.InstanceID):
		c.reply(joinRefused(req, errInvalidConfig))
		return
	}
	j := &group.Join{
		Group: req.Group, Member: req.MemberID, Instance: orEmpty(req.InstanceID),
		RequireID: req.Version >= 4, CanSkip: req.Version >= 9,
		ClientID: string(c.header.ClientID), ClientHost: c.client,
		SessionTimeout: req.SessionTimeoutMillis, RebalanceTimeout: req.RebalanceTimeoutMillis,
		ProtocolType: req.ProtocolType, Protocols: make([]group.Protocol, len(req.Protocols)),
	}
	if req.Version == 0 {
		j.RebalanceTimeout = j.SessionTimeout
	}
	for i, p := range req.Protocols {
		j.Protocols[i] = group.Protocol{Name: p.Name, Metadata: p.Metadata}
	}
	j.Partitions = c.partitionsFor(j)
	c.member = c.server.opts.Broker.Groups.JoinGroup(j, func(r group.JoinReply) { c.reply(joinAnswer(req, &r)) })
}

// partitionsFor returns how many partitions a member subscribes to, at least 1, or
// 0 if its protocol does not say.
func (c *call) partitionsFor(j *group.Join) int32 {
	if len(j.Protocols) == 0 {
		return 0
	}
	topics, ok := group.Subscribed(j.ProtocolType, j.Protocols[0].Metadata)
	if !ok {
		return 0
	}
	total := 0
	for _, name := range topics {
		if t := c.server.opts.Broker.Metadata.Topic(name); t != nil {
			total += len(t.Partitions)
		}
	}
	return int32(max(total, 1))
}

func joinAnswer(req *kmsg.JoinGroupRequest, r *group.JoinReply) *kmsg.JoinGroupResponse {
	if r.Err != nil {
		resp := joinRefused(req, coordinatorCode(r.Err))
		if errors.Is(r.Err, group.ErrMemberIDRequired) {
			resp.MemberID = r.Member
		}
		return resp
	}
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Generation, resp.ProtocolType, resp.Protocol = r.Generation, &r.ProtocolType, &r.Protocol
	resp.LeaderID, resp.MemberID, resp.SkipAssignment = r.Leader, r.Member, r.SkipAssignment
	resp.Members = make([]kmsg.JoinGroupResponseMember, len(r.Members))
	for i, m := range r.Members {
		resp.Members[i] = kmsg.NewJoinGroupResponseMember()
		resp.Members[i].MemberID, resp.Members[i].InstanceID = m.Member, orNull(m.Instance)
		resp.Members[i].ProtocolMetadata = m.Metadata
	}
	return resp
}

func joinRefused(req *kmsg.JoinGroupRequest, code int16) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.ErrorCode, resp.Generation, resp.MemberID = code, -1, req.MemberID
	return resp
}

// validInstanceID checks an instance id, which follows the rules for topic names.
func validInstanceID(id string) bool {
	if id == "" || id == "." || id == ".." || len(id) > maxInstanceID {
		return false
	}
	for i := range len(id) {
		switch b := id[i]; {
		case b >= 'a' && b <= 'z', b >= 'A' && b <= 'Z', b >= '0' && b <= '9', b == '.', b == '_', b == '-':
		default:
			return false
		}
	}
	return true
}

// orEmpty returns a nullable string, "" for null.
func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// orNull returns a string, null for "".
func orNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
