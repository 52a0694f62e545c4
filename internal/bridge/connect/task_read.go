package connect

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// reader is the part of a task's steps that serves a sink.
type reader struct {
	// inputs is in the order of the first elements of position.inputs. It does not change after Open.
	inputs []*input
	// opened is the position at Open. The connector's goroutine takes it over.
	opened []inputPosition
	// unordered and orders are those of plugin.Class.
	unordered, orders bool
	// first is the input that the next read begins with.
	first int
	// uncopied holds the durable offsets, and copied those that the group got at the monotonic time copiedAt.
	uncopied, copied []int64
	copiedAt         time.Duration
	copyFailed       atomic.Bool
}

// input is a partition that a sink's task reads.
type input struct {
	// Partition has no Offset or State.
	plugin.Partition
	key partitionKey
	// isStream is set for a Redis or AMQP stream.
	isStream bool
	gate     gate
	// foreign is nil for a partition of the task's shard. recoveries is the result of its Recoveries at Open.
	foreign    *shard.Partition
	recoveries uint32
	// The remaining fields belong to the steps. lost is the value of log.Lost that was last reported, and gated says
	// that the gate has held back the latest read.
	log   *job.Input
	lost  int64
	gated bool
}

// poll is a sink's request for records.
type poll struct {
	// next has the offset at which each input is read, and paused says which are left alone. behind says which
	// had records from next on at the latest step.
	next           []int64
	paused, behind []bool
	// starts has the log start offsets at that step.
	starts []int64
	// limit is the number of records that are wanted, and 0 while there is no request.
	limit int
	// tried is set once a step has seen the request, and moved if it has changed next.
	tried, moved bool
	records      []plugin.SinkRecord
}

// ownInputs returns the sink's partitions that the task reads.
func (t *task) ownInputs() []inputPartition {
	own := t.job.Tasks[t.id.Task]
	return slices.DeleteFunc(t.service.inputsOf(t.job.Tenant, t.spec), func(p inputPartition) bool { return !p.isReadBy(own) })
}

// isOpenAs reports whether an input still describes a partition.
func (t *task) isOpenAs(p inputPartition, in *input) bool {
	return keyOf(p) == in.key && (!t.orders || len(p.topic.Partitions) == int(in.Count))
}

func (t *task) openInputs() error {
	p, latest := t.position, strings.EqualFold(strings.TrimSpace(t.spec.Config[offsetResetName]), "latest")
	if class := t.service.Class(t.spec.Config[className]); class != nil {
		t.unordered, t.orders = class.Unordered, class.Orders
	}
	own := t.ownInputs()
	if err := t.openLogs(own); err != nil {
		return err
	}
	var positions []inputPosition
	for i, partition := range own {
		in := t.inputs[i]
		at, log := p.find(in.key, t.spec), in.log
		if at.offset < 0 && latest && !t.isNew(partition) {
			at.offset = int64(log.End())
			if end, recovered := t.recoveredEnd(in); recovered { // the position may be among the lost entries
				at.offset = min(at.offset, end)
			}
		} else if at.offset < 0 {
			at.offset = int64(log.Start())
		}
		positions, t.shared.poll.next = append(positions, at), append(t.shared.poll.next, at.offset)
		at.rejected = slices.Clone(at.rejected)
		t.opened = append(t.opened, at)
	}
	former := slices.DeleteFunc(p.inputs, func(old inputPosition) bool {
		return slices.ContainsFunc(t.inputs, func(in *input) bool { return in.key == old.partitionKey })
	})
	p.inputs = append(positions, former...)
	t.shared.poll.paused, t.shared.poll.behind = make([]bool, len(own)), make([]bool, len(own))
	t.shared.poll.starts = make([]int64, len(own))
	return nil
}

// openLogs sets t.inputs.
func (t *task) openLogs(own []inputPartition) error {
	for _, partition := range own {
		topic, key := partition.topic, keyOf(partition)
		if err := t.authorize(access.Consume, topic.Name); err != nil {
			return err
		}
		log, err := t.env.Read(key.Topic, int(key.Number))
		if err != nil {
			return cmp.Or(reopenIfGone(t.service.broker.Jobs.Topic(key.Topic)), err)
		}
		in := &input{Partition: partition.describe(), key: key, log: log, isStream: topic.Definition != nil}
		in.Chosen = t.spec.isChosen(key)
		if partition.Shard() != partition.reader {
			in.foreign, in.recoveries = partition.Partition, partition.Recoveries()
		}
		t.inputs = append(t.inputs, in)
	}
	if !t.env.KnowsBounds() {
		return job.ErrNotYet
	}
	return nil
}

