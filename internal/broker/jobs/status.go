package jobs

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/job"
)

// TaskStatus is the committed state of a task and its hidden partitions.
type TaskStatus struct {
	// Progress is never nil. Its Epoch is 0 if the task has never run.
	*job.Progress
	// Node leads the task's home shard; 0 if no leader is known.
	Node record.NodeID
	// InboxExtents and OutboxExtents are in the order of Progress.Inboxes and Progress.Outboxes.
	InboxExtents, OutboxExtents []job.Extent
	ChangelogExtent             job.Extent
}

// Unread returns the number of records in the task's inboxes.
func (s *TaskStatus) Unread() (records int64) { return total(s.InboxExtents).records }

// Undelivered returns the number of records in the task's outboxes.
func (s *TaskStatus) Undelivered() (records int64) { return total(s.OutboxExtents).records }

// DiskBytes returns an upper bound of the bytes in the task's hidden partitions, on each replica.
func (s *TaskStatus) DiskBytes() int64 {
	return total(s.InboxExtents).bytes + total(s.OutboxExtents).bytes + s.ChangelogExtent.Bytes
}

func total(extents []job.Extent) (sum struct{ records, bytes int64 }) {
	for _, e := range extents {
		sum.records += int64(e.End - e.Start)
		sum.bytes += e.Bytes
	}
	return sum
}

// Status passes done the status of some tasks of a job, from their home shard. The caller passes
// the shard's read barrier first if the answer must be current. Errors are those of shard.Node.Query.
func (x *Jobs) Status(home record.ShardID, id job.ID, tasks []int32, done func([]TaskStatus, error)) {
	q := &statusQuery{job: id, tasks: tasks}
	x.node.Query(home, q, shard.Recent, func(err error) { done(q.found, err) })
}

// Lingers tells done whether a task of a job that is deleted in a snapshot can still write to a topic, from
// one home shard. It first makes the shard refuse claims from older snapshots, so the answer false is final.
// Errors are those of shard.Proposer and shard.Node.Query.
func (x *Jobs) Lingers(home record.ShardID, jobs *job.Snapshot, topic record.TopicID, done func(bool, error)) {
	fence := &job.Retire{Revision: jobs.Revision()} // no task has the zero key
	x.node.Proposer(home).Propose(shard.NoClient, shard.KindTask, fence.AppendTo(nil), func(_ any, err error) {
		if err != nil {
			done(false, err)
			return
		}
		q := &writersQuery{topic: topic}
		x.node.Query(home, q, shard.Recent, func(err error) { done(slices.ContainsFunc(q.jobs, jobs.Deleted), err) })
	})
}

func (c *component) status(k job.Key) TaskStatus {
	s := TaskStatus{Progress: c.tasks.Progress(k), Node: c.shard.Leader()}
	if s.Progress == nil {
		s.Progress = &job.Progress{Key: k}
	}
	for _, in := range s.Inboxes {
		s.InboxExtents = append(s.InboxExtents, extentOf(c.shard, in.Partition))
	}
	for _, o := range s.Outboxes {
		s.OutboxExtents = append(s.OutboxExtents, extentOf(c.shard, o.Partition))
	}
	if s.Changelog != 0 {
		s.ChangelogExtent = extentOf(c.shard, s.Changelog)
	}
	return s
}
