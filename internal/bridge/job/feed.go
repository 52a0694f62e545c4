package job

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
)

// A feed carries records from a task of one job to the only task of another job, which has the same home shard. It is the
// reader's inbox from itself. So no client can name it, its reader's commits trim it, and it is deleted with the reader's
// job. The writer appends to it in its own commits, however full it is.

// OpenFeed returns the task's feed, and creates it with the next commit if necessary. An inbox is created by its first
// record, so a feed may begin with records that have no value.
func (e *Env) OpenFeed() (*Input, error) {
	in := e.Inbox(e.Task)
	if in.partition != nil {
		return in, nil
	}
	return in, e.ToTask(e.Task).Add(&record.Record{Timestamp: int64(e.stepTime)})
}

// FeedOf returns the feed of a job, or 0 if this node's replica of its home shard does not have it yet. It does not block.
func FeedOf(b *broker.Broker, reader *Job) record.PartitionID {
	if p := b.Jobs.Published(reader.Tasks[0].Home, jobstate.Key{Job: reader.ID}); p != nil && len(p.Inboxes) > 0 {
		return p.Inboxes[0].Partition
	}
	return 0
}

// ToFeed returns the output to a feed in the task's home shard. Once the feed is deleted, its records are dropped.
func (e *Env) ToFeed(feed record.PartitionID) *Output {
	return e.output(jobstate.Target{Shard: e.runner.home, Partition: feed}, nil)
}
