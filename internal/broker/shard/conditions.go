package shard

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Conditions say when a batch is appended. Apply evaluates them, so they hold under any
// leader and across a crash between the append and the answer. The zero value sets
// none.
type Conditions struct {
	// DedupKey, if not zero, is a deduplication key. If the partition accepted a batch with
	// this key within dedup.KeyWindowMs, this one is skipped and gets that batch's result.
	DedupKey dedup.Key
	// FormerKey, if not zero, is the DedupKey that the batch had under earlier settings. It makes
	// the batch a duplicate too, but is not stored. It needs a DedupKey.
	FormerKey dedup.Key
	// Order, if not nil, places the batch in its message group. It needs a DedupKey.
	Order *Order
	// ID, if not zero, is the first record's entry id. With AnySeq only its time is
	// used, with the next free sequence. ErrIDOrder if it is not above all earlier ids.
	// A batch with an id has one record.
	ID     record.EntryID
	AnySeq bool
	// Trim says which records to remove from the start of the log after the append.
	Trim redisstream.Trim
	// Fenced rejects the batch with ErrResharded unless the partition is in Generation.
	Fenced     bool
	Generation topic.Generation
	// Message, if not zero, identifies an idempotent producer's message. If the partition
	// remembers it, the batch is skipped and gets the original entry id. It may fail with
	// redisstream.ErrTooMany.
	Message redisstream.Message
}

// Order is the place of a FIFO topic's message in its group. A batch is appended even if the partition has a later
// message of the group, but Node.Overtaken is told: the topic's queues then need not agree on the order.
type Order struct {
	// Group identifies the topic and the group.
	Group dedup.Key
	// Number is that of the message's dedup.Claim.
	Number int64
	// Topic is the id of the topic's exchange.
	Topic uint64
}

// Streams evaluates the conditions Trim and Message. The component for KindRedisStream implements
// it. It is called on the shard's loop; see redisstream.State.
type Streams interface {
	Trim(now record.LogTime, p *Partition, t redisstream.Trim)
	Duplicate(p record.PartitionID, m redisstream.Message) (record.EntryID, error)
	Remember(now record.LogTime, p record.PartitionID, m redisstream.Message, id record.EntryID)
}

func (s *Shard) streams() Streams { return s.owners[KindRedisStream].(Streams) }

// ErrIDOrder refuses an entry id that is not above that of the last record.
var ErrIDOrder = errors.New("the entry id is not above the last one")

// ErrNoMoreIDs refuses appends after the last possible entry id.
var ErrNoMoreIDs = errors.New("the last possible entry id is taken")

// The bits that say which conditions a batch has. They are logged.
const (
	condDedupKey  = 1 << iota // 16 bytes
	condID                    // time, sequence, AnySeq
	condTrim                  // see redisstream.Trim
	condFence                 // the generation
	condMessage               // see redisstream.Message
	condFormerKey             // 16 bytes
	condOrder                 // see Order
	condFlags     = 1<<iota - 1
)

// Answer is the result for a batch that a partition has accepted.
type Answer struct {
	// Base is the offset of its first record, Time when it was appended.
	Base record.Offset
	Time record.LogTime
	// ID is the first record's entry id, zero for a duplicate.
	ID record.EntryID
	// Repeat is set if the batch was a duplicate by Conditions.DedupKey; the result is then
	// that of the earlier batch.
	Repeat bool
}

// appendTo encodes the conditions of a batch, together with the total size of its bodies.
func (t *Conditions) appendTo(dst []byte, bytes int64) []byte {
	start := len(dst)
	dst = codec.AppendVarint(append(dst, 0), bytes)
	if t.DedupKey != (dedup.Key{}) {
		dst[start] |= condDedupKey
		dst = append(dst, t.DedupKey[:]...)
	}
	if t.FormerKey != (dedup.Key{}) {
		dst[start] |= condFormerKey
		dst = append(dst, t.FormerKey[:]...)
	}
	if o := t.Order; o != nil {
		dst[start] |= condOrder
		dst = codec.AppendUvarint(codec.AppendVarint(append(dst, o.Group[:]...), o.Number), o.Topic)
	}
	if t.ID != (record.EntryID{}) || t.AnySeq {
		dst[start] |= condID
		dst = codec.AppendUvarint(dst, uint64(t.ID.Time))
		dst = codec.AppendUvarint(dst, t.ID.Seq)
		dst = codec.AppendBool(dst, t.AnySeq)
	}
	if t.Trim.By != redisstream.TrimNothing {
		dst[start] |= condTrim
		dst = t.Trim.AppendTo(dst)
	}
	if t.Fenced {
		dst[start] |= condFence
		dst = codec.AppendUvarint(dst, t.Generation)
	}
	if t.Message != (redisstream.Message{}) {
		dst[start] |= condMessage
		dst = t.Message.AppendTo(dst)
	}
	return dst
}

