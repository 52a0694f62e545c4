package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// OffsetCommit, key 8, versions 2-10.
//
// Commits a group's offsets, for members of the current generation or epoch, and for
// non-members (generation -1) while the group is empty. An offset's metadata has at most 4,096
// bytes. Versions 2 to 4 can set their own retention. Version 10 names topics by id.
//
// An unknown or unauthorized topic fails only its own partitions; all others are committed
// atomically.

func offsetCommit(c *call, req *kmsg.OffsetCommitRequest) {
	o := &committing{call: c, req: req, resp: kmsg.NewPtrOffsetCommitResponse()}
	o.commit = group.Commit{
		Group: req.Group, Member: req.MemberID, Instance: orEmpty(req.InstanceID), Generation: req.Generation,
		Retention: req.RetentionTimeMillis,
	}
	if !c.allows(access.Consume, access.Group, req.Group) {
		o.refuse(errGroupAuthorizationFailed)
		return
	}
	for i := range req.Topics {
		o.topic(&req.Topics[i])
	}
	if len(o.commit.Topics) == 0 {
		c.reply(o.resp)
		return
	}
	c.server.opts.Broker.Groups.CommitOffsets(&o.commit, o.done)
}

// committing is one OffsetCommit request while it is answered.
type committing struct {
	*call
	req    *kmsg.OffsetCommitRequest
	resp   *kmsg.OffsetCommitResponse
	commit group.Commit
}

// refuse answers with one code for everything.
func (o *committing) refuse(code int16) {
	for i := range o.req.Topics {
		t := &o.req.Topics[i]
		answer := o.answer(t)
		for j := range t.Partitions {
			answer.Partitions[j].ErrorCode = code
		}
	}
	o.reply(o.resp)
}

// answer adds a topic to the response.
func (o *committing) answer(t *kmsg.OffsetCommitRequestTopic) *kmsg.OffsetCommitResponseTopic {
	answer := kmsg.NewOffsetCommitResponseTopic()
	answer.Topic, answer.TopicID = t.Topic, t.TopicID
	for j := range t.Partitions {
		p := kmsg.NewOffsetCommitResponseTopicPartition()
		p.Partition = t.Partitions[j].Partition
		answer.Partitions = append(answer.Partitions, p)
	}
	o.resp.Topics = append(o.resp.Topics, answer)
	return &o.resp.Topics[len(o.resp.Topics)-1]
}

// topic adds a topic to the response, and its valid partitions to the commit.
func (o *committing) topic(t *kmsg.OffsetCommitRequestTopic) {
	answer := o.answer(t)
	known, refused := o.resolve(access.Consume, t.Topic, t.TopicID, o.req.Version >= 10)
	commit := group.CommitTopic{}
	for j := range t.Partitions {
		p := &t.Partitions[j]
		code := refused
		switch {
		case code != errNone:
		case p.Partition < 0 || int(p.Partition) >= len(known.Partitions):
			code = errUnknownTopicOrPartition
		case len(orEmpty(p.Metadata)) > group.MaxOffsetMetadata:
			code = errOffsetMetadataTooLarge
		default:
			commit.Topic, commit.Name = known.ID, known.Name
			commit.Partitions = append(commit.Partitions, group.CommitPartition{
				Partition: p.Partition, Offset: record.Offset(p.Offset), Epoch: record.Epoch(p.LeaderEpoch),
				Metadata: orEmpty(p.Metadata),
			})
		}
		answer.Partitions[j].ErrorCode = code
	}
	if len(commit.Partitions) > 0 {
		o.commit.Topics = append(o.commit.Topics, commit)
	}
}

// resolve finds a topic by name or by id, or returns an error code. An unknown id and the id of
// a topic that the caller may not use get the same code.
func (c *call) resolve(a access.Action, name string, id [16]byte, byID bool) (t *shard.Topic, refused int16) {
	if byID {
		t = c.server.opts.Broker.Metadata.TopicByID(id)
		if t == nil || !c.allows(a, access.Topic, t.Name) {
			return nil, errUnknownTopicID
		}
		return t, errNone
	}
	if !c.allows(a, access.Topic, name) {
		return nil, errTopicAuthorizationFailed
	}
	t = c.server.opts.Broker.Metadata.Topic(name)
	if t == nil {
		return nil, errUnknownTopicOrPartition
	}
	return t, errNone
}

// done sets the result of the committed partitions and replies.
func (o *committing) done(err error) {
	code := coordinatorCode(err)
	if (code == errGroupIDNotFound || code == errStaleMemberEpoch) && o.req.Version < 9 {
		code = errIllegalGeneration // those codes came with version 9
	}
	for i := range o.resp.Topics {
		for j := range o.resp.Topics[i].Partitions {
			if p := &o.resp.Topics[i].Partitions[j]; p.ErrorCode == errNone {
				p.ErrorCode = code
			}
		}
	}
	o.reply(o.resp)
}
