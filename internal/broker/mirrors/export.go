package mirrors

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file is the source's side of a mirror between two Polylogs.

// Records is a part of a partition, with the batches of open and aborted transactions and their markers.
type Records struct {
	// Start and High are the log start offset and the high watermark.
	Start, High record.Offset
	// Diverged means that the log does not continue what the reader has. There are no batches then.
	Diverged bool
	// Batches start at the log start offset if the reader's offset is below it. Next is the offset for the
	// next read.
	Batches []byte
	Origins []Origin
	Next    record.Offset
}

// Fields describes the records in messages between nodes and between clusters.
func (r *Records) Fields(f *codec.Fields) {
	codec.Int(f, &r.Start)
	codec.Int(f, &r.High)
	f.Bool(&r.Diverged)
	f.Bytes(&r.Batches)
	codec.List(f, &r.Origins, len(r.Batches)/record.HeaderSize, func(f *codec.Fields, o *Origin) {
		codec.Value(f, o, func(dst []byte, o Origin) []byte { return o.AppendTo(dst) }, topic.ReadOrigin)
	})
	codec.Int(f, &r.Next)
}

// Read returns about maxBytes of a partition from an offset on, or one batch if that is larger. lastEpoch is
// the leader epoch of the reader's last batch if that ends at the offset, and otherwise -1. Read works at any
// node, and blocks. Errors: those of shard.Replica.Read and shard.Node.Query.
func (x *Mirrors) Read(p *shard.Partition, from record.Offset, lastEpoch record.Epoch, maxBytes int) (Records, error) {
	q := &recordsQuery{id: p.ID(), from: from, lastEpoch: lastEpoch, maxBytes: min(maxBytes, MaxBytes)}
	err := x.node.AwaitQuery(p.Shard(), q, shard.Recent)
	if err == nil && q.found.Diverged { // or this replica lags behind the one that the reader has asked before
		err = x.node.AwaitQuery(p.Shard(), q, shard.Fresh)
	}
	return q.found, err
}

// recordsQuery is Read.
type recordsQuery struct {
	id        record.PartitionID
	from      record.Offset
	lastEpoch record.Epoch
	maxBytes  int
	found     Records
}

func (*recordsQuery) Kind() shard.QueryKind   { return shard.QueryMirrorRecords }
func (q *recordsQuery) Reply(f *codec.Fields) { q.found.Fields(f) }

func (q *recordsQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.Int(f, &q.from)
	codec.Int(f, &q.lastEpoch)
	codec.Int(f, &q.maxBytes)
	f.Require(q.maxBytes <= MaxBytes, "size of a read")
}

func (q *recordsQuery) Answer(s *shard.Shard, done func(error)) {
	var queued []topic.Span
	s.ReadReplica(q.id, func(err error) {
		if err != nil || len(queued) == 0 {
			done(err)
			return
		}
		s.AnswerOnLoop(done, func() error {
			return s.Component(shard.KindLease).(shard.Delays).DescribeRecords(q.id, queued, q.found.Origins)
		})
	}, func(p *shard.Replica) (err error) {
		for again := true; again; {
			queued, err = q.read(p)
			again = errors.Is(err, topic.ErrOffsetOutOfRange) && p.LogStartOffset() > q.found.Start
		}
		return err
	})
}

// read sets the reply, and returns the offsets of the batches if the partition is a declared queue.
func (q *recordsQuery) read(p *shard.Replica) (queued []topic.Span, err error) {
	r, settings := &q.found, p.Partition().Settings()
	*r = Records{Start: p.LogStartOffset(), High: p.HighWatermark(), Next: q.from}
	epoch := p.EpochAt(q.from - 1)
	r.Diverged = q.from > r.High || q.lastEpoch >= 0 && epoch >= 0 && epoch != q.lastEpoch
	if r.Diverged {
		return nil, nil
	}
	var res shard.Result
	defer res.Release()
	if err := p.Read(&res, max(q.from, r.Start), r.High, q.maxBytes, true); err != nil {
		return nil, err
	}
	r.Batches, r.Next = bytes.Join(res.Buffers, nil), res.Next
	if len(r.Batches) == 0 {
		r.Next = max(r.High, r.Start)
	}
	err = res.Walk(func(run *store.Run, h *record.Header, records []byte) (err error) {
		o := Origin{ID: run.IDOf(h.BaseOffset), Time: run.LogTime, Priority: run.Priority, Queued: settings != nil && settings.Lease != ""}
		if o.Queued {
			queued = append(queued, topic.Span{First: h.BaseOffset, Last: h.LastOffset()})
			err = h.Records(records, func(rec record.Record) error {
				o.BodyBytes += int64(len(rec.Value))
				return nil
			})
		}
		r.Origins = append(r.Origins, o)
		return err
	})
	return queued, err
}

// States passes done the state that partitions have besides their batches, in order, for CopyState in another
// cluster. Errors: ErrUnknownPartition, and those of shard.Node.Query.
func (x *Mirrors) States(parts []*shard.Partition, done func([][]byte, error)) {
	askEach(x.node, parts, func(l *listQuery[[]byte]) shard.Query { return stateQuery{l} }, done)
}

// stateQuery is States for one shard.
type stateQuery struct{ *listQuery[[]byte] }

func (stateQuery) Kind() shard.QueryKind                     { return shard.QueryMirrorState }
func (q stateQuery) Reply(f *codec.Fields)                   { q.reply(f, (*codec.Fields).Bytes) }
func (q stateQuery) Answer(s *shard.Shard, done func(error)) { q.answer(s, s.State, done) }

// CopyState gives a mirror partition a state from States. It works at any node. Errors: topic.ErrStale if the
// partition no longer copies or lacks records that the source had, codec.ErrMalformed, and those of
// shard.Proposer.
func (x *Mirrors) CopyState(p *shard.Partition, state []byte, done func(error)) {
	t := p.Topic()
	c := topic.CopyState{Job: t.Mirror.Job, Partition: p.ID(), State: state}
	x.node.Proposer(p.Shard()).Propose(shard.NoClient, shard.KindMirror, c.AppendTo(nil), func(_ any, err error) {
		if err != nil {
			err = fmt.Errorf("copying the state of %q: %w", t.Name, err)
		}
		done(err)
	})
}

// StateDifference compares the state of a copy with its source's.
type StateDifference struct {
	// DeletedHere counts the entries that only the copy has deleted, and DeletedThere those that only the source has.
	DeletedHere, DeletedThere int64
	// Consumers is set if the state of queues, share groups or Redis groups differs.
	Consumers bool
}

// CompareStates compares two states from States. Error: codec.ErrMalformed.
func CompareStates(here, there []byte) (d StateDifference, err error) {
	a, b := codec.NewReader(here), codec.NewReader(there)
	d.DeletedHere, d.DeletedThere, err = topic.CompareDeleted(a.Bytes(len(here)), b.Bytes(len(there)))
	d.Consumers = !bytes.Equal(here[len(here)-a.Len():], there[len(there)-b.Len():])
	return d, err
}

// Topic returns a topic, queue or stream of any tenant by its uuid, or nil. It takes no lock.
func (x *Mirrors) Topic(id [16]byte) *shard.Topic { return x.node.Topics.ByUUID(id) }
