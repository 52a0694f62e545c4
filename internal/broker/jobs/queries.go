package jobs

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
)

// statusQuery is Jobs.Status.
type statusQuery struct {
	job   job.ID
	tasks []int32
	found []TaskStatus
}

func (*statusQuery) Kind() shard.QueryKind { return shard.QueryTasks }

func (q *statusQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.job)
	codec.List(f, &q.tasks, job.MaxTasks, codec.Int)
}

func (q *statusQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, len(q.tasks), statusFields)
	f.Require(len(q.found) == len(q.tasks), "number of tasks")
}

func (q *statusQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		c := s.Component(shard.KindTask).(*component)
		q.found = make([]TaskStatus, len(q.tasks))
		for i, task := range q.tasks {
			q.found[i] = c.status(job.Key{Job: q.job, Task: task})
		}
		return nil
	})
}

func statusFields(f *codec.Fields, s *TaskStatus) {
	if f.Reading() {
		s.Progress = new(job.Progress)
	}
	progressFields(f, s.Progress)
	codec.Uint(f, &s.Node)
	codec.List(f, &s.InboxExtents, len(s.Inboxes), extentFields)
	codec.List(f, &s.OutboxExtents, len(s.Outboxes), extentFields)
	f.Require(len(s.InboxExtents) == len(s.Inboxes) && len(s.OutboxExtents) == len(s.Outboxes), "number of extents")
	extentFields(f, &s.ChangelogExtent)
}

func progressFields(f *codec.Fields, p *job.Progress) {
	codec.Uint(f, &p.Key.Job)
	codec.Int(f, &p.Key.Task)
	codec.Uint(f, &p.Epoch)
	codec.Uint(f, &p.Sequence)
	codec.List(f, &p.Offsets, shard.AnyLength, codec.Int)
	f.Bytes(&p.Position)
	codec.List(f, &p.Counters, shard.AnyLength, codec.Int)
	codec.Int(f, &p.Lost)
	f.String(&p.LastError)
	codec.Uint(f, &p.Flushed)
	codec.Uint(f, &p.FlushAsked)
	codec.Int(f, &p.InboxBytes)
	f.Bool(&p.Retired)
	codec.Uint(f, &p.Changelog)
	codec.List(f, &p.Inboxes, shard.AnyLength, func(f *codec.Fields, in *job.Inbox) {
		codec.Int(f, &in.Sender)
		codec.Uint(f, &in.Partition)
	})
	codec.List(f, &p.Outboxes, shard.AnyLength, func(f *codec.Fields, o *job.Outbox) {
		codec.Uint(f, &o.Target.Shard)
		codec.Uint(f, &o.Target.Topic)
		codec.Uint(f, &o.Target.Partition)
		codec.Int(f, &o.Target.Task)
		codec.Uint(f, &o.Partition)
	})
}

func extentFields(f *codec.Fields, e *job.Extent) {
	codec.Int(f, &e.Start)
	codec.Int(f, &e.End)
	codec.Int(f, &e.Bytes)
}

// writersQuery asks for the jobs with a task that is not retired, or still has an outbox for a topic.
type writersQuery struct {
	topic record.TopicID
	jobs  []job.ID
}

func (*writersQuery) Kind() shard.QueryKind     { return shard.QueryWriters }
func (q *writersQuery) Request(f *codec.Fields) { codec.Uint(f, &q.topic) }
func (q *writersQuery) Reply(f *codec.Fields)   { codec.List(f, &q.jobs, shard.AnyLength, codec.Uint) }

func (q *writersQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		tasks := s.Component(shard.KindTask).(*component).tasks
		for _, k := range tasks.Keys() {
			if p := tasks.Progress(k); !p.Retired || slices.ContainsFunc(p.Outboxes, func(o job.Outbox) bool { return o.Target.Topic == q.topic }) {
				q.jobs = append(q.jobs, k.Job)
			}
		}
		q.jobs = slices.Compact(q.jobs)
		return nil
	})
}
