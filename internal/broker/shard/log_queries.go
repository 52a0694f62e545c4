package shard

import (
	"bytes"
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file has the queries behind a Log of a remote partition. Each calls the method of Replica that
// a local Log calls.

// registerLogQueries registers this package's own queries.
func (n *Node) registerLogQueries() {
	n.RegisterQuery(func() Query { return new(viewsQuery) })
	n.RegisterQuery(func() Query { return new(watchQuery) })
	n.RegisterQuery(func() Query { return new(recordsQuery) })
	n.RegisterQuery(func() Query { return new(searchQuery) })
	n.RegisterQuery(func() Query { return new(countQuery) })
	n.RegisterQuery(func() Query { return new(extentQuery) })
	n.RegisterQuery(func() Query { return new(RecoveredEndsQuery) })
	n.RegisterQuery(func() Query { return new(accountsQuery) })
}

// ReadReplica answers a query with a function that may wait for the disk and the bucket. Error:
// ErrUnknownPartition.
func (s *Shard) ReadReplica(id record.PartitionID, done func(error), read func(*Replica) error) {
	p := s.ReplicaOf(id)
	if p == nil {
		done(topic.ErrUnknownPartition)
		return
	}
	s.RunRead(p.Partition(), func() { done(read(p)) })
}

func offsetField(f *codec.Fields, o *record.Offset) {
	codec.Int(f, o)
	f.Require(*o >= 0, "offset")
}

// recordsQuery is Log.Read.
type recordsQuery struct {
	id                 record.PartitionID
	from, limit        record.Offset
	maxBytes, maxBatch int
	noWait             bool

	// The reply has the bounds even after an error, which they may explain.
	bounds   Bounds
	err      error
	runs     []sentRun
	aborted  []topic.Aborted
	next     record.Offset
	more     bool
	oversize int
}

// sentRun is the batches that a read has taken from one run.
type sentRun struct {
	store.Run
	batches []byte
}

func (*recordsQuery) Kind() QueryKind { return queryRecords }

func (q *recordsQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.Int(f, &q.from)
	codec.Int(f, &q.limit)
	codec.Int(f, &q.maxBytes)
	codec.Int(f, &q.maxBatch)
	f.Bool(&q.noWait)
	f.Require(q.maxBytes <= maxRemoteReadBytes, "size of a read")
}

func (q *recordsQuery) Reply(f *codec.Fields) {
	q.bounds.fields(f)
	ErrorField(f, &q.err)
	codec.List(f, &q.runs, AnyLength, runFields)
	codec.List(f, &q.aborted, AnyLength, func(f *codec.Fields, a *topic.Aborted) {
		codec.Int(f, &a.Producer)
		codec.Int(f, &a.First)
		codec.Int(f, &a.Last)
	})
	codec.Int(f, &q.next)
	f.Bool(&q.more)
	codec.Int(f, &q.oversize)
}

func runFields(f *codec.Fields, r *sentRun) {
	codec.Uint(f, &r.Priority)
	codec.Int(f, &r.Base)
	codec.Int(f, &r.Last)
	codec.Int(f, &r.LogTime)
	EntryIDField(f, &r.FirstID)
	f.Bytes(&r.batches)
	f.Require(!f.Reading() || areBatches(r.batches), "record batches")
}

// areBatches reports whether b consists of one or more whole batches.
func areBatches(b []byte) bool {
	for {
		n, err := record.Size(b)
		if err != nil || n < record.HeaderSize || n >= len(b) {
			return err == nil && n >= record.HeaderSize && n == len(b)
		}
		b = b[n:]
	}
}

func (q *recordsQuery) Answer(s *Shard, done func(error)) {
	s.ReadReplica(q.id, done, func(p *Replica) error {
		res := Result{NoWait: q.noWait, MaxBatch: q.maxBatch}
		defer res.Release()
		from := q.from
		if from >= p.LogStartOffset() && from < q.limit {
			from = min(atomicptr.Load(&p.holes).Skip(from, 0), q.limit) // deleted records need not be sent
		}
		q.aborted, q.err = p.readCommitted(&res, from, q.limit, q.maxBytes)
		if errors.Is(q.err, replica.ErrStopped) {
			return q.err
		}
		q.bounds = p.Bounds()
		if q.err != nil {
			return nil
		}
		batches := bytes.Join(res.Buffers, nil)
		for _, run := range res.Runs {
			q.runs, batches = append(q.runs, sentRun{run, batches[:run.Len]}), batches[run.Len:]
		}
		q.next, q.more, q.oversize = res.Next, res.More, res.Oversize
		return nil
	})
}

// searchQuery finds an offset, and renews the asking node's bounds.
type searchQuery struct {
	id    record.PartitionID
	by    searchKind
	entry record.EntryID
	time  int64
	limit record.Offset
	// noWait selects FindIDOrEarlier or TryOffsetForTime.
	noWait bool

	bounds Bounds
	found  TimeOffset
}

type searchKind uint8

const (
	searchNothing searchKind = iota
	searchID
	searchTime
	searchUnfenced // LastUnfenced, as found.Timestamp
)

func (*searchQuery) Kind() QueryKind { return querySearch }

func (q *searchQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.Uint(f, &q.by)
	EntryIDField(f, &q.entry)
	codec.Int(f, &q.time)
	offsetField(f, &q.limit)
	f.Bool(&q.noWait)
	f.Require(q.by <= searchUnfenced, "kind of search")
}

func (q *searchQuery) Reply(f *codec.Fields) {
	q.bounds.fields(f)
	codec.Int(f, &q.found.Offset)
	codec.Int(f, &q.found.Timestamp)
	codec.Int(f, &q.found.Epoch)
}

func (q *searchQuery) Answer(s *Shard, done func(error)) {
	p := s.ReplicaOf(q.id)
	if p != nil {
		q.bounds = p.Bounds()
	}
	switch {
	case q.by == searchNothing:
		done(nil)
	case q.by == searchUnfenced && p != nil:
		p.LastUnfenced(func(at record.LogTime, err error) {
			q.found.Timestamp = int64(at)
			done(err)
		})
	default:
		s.ReadReplica(q.id, done, q.search)
	}
}

func (q *searchQuery) search(p *Replica) (err error) {
	switch limit := min(q.limit, p.HighWatermark()); {
	case q.by == searchID && q.noWait:
		q.found.Offset, err = p.FindIDOrEarlier(q.entry, limit)
	case q.by == searchID:
		q.found.Offset, err = p.FindID(q.entry, limit)
	case q.noWait:
		q.found, err = p.TryOffsetForTime(q.time, limit)
	default:
		q.found, err = p.OffsetForTime(q.time, limit)
	}
	return err
}

// LastUnfenced is Replica.LastUnfenced at any node. It blocks.
func (p *Partition) LastUnfenced() (record.LogTime, error) {
	q := &searchQuery{id: p.id, by: searchUnfenced}
	err := p.shard.node.AwaitQuery(p.shard.id, q, Recent)
	return record.LogTime(q.found.Timestamp), err
}

// countQuery is Partition.CountEntries.
type countQuery struct {
	id      record.PartitionID
	request CountRequest
	count   EntryCount
}

func (q *countQuery) Kind() QueryKind { return queryCount }

func (q *countQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.List(f, &q.request.From, redisstream.MaxGroups, offsetField)
	codec.Optional(f, &q.request.Keep, codec.Int)
	f.Bool(&q.request.Exclude)
}

func (q *countQuery) Reply(f *codec.Fields) {
	c := &q.count
	codec.Int(f, &c.Start)
	codec.Int(f, &c.End)
	codec.Int(f, &c.Gaps)
	codec.Int(f, &c.Len)
	f.Bool(&c.Transactional)
	codec.List(f, &c.From, len(q.request.From), codec.Int)
	f.Require(len(c.From) == len(q.request.From), "number of counts")
	codec.Int(f, &c.Kept)
	codec.Optional(f, &c.Exclude, func(f *codec.Fields, x *topic.Exclude) {
		codec.List(f, &x.Offsets, AnyLength, offsetField)
		offsetField(f, &x.Through)
		codec.Int(f, &x.Total)
	})
	f.Bool(&c.Logged)
	offsetField(f, &c.CompactedBelow)
}

func (q *countQuery) Answer(s *Shard, done func(error)) {
	p := s.ReplicaOf(q.id)
	if p == nil { // like a replica that has yet to create the partition
		q.count.From = make([]int64, len(q.request.From))
		done(nil)
		return
	}
	s.RunRead(p.Partition(), func() {
		var err error
		q.count, err = p.count(&q.request, func() {})
		done(err)
	})
}

// extentQuery is Topic.Extent.
type extentQuery struct {
	id         record.PartitionID
	generation topic.Generation
	closed     bool

	bounds Bounds
	extent Extent
}

func (*extentQuery) Kind() QueryKind { return queryExtent }

func (q *extentQuery) Request(f *codec.Fields) {
	codec.Uint(f, &q.id)
	codec.Uint(f, &q.generation)
	f.Bool(&q.closed)
	f.Require(q.generation < math.MaxUint32, "generation")
}

func (q *extentQuery) Reply(f *codec.Fields) {
	q.bounds.fields(f)
	codec.Int(f, &q.extent.From)
	codec.Int(f, &q.extent.To)
	f.Bool(&q.extent.Final)
	codec.Int(f, &q.extent.Stable)
}

func (q *extentQuery) Answer(s *Shard, done func(error)) {
	if p := s.ReplicaOf(q.id); p != nil {
		q.extent = p.extent(q.generation, q.closed)
		q.bounds = p.Bounds()
	}
	done(nil)
}
