package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/state/group"
)

// ShareGroupDescribe, key 77, version 1.
//
// Describes share groups with their members and each member's assignment. A group of another
// type is GROUP_ID_NOT_FOUND. The caller must be allowed to describe every assigned topic.

func shareGroupDescribe(c *call, req *kmsg.ShareGroupDescribeRequest) {
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	resp.Groups = make([]kmsg.ShareGroupDescribeResponseGroup, len(req.GroupIDs))
	c.describeEach(req.GroupIDs, req.IncludeAuthorizedOperations, resp, func(i int) (code *int16, operations *int32) {
		answer := &resp.Groups[i]
		*answer = kmsg.NewShareGroupDescribeResponseGroup()
		answer.GroupID = req.GroupIDs[i]
		return &answer.ErrorCode, &answer.AuthorizedOperations
	}, func(i int, d *group.Description, err error) {
		answer := &resp.Groups[i]
		answer.ErrorCode, answer.ErrorMessage = c.describeRefusal(d, group.Share, err)
		if answer.ErrorCode == errNone {
			describeShareGroup(answer, d)
		}
	})
}

func describeShareGroup(answer *kmsg.ShareGroupDescribeResponseGroup, d *group.Description) {
	answer.GroupState, answer.GroupEpoch, answer.AssignmentEpoch, answer.Assignor = d.Phase.String(), d.Generation, d.TargetEpoch, d.Protocol
	for i := range d.Members {
		m := &d.Members[i]
		member := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: m.Member, RackID: orNull(m.Rack), MemberEpoch: m.Epoch,
			ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Topics,
		}
		for _, t := range m.Assigned {
			member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: t.UUID, Topic: t.Name, Partitions: t.Partitions})
		}
		answer.Members = append(answer.Members, member)
	}
}
