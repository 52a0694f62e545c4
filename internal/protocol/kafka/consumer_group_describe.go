package kafka

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// ConsumerGroupDescribe, key 69, versions 0-1.
//
// Describes consumer groups (KIP-848) with each member's current and target assignment; version
// 1 adds the member's protocol. Any other group is GROUP_ID_NOT_FOUND, on which clients fall
// back to DescribeGroups. The caller must be allowed to describe every assigned topic.

func consumerGroupDescribe(c *call, req *kmsg.ConsumerGroupDescribeRequest) {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(req.Groups))
	c.describeEach(req.Groups, req.IncludeAuthorizedOperations, resp, func(i int) (code *int16, operations *int32) {
		answer := &resp.Groups[i]
		*answer = kmsg.NewConsumerGroupDescribeResponseGroup()
		answer.Group = req.Groups[i]
		return &answer.ErrorCode, &answer.AuthorizedOperations
	}, func(i int, d *group.Description, err error) {
		answer := &resp.Groups[i]
		answer.ErrorCode, answer.ErrorMessage = c.describeRefusal(d, group.Consumer, err)
		if answer.ErrorCode == errNone {
			describeConsumerGroup(answer, d)
		}
	})
}

// describeRefusal returns the error that replaces a group's description, or errNone if it is of
// the wanted type and may be shown.
func (c *call) describeRefusal(d *group.Description, wanted group.Type, err error) (code int16, message *string) {
	switch {
	case err != nil:
		return coordinatorCode(err), nil
	case d.Type != wanted:
		return errGroupIDNotFound, groupNotFound(d, wanted)
	case !c.seesTopicsOf(d):
		return errTopicAuthorizationFailed, new("not allowed to describe a topic of the group")
	}
	return errNone, nil
}

// groupNotFound says why a group is not one of the wanted type.
func groupNotFound(d *group.Description, wanted group.Type) *string {
	if d.Phase == group.Dead {
		return new(fmt.Sprintf("Group %s not found.", d.Group))
	}
	return new(fmt.Sprintf("Group %s is not a %v group.", d.Group, wanted))
}

// seesTopicsOf reports whether the caller may describe all topics that the server has
// assigned in a group.
func (c *call) seesTopicsOf(d *group.Description) bool {
	hidden := func(t group.TopicPartitions) bool { return !c.allows(access.Describe, access.Topic, t.Name) }
	for i := range d.Members {
		if m := &d.Members[i]; slices.ContainsFunc(m.Assigned, hidden) || slices.ContainsFunc(m.Target, hidden) {
			return false
		}
	}
	return true
}

func describeConsumerGroup(answer *kmsg.ConsumerGroupDescribeResponseGroup, d *group.Description) {
	answer.State, answer.Epoch, answer.AssignmentEpoch, answer.AssignorName = d.Phase.String(), d.Generation, d.TargetEpoch, d.Protocol
	for i := range d.Members {
		m := &d.Members[i]
		answer.Members = append(answer.Members, kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: m.Member, InstanceID: orNull(m.Instance), RackID: orNull(m.Rack), MemberEpoch: m.Epoch,
			ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopics: m.Topics, SubscribedTopicRegex: orNull(m.Pattern),
			Assignment: describedAssignment(m.Assigned), TargetAssignment: describedAssignment(m.Target), MemberType: int8(m.Type),
		})
	}
}

func describedAssignment(topics []group.TopicPartitions) (a kmsg.Assignment) {
	for _, t := range topics {
		a.TopicPartitions = append(a.TopicPartitions, kmsg.AssignmentTopicPartition{TopicID: t.UUID, Topic: t.Name, Partitions: t.Partitions})
	}
	return a
}
