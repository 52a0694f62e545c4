package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/coordinator"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// OffsetFetch, key 9, versions 1-10.
//
// Returns committed offsets for the requested partitions or for all (version 2), for
// several groups at once (version 8), and by topic id (version 10). The offset is -1 if
// none is committed. Acknowledged commits are always visible, on any node.
//
// Deleting a topic deletes its offsets, so a recreated topic has none. Member id and
// epoch (version 9) are checked in a consumer group (KIP-848). With RequireStable
// (version 7), an offset with a pending transactional commit fails with
// UNSTABLE_OFFSET_COMMIT.

func offsetFetch(c *call, req *kmsg.OffsetFetchRequest) {
	f := &fetchingOffsets{call: c, req: req}
	if req.Version < 8 {
		one := kmsg.NewOffsetFetchRequestGroup()
		one.Group = req.Group
		if req.Topics != nil {
			one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, len(req.Topics))
		}
		for i := range req.Topics {
			one.Topics[i].Topic, one.Topics[i].Partitions = req.Topics[i].Topic, req.Topics[i].Partitions
		}
		req.Groups = []kmsg.OffsetFetchRequestGroup{one}
	}
	f.groups = make([]kmsg.OffsetFetchResponseGroup, len(req.Groups))
	f.left.begin(len(req.Groups), f.done)
	for i := range req.Groups {
		f.group(&req.Groups[i], &f.groups[i])
	}
}

// fetchingOffsets is one OffsetFetch request while it is answered.
type fetchingOffsets struct {
	*call
	req    *kmsg.OffsetFetchRequest
	groups []kmsg.OffsetFetchResponseGroup
	left   countdown
}

// group answers for one group.
func (f *fetchingOffsets) group(asked *kmsg.OffsetFetchRequestGroup, answer *kmsg.OffsetFetchResponseGroup) {
	*answer = kmsg.NewOffsetFetchResponseGroup()
	answer.Group = asked.Group
	switch {
	case !f.allows(access.Describe, access.Group, asked.Group):
		f.failed(asked, answer, errGroupAuthorizationFailed)
	case orEmpty(asked.MemberID) != "" && asked.MemberEpoch >= 0:
		f.server.opts.Broker.Groups.CheckMemberEpoch(asked.Group, *asked.MemberID, asked.MemberEpoch, func(err error) {
			if err != nil {
				f.failed(asked, answer, coordinatorCode(err))
				return
			}
			f.lookUp(asked, answer)
		})
	default:
		f.lookUp(asked, answer)
	}
}

// lookUp answers with the offsets of a group.
func (f *fetchingOffsets) lookUp(asked *kmsg.OffsetFetchRequestGroup, answer *kmsg.OffsetFetchResponseGroup) {
	b := f.server.opts.Broker
	if asked.Topics == nil {
		b.Groups.FetchOffsets(asked.Group, nil, func(found []group.Offset, err error) {
			if err != nil {
				f.failed(asked, answer, coordinatorCode(err))
				return
			}
			f.all(found, answer)
			f.left.down()
		})
		return
	}
	parts, at := f.wanted(asked, answer)
	b.Groups.FetchOffsets(asked.Group, parts, func(found []group.Offset, err error) {
		if err != nil {
			answer.Topics = nil
			f.failed(asked, answer, coordinatorCode(err))
			return
		}
		for i := range found {
			f.fill(&answer.Topics[at[i].topic].Partitions[at[i].partition], &found[i])
		}
		f.left.down()
	})
}

// failed reports a group's error. Version 1 has only per-partition errors.
func (f *fetchingOffsets) failed(asked *kmsg.OffsetFetchRequestGroup, answer *kmsg.OffsetFetchResponseGroup, code int16) {
	answer.ErrorCode = code
	for i := range asked.Topics {
		if f.req.Version > 1 {
			break
		}
		t := f.topic(&asked.Topics[i], answer)
		for _, number := range asked.Topics[i].Partitions {
			t.Partitions = append(t.Partitions, nothingCommitted(number, code))
		}
	}
	f.left.down()
}

