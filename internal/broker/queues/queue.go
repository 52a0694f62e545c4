package queues

import (
	"cmp"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// The types for queues come from package lease.
type (
	// QueueSettings configure a queue. Begin with DefaultQueueSettings: the
	// zero value is not the default.
	QueueSettings = lease.Settings
	// QueueRetry is a queue's exponential backoff policy.
	QueueRetry = lease.Retry
	// Drain is the setting that moves records out of a queue.
	Drain = lease.Drain
	// LeaseID names one delivery of one record.
	LeaseID = lease.ID
	// QueueDefinition is a queue's declaration. It never changes.
	QueueDefinition = route.Queue
	// Outcome is the way in which a leased record is settled.
	Outcome = lease.Outcome
)

// The outcomes.
const (
	Accept         = lease.Accept
	Release        = lease.Release
	ReleaseCounted = lease.ReleaseCounted
	Reject         = lease.Reject
	ReleaseUnsent  = lease.ReleaseUnsent
)

// The overflow behaviors.
const (
	DropHead                = lease.DropHead
	RejectPublish           = lease.RejectPublish
	RejectPublishDeadLetter = lease.RejectPublishDeadLetter
)

// DefaultQueueSettings returns the settings of a queue declared without
// options.
func DefaultQueueSettings() QueueSettings { return lease.DefaultSettings() }

// Queue is the handle of one queue: a partition whose records are delivered to consumers one by
// one. A queue has the same handle for as long as it exists; after its deletion, operations
// fail with ErrUnknownQueue. All methods may be called from any goroutine.
type Queue struct {
	part     *shard.Partition
	owner    *shardQueues
	settings atomicptr.Pointer[QueueSettings]
	// announcedSettings stands in for settings while this node's replica of the shard lags behind the
	// metadata and has yet to define the queue.
	announcedSettings atomicptr.Pointer[QueueSettings]

	stats queueStats
	// behind holds the value that Queue.Behind returns.
	behind atomic.Bool
	// unusedCredit is the result of UnusedCredit; creditChanged signals its changes.
	unusedCredit  atomic.Bool
	drainState    atomic.Uint32 // the result of Draining
	creditChanged shard.Signal
	// singleActive is the single active consumer, nil if all consumers may get
	// records.
	singleActive atomicptr.Pointer[Consumer]
	idle         idleExpiry
	use          useMarks
	// readers counts the open Readers from Read.
	readers atomic.Int64

	// Only the shard's loop uses the remaining fields. q.set is the lease set, nil if there is
	// none; q.dispatcher is nil except on the leader.
	set        *lease.Set
	dispatcher *dispatcher
	// sealing is set while this node's proposal of a seal is unanswered. afterSeal holds what waits for the answer.
	sealing   bool
	afterSeal []func()
}

// Name returns the queue's name within its tenant.
func (q *Queue) Name() string { return q.Topic().Name }

// Topic returns the queue's underlying topic. The view is immutable.
func (q *Queue) Topic() *shard.Topic { return q.part.Topic() }

// Partition returns the log of the queue, from which it can be replayed.
func (q *Queue) Partition() *shard.Partition { return q.part }

// ID returns the id of the queue's partition, which is never reused.
func (q *Queue) ID() record.PartitionID { return q.part.ID() }

// Settings returns the queue's current settings. The result is immutable; a later call may
// return a new value.
func (q *Queue) Settings() *QueueSettings {
	announced := atomicptr.Load(&q.announcedSettings) // load first: it is cleared after q.settings is stored
	return cmp.Or(atomicptr.Load(&q.settings), announced)
}

// OwnSettings returns the queue's declared settings, without policies. For a
// topic that was not declared as a queue it returns Settings or the defaults.
func (q *Queue) OwnSettings() QueueSettings {
	if d := q.Definition(); d != nil {
		if s, err := shard.DeclaredSettings(d); err == nil {
			return *s
		}
	}
	if s := q.Settings(); s != nil {
		return *s
	}
	return DefaultQueueSettings()
}

// Refuses reports whether the queue rejects publishes when it is full. A batch is accepted or
// rejected as a whole.
func (q *Queue) Refuses() bool {
	s := q.Settings()
	return s != nil && s.Refuses()
}

// Deleted reports whether the queue is gone.
func (q *Queue) Deleted() bool { return q.part.Deleted() }

// QueueStats holds a queue's counts as of the last applied entry. They are read
// one by one, so may be slightly inconsistent. For a stream, or a topic never
// used as a queue, all retained records count as ready and all records ever
// written as published.
type QueueStats struct {
	// Ready records can be delivered, Unacked are leased, Scheduled are delayed, and
	// DeadLettering wait to be moved to their dead-letter target.
	Ready, Unacked, Scheduled, DeadLettering int64
	// Bytes is the size of the bodies of all records that are not settled, as reported by
	// the publishers (BatchInfo.Bytes).
	Bytes int64
	// Consumers is the number of consumers.
	Consumers int64
	// Published, Delivered, Redelivered and Settled count records since the node,
	// or the whole cluster, was started.
	Published, Delivered, Redelivered, Settled int64
	// Letters is the total number of records that were dead-lettered or moved
	// by a drain.
	Letters int64
}

// Held returns the number of all messages in the queue, whatever their state.
func (s QueueStats) Held() int64 { return s.Ready + s.Unacked + s.Scheduled + s.DeadLettering }

// queueStats is QueueStats as the shard's loop publishes it.
type queueStats struct {
	ready, unacked, scheduled, deadLettering, bytes, consumers atomic.Int64
	published, delivered, redelivered, settled                 atomic.Int64
	letters                                                    atomic.Int64
}

// Behind reports whether publishers outpace active consumers, so that the backlog is about to
// outgrow the read cache and would have to be read from disk. Publishers should then pause
// briefly. Behind is false again once the backlog is far larger than the cache, because pausing
// would no longer help.
func (q *Queue) Behind() bool { return q.behind.Load() }

// UnusedCredit reports whether consumers are waiting while no record is ready. Consumers with a
// negative priority are ignored. The returned channel is closed when the result changes.
func (q *Queue) UnusedCredit() (is bool, changed <-chan struct{}) {
	changed = q.creditChanged.Watch() // watch first, so that no change is missed
	return q.unusedCredit.Load(), changed
}

// Stats returns the queue's counts. It takes no lock. Where another node leads,
// the numbers are up to countsInterval old; see Count. A node without a replica must call Count or
// Recount first: it may know no counts at all.
func (q *Queue) Stats() QueueStats {
	s := &q.stats
	if atomicptr.Load(&q.settings) == nil {
		b, _ := q.part.LastBounds()
		return QueueStats{
			Ready:     int64(b.High - b.Start),
			Bytes:     b.Bytes,
			Consumers: q.readers.Load(),
			Published: int64(b.High),
			Delivered: s.delivered.Load(),
		}
	}
	return QueueStats{
		Ready: s.ready.Load(), Unacked: s.unacked.Load(), Scheduled: s.scheduled.Load(), DeadLettering: s.deadLettering.Load(),
		Bytes: s.bytes.Load(), Consumers: s.consumers.Load() + q.readers.Load(),
		Published: s.published.Load(), Delivered: s.delivered.Load(),
		Redelivered: s.redelivered.Load(), Settled: s.settled.Load(), Letters: s.letters.Load(),
	}
}

// Draining returns the state of the queue's drain.
func (q *Queue) Draining() Draining { return Draining(q.drainState.Load()) }

// Tenant returns the tenant that the queue is in.
func (q *Queue) Tenant() string {
	if t := q.Topic(); t != nil {
		return t.Tenant
	}
	return ""
}

// Definition returns the queue's declaration, or nil for a topic that is used as a queue
// without being declared as one. It is also briefly nil if this node leads the shard before it
// has learned of the topic.
func (q *Queue) Definition() *QueueDefinition {
	if t := q.Topic(); t != nil {
		return t.Definition
	}
	return nil
}

// IsStream reports whether the queue was declared as a stream, whose records are read without
// being consumed.
func (q *Queue) IsStream() bool {
	d := q.Definition()
	return d != nil && d.IsStream()
}

// CheckLock returns nil if a session may use the queue, ErrLocked if it is
// exclusive to another. s may be nil.
func (q *Queue) CheckLock(s *Session) error {
	t := q.Topic()
	if t.Definition == nil || !t.Definition.Exclusive {
		return nil
	}
	return t.Definition.MayUse(q.owner.all.definitions.Owner(s.Number()), shard.TenantKey(t.Tenant), t.Name)
}
