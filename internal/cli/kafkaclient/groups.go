package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
)

// GroupListing is one entry in the list of groups.
type GroupListing struct {
	Name, State, ProtocolType, Type string
	Coordinator                     int32
}

// Groups lists the groups of all servers, sorted by name. The request bypasses kadm, which
// would drop the group type.
func (c *Client) Groups(ctx context.Context) (all []GroupListing, err error) {
	err = c.retry(ctx, retriable, func(ctx context.Context) (err error) {
		all = nil
		for _, server := range c.kafka.RequestSharded(ctx, kmsg.NewPtrListGroupsRequest()) {
			if server.Err != nil {
				return server.Err
			}
			if resp, ok := server.Resp.(*kmsg.ListGroupsResponse); ok {
				err = cmp.Or(err, codeError(resp.ErrorCode, nil))
				for _, g := range resp.Groups {
					all = append(all, GroupListing{g.Group, g.GroupState, g.ProtocolType, g.GroupType, server.Meta.NodeID})
				}
			}
		}
		return err
	})
	if e, ok := errors.AsType[*Error](err); ok && e.Code == NoCoordinator {
		e.Message = "the list would be incomplete: a shard that holds groups has no leader"
	}
	slices.SortFunc(all, func(a, b GroupListing) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// Group is the description of a group.
type Group struct {
	Name, State, ProtocolType, Protocol string
	Coordinator                         int32
	Members                             []Member
	wire.GroupDetails
	// Missed and Tracked hold what a Polylog server has stored.
	Missed  []wire.MissedRecords
	Tracked []wire.TrackedTopic
}

// Member is a member of a group, the topics it subscribes to and the partitions
// it was assigned.
type Member struct {
	ID, Instance, Client, Host string
	Subscribed                 []string
	Assigned                   map[string][]int32
}

// DescribeGroup describes a group. One that does not exist has the state "Dead" and no
// members. The request bypasses kadm, which would drop the tagged fields of GroupDetails.
func (c *Client) DescribeGroup(ctx context.Context, name string) (Group, error) {
	var g Group
	req := &kmsg.DescribeGroupsRequest{Groups: []string{name}}
	new(wire.GroupDetails).AddTo(&req.UnknownTags)
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		coordinator := c.admin.FindGroupCoordinators(ctx, name)[name]
		if coordinator.Err != nil {
			return withMessage(coordinator.Err, coordinator.ErrMessage)
		}
		resp, err := req.RequestWith(ctx, c.kafka.Broker(int(coordinator.NodeID)))
		if err != nil {
			return err
		}
		for _, d := range resp.Groups {
			if err := codeError(d.ErrorCode, d.ErrorMessage); err != nil {
				return err
			}
			details, _ := wire.GroupDetailsIn(&d.UnknownTags)
			g = Group{
				d.Group, d.State, d.ProtocolType, d.Protocol, coordinator.NodeID, nil, details,
				wire.MissedRecordsIn(&d.UnknownTags), wire.TrackedTopicsIn(&d.UnknownTags),
			}
			for _, m := range d.Members {
				g.Members = append(g.Members, memberFrom(m))
			}
		}
		return nil
	})
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return g, err
}

func memberFrom(m kmsg.DescribeGroupsResponseGroupMember) Member {
	member := Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}
	if m.InstanceID != nil {
		member.Instance = *m.InstanceID
	}
	var metadata kmsg.ConsumerMemberMetadata
	if metadata.ReadFrom(m.ProtocolMetadata) == nil { // fails if the member is not a consumer
		member.Subscribed = metadata.Topics
	}
	assignment := kmsg.NewConsumerMemberAssignment()
	if assignment.ReadFrom(m.MemberAssignment) == nil { // fails if the member is not a consumer
		member.Assigned = map[string][]int32{}
		for _, t := range assignment.Topics {
			member.Assigned[t.Topic] = t.Partitions
		}
	}
	return member
}

// Commit is a committed offset of a group.
type Commit struct {
	Topic     string
	Partition int32
	Offset    int64
	// Lag is set for a share group, which may have acknowledged records after its Offset.
	Lag *int64
}

// Commits returns all committed offsets of a group, sorted by topic and partition.
func (c *Client) Commits(ctx context.Context, group string) (all []Commit, err error) {
	var fetched kadm.OffsetResponses
	err = c.retry(ctx, retriable, func(ctx context.Context) (err error) {
		fetched, err = c.admin.FetchOffsets(ctx, group)
		return cmp.Or(err, fetched.Error())
	})
	for _, o := range fetched.Sorted() {
		all = append(all, Commit{Topic: o.Topic, Partition: o.Partition, Offset: o.At})
	}
	return all, err
}

// RemovedEnds returns, for some partitions, an offset from which on no committed record was removed. Only Polylog
// knows them, so the result is empty for other servers.
func (c *Client) RemovedEnds(ctx context.Context, topic string, partitions []int32) (map[int32]int64, error) {
	req, ends := kmsg.NewPtrListOffsetsRequest(), map[int32]int64{}
	if len(partitions) == 0 {
		return ends, nil
	}
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for _, number := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = number, AtStart
		wire.SetRemovedEnd(&p.UnknownTags, 0)
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	err := c.retry(ctx, retriable, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, codeError(p.ErrorCode, nil))
				if end, ok := wire.RemovedEndIn(&p.UnknownTags); ok {
					ends[p.Partition] = end
				}
			}
		}
		return err
	})
	return ends, err
}

// SeekGroup commits offsets, by topic and partition, for a group that has no members. If only
// some partitions fail, the error names them.
func (c *Client) SeekGroup(ctx context.Context, group string, to map[string]map[int32]int64) error {
	return c.retry(ctx, retriable, func(ctx context.Context) error {
		results, err := c.admin.CommitOffsets(ctx, group, adminOffsets(to))
		var refused []string
		all := results.Sorted()
		for _, r := range all {
			if r.Err != nil {
				refused, err = append(refused, fmt.Sprintf("%s/%d", r.Topic, r.Partition)), cmp.Or(err, r.Err)
			}
		}
		if len(refused) == 0 || len(refused) == len(all) {
			return err
		}
		return fmt.Errorf("%w; %d of %d partitions are committed, not %s",
			translate(err), len(all)-len(refused), len(all), strings.Join(refused, ", "))
	})
}

// DeleteGroup deletes a group that has no members, and its committed offsets.
func (c *Client) DeleteGroup(ctx context.Context, group string) error {
	return c.retry(ctx, retriable, func(ctx context.Context) error {
		_, err := c.admin.DeleteGroup(ctx, group)
		return err
	})
}

// DeleteOffsets deletes a group's committed offsets for a topic that none of its members reads.
func (c *Client) DeleteOffsets(ctx context.Context, group string, topic Topic) error {
	var partitions kadm.TopicsSet
	for _, p := range topic.Partitions {
		partitions.Add(topic.Name, p.Number)
	}
	return c.retry(ctx, retriable, func(ctx context.Context) error {
		results, err := c.admin.DeleteOffsets(ctx, group, partitions)
		results.EachError(func(_ string, _ int32, failed error) { err = cmp.Or(err, failed) })
		return err
	})
}