// readConditions reads what appendTo wrote.
func readConditions(r *codec.Reader) (t Conditions, bytes int64) {
	which := r.Byte()
	if which > condFlags {
		r.Fail("conditions %#x of a batch", which)
	}
	bytes = r.Varint(0, math.MaxInt64)
	if which&condDedupKey != 0 {
		t.DedupKey = readKey(r)
	}
	if which&condFormerKey != 0 {
		t.FormerKey = readKey(r)
	}
	if which&condOrder != 0 {
		t.Order = &Order{Group: readKey(r), Number: r.Varint(0, math.MaxInt64), Topic: r.Uvarint(math.MaxUint64)}
	}
	if which&condID != 0 {
		t.ID = record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)}
		t.AnySeq = r.Bool()
	}
	if which&condTrim != 0 {
		t.Trim = redisstream.ReadTrim(r)
	}
	if which&condFence != 0 {
		t.Fenced, t.Generation = true, topic.Generation(r.Uvarint(math.MaxUint32))
	}
	if which&condMessage != 0 {
		t.Message = redisstream.ReadMessage(r)
	}
	return t, bytes
}

func readKey(r *codec.Reader) (key dedup.Key) {
	for i := range key {
		key[i] = r.Byte()
	}
	return key
}

// findOriginal returns the batch that a partition has accepted with DedupKey or FormerKey.
func (t *Conditions) findOriginal(keys *dedup.Keys, now record.LogTime, p record.PartitionID) (dedup.First, bool) {
	first, ok := keys.Find(now, p, t.DedupKey)
	if ok || t.FormerKey == (dedup.Key{}) {
		return first, ok
	}
	return keys.Find(now, p, t.FormerKey)
}

// isDuplicateKey reports whether Conditions.DedupKey marks the batch as a duplicate, and
// answers it if so.
func (a *appender) isDuplicateKey(local *appendProposal) bool {
	if a.conds.DedupKey == (dedup.Key{}) {
		return false
	}
	first, ok := a.conds.findOriginal(a.s.dedupKeys, a.e.Stamp(), a.part.id)
	if !ok || fault.On(fault.SkipDedupKey) {
		return false
	}
	a.flush()
	if local != nil {
		local.succeed(Answer{Base: first.Base, Time: first.Time - a.e.Offset, Repeat: true}, record.NoTimestamp, a.part.state)
	}
	return true
}

// checkOrder evaluates Conditions.Order for a batch that is appended.
func (a *appender) checkOrder(o *Order) {
	if !a.s.groupNumbers.Advance(a.e.Stamp(), a.part.id, o.Group, o.Number) {
		a.s.node.Overtaken(o.Topic, a.part, a.e.Now)
	}
}

// isDuplicateMessage reports whether Conditions.Message excludes the batch, and answers
// it if so.
func (a *appender) isDuplicateMessage(local *appendProposal) bool {
	if a.conds.Message == (redisstream.Message{}) {
		return false
	}
	id, err := a.s.streams().Duplicate(a.part.id, a.conds.Message)
	switch {
	case err == nil && id == record.EntryID{}:
		return false
	case local == nil:
	case err != nil:
		local.fail(err)
	default:
		local.succeed(Answer{Base: -1, ID: id, Repeat: true}, record.NoTimestamp, a.part.state)
	}
	a.flush()
	return true
}

// id returns the entry id that the conditions assign to the first of n records, or zero if the
// log assigns it. Errors: ErrIDOrder, ErrNoMoreIDs.
func (t *Conditions) id(last record.EntryID, n int32) (record.EntryID, error) {
	id := t.ID
	switch {
	case uint64(last.Time) == math.MaxUint64 && last.Seq > math.MaxUint64-uint64(n):
		return id, ErrNoMoreIDs
	case id == (record.EntryID{}) && !t.AnySeq:
		return id, nil
	case t.AnySeq && id.Time == last.Time:
		id = last.Next()
	}
	if id.Compare(last) <= 0 || id.Time != t.ID.Time {
		return id, ErrIDOrder
	}
	return id, nil
}

// countDedupKeys updates the node's count of deduplication keys with this shard's.
func (s *Shard) countDedupKeys() {
	if n := int64(s.dedupKeys.Len()); n != s.countedKeys {
		s.node.dedupKeys.Add(n - s.countedKeys)
		s.countedKeys = n
	}
}
