package job

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Logs is the partitions of a shard, as the commands of Tasks change them. Each change is a part
// of the log entry that is being applied, and is visible to the next call.
type Logs interface {
	// Create creates a hidden partition, and Drop deletes it.
	Create(id record.PartitionID, compacted bool)
	Drop(id record.PartitionID)
	// Accepts returns nil if a record can be appended to the partition of a topic, ErrNotReady
	// if the shard does not have the partition, and otherwise why it takes no more records.
	Accepts(id record.PartitionID) error
	// Append appends batches to an existing partition. bodyBytes is as in Deliver.
	Append(id record.PartitionID, b Batches, bodyBytes int64)
	// Trim removes the records below an offset. It ignores an offset outside the partition.
	Trim(id record.PartitionID, below record.Offset)
	// Extent returns the extent of a hidden partition.
	Extent(id record.PartitionID) Extent
	// Recovered reports whether the shard has ever gone back in time, and so may have lost receipts.
	Recovered() bool
}

// Extent says that a partition holds the offsets [Start, End) in about Bytes bytes. Bytes falls
// by whole segments, is 0 for an empty partition, and does not reflect compaction.
type Extent struct {
	Start, End record.Offset
	Bytes      int64
}

// Result is the result of a TaskCommand.
type Result struct {
	// Progress is the task after a Claim.
	Progress *Progress
	// Next is the offset that the target of a Deliver expects next.
	Next record.Offset
}

// Tasks holds the progress of one data shard's tasks, and the receipts of its partitions. It
// belongs to the shard's loop.
type Tasks struct {
	shard record.ShardID
	// revision is the highest revision of the catalog that a Claim or Retire has named.
	revision uint64
	// created counts the hidden partitions that were ever created.
	created uint64
	tasks   map[Key]*Progress
	// receipts maps a target partition and an outbox to the offset that the target expects next.
	receipts map[record.PartitionID]map[record.PartitionID]record.Offset
	changed  []Key
	pages    *page.Set[taskPage]
}

// NewTasks returns the state of a shard without tasks. The pages of a checkpoint may follow.
func NewTasks(shard record.ShardID) *Tasks {
	s := &Tasks{shard: shard, tasks: map[Key]*Progress{}, receipts: map[record.PartitionID]map[record.PartitionID]record.Offset{}}
	s.pages = page.New(s.encodePage)
	return s
}

// Progress returns the progress of a task, or nil if the shard has none.
func (s *Tasks) Progress(k Key) *Progress { return s.tasks[k] }

// Keys returns the shard's tasks in ascending order.
func (s *Tasks) Keys() []Key { return slices.SortedFunc(maps.Keys(s.tasks), Key.Compare) }

// TakeChanged returns the tasks that have changed since the last call in more than their
// Sequence and Checkpoint. A key may be repeated.
func (s *Tasks) TakeChanged() []Key {
	changed := s.changed
	s.changed = nil
	return changed
}

// Apply carries out a command. After an error nothing has changed.
func (s *Tasks) Apply(cmd TaskCommand, logs Logs) (result Result, err error) {
	switch cmd := cmd.(type) {
	case *Claim:
		result.Progress, err = s.claim(cmd, logs)
	case *Commit:
		err = s.commit(cmd, logs)
	case *Deliver:
		result.Next, err = s.deliver(cmd, logs)
	case *Trim:
		s.trim(cmd, logs)
	case *Flush:
		err = s.flush(cmd)
	case *Retire:
		s.retire(cmd, logs)
	}
	return result, err
}

// edit replaces a task's progress with a copy, which the caller may change until Apply returns.
// The copy shares its slices with the original.
func (s *Tasks) edit(k Key) *Progress {
	page.Touch(s.pages, taskPage{kind: pageTask, task: k})
	p := &Progress{Key: k}
	if old := s.tasks[k]; old != nil {
		*p = *old
	}
	s.tasks[k] = p
	return p
}

// change is edit for a change that TakeChanged reports.
func (s *Tasks) change(k Key) *Progress {
	s.changed = append(s.changed, k)
	return s.edit(k)
}

func (s *Tasks) raiseRevision(revision uint64) {
	page.Touch(s.pages, taskPage{kind: pageShard})
	s.revision = max(s.revision, revision)
}

