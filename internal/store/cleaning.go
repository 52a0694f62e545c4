package store

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/checkpoint"
	"github.com/polylog-mq/polylog/internal/store/segment"
)

// cleaning is a partition's compaction in progress. Each round scans dirty records for
// the last offset of each key until the key map is full, then rewrites the partition
// from its start to that point without the superseded records. Between steps the
// partition may be rewritten, trimmed or dropped.
type cleaning struct {
	s   *Store
	p   *partition
	how Compaction
	// A round collects the keys in [c.from, c.upto), and then removes the records below c.upto
	// that those keys supersede. The last round ends at c.until.
	from, upto, until record.Offset

	keys keyMap
	// c.at is the next offset to scan for keys. Once it reaches c.upto, the round starts
	// rewriting, and c.next is the next offset to rewrite.
	at, next record.Offset
	some     bool // the round has scanned a batch
	// c.open holds the producers that have records since their last transaction marker. The
	// field c.begun is a snapshot of c.open at offset c.next.
	open, begun map[int64]bool

	thin    record.Thinning
	horizon int64          // delete horizon given to tombstones at their first compaction
	expiry  record.LogTime // delete horizons up to this time have passed
	expired bool           // the current batch's delete horizon has passed
	marking bool           // the current batch is a marker to keep
	buf     []byte
	// needsTombstones is the answer of Compaction.NeedsTombstones.
	needsTombstones bool
}

func newCleaning(s *Store, d *dirt, how *Compaction) *cleaning {
	c := &cleaning{s: s, p: d.p, how: *how, until: d.upto, expiry: s.expiry(d.p, how.At)}
	c.thin.Keep, c.needsTombstones = c.keep, how.NeedsTombstones != nil && how.NeedsTombstones()
	if how.Tiered {
		c.expiry = math.MinInt64
	}
	// Give readers the full tombstone retention from the current wall-clock time, even if log
	// time is behind it.
	now := max(s.o.Clock.Now().UnixMilli(), int64(how.At), 1)
	c.horizon = now + min(how.DeleteRetention, math.MaxInt64-now)
	c.begin(d.from)
	return c
}

// begin starts a compaction round at offset from.
func (c *cleaning) begin(from record.Offset) {
	c.from, c.upto, c.at, c.next, c.some = from, c.until, from, 0, false
	c.open, c.begun = map[int64]bool{}, map[int64]bool{}
	c.keys.reset(int64(c.until-from), c.s.o.CompactionBytes)
}

// step scans more keys, starts a job, or ends the round or the compaction. It reports
// false if it cannot make progress.
func (c *cleaning) step(budget int) (bool, error) {
	if !c.p.stillWanted() {
		c.s.cleaning = nil
		return true, nil
	}
	if c.at < c.upto {
		return true, c.read(budget)
	}
	j := c.newJob()
	if j == nil {
		c.s.cleaned(c.p, c.upto)
		if c.upto < c.until {
			c.begin(c.upto)
			return true, nil
		}
		c.s.cleaning = nil
		c.s.stats.Compactions.Add(1)
		c.s.stats.LastCompaction.Store(c.s.o.Clock.Now().UnixMilli())
		return true, nil
	}
	if uint64(j.bytes) > c.s.roomLeft(c.s.segmentDir())/2 {
		return false, nil // wait for space; until then only files without live data are freed
	}
	c.s.job = j
	return true, nil
}

// read adds the keys of the next batches to the key map.
func (c *cleaning) read(budget int) error {
	res := Result{Lasting: true, own: true}
	defer res.Release()
	if err := c.s.Read(&res, c.p.id, c.at, c.upto, min(budget, windowBytes), true); err != nil {
		return fmt.Errorf("reading its keys: %w", err)
	}
	if res.Next == c.at {
		c.at = c.upto // no records remain below c.upto
		return nil
	}
	c.at = res.Next
	return res.Walk(func(_ *Run, h *record.Header, records []byte) error {
		fits, err := c.note(h, records)
		if err != nil || fits {
			c.some = true
			return err
		}
		// The key map is full: end the round before this batch. The keys already added remain
		// valid. A batch that does not fit even into an empty map is skipped; see
		// cleaning.wide.
		c.upto = h.BaseOffset
		if !c.some {
			c.upto = h.LastOffset() + 1
		}
		c.at = c.upto
		return record.SkipRest
	})
}

// note adds a batch's keys to the key map and reports whether all fit.
func (c *cleaning) note(h *record.Header, records []byte) (fits bool, err error) {
	if h.Control() || c.aborted(h) {
		return true, nil
	}
	fits = true
	err = h.Records(records, func(r record.Record) error {
		if r.Key != nil && !c.keys.put(r.Key, r.Offset) {
			fits = false
			return record.SkipRest
		}
		return nil
	})
	return fits, unlessUnreadable(err)
}

