package wal

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/fault"
)

// On a slow disk, several group commits are written at once, so that each can be short without the disk
// idling between them (ADR 15). Direct writes complete in any order, hence three rules:
//
//   - No two writes in flight cover the same page. Such a commit ends with a mark that fills its last
//     page, and is not padded with zeros.
//   - Commits finish in order. Callbacks and the durable end follow the prefix whose writes are complete.
//   - Everything else waits until no write is in flight: a commit that is written in place, the idle
//     mark, and a new file.

// WriteQueue carries out direct writes in the background. A DirectFS may implement it, to let a test
// decide when writes overlap and in which order they complete.
type WriteQueue interface {
	// Overlaps reports whether the next commit is written in the background, given the WAL's own choice.
	Overlaps(worthwhile bool) bool
	// Start begins a write. Done is called once, on any goroutine.
	Start(f io.WriterAt, p []byte, off int64, done func(error))
	// Await blocks until it has received from the channel. It may return earlier.
	Await(event <-chan struct{})
}

// goroutineQueue is the WriteQueue of a real disk.
type goroutineQueue struct{}

func (goroutineQueue) Overlaps(worthwhile bool) bool { return worthwhile }
func (goroutineQueue) Await(event <-chan struct{})   { <-event }

func (goroutineQueue) Start(f io.WriterAt, p []byte, off int64, done func(error)) {
	go func() {
		_, err := f.WriteAt(p, off)
		done(err)
	}()
}

// inFlight is a commit whose writes have been started.
type inFlight struct {
	groupCommit
	end      Position // after its last frame
	sequence uint64   // of that frame
	writes   atomic.Int32
	wrote    func(error) // completes one of the writes
}

// mayOverlap reports whether the next commit can start now, without waiting for those in flight.
func (l *Log) mayOverlap() bool {
	if l.direct == nil || l.done == len(l.work) || len(l.flying) >= maxInFlight {
		return false
	}
	// Small commits alone gain nothing by overlapping, and would double the disk's operations.
	large := func(c *inFlight) bool { return c.size >= leastStepBytes }
	worthwhile := l.pace.slow() && (slices.ContainsFunc(l.flying, large) || l.hasBacklog())
	return l.writeQueue.Overlaps(worthwhile) && l.w.fits(int64(l.work[l.done].size+maxFiller)) && l.Err() == nil
}

func (l *Log) hasBacklog() bool {
	size := 0
	for _, b := range l.work[l.done:] {
		size += b.size
		if size >= leastStepBytes {
			return true
		}
	}
	return false
}

// startCommit assembles a commit and starts its writes. The commit stays in the active file. It ends
// with its chunk if it can, since each chunk takes a write.
func (l *Log) startCommit() {
	c := l.newInFlight()
	l.w.deferred = true
	l.assemble(&c.groupCommit, func(b *Batch) bool {
		return l.w.fits(int64(b.size+maxFiller)) && l.w.chunk.Fits(b.size+maxFiller)
	})
	// A writer that defers its writes returns no errors.
	if n := l.w.filler(); n >= 0 {
		_, _ = l.put(&Frame{Kind: KindMark, Body: zeros[:n]})
	}
	_ = l.w.flush()
	c.end, c.sequence = Position{File: l.w.num, Offset: l.w.offset()}, l.sequence
	c.writes.Store(int32(len(l.w.extents)))
	l.flying = append(l.flying, c)
	for _, e := range l.w.extents {
		l.writeQueue.Start(l.w.f, e.pages, e.at, c.wrote)
	}
	clear(l.w.extents)
	l.w.deferred, l.w.extents = false, l.w.extents[:0]
	if fault.On(fault.DurableInFlight) {
		l.durable = l.sequence
	}
}

// zeros is the body of the marks that fill a page.
var zeros [pageSize]byte

func (l *Log) newInFlight() *inFlight {
	if n := len(l.landed); n > 0 {
		c := l.landed[n-1]
		l.landed = l.landed[:n-1]
		return c
	}
	c := new(inFlight)
	c.wrote = func(err error) {
		if err != nil {
			_ = l.die(fmt.Errorf("write wal file %d: %w", c.end.File, err))
		}
		c.writes.Add(-1)
		signal(l.stirred)
	}
	return c
}

// awaitCommits waits until a write completes or a batch arrives, and finishes the commits that are
// then durable.
func (l *Log) awaitCommits() {
	if !l.oldestWritten() {
		l.writeQueue.Await(l.stirred)
	}
	for l.oldestWritten() {
		c := l.flying[0]
		l.flying = slices.Delete(l.flying, 0, 1)
		err := l.Err()
		if err == nil {
			l.durable = max(l.durable, c.sequence)
			l.wroteUpTo(c.end, true)
			l.pace.overlapped(c.size, c.small, c.began, l.o.Clock.Mono())
		}
		c.finish(err)
		if len(l.flying) > 0 {
			l.o.Cache.TrimBefore(uint64(c.end.File), c.end.Offset)
		} else {
			l.o.Cache.Trim()
		}
		l.landed = append(l.landed, c)
	}
}

func (l *Log) oldestWritten() bool {
	written := func(c *inFlight) bool { return c.writes.Load() == 0 }
	if fault.On(fault.AckPastGap) {
		return slices.ContainsFunc(l.flying, written)
	}
	return len(l.flying) > 0 && written(l.flying[0])
}

// lockIdle locks flushMu, and finishes all commits in flight. Only Flush may lock it in another way.
func (l *Log) lockIdle() {
	l.flushMu.Lock()
	for len(l.flying) > 0 {
		l.awaitCommits()
	}
	l.noteLeft()
}
