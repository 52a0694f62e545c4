package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// Settled identifies queue records that are settled but still above the log start offset. It
// decodes the pages of a group's durable checkpoint. It therefore needs no state in memory, and
// a rewrite never drops a record that a restart would consider unsettled. It must be safe for
// concurrent use.
type Settled interface {
	// PageAt returns the key of the page that covers offset o of a partition. Keys sort
	// by partition, then offset.
	PageAt(p record.PartitionID, o record.Offset) []byte
	// ReadPage calls yield with each inclusive range of settled offsets in a page, in
	// order. It returns an error for a malformed page.
	ReadPage(key, value []byte, yield func(p record.PartitionID, first, last record.Offset)) error
}

// SetSettled lets rewrites drop the settled records of a partition of group g. If the Settled
// argument is nil, rewrites keep settled records from now on. A partition's last record is
// always kept, so that readers can tell that they have reached the end.
func (s *Store) SetSettled(g record.ShardID, p record.PartitionID, by Settled) {
	part := s.partitions.make(p)
	part.mu.Lock()
	part.group, part.settled = g, by
	part.mu.Unlock()
	s.partitions.settle(part, by != nil)
}

// NoteSettled reports the approximate size of records that were settled above a log start
// offset. Once the total is large enough, NeedsCheckpoint returns true.
func (s *Store) NoteSettled(bytes int64) { s.since.dead.Add(bytes) }

// settle adds a partition to the settling set, or removes it.
func (t *partitionTable) settle(p *partition, yes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if yes {
		t.settling[p.id] = p
	} else {
		delete(t.settling, p.id)
	}
}

// settlers returns each group's Settled, and the settling partitions ordered by id.
func (t *partitionTable) settlers() (by map[record.ShardID]Settled, ps []*partition) {
	by = map[record.ShardID]Settled{}
	t.mu.RLock()
	for _, p := range t.settling {
		ps = append(ps, p)
	}
	t.mu.RUnlock()
	for _, p := range ps {
		p.mu.RLock()
		if p.settled != nil {
			by[p.group] = p.settled
		}
		p.mu.RUnlock()
	}
	slices.SortFunc(ps, func(a, b *partition) int { return cmp.Compare(a.id, b.id) })
	return by, ps
}

// offsetRange is an inclusive offset range.
type offsetRange struct{ first, last record.Offset }

// overlap returns how many offsets x shares with [first, last].
func (x offsetRange) overlap(first, last record.Offset) int64 {
	return max(int64(min(x.last, last)-max(x.first, first))+1, 0)
}

// settledPages reads a partition's settled offsets from the checkpoint.
type settledPages struct {
	s     *Store
	p     record.PartitionID
	group record.ShardID
	by    Settled // nil if no records are settled
	// x.low is the log start offset, and x.end is the offset of the last record, which is
	// always kept.
	low, end record.Offset

	// x.list caches the settled ranges within the offsets [x.at, x.upto).
	at, upto record.Offset
	list     []offsetRange
}

// pagesOf returns a reader of p's settled offsets; p.mu is held.
func (s *Store) pagesOf(p *partition, low record.Offset) settledPages {
	x := settledPages{s: s, p: p.id, group: p.group, low: low, end: p.next - 1}
	if p.hasSettled.Load() {
		x.by = p.settled
	}
	return x
}

// clip excludes the partition's last record from a range.
func (x *settledPages) clip(first, last record.Offset) offsetRange {
	if fault.On(fault.DropUnsettled) && first%2 == 0 {
		last++
	}
	return offsetRange{first, min(last, x.end-1)}
}

// scan calls yield with the settled ranges that overlap [from, to], in order.
func (x *settledPages) scan(from, to record.Offset, yield func(offsetRange)) error {
	if from < x.low {
		yield(x.clip(from, min(x.low-1, to)))
	}
	err := x.s.db.PagesBetween(x.group, x.by.PageAt(x.p, from), append(x.by.PageAt(x.p, to), 0), func(key, value []byte) error {
		return x.by.ReadPage(key, value, func(p record.PartitionID, first, last record.Offset) {
			if y := x.clip(first, last); p == x.p && y.overlap(from, to) > 0 {
				yield(y)
			}
		})
	})
	if err != nil {
		return x.s.explain(fmt.Errorf("reading the settled offsets of partition %d: %w", x.p, err))
	}
	return nil
}

