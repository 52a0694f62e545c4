package job

import (
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	jobstate "github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// BlockedError ends a flush of a job that runs but cannot make progress. The job keeps its output,
// and continues when the obstacle is gone.
type BlockedError struct {
	Reason string
	// Full means that a queue is full. Otherwise a node or a shard cannot serve the job.
	Full bool
}

// Error returns the reason.
func (e *BlockedError) Error() string { return e.Reason }

// obstacle is something that a flush may be waiting for. It is equal at two checks only if no
// progress was made in between.
type obstacle struct {
	BlockedError
	// outbox and start name the oldest record that a sink has not taken, if that is the obstacle.
	outbox record.PartitionID
	start  record.Offset
	// task, epoch and sequence name the last commit of a task that has stalled, if that is the obstacle.
	task            int
	epoch, sequence uint64
}

// watch checks the job's status until the flush has ended, and ends it if an obstacle lasts too long.
// since has the monotonic time at which each obstacle of the last check was first seen.
func (f *flush) watch(since map[obstacle]time.Duration) {
	f.rt.opts.Clock.AfterFunc(obstacleInterval, func() {
		if f.ended.Load() || f.rt.closed.Load() {
			return
		}
		f.rt.Status(f.id, func(s *Status, err error) {
			now, current := f.rt.opts.Clock.Mono(), map[obstacle]time.Duration{}
			for _, o := range f.rt.obstacles(s, err) {
				first, seen := since[o]
				if !seen {
					first = now
				}
				current[o] = first
				if now-first >= blockedTimeout || o.Full && now-first >= fullQueueTimeout {
					f.end(&o.BlockedError)
					return
				}
			}
			f.watch(current)
		})
	})
}

// obstacles returns the obstacles of a job, given the result of Status.
func (rt *Runtime) obstacles(s *Status, err error) (all []obstacle) {
	add := func(format string, args ...any) {
		all = append(all, obstacle{BlockedError: BlockedError{Reason: fmt.Sprintf(format, args...)}})
	}
	if err != nil {
		add("the cluster's metadata is unavailable")
		return all
	}
	if suspension := rt.usageOf(s.Job).Suspension(); suspension != "" {
		add("%s", suspension)
	}
	for i := range s.Tasks {
		t, home := &s.Tasks[i], s.Job.Tasks[i].Home
		if t.Err != nil {
			add("shard %d is unavailable", home)
			continue
		}
		if alarm := rt.broker.Jobs.Alarm(); alarm != nil && t.Node == rt.broker.NodeID() {
			add("node %d takes no writes: %v", t.Node, alarm)
		}
		for k, box := range t.Outboxes {
			if extent := t.OutboxExtents[k]; extent.Start < extent.End && !box.Target.IsInbox() {
				all = append(all, obstacle{BlockedError: rt.blockedBy(box.Target), outbox: box.Partition, start: extent.Start})
			}
		}
	}
	return append(all, awaitedTasks(s, rt.broker.NodeID())...)
}

// awaitedTasks returns an obstacle for each task at another node than self whose next commit a flush or
// a sender waits for, and that does not wait for a target itself. A node does not know the alarms of the
// others, so it notices them only by the missing commits. A task that has never started cannot be asked to
// flush, so the flush waits for it too.
func awaitedTasks(s *Status, self record.NodeID) (all []obstacle) {
	hasRecordsWaiting := map[int]bool{}
	for i := range s.Tasks {
		for k, extent := range s.Tasks[i].OutboxExtents {
			if target := s.Tasks[i].Outboxes[k].Target; target.IsInbox() && extent.Start < extent.End {
				hasRecordsWaiting[int(target.Task)] = true
			}
		}
	}
	for i := range s.Tasks {
		t := &s.Tasks[i]
		if t.Err == nil && t.Node != self && t.Node != 0 && t.Undelivered() == 0 &&
			(t.Epoch == 0 || t.Flushed < t.FlushAsked || hasRecordsWaiting[i]) {
			reason := fmt.Sprintf("its task at node %d commits nothing: run polylog health at that node, which may be short of disk or memory", t.Node)
			all = append(all, obstacle{BlockedError: BlockedError{Reason: reason}, task: i, epoch: t.Epoch, sequence: t.Sequence})
		}
	}
	return all
}

// blockedBy returns the error for a sink that takes no records.
func (rt *Runtime) blockedBy(sink jobstate.Target) BlockedError {
	t, p := rt.broker.Jobs.Topic(sink.Topic), rt.broker.Jobs.Partition(sink.Partition)
	switch {
	case t == nil || p == nil:
		return BlockedError{Reason: "this node does not know its sink"}
	case limited(p) && rt.broker.Jobs.Alarm() == nil:
		return BlockedError{fmt.Sprintf("the queue %q is full: consume its messages, or raise its max length", t.Name), true}
	}
	return BlockedError{Reason: fmt.Sprintf("the sink %q takes no records: run polylog health", t.Name)}
}

// limited is Partition.Limited, also for a queue of which this node has no replica.
func limited(p *shard.Partition) bool {
	if s := p.Settings(); p.Replica() == nil && s != nil && s.Lease != "" {
		queue, err := lease.DecodeSettings([]byte(s.Lease))
		return err == nil && (queue.MaxLength >= 0 || queue.MaxBytes >= 0)
	}
	return p.Limited()
}
