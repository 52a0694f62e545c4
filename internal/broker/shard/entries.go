package shard

import (
	"cmp"
	"errors"
	"sort"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file is for protocols whose clients name records by entry ids.

// Len returns the number of records, including transaction markers and aborted records;
// CountEntries leaves those out.
func (p *Replica) Len() int64 {
	return max(int64(p.HighWatermark()-p.LogStartOffset())-atomicptr.Load(&p.holes).Len(), 0)
}

// FindID returns the first offset below limit whose entry id is at least id, or limit
// if there is none. It may read the disk and wait for the bucket. Errors are those of Read,
// except ErrOffsetOutOfRange.
func (p *Replica) FindID(id record.EntryID, limit record.Offset) (record.Offset, error) {
	return logReader{part: p.Partition()}.offsetOfID(id, limit)
}

// FindIDOrEarlier is FindID for a caller that must not depend on the bucket. If the search needs
// records that are not cached, it returns the first offset of their object.
func (p *Replica) FindIDOrEarlier(id record.EntryID, limit record.Offset) (record.Offset, error) {
	o, err := logReader{part: p.Partition(), noWait: true}.offsetOfID(id, limit)
	if !errors.Is(err, store.ErrCold) && !errors.Is(err, store.ErrBucket) {
		return o, err
	}
	objects := p.Tiered()
	older := sort.Search(len(objects), func(i int) bool { return objects[i].LastID.Compare(id) >= 0 })
	return min(max(tier.End(objects[:older]), p.LogStartOffset()), limit), nil
}

func (r logReader) offsetOfID(id record.EntryID, limit record.Offset) (record.Offset, error) {
	p := r.part
	if p.Settings() == nil {
		return 0, topic.ErrUnknownPartition
	}
	logStart := p.LastReplica().LogStartOffset()
	if logStart >= limit { // the store may not know the partition yet
		return limit, nil
	}
	o, err := r.findID(logStart, limit, id)
	return o, p.shard.readError(err)
}

// Entries calls fn for the records in [from, limit) that one read of about maxBytes
// returns, and returns the next offset. It skips markers and aborted records. limit
// must not exceed LastStable. The record is valid only until fn returns. Errors are
// ErrMalformed, and those of Read and fn, except record.SkipRest, which stops the iteration.
func (p *Replica) Entries(
	res *Result, from, limit record.Offset, maxBytes int, fn func(id record.EntryID, r *record.Record) error,
) (record.Offset, error) {
	from = min(atomicptr.Load(&p.holes).Skip(from, 0), limit) // skip deleted records
	if err := p.Read(res, from, limit, maxBytes, true); err != nil {
		return from, err
	}
	return res.Next, p.Partition().visitEntries(res, from, p.Aborted(nil, from, min(res.Next, limit)), fn)
}

// visitEntries calls fn for the records in res from an offset on, except markers and aborted
// records.
func (p *Partition) visitEntries(
	res *Result, from record.Offset, aborted []topic.Aborted, fn func(id record.EntryID, r *record.Record) error,
) error {
	var current record.Record // reused, because it escapes to the heap
	return res.Walk(func(run *store.Run, h *record.Header, records []byte) error {
		if h.Control() || h.Transactional() && IsAborted(aborted, h) {
			return nil
		}
		var ended error // saved here, because h.Records does not return SkipRest
		err := h.Records(records, func(r record.Record) error {
			if r.Offset < from {
				return nil
			}
			current = r
			ended = fn(run.IDOf(r.Offset), &current)
			return ended
		})
		if err != nil && ended == nil {
			err = p.Malformed(h, err)
			p.NoteRead(max(from, h.BaseOffset), err)
		}
		return cmp.Or(err, ended)
	})
}

// IsAborted reports whether a batch belongs to one of these aborted transactions.
func IsAborted(aborted []topic.Aborted, h *record.Header) bool {
	for _, a := range aborted {
		if a.Producer == h.ProducerID && h.BaseOffset >= a.First && h.BaseOffset <= a.Last {
			return true
		}
	}
	return false
}

// Ends is a snapshot of the bounds of a partition's log.
type Ends struct {
	LogStartOffset, High record.Offset
	// LastID is the entry id of the last record ever appended, the zero id if there was
	// none.
	LastID record.EntryID
	// Holes are the individually deleted records between LogStartOffset and High.
	Holes *topic.Holes
	topic.Marks
}

// Len returns how many records there are.
func (e *Ends) Len() int64 { return int64(e.High-e.LogStartOffset) - e.Holes.Len() }

// Ends calls done with the bounds of the partition's log, reflecting all earlier
// commits. Errors: ErrUnknownPartition, ErrClosed.
func (p *Replica) Ends(done func(Ends, error)) {
	s := p.shard
	if s.Closed() {
		done(Ends{}, replica.ErrStopped)
		return
	}
	s.FinishWith(func() {
		if p.state == nil {
			done(Ends{}, topic.ErrUnknownPartition)
			return
		}
		done(endsOf(p.state), nil)
	})
}

// EndsOf is Ends on the loop of the partition's shard.
func EndsOf(p *Partition) Ends { return endsOf(p.state) }

func endsOf(s *topic.Partition) Ends {
	return Ends{s.LogStart(), s.HighWatermark(), s.LastID(), s.Holes(), s.Marks()}
}
