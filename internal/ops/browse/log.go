package browse

import (
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// Log is a queue, a stream or one partition of a topic. There is one *Log for each, so pointers can be compared.
// It is safe for concurrent use. It does not embed the broker's queue, whose methods would let a front end consume.
type Log queues.Queue

// Counts are the figures of a Log. For a stream or topic, all retained records count as ready.
type Counts = queues.QueueStats

// Bounds are the first and last offsets of a Log, and its size.
type Bounds = shard.Bounds

func (l *Log) queue() *queues.Queue { return (*queues.Queue)(l) }

func (l *Log) partition() *shard.Partition { return l.queue().Partition() }

func logsOf(all []*queues.Queue) []*Log {
	logs := make([]*Log, len(all))
	for i, q := range all {
		logs[i] = (*Log)(q)
	}
	return logs
}

func partitionsOf(logs []*Log) []*shard.Partition {
	parts := make([]*shard.Partition, len(logs))
	for i, l := range logs {
		parts[i] = l.partition()
	}
	return parts
}

// Vhost returns the name of the log's vhost.
func (l *Log) Vhost() string { return l.queue().Tenant() }

// Name returns the name of the queue, stream or topic.
func (l *Log) Name() string { return l.queue().Name() }

// KafkaAlias returns the name under which Kafka clients see the log, or "" if that is its own.
func (l *Log) KafkaAlias() string {
	if alias := l.queue().Topic().Spelled; alias != nil {
		return alias.Name
	}
	return ""
}

// Number returns the partition's number in its topic.
func (l *Log) Number() int32 { return l.partition().Number() }

// ID returns the partition's id, which is never reused.
func (l *Log) ID() record.PartitionID { return l.queue().ID() }

// TopicID returns the id that all partitions of a topic share.
func (l *Log) TopicID() record.TopicID { return l.queue().Topic().ID }

// Type returns apitypes.TypeQueue, TypeStream or TypeTopic.
func (l *Log) Type() string { return ops.ObjectType(l.queue().Topic()) }

// QueueType is like Type, but also tells SQS's queues from others, and takes a Kinesis stream for a topic.
func (l *Log) QueueType() string { return ops.QueueType(l.queue()) }

// IsTopic reports whether the log was not declared as a queue or stream.
func (l *Log) IsTopic() bool { return l.queue().Definition() == nil }

// IsStream reports whether the log was declared as a stream.
func (l *Log) IsStream() bool { return l.queue().IsStream() }

// IsKinesis reports whether the log belongs to a Kinesis stream.
func (l *Log) IsKinesis() bool { return ops.IsKinesis(l.queue()) }

// IsMirror reports whether the log is a read-only copy of another cluster's.
func (l *Log) IsMirror() bool { return l.queue().IsMirror() }

// Deleted reports whether the log is gone or in the trash.
func (l *Log) Deleted() bool { return l.queue().Deleted() }

// Hidden reports whether any of the logs lies in a silent shard.
func Hidden(silent ops.Silent, logs ...*Log) bool { return silent.Hides(partitionsOf(logs)...) }

// Counts returns the figures that this node knows. It does not block.
func (l *Log) Counts() Counts { return l.queue().Stats() }

// LastBounds returns the bounds that this node knows; see Operator.RenewBounds. It does not block.
func (l *Log) LastBounds() Bounds {
	bounds, _ := l.partition().LastBounds()
	return bounds
}

// Bounds returns the current bounds. At a node without a replica it asks the leader.
func (l *Log) Bounds() (Bounds, error) {
	log, err := l.partition().Log()
	if err != nil {
		return Bounds{}, err
	}
	return log.Bounds(), nil
}

// End returns the offset below which records can be read. At a node without a replica it asks the leader.
func (l *Log) End() (record.Offset, error) {
	log, err := l.partition().Log()
	if err != nil {
		return 0, err
	}
	return log.LastStable(), nil
}

// Lifetime lists what can remove a message that nobody consumes.
type Lifetime struct {
	// ByRetention is set for a topic or stream, to which the other fields do not apply.
	ByRetention bool
	// MaxAgeMs is negative if messages do not expire. MaxUnusedMs is 0 if the queue does not.
	MaxAgeMs, MaxUnusedMs int64
	// DropsOldest is set if the queue has a max length, at which it drops its oldest messages.
	DropsOldest bool
}

// Lifetime returns the limits that are in effect.
func (l *Log) Lifetime() Lifetime {
	s := l.queue().Settings()
	if s == nil {
		s = new(l.queue().OwnSettings())
	}
	age := s.MessageTTL
	if s.Age > 0 && (age < 0 || s.Age < age) {
		age = s.Age
	}
	return Lifetime{
		ByRetention: l.IsStream() || l.IsTopic(), MaxAgeMs: age, MaxUnusedMs: s.Expires,
		DropsOldest: s.Overflow == lease.DropHead && (s.MaxLength >= 0 || s.MaxBytes >= 0),
	}
}