// aborted reports whether a batch belongs to an aborted transaction.
func (c *cleaning) aborted(h *record.Header) bool {
	return h.Transactional() && c.how.Aborted != nil && c.how.Aborted(h.ProducerID, h.BaseOffset)
}

// unlessUnreadable ignores errors from unparsable batches. Records are not validated on
// produce (ADR 3), so such batches are kept unchanged.
func unlessUnreadable(err error) error {
	if errors.Is(err, record.ErrInvalid) || errors.Is(err, record.ErrTooLarge) {
		return nil
	}
	return err
}

// keep reports whether a record survives. Records without a key are removed, as in
// Kafka.
func (c *cleaning) keep(r *record.Record) bool {
	return c.marking || r.Key != nil && (r.Value != nil || !c.expired || c.needsTombstones) && !c.keys.superseded(r.Key, r.Offset)
}

// batch compacts a batch whose first offset is base. It returns the remainder (nil if
// empty), valid until the next call, and whether the batch changed.
func (c *cleaning) batch(b []byte, base record.Offset) (left []byte, changed bool, err error) {
	record.SetBaseOffset(b, base)
	h, err := record.ParseHeader(b)
	if err != nil {
		return nil, false, err
	}
	if h.LastOffset() >= c.upto {
		return b, false, nil
	}
	c.expired = h.DeleteHorizon() && h.BaseTimestamp <= int64(c.expiry)
	c.thin.Horizon = c.horizon
	if c.wide(&h) {
		c.thin.Horizon = 0
	}
	switch {
	case h.Control():
		return c.marker(b, &h)
	case c.aborted(&h):
		return nil, true, nil
	case h.Transactional():
		c.open[h.ProducerID] = true
	}
	return c.thinned(b)
}

// wide reports whether a batch may have more keys than the key map holds. Older records of the
// keys that do not fit are then not removed, so the batch's tombstones must never be removed.
func (c *cleaning) wide(h *record.Header) bool {
	return int64(h.LastOffsetDelta) >= keysIn(c.s.o.CompactionBytes)
}

func (c *cleaning) thinned(b []byte) (left []byte, changed bool, err error) {
	out, n, changed, err := c.thin.Thin(c.buf[:0], b)
	c.buf = out[:0]
	switch {
	case err != nil:
		return b, false, unlessUnreadable(err)
	case !changed:
		return b, false, nil
	case n == 0:
		return nil, true, nil
	}
	return out, true, nil
}

// marker compacts a transaction marker. A commit marker is removed once its transaction
// has no records left and its delete horizon has passed. An abort marker stays while
// the transaction is listed as aborted; without it, readers would discard the
// producer's next transaction too.
func (c *cleaning) marker(b []byte, h *record.Header) (left []byte, changed bool, err error) {
	data := c.open[h.ProducerID]
	delete(c.open, h.ProducerID)
	committed := false
	if err := record.Records(b, func(r record.Record) error {
		committed = len(r.Key) == 4 && r.Key[3] == 1 // the key is a version, then the marker type
		return nil
	}); err != nil {
		return b, false, unlessUnreadable(err)
	}
	switch {
	case data || !committed:
		return b, false, nil
	case c.expired:
		return nil, true, nil
	}
	c.thin.Always, c.marking = true, true
	defer func() { c.thin.Always, c.marking = false, false }()
	return c.thinned(b)
}

// newJob returns a job for the next part of the partition, or nil at the end of the round.
func (c *cleaning) newJob() *job {
	if c.next >= c.upto {
		return nil
	}
	j := &job{s: c.s, clean: c, all: []chainKey{{c.p, 0}}, own: true, dry: true}
	j.chunk()
	if len(j.spans) == 0 {
		return nil
	}
	return j
}

// chunk selects the job's spans, starting at offset cleaning.next. A job starts as a dry run
// and writes only once it finds something to remove, so clean data costs no write.
func (j *job) chunk() {
	c := j.clean
	j.keys, j.spans, j.cuts, j.cur, j.mem = j.all, nil, nil, nil, nil
	j.lo, j.stop, j.bytes, j.taken = c.next, c.upto, 0, 0
	c.open = maps.Clone(c.begun)
	p := c.p
	p.mu.RLock()
	defer p.mu.RUnlock()
	ch := p.chain(0)
	if ch == nil {
		return
	}
	j.low = p.keptFrom(ch)
	for i := ch.find(c.next); i < len(ch.spans) && ch.spans[i].first < c.upto; i++ {
		s := ch.spans[i]
		if len(j.spans) > 0 && j.bytes+int64(s.bytes) > j.s.o.Rewriting.CompactChunk {
			j.stop = s.first
			break
		}
		j.lo = min(j.lo, s.first)
		j.bytes += int64(s.bytes)
		// Until the index is final, only the in-memory list has all runs.
		if final := s.file.isFinal(); final {
			s.mem = nil
		} else {
			s.mem = &runList{s.mem.snapshot()}
		}
		j.spans = append(j.spans, s)
		j.cuts = append(j.cuts, false)
	}
	j.hi = j.stop
}

