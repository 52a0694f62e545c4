package jobs

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// component holds the tasks of one shard. Only the shard's loop uses it, except for published and changes.
type component struct {
	jobs  *Jobs
	shard *shard.Shard
	tasks *job.Tasks
	logs  logs
	// published maps a job.Key to its *job.Progress; see Jobs.Published.
	published sync.Map
	// changes counts the calls of LocalityChanged.
	changes atomic.Uint64
}

// Kinds implements shard.Component.
func (c *component) Kinds() []shard.Kind { return []shard.Kind{shard.KindTask} }

// Apply implements shard.Component.
func (c *component) Apply(e *replica.Entry, _ shard.Kind, payload []byte, end int, local *shard.Command) error {
	cmd, err := job.DecodeTaskCommand(payload)
	if err != nil {
		return fmt.Errorf("%w: %w", shard.ErrBody, err)
	}
	c.logs = logs{shard: c.shard, now: e.Now, commandAt: e.Base + end - len(payload)}
	result, err := c.tasks.Apply(cmd, &c.logs)
	if local != nil {
		local.Result, local.Err = result, err
	}
	if changed := c.tasks.TakeChanged(); len(changed) > 0 {
		// The entry's records become readable only after Apply.
		c.shard.Post(func() { c.publish(changed) })
	}
	return c.logs.err
}

// publish makes the progress of tasks readable from any goroutine, and tells the watcher.
func (c *component) publish(keys []job.Key) {
	for _, k := range keys {
		if p := c.tasks.Progress(k); p != nil {
			c.published.Store(k, p)
		} else {
			c.published.Delete(k)
		}
		if w := atomicptr.Load(&c.jobs.watcher); w != nil {
			(*w).TaskChanged(c.shard.ID(), k)
		}
	}
}

// publishedKeys returns the published tasks in ascending order. Any goroutine may call it.
func (c *component) publishedKeys() (keys []job.Key) {
	for k := range c.published.Range {
		keys = append(keys, k.(job.Key))
	}
	slices.SortFunc(keys, job.Key.Compare)
	return keys
}

// Appends implements shard.GatedComponent.
func (c *component) Appends(payload []byte) (a shard.ComponentAppend, ok bool) {
	cmd, _ := job.DecodeTaskCommand(payload) // Apply reports a malformed command
	d, ok := cmd.(*job.Deliver)
	if !ok || d.From < c.tasks.Expected(d) {
		return a, false
	}
	a = shard.ComponentAppend{Target: d.Target.Partition, Records: d.Batches.Records, BodyBytes: d.BodyBytes}
	if a.BodyBytes < 0 {
		a.BodyBytes = int64(len(d.Batches.Data))
	}
	a.Full = errors.Is(c.tasks.Accepts(d.Sender, d.Target, &logs{shard: c.shard}), job.ErrInboxFull)
	return a, true
}

// Claimed implements shard.Claims.
func (c *component) Claimed(k job.Key, epoch uint64) bool {
	p := c.tasks.Progress(k)
	return p != nil && !p.Retired && p.Epoch == epoch
}

// Forget implements shard.Forgetter.
func (c *component) Forget(p record.PartitionID) { c.tasks.Forget(p) }

// Tick implements shard.Component. Nothing expires.
func (*component) Tick(*replica.Entry) {}

// RewindTime implements shard.Component. Tasks have no timers.
func (*component) RewindTime(*replica.Entry) {}

// NextDeadline implements shard.Component.
func (*component) NextDeadline() (record.LogTime, bool) { return 0, false }

// LeaderChanged implements shard.Component.
func (c *component) LeaderChanged(bool, record.NodeID, record.Term) {
	if w := atomicptr.Load(&c.jobs.watcher); w != nil {
		(*w).LeaderChanged(c.shard.ID())
	}
}

// LocalityChanged implements shard.LocalityWatcher.
func (c *component) LocalityChanged() {
	c.changes.Add(1)
	if w := atomicptr.Load(&c.jobs.watcher); w != nil {
		(*w).ReplicaChanged(c.shard.ID())
	}
}

// Reset implements shard.Component.
func (c *component) Reset() { c.tasks = job.NewTasks(c.shard.ID()) }

// Sections implements shard.Component.
func (c *component) Sections(add func(shard.Kind, shard.Section)) {
	add(shard.KindTask, section{c.tasks, c})
}

// section publishes the tasks after a restore.
type section struct {
	*job.Tasks
	c *component
}

// Restored implements shard.Section.
func (s section) Restored() error {
	switch keys := append(s.c.publishedKeys(), s.Keys()...); {
	case len(keys) == 0:
	case s.c.shard.Group() == nil: // the node is opening, and nothing reads yet
		s.c.publish(keys)
	default:
		s.c.shard.Post(func() { s.c.publish(keys) })
	}
	return s.Tasks.Restored()
}

// logs implements job.Logs for the command that is being applied.
type logs struct {
	shard *shard.Shard
	now   record.LogTime
	// commandAt is the position of the command in the stored entry.
	commandAt int
	err       error
}

// Create implements job.Logs. Nothing in a hidden partition expires by time: its records carry
// event times, which may be old.
func (l *logs) Create(id record.PartitionID, compacted bool) {
	s := &topic.Settings{
		RetentionMs: -1, RetentionBytes: -1, SegmentBytes: boxSegmentBytes, SegmentMs: math.MaxInt64,
		MaxMessageBytes: math.MaxInt32, TimestampBeforeMs: math.MaxInt64, TimestampAfterMs: math.MaxInt64,
		MinInsyncReplicas: 1, MaxCompactionLagMs: math.MaxInt64,
	}
	if compacted {
		s.Compact, s.SegmentBytes, s.SegmentMs = true, changelogSegmentBytes, changelogSegmentAge.Milliseconds()
		s.DeleteRetentionMs, s.MinCleanableDirtyPermille = TombstoneAge.Milliseconds(), 500
	}
	l.shard.CreateHidden(id, s)
}

// Drop implements job.Logs.
func (l *logs) Drop(id record.PartitionID) { l.shard.DropHidden(id) }

// Accepts implements job.Logs.
func (l *logs) Accepts(id record.PartitionID) error {
	err := l.shard.Appendable(id)
	if errors.Is(err, topic.ErrUnknownPartition) {
		return job.ErrNotReady
	}
	return err
}

// Append implements job.Logs.
func (l *logs) Append(id record.PartitionID, b job.Batches, bodyBytes int64) {
	if len(b.Data) > 0 && l.err == nil {
		l.err = l.shard.AppendBatches(id, b.Data, uint32(l.commandAt+b.At), bodyBytes)
	}
}

// Trim implements job.Logs.
func (l *logs) Trim(id record.PartitionID, below record.Offset) {
	l.shard.Trim(l.now, l.shard.Partition(id), below)
}

// Recovered implements job.Logs.
func (l *logs) Recovered() bool { return l.shard.Recoveries() > 0 }

// Extent implements job.Logs.
func (l *logs) Extent(id record.PartitionID) job.Extent { return extentOf(l.shard, id) }

// extentOf returns the extent of an existing partition. It is called on the shard's loop.
func extentOf(s *shard.Shard, id record.PartitionID) job.Extent {
	st := s.Partition(id).LastReplica().State()
	return job.Extent{Start: st.LogStart(), End: st.HighWatermark(), Bytes: st.Bytes()}
}
