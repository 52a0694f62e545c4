package shard

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// gapIndex tracks a partition's gaps: the offsets of Kafka's transaction markers and aborted
// records, which do not count as stream entries; see topic.Gaps. It is filled on demand, so it
// costs nothing for a partition whose entries are never counted.
type gapIndex struct {
	// The shard's loop publishes the fields logged and lastMarker. logged holds the gaps that
	// are in the Raft log; lastMarker is at least the offset of the newest marker.
	logged     atomicptr.Pointer[topic.Gaps]
	lastMarker atomic.Int64

	// The field found holds the gaps that this node has found in its store. The mutex
	// serializes the searches that extend them.
	found  atomicptr.Pointer[topic.Gaps]
	search sync.Mutex
}

// LastMarker returns an upper bound of the offset of the newest transaction marker.
func (p *Replica) LastMarker() record.Offset { return record.Offset(p.gaps.lastMarker.Load()) }

// known returns x.logged or x.found, whichever covers more of the log.
func (x *gapIndex) known() *topic.Gaps {
	logged, found := atomicptr.Load(&x.logged), atomicptr.Load(&x.found)
	if logged != nil && logged.Through() >= found.Through() {
		return logged
	}
	return found
}

// CountEntries returns which offsets below LastStable hold entries. It logs nothing. If a
// transaction may have ended since the last call, it searches the store, which may read the
// disk and wait for the bucket: it reads the indexes of the log, and the batches around aborted
// transactions. Errors are those of Read, except ErrOffsetOutOfRange.
func (p *Replica) CountEntries() (topic.Entries, error) { return p.CountEntriesAfter(func() {}) }

// CountEntriesAfter is CountEntries that calls prepare before it searches, and so before it can
// block.
func (p *Replica) CountEntriesAfter(prepare func()) (topic.Entries, error) {
	x := &p.gaps
	end := p.LastStable() // read first: lastMarker is published before LastStable advances
	gaps := x.known()
	if from := max(gaps.Through(), p.LogStartOffset()); from < end && from <= p.LastMarker() {
		prepare()
		var err error
		if gaps, err = p.findGaps(end); err != nil {
			return topic.Entries{}, err
		}
	}
	start := p.LogStartOffset()
	if cut := gaps.From(start); cut != gaps { // frees the gaps below the log start offset
		atomicptr.CompareAndSwap(&x.found, gaps, cut)
		gaps = cut
	}
	return topic.NewEntries(start, end, atomicptr.Load(&p.holes), gaps), nil
}

// findGaps extends the known gaps up to end.
func (p *Replica) findGaps(end record.Offset) (*topic.Gaps, error) {
	x := &p.gaps
	x.search.Lock()
	defer x.search.Unlock()
	for {
		gaps, start := x.known(), p.LogStartOffset()
		from := max(gaps.Through(), start)
		if from >= end {
			return gaps, nil
		}
		to := min(end, from+gapSearchOffsets)
		offsets, err := logReader{part: p.Partition()}.findMarkers(from, to)
		err = p.shard.readError(err)
		if err == nil {
			err = p.eachAborted(from, to, func(h *record.Header, _ []byte) error {
				for o := max(h.BaseOffset, from); o <= h.LastOffset() && o < to; o++ {
					offsets = append(offsets, o)
				}
				return nil
			})
		}
		switch {
		case errors.Is(err, topic.ErrOffsetOutOfRange) && p.LogStartOffset() > from: // the log was trimmed during the search
		case err != nil:
			return nil, err
		default:
			atomicptr.Store(&x.found, gaps.With(offsets, start, to, atomicptr.Load(&p.holes)))
		}
	}
}

// FindGaps returns the transaction markers, aborted records and trimmed offsets in [from, to),
// ascending. To bound its work it chooses the end of that range itself, with from < to <=
// limit, and returns that end even if it fails. limit must not exceed LastStable. It may read
// the disk, and any goroutine may call it. Errors are those of Replica.Read, except
// ErrOffsetOutOfRange.
func (s *Shard) FindGaps(p *Partition, from, limit record.Offset) (gaps []lease.Gap, to record.Offset, err error) {
	for {
		start := min(max(from, p.LastReplica().LogStartOffset()), limit)
		to = min(limit, start+gapSearchOffsets)
		gaps, err = p.LastReplica().gapsIn(start, to)
		switch {
		case errors.Is(err, topic.ErrOffsetOutOfRange) && p.LastReplica().LogStartOffset() > start: // the log was trimmed during the search
			continue
		case err != nil:
			return nil, to, err
		case start > from:
			gaps = append(gaps, lease.Gap{Range: lease.Range{First: from, Last: start - 1}})
		}
		slices.SortFunc(gaps, func(a, b lease.Gap) int { return cmp.Compare(a.First, b.First) })
		return gaps, to, nil
	}
}

// gapsIn returns the markers and the aborted records in [from, to), in no particular order.
func (p *Replica) gapsIn(from, to record.Offset) (gaps []lease.Gap, err error) {
	if from == to {
		return nil, nil
	}
	markers, err := logReader{part: p.Partition()}.findMarkers(from, to)
	if err != nil {
		return nil, p.shard.readError(err)
	}
	for _, o := range markers {
		gaps = append(gaps, lease.Gap{Range: lease.Range{First: o, Last: o}})
	}
	err = p.eachAborted(from, to, func(h *record.Header, records []byte) error {
		g := lease.Gap{Range: lease.Range{First: max(h.BaseOffset, from), Last: min(h.LastOffset(), to-1)}}
		err := h.Records(records, func(r record.Record) error {
			if r.Offset >= g.First && r.Offset <= g.Last {
				g.Bytes += int64(len(r.Value))
			}
			return nil
		})
		gaps = append(gaps, g)
		return err
	})
	return gaps, err
}

// eachAborted calls fn with the aborted batches that overlap [from, to), in order. Other
// producers' records may lie between those of a transaction, so it reads the batches' headers.
func (p *Replica) eachAborted(from, to record.Offset, fn func(h *record.Header, records []byte) error) error {
	var res Result
	defer res.Release()
	var overlapping []topic.Aborted
	aborted := p.Aborted(nil, from, to)
	slices.SortFunc(aborted, func(a, b topic.Aborted) int { return cmp.Compare(a.First, b.First) })
	for _, a := range aborted {
		for from = max(from, a.First); from < min(a.Last, to); from = res.Next {
			res.Release()
			if err := p.Read(&res, from, to, gapSearchBytes, true); err != nil {
				return err
			}
			if res.Next <= from { // compaction has left nothing
				return nil
			}
			overlapping = p.Aborted(overlapping[:0], from, min(res.Next, to))
			err := res.Walk(func(_ *store.Run, h *record.Header, records []byte) error {
				if !h.Control() && h.Transactional() && IsAborted(overlapping, h) {
					return fn(h, records)
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// LoggedGaps returns the replicated gaps, which trims take into account; nil before the first
// Exclude.
func (p *Replica) LoggedGaps() *topic.Gaps { return atomicptr.Load(&p.gaps.logged) }

// Exclude writes gaps of the partition to the Raft log; see topic.Exclude. done
// is called as by Proposer.Propose.
func (p *Partition) Exclude(client Client, c *topic.Exclude, done func(error)) {
	c.Partition = p.id
	p.shard.Member.Proposer().Propose(client, KindTopic, c.AppendTo(nil), func(_ any, err error) { done(err) })
}
