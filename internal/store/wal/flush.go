package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/osfs"
	"github.com/polylog-mq/polylog/internal/record"
)

// Flush writes up to about StepBytes of queued batches, syncs once if any of them sets Sync, and
// calls each batch's Done. It reports whether there were any batches. If there were none, it
// writes any outstanding durability mark (see KindMark), without a sync.
//
// While commits overlap, Flush starts those that it can, and returns when a write has completed or
// another batch has arrived. The rest is left to later calls; see Pending.
func (l *Log) Flush() bool {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if !l.gather() && len(l.flying) == 0 {
		l.mark()
		return false
	}
	for l.mayOverlap() {
		l.startCommit()
	}
	if len(l.flying) > 0 {
		l.awaitCommits()
	} else {
		l.flushStep()
	}
	l.noteLeft()
	return true
}

// noteLeft records for Pending whether batches that were taken from the queue are unfinished.
func (l *Log) noteLeft() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.left = l.done < len(l.work) || len(l.flying) > 0
}

// gather appends the queue to l.work and reports whether there is work.
func (l *Log) gather() bool {
	if l.done > 0 { // move the previous step's leftovers to the front
		n := copy(l.work, l.work[l.done:])
		clear(l.work[n:])
		l.work, l.done = l.work[:n], 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.work = append(l.work, l.queue...)
	clear(l.queue)
	l.queue = l.queue[:0]
	return len(l.work) > 0
}

// groupCommit is the batches that are written together.
type groupCommit struct {
	batches     []outcome
	pos         []Position
	size        int
	sync, small bool          // a batch asks for a sync; a batch is below smallBytes
	began       time.Duration // monotonic
}

// outcome is the result of one batch of a commit.
type outcome struct {
	batch *Batch
	first int // index of its first position in groupCommit.pos
	err   error
}

// flushStep writes one commit in place. No other commit is in flight.
func (l *Log) flushStep() {
	c := &l.step
	l.assemble(c, func(*Batch) bool { return true })
	err := l.Err()
	if err == nil {
		err = l.commit(c.sync)
	}
	if c.sync {
		l.pace.flushed(c.size, c.small, c.began, l.o.Clock.Mono())
	}
	c.finish(err)
	l.o.Cache.Trim()
}

// assemble buffers the next batch, and those after it while they fit.
func (l *Log) assemble(c *groupCommit, fits func(*Batch) bool) {
	l.steps.Add(1)
	*c = groupCommit{batches: c.batches[:0], pos: c.pos[:0], began: l.o.Clock.Mono()}
	for ; l.done < len(l.work); l.done++ {
		b := l.work[l.done]
		if len(c.batches) > 0 && (l.pace.full(c.size, b.size) || !fits(b)) {
			return
		}
		first := len(c.pos)
		err := l.write(c, b)
		c.batches = append(c.batches, outcome{b, first, err})
		c.sync = c.sync || b.Sync && err == nil
		c.size, c.small = c.size+b.size, c.small || b.size < smallBytes
	}
}

// finish calls the batches' Done, given the result of writing them.
func (c *groupCommit) finish(err error) {
	for i := range c.batches {
		o := &c.batches[i]
		switch {
		case o.err != nil:
			o.batch.Done(nil, o.err)
		case err != nil:
			o.batch.Done(nil, err)
		default:
			end := o.first + len(o.batch.Frames)
			o.batch.Done(c.pos[o.first:end:end], nil)
		}
	}
	clear(c.batches)
}

// write buffers a batch's frames, rotating files as they fill. After an error either nothing
// was written or the WAL has failed.
func (l *Log) write(c *groupCommit, b *Batch) error {
	if err := l.Err(); err != nil {
		return err
	}
	rotations, size, err := l.plan(b)
	if err != nil {
		return err
	}
	if err := l.provide(rotations, size, b.Reserve); err != nil {
		return err
	}
	for i := range b.Frames {
		f := &b.Frames[i]
		if !l.w.fits(FrameSize(f.size())) {
			if err := l.rotate(size); err != nil {
				return l.die(err)
			}
		}
		seed := l.w.chain
		at, err := l.put(f)
		if err != nil {
			return l.die(err)
		}
		c.pos = append(c.pos, Position{l.w.num, at, seed})
		if f.Kind == KindEntry {
			l.max = raise(l.max, f)
		} else {
			l.heads.set(f)
		}
	}
	return nil
}

// plan validates a batch. It returns how many new files the batch may need, and their size,
// which is the usual file size unless a frame needs more.
func (l *Log) plan(b *Batch) (rotations int, fileSize int64, err error) {
	groups, largest := len(l.heads), 0
	for i := range b.Frames {
		f := &b.Frames[i]
		n := f.size()
		if f.Kind == KindHardState {
			if _, known := l.heads.find(f.Group); !known {
				groups++
			}
		}
		switch {
		case f.Kind != KindEntry && f.Kind != KindHardState:
			return 0, 0, fmt.Errorf("append to the wal: frame of kind %d", f.Kind)
		case n > MaxBody, f.Kind == KindHardState && n > MaxHardState, groups > maxGroups(l.o.FileSize):
			return 0, 0, fmt.Errorf("%w: %s of %d bytes, %d groups", ErrTooLarge, f.Kind, n, groups)
		}
		largest = max(largest, n)
	}
	fileSize = max(l.o.FileSize, roundUp(headSize(groups)+FrameSize(largest)+endRoom))
	at, size := l.w.offset(), l.w.size
	for i := range b.Frames {
		n := FrameSize(b.Frames[i].size())
		if at+n > size-endRoom {
			rotations++
			at, size = headSize(groups), fileSize
		}
		at += n
	}
	return rotations, fileSize, nil
}

// provide reserves all the files that a batch may need, so that it cannot be refused
// halfway.
func (l *Log) provide(n int, size int64, reserve bool) error {
	for _, s := range l.spares {
		if s.size >= size {
			n--
		}
	}
	for ; n > 0; n-- {
		next, err := l.pool.take(size, reserve)
		for reserve && errors.Is(err, ErrNoSpace) && l.makeRoom() {
			next, err = l.pool.take(size, reserve)
		}
		if errors.Is(err, ErrNoSpace) {
			return err
		}
		if err != nil {
			return l.die(err)
		}
		l.spares = append(l.spares, next)
		signal(l.refill)
	}
	return nil
}

// put appends one frame.
func (l *Log) put(f *Frame) (int64, error) {
	l.sequence++
	l.marked = l.durable
	at, err := l.w.frame(f, l.sequence, l.durable)
	if err != nil {
		err = fmt.Errorf("write wal file %d: %w", l.w.num, err)
	}
	return at, err
}

// commit writes the buffer and makes it durable if asked to.
func (l *Log) commit(sync bool) error {
	write := l.w.flush
	if sync && !fault.On(fault.AckBeforeSync) {
		write = l.w.sync
	}
	if err := write(); err != nil {
		return l.die(fmt.Errorf("write wal file %d: %w", l.w.num, err))
	}
	if sync {
		l.durable = l.sequence
	}
	l.wroteUpTo(Position{File: l.w.num, Offset: l.w.offset()}, sync)
	return nil
}

// wroteUpTo publishes the progress in the active file.
func (l *Log) wroteUpTo(end Position, durable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if durable {
		l.end = end
	}
	l.room = max(0, l.w.size-endRoom-l.w.offset())
	if l.active == 1 && l.room < l.w.size/2 {
		signal(l.refill)
	}
}

// mark writes an unsynced frame that records that all earlier frames are durable. Without it,
// damage to the last acknowledged frame would look like a torn tail.
func (l *Log) mark() {
	if l.marked == l.durable || l.w.offset()+endRoom > l.w.size || l.Err() != nil {
		return
	}
	if _, err := l.put(&Frame{Kind: KindMark}); err != nil {
		_ = l.die(err)
		return
	}
	_ = l.commit(false) // the error is kept for Err
}

// rotate seals the active file and continues in a new file of at least the given size. Recovery
// relies on the order: the old file and the new file's head are durable before the new file is
// renamed into place. The seal frame at the end of the old file needs no sync; it only lets
// recovery detect that the new file was later removed.
func (l *Log) rotate(size int64) error {
	if err := l.w.sync(); err != nil {
		return fmt.Errorf("sync wal file %d before the next: %w", l.w.num, err)
	}
	l.durable = l.sequence
	l.files.seal(FileInfo{Num: l.w.num, Length: l.w.offset(), MaxIndex: slices.Clone(l.max)})
	old, num := l.w.f, l.w.num
	l.w.f = nil
	seal, at := l.w.seal(l.sequence + 1)
	i := slices.IndexFunc(l.spares, func(s spare) bool { return s.size >= size })
	next := l.spares[i]
	l.spares = slices.Delete(l.spares, i, i+1)
	if err := l.begin(num+1, next); err != nil {
		return errors.Join(err, old.Close())
	}
	_, err := old.WriteAt(seal, at)
	if err = errors.Join(err, old.Close()); err != nil {
		return fmt.Errorf("seal wal file %d: %w", num, err)
	}
	return nil
}

// begin makes a spare file the active one.
func (l *Log) begin(n FileNum, s spare) error {
	fs, path := l.o.FS, l.pool.path(s.id)
	h, err := l.openActive(path)
	if err != nil {
		return fmt.Errorf("open the next wal file: %w", err)
	}
	l.w.f, l.w.grown = h, s.written
	if err := l.writeHead(n, s.size); err != nil {
		return fmt.Errorf("begin wal file %d: %w", n, err)
	}
	if err := osfs.Insist(fs, l.makeRoom).Rename(path, l.path(n)); err != nil {
		return fmt.Errorf("name wal file %d: %w", n, err)
	}
	if err := syncDir(fs, l.o.Dir); err != nil {
		return err
	}
	l.max = l.max[:0]
	l.files.add(FileInfo{Num: n}, l.path(n))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.active, l.end = n, Position{File: n, Offset: l.w.offset()}
	return nil
}

// writeHead writes and syncs a new file's header and the last hard state of each group.
func (l *Log) writeHead(n FileNum, size int64) error {
	var salt [4]byte
	if _, err := io.ReadFull(l.o.Salt, salt[:]); err != nil {
		return fmt.Errorf("draw its salt: %w", err)
	}
	h := fileHeader{
		version: formatVersion, log: l.o.LogID, salt: binary.LittleEndian.Uint32(salt[:]), num: n,
		size: size, first: l.sequence + 1, heads: uint32(len(l.heads)),
	}
	if err := l.w.start(&h); err != nil {
		return err
	}
	for i := range l.heads {
		f := l.heads.get(i)
		if _, err := l.put(&f); err != nil {
			return err
		}
	}
	if err := l.w.flush(); err != nil {
		return err
	}
	if err := l.w.f.Sync(); err != nil { // full sync: the file's size may have changed too
		return err
	}
	l.durable = l.sequence
	return nil
}

// raise records an entry's index in a file's sorted list of largest indexes per group.
func raise(all []GroupIndex, f *Frame) []GroupIndex {
	i, ok := slices.BinarySearchFunc(all, f.Group, func(g GroupIndex, id record.ShardID) int { return cmp.Compare(g.Group, id) })
	if !ok {
		return slices.Insert(all, i, GroupIndex{f.Group, f.Index})
	}
	all[i].Index = max(all[i].Index, f.Index)
	return all
}
