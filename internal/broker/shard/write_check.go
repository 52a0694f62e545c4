package shard

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Every record passes write.check before it is proposed. There are three ways into a
// partition, and each calls it:
//
//	Append, Bundle.Append   Kafka, Kinesis, Redis
//	Publication.Add         AMQP (with shovels, federation and the management API), SQS,
//	                        scheduled messages, redrive, the console
//	Partition.CheckCopy     dead letters of queues and share groups, SQS move tasks, and
//	                        the output of jobs (also CheckRecord)
//
// The check runs before the log, on the node that received the write. Apply never repeats
// it, so a change of the rules cannot make replicas differ.

// write is one batch that is about to be proposed.
type write struct {
	batch                       []byte
	baseTimestamp, maxTimestamp int64
	now                         record.LogTime
	// published is set for a Publication or a dead letter; see limitsSize.
	published bool
	schemas   SchemaCheck
	// clockBehind is set if now is known to be wrong.
	clockBehind bool
	// derived is set for the rows that a table's query writes; see DerivedEpoch.
	derived bool
}

// errClockBehind makes a client retry, as during an election. By a clock that is behind, its
// records would be refused permanently for their timestamps, or dated so early that they expire.
var errClockBehind = fmt.Errorf("%w: this node's clock is behind its log, and it waits for the other nodes' time", replica.ErrNotLeader)

func (n *Node) newWrite(batch []byte, h *record.Header, published bool, schemas SchemaCheck) write {
	behind := n.Host.UncheckedClockIsBehind() // first, because the clock may be corrected in between
	return write{batch, h.BaseTimestamp, h.MaxTimestamp, record.LogTime(n.Clock.Now().UnixMilli()), published, schemas, behind, false}
}

// copyTimestamp returns the timestamp by which a dead letter or a job's output is checked. It
// exempts them from message.timestamp.after.max.ms: they are dated by accepted data or by a clock
// that may since have been set back, and no producer could correct a refused one. The stored
// timestamp does not change.
func copyTimestamp(timestamp int64, now record.LogTime) int64 { return min(timestamp, int64(now)) }

// check returns why a partition with these settings refuses the write, or nil.
func (w *write) check(p *Partition, s *topic.Settings) (err error) {
	if w.clockBehind {
		return errClockBehind
	}
	err = s.Mirror.Phase.Refusal()
	if err == nil && !w.derived {
		err = p.CaptureRefusal()
	}
	if err == nil && p.limitsSize(s, w.published) {
		err = s.CheckSize(len(w.batch))
	}
	if err == nil && s.Lease != "" {
		err = checkBodies(w.batch, p.maxBodyBytes())
	}
	if err == nil {
		err = s.CheckTimestamps(w.now, w.baseTimestamp, w.maxTimestamp)
	}
	if err == nil && s.Compact {
		err = requireKeys(w.batch)
	}
	if err == nil {
		err = p.CheckSchemas(w.batch, w.schemas)
	}
	if err == nil {
		return nil
	}
	if t := p.Topic(); t != nil {
		return fmt.Errorf("%q refuses the write: %w", t.Name, err)
	}
	return err
}

// limitsSize reports whether max.message.bytes and segment.bytes apply to a write. They do not
// apply to a message published to a declared queue or stream, which has the limit of the
// protocol that received it, such as amqp.max-message-size.
func (p *Partition) limitsSize(s *topic.Settings, published bool) bool {
	if !published {
		return true
	}
	t := p.Topic()
	return s.Lease == "" && (t == nil || t.Definition == nil)
}

// maxBodyBytes returns the MaximumMessageSize that was set on the partition's queue through SQS,
// or math.MaxInt.
func (p *Partition) maxBodyBytes() int {
	t := p.Topic()
	if t == nil || t.Definition == nil || len(t.ProtocolAttributes) == 0 {
		return math.MaxInt
	}
	return t.ReadProtocolAttributes(protocolAttributesOfSizeLimit, readSizeLimit).(int)
}

