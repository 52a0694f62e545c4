package store

import (
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/store/segment"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// job is a rewrite in progress. It copies the live runs of some files to new level 1 files,
// sorted by partition, priority and offset.
type job struct {
	s    *Store
	old  map[*file]bool
	all  []chainKey        // chains with runs in the old files
	many map[chainKey]bool // chains with bodies shared between partitions
	keys []chainKey        // remaining chains; the first is in progress
	// job.age is the age (cache.File.WAL) of the newest old file, which the new files inherit.
	// job.cached is set if some old files are in the cache; the new files then replace them in
	// the cache.
	age    uint64
	cached bool

	// State of the chain in progress.
	spans []span // the chain's remaining spans in the old files
	cuts  []bool // spans[i] does not directly follow the previous span
	cut   bool   // the next run does not directly follow the previous run
	cur   *segment.Cursor
	in    span
	low   record.Offset // the chain's log start offset
	own   bool          // the chain's records go to a separate file
	// job.settled reads the chain's settled offsets; see SetSettled.
	settled settledPages
	// skipsLeft is how many more runs this step may skip.
	skipsLeft int
	// job.left counts the bytes of settled records that the job has dropped.
	left     int64
	thinning record.Thinning
	thinned  []byte

	// The following fields are for compaction jobs only. Such a job covers one partition's runs
	// in [j.lo, j.hi), and no run that starts at or above j.stop.
	clean        *cleaning
	dry          bool
	purges       bool // the job removes a tombstone or commit marker
	lo, stop, hi record.Offset
	mem          [][]memRun // the span's remaining runs, if its index is not final
	bytes, taken int64      // size of the spans, and of the runs taken so far

	shared, single *output
	done           []*finished
	// job.moved maps bodies that several partitions share to their positions in the current
	// multi-partition output file.
	moved map[bodyKey]uint32
	win   window
}

// bodyKey identifies a body by its old location.
type bodyKey struct {
	f   *file
	pos uint32
}

// Rewrite runs one step, about budget bytes, of rewriting files to level 1, and reports
// whether there was work. Results become durable with the next checkpoint. Calls are
// serialized. An error aborts the current rewrite and leaves the files unchanged.
func (s *Store) Rewrite(budget int) (bool, error) {
	s.rewriting.Lock()
	defer s.rewriting.Unlock()
	if err := s.Err(); err != nil {
		return false, err
	}
	if s.inspect(budget) {
		return true, nil
	}
	if s.job == nil {
		if did, err := s.beginJob(budget); s.job == nil {
			return did, err
		}
	}
	j := s.job
	more, err := j.step(budget)
	if err == nil && !more {
		err = j.finish()
	}
	if err != nil {
		j.abort()
		s.job = nil
		if errors.Is(err, errGone) {
			return true, nil // a file was dropped concurrently; plan again
		}
		if j.clean != nil {
			return s.giveUp(j.clean, err)
		}
		return false, fmt.Errorf("rewriting segments: %w", err)
	}
	if !more {
		s.job, s.cleanFirst = nil, j.clean == nil && s.Health().Debt < 0.5
	}
	return true, nil
}

// beginJob starts a rewrite or compaction job, alternating between them, or runs a
// compaction step that needs no job. Damaged files come first.
func (s *Store) beginJob(budget int) (bool, error) {
	if j, err := s.newEvacuation(); err != nil {
		return false, err
	} else if j != nil {
		s.job = j
		return true, nil
	}
	if s.cleanFirst {
		if did, err := s.clean(budget); did || err != nil {
			return did, err
		}
		s.cleanFirst = false
	}
	var err error
	s.job, err = s.newJob()
	if s.job != nil || err != nil {
		return errors.Is(err, errGone), unlessGone(err) // a checkpoint removed the file; plan again
	}
	return s.clean(budget)
}

func unlessGone(err error) error {
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// candidates describes the files whose index is final.
func (s *Store) candidates() ([]*file, []candidate) {
	oldest := s.oldestInMemory()
	var fs []*file
	var cs []candidate
	for _, f := range s.files.all() {
		f.mu.Lock()
		final, loaded, damaged, size := f.info.Final, len(f.chains) > 0, f.damaged, f.info.DataLen
		f.mu.Unlock()
		if !final || damaged {
			continue
		}
		if f.level == 0 {
			size = s.walFileSize(wal.FileNum(f.num))
		}
		fs = append(fs, f)
		cs = append(cs, candidate{
			level: f.level, size: size, live: f.live.Load(), settled: f.settled.Load(), runs: f.runs.Load(),
			ready: !loaded && (f.level > 0 || wal.FileNum(f.num) < oldest),
		})
	}
	return fs, cs
}

// newJob starts a rewrite, or returns nil if none is worthwhile.
func (s *Store) newJob() (*job, error) {
	if err := s.survey(); err != nil {
		return nil, err
	}
	fs, cs := s.candidates()
	chosen := s.o.Rewriting.plan(cs)
	if len(chosen) == 0 {
		return nil, nil
	}
	j := &job{s: s, old: map[*file]bool{}, many: map[chainKey]bool{}, moved: map[bodyKey]uint32{}}
	chosen = fitting(cs, chosen, int64(s.roomLeft(s.segmentDir())/2))
	if len(chosen) == 0 {
		return nil, nil // wait for space; until then only files without live data are freed
	}
	for _, i := range chosen {
		f := fs[i]
		onDisk := cs[i].size
		if from, ok := s.cache.From(f.cached); ok {
			onDisk, j.cached = from, true
		}
		j.age = max(j.age, f.cached.WAL)
		if onDisk > 0 {
			s.prefetch(f, 0, onDisk) // the job reads the file in partition order, not sequentially
		}
		_, spans, err := s.reader.Open(f.index.Path, f.index.Digest)
		if err != nil {
			return nil, j.markDamaged(f, s.indexError(f, f.index, err))
		}
		j.old[f] = true
		for k := range spans {
			if p := s.partitions.get(spans[k].Partition); p != nil {
				key := chainKey{p, spans[k].Priority}
				j.keys = append(j.keys, key)
				if spans[k].Shared > 0 {
					j.many[key] = true
				}
			}
		}
	}
	slices.SortFunc(j.keys, chainKey.compare)
	j.keys = slices.Compact(j.keys)
	j.all = j.keys
	if len(j.keys) > 0 {
		return j, j.begin()
	}
	return j, nil
}

// markDamaged excludes a file from later rewrites if err reports damage, so that other files
// can still be rewritten. It returns err.
func (j *job) markDamaged(f *file, err error) error {
	if errors.Is(err, ErrDamaged) {
		f.mu.Lock()
		f.damaged = true
		f.mu.Unlock()
		j.s.damaged.reinspect(f.id())
	}
	return err
}

// indexFailed handles an error of reading the index of the span j.in.
func (j *job) indexFailed(err error) error {
	f := j.in.file
	return j.markDamaged(f, j.s.indexError(f, atomicptr.Load(&f.final), err))
}

// begin prepares the job to process the chain j.keys[0].
func (j *job) begin() error {
	k := j.keys[0]
	j.take(k)
	bytes, err := j.settled.weigh(j.spans)
	j.own = bytes >= j.s.o.Rewriting.OwnFile && !j.many[k]
	return err
}

// take collects a chain's spans in the old files.
func (j *job) take(k chainKey) {
	j.spans, j.cuts, j.cut, j.cur = j.spans[:0], j.cuts[:0], false, nil
	j.settled = settledPages{}
	k.p.mu.RLock()
	defer k.p.mu.RUnlock()
	c := k.p.chain(k.level)
	if c == nil {
		return
	}
	j.low = k.p.keptFrom(c)
	j.settled = j.s.pagesOf(k.p, j.low)
	between := true
	for i := range c.spans {
		s := &c.spans[i]
		if !j.old[s.file] {
			between = true
			continue
		}
		j.spans = append(j.spans, s.detached())
		j.cuts = append(j.cuts, between)
		between = false
	}
}

// next returns the next run to move. ok is false at the end of the chain or when skipsLeft runs
// out.
func (j *job) next() (it item, ok bool, err error) {
	for ; j.skipsLeft > 0; j.skipsLeft-- {
		if j.cur == nil && len(j.mem) == 0 {
			if len(j.spans) == 0 {
				return it, false, nil
			}
			if err := j.enter(); err != nil {
				return it, false, err
			}
			continue
		}
		r, err := j.fromSpan()
		if err != nil {
			return it, false, j.indexFailed(err)
		}
		if r == nil {
			continue
		}
		if j.clean != nil {
			if r.Base >= j.stop && j.in.mem != nil {
				j.spans, j.mem = nil, nil
				return it, false, nil
			}
			j.hi = max(j.hi, r.Last+1)
			j.taken += int64(r.Len)
		}
		if r.Last < j.low {
			continue
		}
		it = item{run: *r, f: j.in.file, cut: j.cut}
		if wanted, err := j.sift(&it); err != nil || wanted {
			j.cut = false
			return it, err == nil, err
		}
	}
	return it, false, nil
}

// enter begins the next span.
func (j *job) enter() error {
	j.in, j.cut = j.spans[0], j.cut || j.cuts[0]
	j.spans, j.cuts = j.spans[1:], j.cuts[1:]
	if err := j.open(); err != nil {
		return j.indexFailed(err)
	}
	return nil
}

// open starts reading the runs of the span j.in.
func (j *job) open() (err error) {
	if j.in.mem != nil {
		j.mem = j.in.mem.pieces
		return nil
	}
	k := j.keys[0]
	s := segment.Span{Partition: k.p.id, Priority: k.level, First: j.in.first, Last: j.in.last, Block: j.in.block}
	j.cur, err = j.s.reader.Scan(atomicptr.Load(&j.in.file.final), &s)
	return err
}

// fromSpan returns the next run of the span j.in, or nil at its end.
func (j *job) fromSpan() (r *Run, err error) {
	if len(j.mem) > 0 {
		r = &j.mem[0][0].Run
		j.mem[0] = j.mem[0][1:]
		if len(j.mem[0]) == 0 {
			j.mem = j.mem[1:]
		}
		return r, nil
	}
	r, err = j.cur.Next()
	if r == nil {
		j.cur = nil
	}
	return r, err
}

// step moves about budget bytes to a single output and reports whether there is more to
// do.
func (j *job) step(budget int) (more bool, err error) {
	if j.shared != nil && j.shared.data.Size() >= rewriteBytes {
		if err := j.end(&j.shared); err != nil {
			return false, err
		}
	}
	w := &j.win
	w.reset()
	j.skipsLeft = windowRuns
	for len(j.keys) > 0 && w.bytes < min(budget, windowBytes) && len(w.items) < windowRuns {
		it, ok, err := j.next()
		if err != nil {
			return false, err
		}
		if ok {
			w.own = j.own
			w.add(&it, j.moved)
			continue
		}
		if j.skipsLeft == 0 {
			break
		}
		w.ends = j.own
		j.keys = j.keys[1:]
		if len(j.keys) > 0 {
			if err := j.begin(); err != nil {
				return false, err
			}
		}
		if w.ends || j.own && len(w.items) > 0 {
			break // the next run goes to another output
		}
	}
	if err := w.read(j); err != nil {
		return false, err
	}
	if err := j.write(w); err != nil {
		return false, err
	}
	return len(j.keys) > 0, nil
}

// write puts a window's runs into the output that they belong to.
func (j *job) write(w *window) error {
	if j.clean != nil {
		return j.thin(w)
	}
	out := &j.shared
	if w.own {
		out = &j.single
	}
	if *out == nil && len(w.items) > 0 {
		o, err := j.s.newOutput()
		if err != nil {
			return err
		}
		if j.age > 0 {
			o.cached = cache.File{WAL: j.age, Segment: o.num}
		}
		if j.cached {
			o.copy = j.s.cache.NewCopy(o.cached)
		}
		*out = o
	}
	for i := range w.items {
		it := &w.items[i]
		if it.cut {
			(*out).index.Cut()
		}
		if it.gone != nil {
			if err := j.writeSifted(*out, it, w.body(it)); err != nil {
				return err
			}
			continue
		}
		run := it.run
		key := bodyKey{it.f, run.Pos}
		pos, there := j.moved[key]
		if !there {
			pos = (*out).append(w.body(it))
			if run.Flags&segment.Shared != 0 {
				j.moved[key] = pos
			}
		}
		run.Pos = pos
		(*out).index.AddOf(&run, it.records)
	}
	if w.ends {
		return j.end(&j.single)
	}
	return nil
}

// end finishes an output file.
func (j *job) end(out **output) error {
	if *out == nil {
		return nil
	}
	done, err := (*out).finish()
	if out == &j.shared {
		clear(j.moved)
	}
	*out = nil
	if err != nil {
		return err
	}
	j.done = append(j.done, done)
	j.s.stats.RewriteWritten.Add(uint64(done.file.info.DataLen + done.file.index.Size))
	return nil
}

// finish puts the new files in the place of the old ones.
func (j *job) finish() error {
	s := j.s
	if j.dry {
		j.clean.passed(j)
		return nil // nothing to remove
	}
	if err := errors.Join(j.end(&j.shared), j.end(&j.single)); err != nil {
		return err
	}
	if err := syncDir(s.o.FS, s.segmentDir()); err != nil {
		return err
	}
	s.cutting.Lock()
	defer s.cutting.Unlock()
	if j.clean != nil && j.clean.p.leaves(j.hi) {
		return errGone // a checkpoint made the index final while the job ran
	}
	for _, d := range j.done {
		s.pending.files[d.file.id()] = d.file.info
	}
	if j.clean != nil {
		j.install()
		j.clean.passed(j)
	} else {
		s.install(j.done, j.all, j.old)
		s.stats.Rewrites.Add(1)
		s.stats.Settled.Add(uint64(j.left))
		s.since.dead.Add(j.left)
	}
	s.weigh()
	s.freeRewritten()
	return nil
}

// freeRewritten frees the files that a rewrite has emptied, if the disk is full: no appends will then make
// a checkpoint due. If it fails, the next checkpoint frees them. The caller holds s.cutting.
func (s *Store) freeRewritten() {
	if s.room() != DiskFull && s.TakesEntries() {
		return
	}
	if c, err := s.newCut(nil, nil); err == nil {
		_ = s.commit(c)
	}
}

// abort removes the files that the job has written.
func (j *job) abort() {
	for _, out := range [...]*output{j.shared, j.single} {
		if out != nil {
			out.abort()
		}
	}
	for _, d := range j.done {
		d.discard(j.s)
	}
}