// place is a partition's position in the response.
type place struct{ topic, partition int }

// wanted returns the partitions to look up and their positions in the response. For partitions
// that cannot be looked up, it sets the error code in the response.
func (f *fetchingOffsets) wanted(
	asked *kmsg.OffsetFetchRequestGroup, answer *kmsg.OffsetFetchResponseGroup,
) (parts []coordinator.GroupPartition, at []place) {
	parts = []coordinator.GroupPartition{}
	for i := range asked.Topics {
		t := f.topic(&asked.Topics[i], answer)
		known, refused := f.resolve(access.Describe, t.Topic, t.TopicID, f.req.Version >= 10)
		if refused == errUnknownTopicOrPartition {
			refused = errNone // there is nothing committed, and that is no error
		}
		for j, number := range asked.Topics[i].Partitions {
			t.Partitions = append(t.Partitions, nothingCommitted(number, refused))
			if known != nil {
				parts = append(parts, coordinator.GroupPartition{Topic: known.ID, Partition: number})
				at = append(at, place{i, j})
			}
		}
	}
	return parts, at
}

// topic adds a topic to an answer.
func (f *fetchingOffsets) topic(
	asked *kmsg.OffsetFetchRequestGroupTopic, answer *kmsg.OffsetFetchResponseGroup,
) *kmsg.OffsetFetchResponseGroupTopic {
	t := kmsg.NewOffsetFetchResponseGroupTopic()
	t.Topic, t.TopicID = asked.Topic, asked.TopicID
	answer.Topics = append(answer.Topics, t)
	return &answer.Topics[len(answer.Topics)-1]
}

// all fills the response with all of a group's committed offsets, except for topics that are
// deleted or that the caller may not describe. The given offsets must be sorted by topic.
func (f *fetchingOffsets) all(found []group.Offset, answer *kmsg.OffsetFetchResponseGroup) {
	for i := range found {
		o := &found[i]
		if i == 0 || o.Topic != found[i-1].Topic {
			t := f.server.opts.Broker.Metadata.Topic(o.Name)
			if t == nil || t.ID != o.Topic || !f.may(access.Describe, access.Topic, o.Name) {
				found[i].Name = ""
				continue
			}
			f.topic(&kmsg.OffsetFetchRequestGroupTopic{Topic: t.Name, TopicID: t.UUID}, answer)
		} else if found[i-1].Name == "" {
			found[i].Name = "" // skip the other partitions of a skipped topic
			continue
		}
		t := &answer.Topics[len(answer.Topics)-1]
		t.Partitions = append(t.Partitions, nothingCommitted(o.Partition, errNone))
		f.fill(&t.Partitions[len(t.Partitions)-1], o)
	}
}

func nothingCommitted(number int32, code int16) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = number, -1, -1, new(string), code
	return p
}

func (f *fetchingOffsets) fill(p *kmsg.OffsetFetchResponseGroupTopicPartition, o *group.Offset) {
	if o.Unstable && f.req.RequireStable {
		p.ErrorCode = errUnstableOffsetCommit
		return
	}
	p.Offset, p.LeaderEpoch, p.Metadata = int64(o.Offset), int32(o.Epoch), &o.Metadata
}

// done replies, in the shape of the request's version.
func (f *fetchingOffsets) done() {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if f.req.Version >= 8 {
		resp.Groups = f.groups
		f.reply(resp)
		return
	}
	resp.ErrorCode = f.groups[0].ErrorCode
	for i := range f.groups[0].Topics {
		from := &f.groups[0].Topics[i]
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = from.Topic
		for _, p := range from.Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata, ErrorCode: p.ErrorCode,
			})
		}
		resp.Topics = append(resp.Topics, t)
	}
	f.reply(resp)
}
