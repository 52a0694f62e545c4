package kafka

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// DescribeGroups, key 15, versions 0-6.
//
// Describes groups and their members, with subscriptions and assignments only while the group
// is stable. A missing group is Dead. From version 6, a missing or non-classic group is
// GROUP_ID_NOT_FOUND. Earlier versions describe a non-classic group as classic, for tools that
// know no other request.

func describeGroups(c *call, req *kmsg.DescribeGroupsRequest) {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(req.Groups))
	_, detailed := wire.GroupDetailsIn(&req.UnknownTags)
	c.describeEach(req.Groups, req.IncludeAuthorizedOperations, resp, func(i int) (code *int16, operations *int32) {
		answer := &resp.Groups[i]
		*answer = kmsg.NewDescribeGroupsResponseGroup()
		answer.Group = req.Groups[i]
		return &answer.ErrorCode, &answer.AuthorizedOperations
	}, func(i int, d *group.Description, err error) {
		answer := &resp.Groups[i]
		answer.ErrorCode = coordinatorCode(err)
		if err == nil {
			describeGroup(answer, d, req.Version)
		}
		if detailed {
			details := wire.GroupDetails{
				Type:   d.Type.String(),
				Epoch:  d.Generation,
				Reason: d.Cause.Reason.String(),
				Cause:  d.Cause.String(),
				At:     int64(d.Cause.At),
			}
			details.AddTo(&answer.UnknownTags)
			wire.SetMissedRecords(&answer.UnknownTags, c.visibleMissed(d))
			wire.SetTrackedTopics(&answer.UnknownTags, c.visibleTracked(d))
		}
	})
}

// visibleMissed returns a group's missed records in the topics that the caller may describe.
func (c *call) visibleMissed(d *group.Description) (all []wire.MissedRecords) {
	for _, m := range d.Missed {
		if c.may(access.Describe, access.Topic, m.Name) {
			all = append(all, wire.MissedRecords{
				Topic:          m.Name,
				Partition:      m.Partition,
				Count:          m.Count,
				CountedTo:      int64(m.CountedTo),
				Backlog:        m.Backlog,
				DeletedBacklog: m.DeletedBacklog,
			})
		}
	}
	return all
}

// visibleTracked returns those of a group's tracked topics that the caller may describe.
func (c *call) visibleTracked(d *group.Description) (all []wire.TrackedTopic) {
	for _, t := range d.Tracked {
		if c.may(access.Describe, access.Topic, t.Name) {
			all = append(all, wire.TrackedTopic{Topic: t.Name, Partitions: t.Partitions, Left: t.Left})
		}
	}
	return all
}

// describeEach runs a request that describes groups, and replies with resp when all groups are
// answered. The first callback initializes the answer for group i and returns the fields that
// authorization sets. If the caller may describe the group, the second callback receives the
// group's description, on any goroutine.
func (c *call) describeEach(ids []string, withOperations bool, resp kmsg.Response,
	begin func(i int) (code *int16, operations *int32), fill func(i int, d *group.Description, err error),
) {
	var left countdown
	left.begin(len(ids), func() { c.reply(resp) })
	for i, id := range ids {
		code, operations := begin(i)
		if !c.allows(access.Describe, access.Group, id) {
			*code = errGroupAuthorizationFailed
			left.down()
			continue
		}
		if withOperations {
			*operations = c.authorizedOperations(access.Group, id)
		}
		c.server.opts.Broker.Groups.DescribeGroup(id, func(d group.Description, err error) {
			fill(i, &d, err)
			left.down()
		})
	}
}

func describeGroup(answer *kmsg.DescribeGroupsResponseGroup, d *group.Description, version int16) {
	answer.State = d.Phase.String()
	if version >= 6 && (d.Phase == group.Dead || d.Type != group.Classic) {
		answer.State, answer.ErrorCode, answer.ErrorMessage = group.Dead.String(), errGroupIDNotFound, groupNotFound(d, group.Classic)
		return
	}
	answer.ProtocolType, answer.Protocol = d.ProtocolType, d.Protocol
	for i := range d.Members {
		m := &d.Members[i]
		member := kmsg.NewDescribeGroupsResponseGroupMember()
		member.MemberID, member.InstanceID = m.Member, orNull(m.Instance)
		member.ClientID, member.ClientHost = m.ClientID, m.ClientHost
		member.ProtocolMetadata, member.MemberAssignment = m.Metadata, m.Assignment
		answer.Members = append(answer.Members, member)
	}
}

// countdown calls done once a given number of operations have completed, on any goroutines.
type countdown struct {
	left atomic.Int64
	done func()
}

// begin starts counting down from n. With n = 0 it calls done at once.
func (d *countdown) begin(n int, done func()) {
	d.left.Store(int64(n))
	d.done = done
	if n == 0 {
		done()
	}
}

func (d *countdown) down() {
	if d.left.Add(-1) == 0 {
		d.done()
	}
}