func (s *Tasks) createPartition(compacted bool, logs Logs) record.PartitionID {
	page.Touch(s.pages, taskPage{kind: pageShard})
	s.created++
	id := record.HiddenPartition(s.shard, s.created)
	logs.Create(id, compacted)
	return id
}

func (s *Tasks) claim(c *Claim, logs Logs) (*Progress, error) {
	if old := s.tasks[c.Key]; c.Revision < s.revision || old != nil && old.Retired {
		return nil, fmt.Errorf("%w: the claim is for revision %d, and the shard has seen %d", ErrStale, c.Revision, s.revision)
	}
	s.raiseRevision(c.Revision)
	p := s.change(c.Key)
	p.Epoch, p.Sequence, p.InboxBytes = p.Epoch+1, 0, c.InboxBytes
	if c.Changelog && p.Changelog == 0 {
		p.Changelog = s.createPartition(true, logs)
	}
	return p, nil
}

// commit cannot fail after its first check: output that a target cannot take goes to the outbox.
func (s *Tasks) commit(c *Commit, logs Logs) error {
	p := s.tasks[c.Key]
	if p == nil || p.Retired || (c.Epoch != p.Epoch || c.Sequence != p.Sequence+1) && !fault.On(fault.IgnoreEpoch) {
		return fmt.Errorf("%w: commit %d of epoch %d is not the next one of task %s", ErrFenced, c.Sequence, c.Epoch, c.Key)
	}
	position, fits := c.Kept.restore(c.Position, p.Position)
	if !fits {
		return fmt.Errorf("%w: commit %d of epoch %d does not follow the position of task %s", ErrFenced, c.Sequence, c.Epoch, c.Key)
	}
	p = s.edit(c.Key)
	p.Sequence, p.Checkpoint = c.Sequence, c.Checkpoint
	p.Position = position
	for _, in := range c.Consumed {
		if i, ok := p.findInbox(in.Sender); ok {
			logs.Trim(p.Inboxes[i].Partition, in.Offset)
		}
	}
	if p.Changelog != 0 && (!fault.On(fault.HalfCommit) || c.Sequence%8 != 0) {
		logs.Append(p.Changelog, c.Changelog, -1)
		logs.Trim(p.Changelog, c.ChangelogStart)
	}
	for i := range c.Outputs {
		logs.Append(s.destination(c.Key, &c.Outputs[i], logs), c.Outputs[i].Batches, -1)
	}
	return nil
}

// destination returns the partition that takes a commit's output: its target or its outbox.
func (s *Tasks) destination(sender Key, o *Output, logs Logs) record.PartitionID {
	p := s.tasks[sender]
	i, exists := p.findOutbox(o.Target)
	waiting := exists && logs.Extent(p.Outboxes[i].Partition).Bytes > 0
	if o.Direct && o.Target.Shard == s.shard && !waiting && s.Accepts(sender, o.Target, logs) == nil {
		return s.open(sender, o.Target, logs)
	}
	if !exists {
		p = s.change(sender)
		p.Outboxes = slices.Insert(slices.Clone(p.Outboxes), i, Outbox{o.Target, s.createPartition(false, logs)})
	}
	return p.Outboxes[i].Partition
}

// Accepts returns why a target in this shard cannot take records from a sender now, or nil.
func (s *Tasks) Accepts(sender Key, t Target, logs Logs) error {
	if !t.IsInbox() {
		return logs.Accepts(t.Partition)
	}
	receiver := s.tasks[Key{sender.Job, t.Task}]
	if receiver == nil || receiver.Retired {
		return ErrNotReady
	}
	if id := s.find(sender, t); id != 0 && logs.Extent(id).Bytes >= max(receiver.InboxBytes, 1) {
		return ErrInboxFull
	}
	return nil
}

// find returns the partition of a target in this shard, and 0 for an inbox that does not exist.
func (s *Tasks) find(sender Key, t Target) record.PartitionID {
	if receiver := s.tasks[Key{sender.Job, t.Task}]; t.IsInbox() && receiver != nil {
		if i, ok := receiver.findInbox(sender.Task); ok {
			return receiver.Inboxes[i].Partition
		}
	}
	return t.Partition
}

// open is find for a target that accepts records. It creates a missing inbox.
func (s *Tasks) open(sender Key, t Target, logs Logs) record.PartitionID {
	if id := s.find(sender, t); id != 0 {
		return id
	}
	receiver, id := s.change(Key{sender.Job, t.Task}), s.createPartition(false, logs)
	i, _ := receiver.findInbox(sender.Task)
	receiver.Inboxes = slices.Insert(slices.Clone(receiver.Inboxes), i, Inbox{sender.Task, id})
	return id
}

