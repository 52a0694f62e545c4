package shard

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Mark is a coordinator's command to a shard's partitions: it enlists a producer in a
// transaction, or ends one. It is a separate command because it affects both
// state/dedup and state/topic. It is idempotent.
type Mark struct {
	Ends     bool
	Commit   bool // used only with Ends
	Producer int64
	Epoch    int16
	Number   uint64 // the number of the producer's transaction

	Partitions []record.PartitionID
	// Batch is the control batch for each partition that an ending transaction wrote to.
	// After decoding it aliases the entry.
	Batch []byte
	// coordinator is the coordinator's epoch, which apply reads from Batch.
	coordinator int32
}

// The bits of a mark's flag byte.
const (
	markEnds = 1 << iota
	markCommits
	markFlags = 1<<iota - 1
)

// AppendTo appends the logged form, drawn in docs/format/entry.md.
func (m *Mark) AppendTo(dst []byte) []byte {
	var flags byte
	if m.Ends {
		flags |= markEnds
	}
	if m.Commit {
		flags |= markCommits
	}
	dst = codec.AppendVarint(append(dst, flags), m.Producer)
	dst = codec.AppendVarint(dst, m.Epoch)
	dst = codec.AppendUvarint(dst, m.Number)
	dst = codec.AppendUvarint(dst, uint(len(m.Partitions)))
	for _, id := range m.Partitions {
		dst = codec.AppendUvarint(dst, id)
	}
	return append(dst, m.Batch...)
}

func decodeMark(payload []byte) (*Mark, error) {
	r := codec.NewReader(payload)
	flags := r.Byte()
	if flags&^markFlags != 0 {
		r.Fail("flags %#x of a mark", flags)
	}
	m := &Mark{
		Ends: flags&markEnds != 0, Commit: flags&markCommits != 0,
		Producer: r.Varint(0, math.MaxInt64), Epoch: int16(r.Varint(0, math.MaxInt16)), Number: r.Uvarint(math.MaxUint64),
	}
	m.Partitions = make([]record.PartitionID, r.Count(maxMarkPartitions, 1))
	for i := range m.Partitions {
		m.Partitions[i] = record.PartitionID(r.Uvarint(math.MaxUint64))
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("%w: a mark: %w", ErrBody, r.Err())
	}
	m.Batch = payload[len(payload)-r.Len():]
	return m, nil
}

// ControlBatch builds a transaction's marker: one control record, whose key is a
// version and the type, and whose value a version and the coordinator's epoch
// (Kafka's EndTxnMarker).
func ControlBatch(m *Mark, coordinator record.Term, now int64) ([]byte, error) {
	var key [4]byte
	if m.Commit {
		key[3] = 1
	}
	var value [6]byte
	binary.BigEndian.PutUint32(value[2:], uint32(min(coordinator, math.MaxInt32)))
	var b record.Builder
	b.Reset(record.MarkerTemplate(m.Producer, m.Epoch))
	b.Add(record.Record{Timestamp: now, Key: key[:], Value: value[:]})
	return b.AppendTo(nil)
}

// coordinatorEpoch returns the coordinator's epoch from a marker that ControlBatch built, or 0
// if the marker has none.
func coordinatorEpoch(batch []byte) (epoch int32, err error) {
	err = record.Records(batch, func(r record.Record) error {
		if len(r.Value) == 6 {
			epoch = int32(binary.BigEndian.Uint32(r.Value[2:]) & math.MaxInt32)
		}
		return record.SkipRest
	})
	return epoch, err
}