// passed advances the compaction past a finished job.
func (c *cleaning) passed(j *job) { c.next, c.begun = j.hi, c.open }

// thin removes the superseded records from a window's runs, and writes the rest.
func (j *job) thin(w *window) error {
	for i := range w.items {
		it := &w.items[i]
		if changed, err := j.thinRun(it, w.body(it)); err != nil {
			return err
		} else if changed && j.dry {
			j.dry = false
			j.chunk() // start over, writing this time
			return nil
		}
	}
	if w.ends {
		return j.end(&j.single)
	}
	return nil
}

// thinRun writes a run's surviving batches as gapless runs and reports whether anything
// changed.
func (j *job) thinRun(it *item, body []byte) (changed bool, err error) {
	run := it.run // the output run since the last gap
	run.Len = 0
	for base := it.run.Base; len(body) > 0; {
		n, last, err := batchAt(body, base)
		if err != nil {
			return changed, err
		}
		left, less, err := j.clean.batch(body[:n:n], base)
		if err != nil {
			return changed, fmt.Errorf("at offset %d: %w", base, err)
		}
		changed, j.purges = changed || less, j.purges || less && j.clean.expired
		switch {
		case j.dry && changed:
			return true, nil
		case j.dry:
		case left == nil:
			j.put(&run)
		default:
			if err := j.toOwn(); err != nil {
				return changed, err
			}
			if err := j.single.extend(&run, it, left, base, last); err != nil {
				return changed, err
			}
		}
		body, base = body[n:], last+1
	}
	j.put(&run)
	return changed, nil
}

// toOwn opens j.single, the output file that holds only one partition, unless it is open
// already.
func (j *job) toOwn() (err error) {
	if j.single == nil {
		j.single, err = j.s.newOutput()
	}
	return err
}

// extend appends a batch to the output file, and extends run to include the batch.
func (o *output) extend(run *Run, it *item, batch []byte, base, last record.Offset) error {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	pos := o.append(batch)
	if run.Len == 0 {
		*run = it.run
		run.Base, run.Pos, run.Len, run.MaxTimestamp = base, pos, 0, math.MinInt64
		run.FirstID.Seq += uint64(base - it.run.Base)
		run.Flags &^= segment.Shared
	}
	run.Last = last
	run.MaxTimestamp = max(run.MaxTimestamp, h.MaxTimestamp)
	run.Len += uint32(len(batch))
	return nil
}

// put adds a non-empty run to the output's index.
func (j *job) put(run *Run) {
	if run.Len > 0 {
		j.single.index.Add(run)
		run.Len = 0
	}
}

// install replaces the job's input spans with its output. The caller holds s.cutting.
func (j *job) install() {
	s, p := j.s, j.clean.p
	gone := max(j.taken-s.exchange(chainKey{p, 0}, j.lo, j.hi, j.done), 0)
	s.stats.Compacted.Add(uint64(gone))
	s.since.dead.Add(gone)
	if j.purges {
		p.mu.Lock()
		p.compaction.purges++
		p.mu.Unlock()
	}
}

// exchange replaces a chain's runs in [lo, hi) with the runs of finished files, and returns the
// size of the new runs in bytes; s.cutting is held.
func (s *Store) exchange(k chainKey, lo, hi record.Offset, done []*finished) (left int64) {
	var spans []span
	for _, d := range done {
		s.files.add(d.file)
		for i := range d.spans {
			spans = append(spans, newSpan(d.file, &d.spans[i]))
			left += int64(d.spans[i].Bytes)
		}
	}
	for _, g := range k.p.exchange(k.level, lo, hi, spans) {
		s.moved(k, &g)
	}
	return left
}

// moved notes, for the next checkpoint, that the records in g are no longer stored in their
// old file. The caller holds s.cutting.
func (s *Store) moved(k chainKey, g *gap) {
	f := g.f
	f.mu.Lock()
	defer f.mu.Unlock()
	// Copy, because a checkpoint in progress may hold the old list.
	list := slices.DeleteFunc(slices.Clone(f.info.Moved), func(m checkpoint.Moved) bool {
		return m.Partition == k.p.id && m.Priority == k.level && m.From >= g.from && m.Below <= g.below
	})
	f.info.Moved = append(list, checkpoint.Moved{Partition: k.p.id, Priority: k.level, From: g.from, Below: g.below})
	if f.info.Gen > 0 { // otherwise no checkpoint lists the file
		s.pending.files[f.id()] = f.info
	}
}