// within returns the settled ranges that overlap [first, last]. Later calls do not
// modify the result.
func (x *settledPages) within(first, last record.Offset) ([]offsetRange, error) {
	if x.by == nil {
		return nil, nil
	}
	if first < x.at || last >= x.upto {
		x.at, x.upto, x.list = first, max(last+1, first+settledAhead), nil
		if err := x.scan(x.at, x.upto-1, func(y offsetRange) {
			if n := len(x.list); n > 0 && x.list[n-1].last+1 >= y.first {
				x.list[n-1].last = max(x.list[n-1].last, y.last)
			} else {
				x.list = append(x.list, y)
			}
		}); err != nil {
			x.at, x.upto = 0, 0
			return nil, err
		}
	}
	from, _ := slices.BinarySearchFunc(x.list, first, func(y offsetRange, o record.Offset) int { return cmp.Compare(y.last, o) })
	to := from
	for to < len(x.list) && x.list[to].first <= last {
		to++
	}
	return x.list[from:to], nil
}

// count returns how many offsets in [first, last] are in the listed ranges, which must not
// overlap.
func count(list []offsetRange, first, last record.Offset) (n int64) {
	for _, y := range list {
		n += y.overlap(first, last)
	}
	return n
}

// tally counts the settled offsets in each span of a partition.
type tally struct {
	pages settledPages
	spans []talliedSpan
}

type talliedSpan struct {
	span
	settled int64
}

// take resets the tally to a partition's spans; p.mu is held.
func (t *tally) take(s *Store, p *partition) {
	t.pages, t.spans = s.pagesOf(p, max(p.logStart.durable, p.localStart.durable)), t.spans[:0]
	for _, c := range p.chains {
		for i := range c.spans {
			x := talliedSpan{span: c.spans[i]}
			x.settled = offsetRange{0, p.keptFrom(c) - 1}.overlap(x.first, x.last)
			t.spans = append(t.spans, x)
		}
	}
	// Spans of different priorities can cover the same offsets.
	slices.SortFunc(t.spans, func(a, b talliedSpan) int { return compareSpans(a.span, b.span) })
}

// add counts a settled range in the spans that it overlaps, searching t.spans from the given
// index. Ranges must be added in order. add returns the index to pass to the next call.
func (t *tally) add(first, last record.Offset, from int) (next int) {
	y := t.pages.clip(first, last)
	for from < len(t.spans) && t.spans[from].last < y.first {
		from++
	}
	for i := from; i < len(t.spans) && t.spans[i].first <= y.last; i++ {
		t.spans[i].settled += y.overlap(t.spans[i].first, t.spans[i].last)
	}
	return from
}

// dead estimates the bytes of a span's settled or deleted records. Live records of other
// priorities within the span's offset range are counted as if they were in the span. The
// estimate is therefore never too high, and is zero right after a rewrite.
func (x *talliedSpan) dead() int64 {
	wanted := int64(x.last-x.first) + 1 - x.settled
	if wanted >= int64(x.records) {
		return 0
	}
	return int64(float64(x.bytes) * (1 - float64(wanted)/float64(x.records)))
}

// survey computes each file's settled bytes, once per checkpoint. Only partitions with settled
// records above their log start offset have pages to read.
func (s *Store) survey() error {
	if s.surveyed.Swap(true) {
		return nil
	}
	by, ps := s.partitions.settlers()
	dead := map[*file]int64{}
	for g, by := range by {
		if err := s.surveyGroup(g, by, ps, dead); err != nil {
			s.surveyed.Store(false)
			return err
		}
	}
	for _, f := range s.files.all() {
		f.settled.Store(dead[f])
	}
	return nil
}

