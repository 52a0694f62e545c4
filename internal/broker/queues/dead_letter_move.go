package queues

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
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
	letters []movedLetter
}

// movedLetter is one dead letter of a move.
type movedLetter struct {
	number   uint64
	bytes    int64 // body size, if still counted in the source
	targets  []shard.Target
	bodySize int64 // size of the record's value
	batch    []byte
	// at is the byte position of the field batch within the decoded payload.
	at int
}

// add adds one target queue of a dead letter, with the priority that the dead letter has in
// that queue.
func (m *move) add(number uint64, letter *checkedLetter, to *Queue, priority uint8) {
	if n := len(m.letters); n == 0 || m.letters[n-1].number != number {
		m.letters = append(m.letters, movedLetter{number: number, bodySize: letter.bodySize, batch: letter.batch})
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
	}
	return dst
}

func decodeMove(payload []byte) (*move, error) {
	r := codec.NewReader(payload)
	m := &move{source: record.PartitionID(r.Uvarint(math.MaxUint64)), settles: r.Bool()}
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
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("%w: a move: %w", shard.ErrBody, err)
	}
	return m, nil
}

// applyMove applies a move command. The argument end is the position in the entry's data at
// which the payload ends.
func (q *shardQueues) applyMove(e *replica.Entry, payload []byte, end int, local *shard.Command) error {
	m, err := decodeMove(payload)
	if err != nil {
		return err
	}
	if local != nil {
		local.Result = true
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
		for _, t := range l.targets {
			if fault.On(fault.LoseLetter) && l.number%4 == 0 {
				continue
			}
			if err := q.deliverDeadLetter(e, m.source, l, t, uint32(e.Base+end-len(payload)+l.at)); err != nil {
				return err
			}
		}
		if m.settles {
			q.state.SettleDead(source, l.number, l.bytes)
			q.recordGone(m.source, dead.Offset)
		}
	}
	if m.settles && source != nil {
		q.updateSet(e, source)
	}
	return nil
}

// deliverDeadLetter appends a dead letter, whose batch lies at pos of the stored entry,
// to one target, unless it is a duplicate.
func (q *shardQueues) deliverDeadLetter(e *replica.Entry, from record.PartitionID, l *movedLetter, t shard.Target, pos uint32) error {
	if p := q.shard.Partition(t.Partition); p == nil || p.LastReplica().State().Dropped() {
		return nil
	}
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
