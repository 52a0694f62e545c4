package job

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Key identifies a task.
type Key struct {
	Job  ID
	Task int32
}

// Compare orders keys by job and task number.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Job, o.Job), cmp.Compare(k.Task, o.Task))
}

// String returns "job/task".
func (k Key) String() string { return fmt.Sprintf("%d/%d", k.Job, k.Task) }

// Target is where a task's output goes: a partition of a topic, queue or stream, or the inbox of
// another task of the same job.
type Target struct {
	Shard record.ShardID
	// Topic and Partition are 0 for an inbox.
	Topic     record.TopicID
	Partition record.PartitionID
	// Task is the receiving task if the target is an inbox, and 0 otherwise.
	Task int32
}

// IsInbox reports whether the target is the inbox of a task.
func (t Target) IsInbox() bool { return t.Partition == 0 }

// Compare orders inboxes by task, and after them partitions by id.
func (t Target) Compare(o Target) int {
	return cmp.Or(cmp.Compare(t.Partition, o.Partition), cmp.Compare(t.Task, o.Task))
}

// Checkpoint is the part of a commit that replaces that of the commit before.
type Checkpoint struct {
	// Offsets holds the next offset to read for each of Task.Sources. It is empty before the
	// first commit.
	Offsets []record.Offset
	// Position is the rest of the task's position, in the encoding of its kind.
	Position []byte
	// Counters are totals whose meaning the kind defines.
	Counters []int64
	// Lost is the total number of offsets that retention removed from the sources before the
	// task read them.
	Lost int64
	// LastError describes the latest problem that did not stop the task.
	LastError string
	// Flushed is the latest value of Progress.FlushAsked that the task has completed.
	Flushed uint64
}

// Progress is what a task's home shard knows about the task. It is immutable.
type Progress struct {
	Key Key
	// Epoch counts the claims, and Sequence the commits since the last claim.
	Epoch, Sequence uint64
	Checkpoint
	// FlushAsked counts the requests to flush.
	FlushAsked uint64
	// InboxBytes is the size from which an inbox of this task refuses deliveries.
	InboxBytes int64
	// Retired is set once the job is deleted. Only the outboxes that still hold records for
	// sinks are left, and the task is forgotten when they are empty.
	Retired bool
	// Changelog is 0 if the task has none.
	Changelog record.PartitionID
	// Inboxes is sorted by sender, and Outboxes by target. Both are created on first use.
	Inboxes  []Inbox
	Outboxes []Outbox
}

// Inbox is the hidden partition that holds the unconsumed records from one sending task.
type Inbox struct {
	Sender    int32
	Partition record.PartitionID
}

// Outbox is the hidden partition that holds the records that one target has not confirmed.
type Outbox struct {
	Target    Target
	Partition record.PartitionID
}

func (p *Progress) findInbox(sender int32) (int, bool) {
	return slices.BinarySearchFunc(p.Inboxes, sender, func(in Inbox, s int32) int { return cmp.Compare(in.Sender, s) })
}

func (p *Progress) findOutbox(t Target) (int, bool) {
	return slices.BinarySearchFunc(p.Outboxes, t, func(o Outbox, t Target) int { return o.Target.Compare(t) })
}