func (s *Store) surveyGroup(g record.ShardID, by Settled, ps []*partition, dead map[*file]int64) error {
	var t tally
	var at *partition
	next := 0
	end := func() {
		for i := range t.spans {
			dead[t.spans[i].file] += t.spans[i].dead()
		}
		t.spans = t.spans[:0]
	}
	seen := map[*partition]bool{}
	err := s.db.PagesBetween(g, by.PageAt(0, 0), append(by.PageAt(math.MaxUint64, math.MaxInt64), 0), func(key, value []byte) error {
		return by.ReadPage(key, value, func(id record.PartitionID, first, last record.Offset) {
			if at == nil || at.id != id {
				end()
				i, ok := slices.BinarySearchFunc(ps, id, func(p *partition, id record.PartitionID) int { return cmp.Compare(p.id, id) })
				at, next = nil, 0
				if !ok {
					return
				}
				at = ps[i]
				seen[at] = true
				at.mu.RLock()
				t.take(s, at)
				at.mu.RUnlock()
			}
			next = t.add(first, last, next)
		})
	})
	if err != nil {
		return s.explain(fmt.Errorf("reading settled offsets: %w", err))
	}
	end()
	for _, p := range ps {
		p.mu.RLock()
		if p.group == g {
			p.hasSettled.Store(seen[p])
		}
		p.mu.RUnlock()
	}
	return nil
}

// weigh estimates the live bytes in the given spans of the partition.
func (x *settledPages) weigh(spans []span) (bytes int64, err error) {
	t := tally{pages: *x}
	for i := range spans {
		t.spans = append(t.spans, talliedSpan{span: spans[i]})
		bytes += int64(spans[i].bytes)
	}
	if x.by == nil || len(spans) == 0 {
		return bytes, nil
	}
	next := 0
	err = x.scan(spans[0].first, spans[len(spans)-1].last, func(y offsetRange) { next = t.add(y.first, y.last, next) })
	for i := range t.spans {
		bytes -= t.spans[i].dead()
	}
	return bytes, err
}

// sift determines a run's live records and reports false if there are none. A shared
// body is copied for this partition only if the copy is much smaller.
func (j *job) sift(it *item) (bool, error) {
	gone, err := j.settled.within(it.run.Base, it.run.Last)
	if err != nil {
		return false, err
	}
	all := int64(it.run.Last-it.run.Base) + 1
	it.records = all - count(gone, it.run.Base, it.run.Last)
	if it.run.Flags&segment.Control != 0 || it.records == all {
		return true, nil // keep markers: readers need them to end aborted ranges
	}
	if it.run.Flags&segment.Shared == 0 || it.records*sharedShare < all {
		it.gone = gone
		it.run.Flags &^= segment.Shared
	}
	if it.records == 0 {
		j.left += int64(it.run.Len)
	}
	return it.records > 0, nil
}

// writeSifted writes a run's live records as gapless runs.
func (j *job) writeSifted(out *output, it *item, body []byte) error {
	run := it.run // the output run since the last gap
	run.Len = 0
	records, size := int64(0), len(body)
	put := func() {
		if run.Len > 0 {
			size -= int(run.Len)
			out.index.AddOf(&run, records)
			run.Len, records = 0, 0
		}
	}
	for base := it.run.Base; len(body) > 0; {
		n, last, err := batchAt(body, base)
		if err != nil {
			return err
		}
		wanted := int64(last-base) + 1 - count(it.gone, base, last)
		if left, err := j.siftBatch(body[:n:n], base, wanted, it.gone); err != nil {
			return fmt.Errorf("at offset %d: %w", base, err)
		} else if left == nil {
			put()
		} else if err := out.extend(&run, it, left, base, last); err != nil {
			return err
		} else {
			records += wanted
		}
		body, base = body[n:], last+1
	}
	put()
	j.left += int64(size)
	return nil
}

// siftBatch returns a batch without its settled records, or nil if none remain. The
// result is valid until the next call.
func (j *job) siftBatch(b []byte, base record.Offset, wanted int64, gone []offsetRange) ([]byte, error) {
	if wanted == 0 {
		return nil, nil
	}
	record.SetBaseOffset(b, base)
	j.thinning.Keep = func(r *record.Record) bool { return count(gone, r.Offset, r.Offset) == 0 }
	out, n, changed, err := j.thinning.Thin(j.thinned[:0], b)
	j.thinned = out[:0]
	switch {
	case err != nil:
		return b, unlessUnreadable(err)
	case !changed:
		return b, nil
	case n == 0:
		return nil, nil
	}
	return out, nil
}