// outboxNumberBits is the part of a hidden partition's number that counts partitions.
const outboxNumberBits = 32

// OutboxName returns the Deliver.Outbox for an outbox whose shard has been recovered the given number
// of times. Such a shard uses offsets and partition ids again, so it needs new receipts.
func OutboxName(id record.PartitionID, recoveries uint32) record.PartitionID {
	if recoveries == 0 {
		return id
	}
	return id | record.PartitionID((recoveries-1)%math.MaxUint8+1)<<outboxNumberBits
}

// Expected returns the offset of the delivery's outbox that its target expects next.
func (s *Tasks) Expected(c *Deliver) record.Offset {
	return s.receipts[s.find(c.Sender, c.Target)][c.Outbox]
}

func (s *Tasks) deliver(c *Deliver, logs Logs) (record.Offset, error) {
	next := s.Expected(c)
	if c.From < next && !fault.On(fault.AcceptRepeat) {
		return next, nil
	}
	// A sender skips only records that the target has confirmed. Without a recovery, the gap is a bug.
	_, number := c.Outbox.HiddenParts()
	gap := c.From > next && !logs.Recovered() && number>>outboxNumberBits == 0
	if err := s.Accepts(c.Sender, c.Target, logs); err != nil || gap {
		return next, err
	}
	id := s.open(c.Sender, c.Target, logs)
	logs.Append(id, c.Batches, c.BodyBytes)
	next = c.From + record.Offset(c.Batches.Records)
	page.Touch(s.pages, taskPage{kind: pageReceipt, target: id, outbox: c.Outbox})
	s.setReceipt(id, c.Outbox, next)
	return next, nil
}

func (s *Tasks) setReceipt(target, outbox record.PartitionID, next record.Offset) {
	if s.receipts[target] == nil {
		s.receipts[target] = map[record.PartitionID]record.Offset{}
	}
	s.receipts[target][outbox] = next
}

// Forget deletes the receipts of a deleted partition. Until then receipts are kept, also after
// their jobs are gone, because a repeated delivery may still be under way.
func (s *Tasks) Forget(target record.PartitionID) {
	for _, outbox := range slices.Sorted(maps.Keys(s.receipts[target])) {
		page.Touch(s.pages, taskPage{kind: pageReceipt, target: target, outbox: outbox})
	}
	delete(s.receipts, target)
}

func (s *Tasks) trim(c *Trim, logs Logs) {
	p := s.tasks[c.Key]
	if p == nil {
		return
	}
	for _, o := range c.Confirmed {
		if i, ok := p.findOutbox(o.Target); ok {
			logs.Trim(p.Outboxes[i].Partition, o.Offset)
		}
	}
	if p.Retired {
		s.dropOutboxes(s.change(c.Key), logs)
	}
}

func (s *Tasks) flush(c *Flush) error {
	for _, task := range c.Tasks {
		if s.tasks[Key{c.Job, task}] == nil {
			return fmt.Errorf("%w: task %s has not started", ErrNotReady, Key{c.Job, task})
		}
	}
	for _, task := range c.Tasks {
		s.change(Key{c.Job, task}).FlushAsked++
	}
	return nil
}

func (s *Tasks) retire(c *Retire, logs Logs) {
	s.raiseRevision(c.Revision)
	if s.tasks[c.Key] == nil {
		return
	}
	p := s.change(c.Key)
	if p.Changelog != 0 {
		logs.Drop(p.Changelog)
	}
	for _, in := range p.Inboxes {
		logs.Drop(in.Partition)
	}
	p.Retired, p.Changelog, p.Inboxes = true, 0, nil
	s.dropOutboxes(p, logs)
}

// dropOutboxes deletes the outboxes of a retired task that hold nothing for a sink, and the task
// with its last outbox. p must come from s.change.
func (s *Tasks) dropOutboxes(p *Progress, logs Logs) {
	var kept []Outbox
	for _, o := range p.Outboxes {
		if o.Target.IsInbox() || logs.Extent(o.Partition).Bytes == 0 {
			logs.Drop(o.Partition)
		} else {
			kept = append(kept, o)
		}
	}
	p.Outboxes = kept
	if len(kept) == 0 {
		delete(s.tasks, p.Key)
	}
}
