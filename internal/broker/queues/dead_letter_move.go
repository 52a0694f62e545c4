package queues

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// move is a command that appends one queue's dead letters to targets in one shard. If that is
// the queue's own shard, the same command settles them in the source. Each dead letter has a
// sequence number by which the targets discard duplicates.
type move struct {
	source record.PartitionID
	// settles is set if the move also settles the dead letters in the source;
	// it then skips those that are no longer pending there.
	settles bool
	// counted makes it a shard.KindCountedMove.
	counted bool
	letters []movedLetter
}

// deletedTargets is the result of a counted move, if the shard lacked some of its targets.
type deletedTargets []record.PartitionID

func (m *move) kind() shard.Kind {
	if m.counted {
		return shard.KindCountedMove
	}
	return shard.KindMove
}

// movedLetter is one dead letter of a move.
type movedLetter struct {
	number   uint64
	bytes    int64 // body size, if still counted in the source
	targets  []shard.Target
	bodySize int64 // size of the record's value
	batch    []byte
	// delivery is what has become of the dead letter unless one of the targets appends it. Only a counted move
	// has it. If that move settles and there is no outcome, the dead letter and the later ones stay in the source.
	delivery lease.Delivery
	// at is the byte position of the field batch within the decoded payload.
	at int
	// index is the position of the dead letter in its transfer. It is not logged.
	index int
}

// add adds one target queue of a dead letter, with the priority that the dead letter has in
// that queue.
func (m *move) add(index int, number uint64, letter *checkedLetter, to *Queue, priority uint8) {
	if n := len(m.letters); n == 0 || m.letters[n-1].number != number {
		m.letters = append(m.letters, movedLetter{index: index, number: number, bodySize: letter.bodySize, batch: letter.batch})
	}
	l := &m.letters[len(m.letters)-1]
	l.targets = append(l.targets, shard.Target{Partition: to.part.ID(), Priority: to.clampPriority(priority)})
}

// appendTo appends the logged form, drawn in docs/format/entry.md.
func (m *move) appendTo(dst []byte) []byte {
	dst = codec.AppendBool(codec.AppendUvarint(dst, m.source), m.settles)
	dst = codec.AppendUvarint(dst, uint(len(m.letters)))
	for i := range m.letters {
		l := &m.letters[i]
		dst = codec.AppendVarint(codec.AppendUvarint(dst, l.number), l.bytes)
		dst = codec.AppendUvarint(dst, uint(len(l.targets)))
		for _, t := range l.targets {
			dst = append(binary.LittleEndian.AppendUint64(dst, uint64(t.Partition)), t.Priority)
		}
		dst = codec.AppendBytes(codec.AppendVarint(dst, l.bodySize), l.batch)
		if m.counted {
			dst = l.delivery.AppendTo(dst)
		}
	}
	return dst
}

func decodeMove(kind shard.Kind, payload []byte) (*move, error) {
	r := codec.NewReader(payload)
	m := &move{source: record.PartitionID(r.Uvarint(math.MaxUint64)), settles: r.Bool(), counted: kind == shard.KindCountedMove}
	m.letters = make([]movedLetter, r.Count(maxDeadLetters, 5))
	for i := range m.letters {
		l := &m.letters[i]
		l.number, l.bytes = r.Uvarint(math.MaxUint64), r.Varint(0, math.MaxInt64)
		l.targets = make([]shard.Target, r.Count(shard.MaxTargets, shard.TargetSize))
		for j := range l.targets {
			var id [8]byte
			for k := range id {
				id[k] = r.Byte()
			}
			l.targets[j] = shard.Target{Partition: record.PartitionID(binary.LittleEndian.Uint64(id[:])), Priority: r.Byte()}
		}
		l.bodySize = r.Varint(0, math.MaxInt64)
		l.batch = r.Bytes(math.MaxInt32)
		l.at = len(payload) - r.Len() - len(l.batch)
		if m.counted {
			l.delivery = lease.ReadDelivery(&r)
		}
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("%w: a move: %w", shard.ErrBody, err)
	}
	return m, nil
}

// applyMove applies a move command. The argument end is the position in the entry's data at
// which the payload ends.
func (q *shardQueues) applyMove(e *replica.Entry, kind shard.Kind, payload []byte, end int, local *shard.Command) error {
	m, err := decodeMove(kind, payload)
	if err != nil {
		return err
	}
	deleted := q.deletedTargetsOf(m)
	if local != nil {
		local.Result = true
		if m.counted && len(deleted) > 0 {
			local.Result = deleted
		}
	}
	source := q.state.Lookup(m.source)
	for i := range m.letters {
		l := &m.letters[i]
		var dead lease.Dead
		if m.settles {
			waits := false
			if source != nil {
				dead, waits = source.Dead(l.number)
			}
			if !waits {
				continue
			}
		}
		delivery := l.delivery
		if m.counted {
			delivery = l.deliveredDespite(deleted, delivery)
		}
		if m.settles && m.counted && delivery.Outcome == removal.NoOutcome {
			break
		}
		for _, t := range l.targets {
			if slices.Contains(deleted, t.Partition) || fault.On(fault.LoseLetter) && l.number%4 == 0 {
				continue
			}
			if err := q.deliverDeadLetter(e, m.source, l, t, uint32(e.Base+end-len(payload)+l.at)); err != nil {
				return err
			}
		}
		if m.settles {
			q.state.SettleDead(e.Now, source, l.number, l.bytes, delivery)
			q.recordGone(m.source, dead.Offset)
		}
	}
	if m.settles && source != nil {
		q.updateSet(e, source)
	}
	return nil
}

// deletedTargetsOf returns the targets of a move that this shard does not have.
func (q *shardQueues) deletedTargetsOf(m *move) (deleted deletedTargets) {
	for i := range m.letters {
		for _, t := range m.letters[i].targets {
			if p := q.shard.Partition(t.Partition); (p == nil || p.LastReplica().State().Deleted()) && !slices.Contains(deleted, t.Partition) {
				deleted = append(deleted, t.Partition)
			}
		}
	}
	return deleted
}

// deliveredDespite returns what has become of a dead letter once its move is applied, given the targets that
// the shard lacks and what had become of it before.
func (l *movedLetter) deliveredDespite(deleted deletedTargets, before lease.Delivery) lease.Delivery {
	i := slices.IndexFunc(l.targets, func(t shard.Target) bool { return !slices.Contains(deleted, t.Partition) })
	if i < 0 || before.Outcome == removal.DeadLettered {
		return before
	}
	return lease.DeliveredTo(l.targets[i].Partition)
}

// noteArrivals updates the deliveries of a transfer with the result of one of its moves.
func (m *move) noteArrivals(result any, deliveries []lease.Delivery) {
	deleted, _ := result.(deletedTargets)
	for i := range m.letters {
		d := &deliveries[m.letters[i].index]
		*d = m.letters[i].deliveredDespite(deleted, *d)
	}
}

// deliverDeadLetter appends a dead letter, whose batch lies at pos of the stored entry,
// to one target, unless it is a duplicate.
func (q *shardQueues) deliverDeadLetter(e *replica.Entry, from record.PartitionID, l *movedLetter, t shard.Target, pos uint32) error {
	if !q.state.Arrived(t.Partition, from, l.number) {
		return nil
	}
	if fault.On(fault.RepeatLetter) && l.number%4 == 0 {
		if err := q.shard.Deliver(e, t, l.batch, pos, l.bodySize); err != nil {
			return err
		}
	}
	return q.shard.Deliver(e, t, l.batch, pos, l.bodySize)
}