// readSizeLimit reads MaximumMessageSize from a queue's SQS attributes.
func readSizeLimit(t *Topic) any {
	var protocolAttributes struct {
		Attributes map[string]string `json:"attributes"`
	}
	if json.Unmarshal(t.ProtocolAttributes, &protocolAttributes) == nil {
		if limit, err := strconv.Atoi(protocolAttributes.Attributes["MaximumMessageSize"]); err == nil {
			return limit
		}
	}
	return math.MaxInt
}

// bodySizeError is a topic.ErrTooLarge that names the queue's attribute.
type bodySizeError struct{ size, limit int }

func (e bodySizeError) Error() string {
	return fmt.Sprintf("the message has %d bytes, and the queue's MaximumMessageSize is %d", e.size, e.limit)
}

func (bodySizeError) Unwrap() error { return topic.ErrTooLarge }

// checkBodies refuses a batch with a record whose value is larger than limit.
func checkBodies(batch []byte, limit int) error {
	if limit == math.MaxInt {
		return nil
	}
	return record.Records(batch, func(r record.Record) error {
		if len(r.Value) > limit {
			return bodySizeError{len(r.Value), limit}
		}
		return nil
	})
}

// noKeyError is a record.ErrInvalid in words that the clients of every protocol understand.
type noKeyError struct{}

func (noKeyError) Error() string { return "the message has no key, and the topic is compacted" }
func (noKeyError) Unwrap() error { return record.ErrInvalid }

// requireKeys refuses a batch with a record that has no key: compaction would remove it.
func requireKeys(batch []byte) error {
	return record.Records(batch, func(r record.Record) error {
		if r.Key == nil {
			return noKeyError{}
		}
		return nil
	})
}

// publishSettings returns the settings that a publish is checked against. While this node's
// replica lags behind the metadata, it returns the topic's settings. It returns nil for a
// deleted partition, which discards publishes.
func (p *Partition) publishSettings() *topic.Settings {
	if s := p.Settings(); s != nil {
		return s
	}
	if t := p.Topic(); t != nil && !p.Deleted() {
		return t.Settings
	}
	return nil
}

// checkPublish is check for a Publication or a dead letter.
func (w *write) checkPublish(p *Partition) error {
	if s := p.publishSettings(); s != nil {
		return w.check(p, s)
	}
	return nil
}

// CheckWrite returns why the partition would refuse a batch that a client publishes,
// or nil: ErrTooLarge, ErrListTooLarge, ErrInvalidTimestamp, ErrInvalidRecord, or ErrNotLeader
// while a starting node's clock is behind. It does not validate schemas; see CheckSchemas.
func (p *Partition) CheckWrite(batch []byte) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	w := p.shard.node.newWrite(batch, &h, true, SkipSchemas)
	return w.checkPublish(p)
}

// CheckCopy is CheckWrite for a batch that the broker itself moves or derives from accepted data.
// Its timestamps may be any distance ahead of the clock.
func (p *Partition) CheckCopy(batch []byte) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	w := p.shard.node.newWrite(batch, &h, true, SkipSchemas)
	w.clockBehind, w.derived = false, IsDerived(&h)
	w.baseTimestamp, w.maxTimestamp = copyTimestamp(w.baseTimestamp, w.now), copyTimestamp(w.maxTimestamp, w.now)
	return w.checkPublish(p)
}

// MaxPublishBytes returns the size of the largest batch that can be published to the
// partition. A publisher that packs messages must stay below it, or valid messages are
// refused together with the one that is too large.
func (p *Partition) MaxPublishBytes() int {
	if s := p.publishSettings(); s != nil && p.limitsSize(s, true) {
		return int(min(s.MaxMessageBytes, s.SegmentBytes))
	}
	return p.maxBodyBytes()
}

// Alarm returns why the node refuses to store more, or nil: ErrMemoryLow, ErrDiskFull,
// ErrStorage. It is cheap, and may be maxHealthAge old.
func (n *Node) Alarm() error {
	h := n.health.get()
	return h.refusal(h.diskRefuses())
}

// MemoryLimit returns the bytes above which the memory alarm goes off, 0 if it never does.
func (n *Node) MemoryLimit() uint64 { return n.health.get().Memory.Limit }