// isNew reports whether a partition without an offset has begun while the connector was meant to read it. Its
// task starts later than that, so starting at the end would lose records.
func (t *task) isNew(p inputPartition) bool {
	if p.topic.Created >= max(int64(t.job.Created), t.spec.Changed) {
		return true
	}
	reset := t.spec.Cleared > 0 || slices.ContainsFunc(t.spec.Starts, func(s start) bool { return s.partitionKey == keyOf(p) })
	since := int64(t.job.Created)
	if reset { // by a user, who wants the end as of then
		since = t.spec.Changed
	}
	for _, s := range p.topic.Lineage().KinesisShards {
		if s.Partition == p.Number() {
			return len(s.Parents) > 0 && int64(s.Opened) >= since
		}
	}
	return false
}

// reopenIfGone returns job.ErrReopen if a topic that was just listed is nil now.
func reopenIfGone(t *shard.Topic) error {
	if t == nil {
		return job.ErrReopen
	}
	return nil
}

// rejectedLimit returns the number of rejected offsets that the task remembers for each input.
func (t *task) rejectedLimit() int { return max(maxRejected/len(t.inputs), 1) }

// serveInputs reads for a waiting Poll, and reports whether records wait that it has not read.
func (t *task) serveInputs(budget job.Budget) (unread bool, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.serveProbe(&t.shared.probe); err != nil {
		return false, err
	}
	p := &t.shared.poll
	if p.limit > 0 && !p.moved {
		if t.shared.pending.size() < pendingBytes {
			size, err := t.fill(p, max(t.memory.offer(pollCopies*pollBytes)/pollCopies, leastPollBytes), budget)
			t.memory.keep(pollCopies * size)
			if err != nil {
				return false, err
			}
		}
		if p.moved {
			t.position.waiting, t.first = 0, t.first+1
		}
		p.tried = true
		t.notify()
	}
	for i, in := range t.inputs {
		waits := p.next[i] < int64(in.log.End())
		unread, p.behind[i] = unread || waits, waits && !in.gated
		p.starts[i] = int64(in.log.Start())
	}
	return unread, nil
}

// fill copies records from the inputs in turn, until they have at least room bytes, or the request or the step
// has reached a limit. It returns their size.
func (t *task) fill(p *poll, room int, budget job.Budget) (size int, _ error) {
	if err := t.checkOffsets(p); err != nil {
		return 0, err
	}
	for n := range t.inputs {
		i := (t.first + n) % len(t.inputs)
		in := t.inputs[i]
		if p.next[i] != int64(in.log.Next()) {
			in.log.SeekTo(record.Offset(p.next[i]))
		}
		for !p.paused[i] {
			records, err := in.log.Peek(p.limit - len(p.records))
			if err != nil && !errors.Is(err, job.ErrNotYet) {
				return size, err
			}
			taken := 0
			if len(records) > 0 {
				for end := t.readableEnd(in, records[0].Offset); taken < len(records) && records[taken].Offset < end && size < room; taken++ {
					r := &records[taken]
					p.records, size = append(p.records, plugin.SinkRecord{Input: i, Raw: r.Clone(), EntryID: in.log.EntryID(r.Offset)}), size+r.MaxSize()
				}
				in.gated = taken == 0
			}
			in.log.Advance(taken)
			t.noteLoss(in)
			if next := int64(in.log.Next()); next != p.next[i] {
				p.next[i], p.moved = next, true
			}
			if len(p.records) == p.limit || size >= room || p.moved && budget.Spent() {
				return size, nil
			}
			if taken == 0 {
				break
			}
		}
	}
	return size, nil
}

// noteLoss reports the offsets that retention has removed before they were read.
func (t *task) noteLoss(in *input) {
	if lost := in.log.Lost() - in.lost; lost > 0 {
		in.lost += lost
		t.position.loss = fmt.Sprintf("%d offsets of partition %d of %q were deleted before they were read: "+
			"raise the topic's retention, and restart the connector to clear this", lost, in.Number, in.Topic)
		t.service.opts.Logger.Warn("records were deleted before a connector read them",
			"connector", t.job.Name, "topic", in.Topic, "partition", in.Number, "offsets", lost)
	}
}

// copyToGroup copies the durable offsets to the connector's group when that is due.
func (t *task) copyToGroup() {
	if t.uncopied == nil {
		return
	}
	interval := groupInterval
	if slices.Equal(t.uncopied, t.copied) && !t.copyFailed.Load() {
		interval = groupRefresh
	}
	if wait := t.copiedAt + interval - t.env.Mono(); t.copied != nil && wait > 0 {
		t.env.WakeAfter(min(wait, heartbeatInterval))
		return
	}
	t.copied, t.copiedAt = t.uncopied, t.env.Mono()
	var topics []group.CommitTopic
	for i, in := range t.inputs {
		topics = addOffset(topics, in.key, in.Topic, t.copied[i])
	}
	t.service.commitToGroup(t.job, topics, func(err error) { t.copyFailed.Store(err != nil) })
}
