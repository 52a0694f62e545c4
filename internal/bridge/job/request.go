package job

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/jobs"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// Request is a question for one Raft group: CurrentDefinitions, EndOffsets, TaskStatuses, StartFlush
// or LingeringOutput.
type Request interface {
	shard() record.ShardID
}

// CurrentDefinitions is answered once this node has applied every acknowledged change of topics,
// jobs, users and schemas.
type CurrentDefinitions struct{}

// EndOffsets asks for Answer.Ends of partitions, most of which should be in Shard. It fails with ErrNotYet
// if one is unknown, which may mean that it was deleted.
type EndOffsets struct {
	Shard record.ShardID
	// Partitions are named as in a task's definition. Start is ignored.
	Partitions []jobstate.Source
}

// TaskStatuses asks for Answer.Tasks of some tasks of a job that are all at home in one shard.
type TaskStatuses struct {
	Shard record.ShardID
	Job   ID
	Tasks []int32
}

// StartFlush asks the tasks to flush, and is then answered like TaskStatuses.
type StartFlush TaskStatuses

// LingeringOutput asks for Answer.Lingers: whether a task at home in a shard can still write to a topic,
// although the asking node knows that its job is deleted. The answer false is final for those jobs.
type LingeringOutput struct {
	Shard record.ShardID
	Topic record.TopicID
}

func (r LingeringOutput) shard() record.ShardID  { return r.Shard }
func (CurrentDefinitions) shard() record.ShardID { return record.MetadataShard }
func (r EndOffsets) shard() record.ShardID       { return r.Shard }
func (r TaskStatuses) shard() record.ShardID     { return r.Shard }
func (r StartFlush) shard() record.ShardID       { return r.Shard }

// Answer is the answer to a Request. Its lists are in the order of the request's.
type Answer struct {
	Ends    []Ends
	Tasks   []jobs.TaskStatus
	Lingers bool
}

// Ends are the bounds of a partition.
type Ends struct {
	LogStart, LastStable, HighWatermark record.Offset
}

// Asker answers requests.
type Asker interface {
	// Ask calls done once, on any goroutine and possibly before it returns; done must not block.
	// An answer reflects everything that was committed before the call. An error says nothing
	// about the shard, and the request may be repeated.
	Ask(request Request, done func(Answer, error))
}

// Ask implements Asker with Options.Asker.
func (rt *Runtime) Ask(request Request, done func(Answer, error)) { rt.opts.Asker.Ask(request, done) }

// LocalAsker returns an Asker that answers through this node's broker, after the shard's read barrier.
func LocalAsker(b *broker.Broker) Asker { return localAsker{b} }

type localAsker struct{ b *broker.Broker }

// Ask implements Asker.
func (l localAsker) Ask(request Request, done func(Answer, error)) {
	answer := func(err error) {
		if err != nil {
			done(Answer{}, err)
			return
		}
		switch r := request.(type) {
		case EndOffsets:
			l.ends(r, done)
		case TaskStatuses:
			l.statuses(r, done)
		case StartFlush:
			l.statuses(TaskStatuses(r), done)
		default:
			done(Answer{}, nil)
		}
	}
	switch r := request.(type) {
	case StartFlush:
		l.b.Jobs.Flush(r.Shard, &jobstate.Flush{Job: r.Job, Tasks: r.Tasks}, answer)
	case LingeringOutput:
		l.b.Jobs.Lingers(r.Shard, l.b.Metadata.Jobs().Jobs, r.Topic, func(lingers bool, err error) { done(Answer{Lingers: lingers}, err) })
	default:
		l.b.ReadBarrier(request.shard(), answer)
	}
}

func (l localAsker) statuses(r TaskStatuses, done func(Answer, error)) {
	l.b.Jobs.Status(r.Shard, r.Job, r.Tasks, func(tasks []jobs.TaskStatus, err error) { done(Answer{Tasks: tasks}, err) })
}

func (l localAsker) ends(r EndOffsets, done func(Answer, error)) {
	parts, freshness := make([]*shard.Partition, len(r.Partitions)), shard.Recent
	for i, at := range r.Partitions {
		t := l.b.Jobs.Topic(at.Topic)
		if t == nil || at.Partition < 0 || int(at.Partition) >= len(t.Partitions) || t.Partitions[at.Partition].Settings() == nil {
			done(Answer{}, fmt.Errorf("%w: partition %d of the topic with id %d", ErrNotYet, at.Partition, at.Topic))
			return
		}
		parts[i] = t.Partitions[at.Partition]
		if parts[i].Shard() != r.Shard {
			freshness = shard.Fresh // only r.Shard's read barrier was passed
		}
	}
	l.b.Views(parts, freshness, func(views []shard.View, err error) {
		ends := make([]Ends, len(views))
		for i := range views {
			ends[i] = Ends{views[i].Start, views[i].Stable, views[i].High}
		}
		done(Answer{Ends: ends}, err)
	})
}