// applyMark applies a mark. The argument end is the position in the entry's data at which the
// payload ends. If this node proposed the mark, its result is one error per partition.
func (s *Shard) applyMark(e *replica.Entry, payload []byte, end int) error {
	m, err := decodeMark(payload)
	if err != nil {
		return err
	}
	var h record.Header
	if m.Ends {
		if h, err = record.ParseHeader(m.Batch); err != nil {
			return fmt.Errorf("%w: the batch of a marker: %w", ErrBody, err)
		}
		if m.coordinator, err = coordinatorEpoch(m.Batch); err != nil {
			return fmt.Errorf("%w: the batch of a marker: %w", ErrBody, err)
		}
	}
	each := make([]error, len(m.Partitions))
	for i, id := range m.Partitions {
		p := s.parts[id]
		switch {
		case p == nil || p.state.Dropped(), p.state.Trashed() && fault.On(fault.TrashSkipsMarker):
			each[i] = topic.ErrUnknownPartition
		case p.state.Refusal() != nil: // its transactions are the source's, whose producer ids may equal ours
			each[i] = m.mirrorRefusal(p)
		case m.Ends:
			each[i] = s.endTransaction(e, m, &h, p, uint32(e.Base+end-len(m.Batch)))
		default:
			each[i] = s.enlist(m, p)
		}
	}
	if local := s.locals.Command(); local != nil {
		local.Result = each
	}
	return nil
}

// enlist lets a producer write to a partition, unless its epoch is fenced.
func (s *Shard) enlist(m *Mark, p *Partition) error {
	if known := s.producers.Epoch(p.id, m.Producer); m.Epoch < known {
		return fmt.Errorf("%w: producer %d enlists with epoch %d after %d", dedup.ErrFenced, m.Producer, m.Epoch, known)
	}
	err := s.topics.Enlist(p.state, topic.Transaction{Producer: m.Producer, Epoch: m.Epoch, Number: m.Number})
	if err == nil {
		p.txnProducers.add(m.Producer, m.Epoch)
	}
	return err
}

// endTransaction closes a transaction in a partition. If the transaction has written there, it
// appends the marker, whose batch is at pos of the stored entry.
func (s *Shard) endTransaction(e *replica.Entry, m *Mark, h *record.Header, p *Partition, pos uint32) error {
	if known := s.producers.Epoch(p.id, m.Producer); m.Epoch < known {
		return fmt.Errorf("%w: producer %d, a marker of epoch %d after %d", dedup.ErrFenced, m.Producer, m.Epoch, known)
	}
	s.producers.Fence(e.Now, p.id, m.Producer, m.Epoch, m.coordinator)
	enlisted, wrote := p.state.Ends(m.Producer, m.Epoch, m.Number)
	if !enlisted || s.missedMarker(m, p) {
		return nil
	}
	p.txnProducers.remove(m.Producer)
	marker := record.Offset(-1)
	if wrote {
		a := appender{s: s, e: e, target: Target{Partition: p.id}, part: p, pos: pos}
		v := s.topics.Append(e.Now, e.Term, p.state, topic.Batch{Offsets: 1, Size: int32(len(m.Batch)), MaxTimestamp: h.MaxTimestamp})
		marker = v.Base
		p.gaps.lastMarker.Store(int64(marker))
		a.extendRun(h, len(m.Batch), v)
		a.flush()
		p.txnEnded = true
		if p.listener != nil {
			p.listener.TransactionEnded(marker)
		}
	}
	s.topics.End(e.Now, p.state, m.Producer, m.Commit, marker)
	return nil
}

// missedMarker reports whether a coordinator's commit finds the records of an earlier transaction, whose marker
// a recovery has lost. Those may have been aborted, so they are left to the search for orphans.
func (s *Shard) missedMarker(m *Mark, p *Partition) bool {
	if !m.Commit || m.Number == math.MaxUint64 || s.topics.Recoveries() == 0 {
		return false
	}
	t, _ := p.state.Transaction(m.Producer)
	return t.Number < m.Number && t.First >= 0
}

// TransactionEpoch reports whether a producer is enlisted in a partition with the given transaction, and returns
// the lowest epoch of a Mark that can end it. Only the shard's loop may call it.
func (s *Shard) TransactionEpoch(id record.PartitionID, producer int64, number uint64) (epoch int16, open bool) {
	p := s.parts[id]
	if p == nil {
		return 0, false
	}
	t, enlisted := p.state.Transaction(producer)
	return max(t.Epoch, s.producers.Epoch(id, producer)), enlisted && t.Number == number
}
