package store

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// Run drives the WAL's pool, the cache's growth, rewrites, read-ahead, scrubbing and disk checks
// until ctx is done. It returns the store's fatal error, if any. Flushing is left to the appender
// (replica.Host.Run), which knows best when to block on the disk. When idle, Run wakes
// only to poll a full disk.
func (s *Store) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	s.expectRoom(ctx)
	var filler sync.WaitGroup
	filler.Go(func() { s.wal.RunFill(ctx, s.filled) })
	filler.Go(func() { s.runCacheGrowth(ctx) })
	for range max(aheadReads, runtime.GOMAXPROCS(0)/4) {
		filler.Go(func() { s.runReadAhead(ctx) })
	}
	if s.o.ScrubRate > 0 {
		filler.Go(func() { s.runScrubber(ctx) })
	}
	s.runRewriter(ctx)
	cancel()
	filler.Wait()
	if err := s.wal.Err(); err != nil {
		return s.die(err)
	}
	return s.Err()
}

// filled is called when the WAL stops preallocating files. If the disk was full, it wakes the
// rewriter, which then polls the disk.
func (s *Store) filled() {
	if s.wal.Space().Full {
		s.wakeRewriter()
	}
}

func (s *Store) wakeRewriter() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Fill runs one step of preallocating WAL files and reports whether there is more to
// do. Run does this in the background.
func (s *Store) Fill() bool { return s.wal.Fill() }

// runRewriter rewrites whenever a checkpoint has made files ready for it.
func (s *Store) runRewriter(ctx context.Context) {
	// Leave the disk to the first clients after startup.
	if again := s.after(startDelay); !s.pause(ctx, again) {
		return
	}
	for {
		var again <-chan struct{}
		s.LookAtDisk()
		if err := s.fillBallast(); err != nil {
			s.o.Logger.Warn("no room could be set aside for checkpoints, in case the disk fills up", "error", err)
		}
		if s.room() == DiskFull {
			if err := s.wal.Trim(); err != nil {
				s.o.Logger.Warn("cannot delete the log's spare files on a full disk", "error", err)
			}
			for s.Fill() {
			}
			again = s.after(diskInterval)
		} else {
			s.clearNoRoom()
		}
		if err := s.rewriteAll(ctx); err != nil && s.Err() == nil {
			if !IsReported(err) {
				s.o.Logger.Warn("a segment rewrite failed and will be retried", "error", err)
			}
			if again == nil { // a full disk has already set a shorter delay
				again = s.after(retryInterval)
			}
		}
		if !s.pause(ctx, again) {
			return
		}
	}
}

// pause waits until the rewriter is woken or the given channel is closed, and reports whether
// ctx is still active.
func (s *Store) pause(ctx context.Context, again <-chan struct{}) bool {
	select {
	case <-ctx.Done():
		return false
	case <-s.wake:
	case <-again:
	}
	return ctx.Err() == nil
}

// rewriteAll rewrites until nothing is due. While producers are writing, it pauses twice as
// long as it works, unless the rewrite backlog (Health.Debt) is high.
func (s *Store) rewriteAll(ctx context.Context) error {
	for ctx.Err() == nil {
		appended, began := s.stats.Appended.Load(), s.o.Clock.Mono()
		did, err := s.Rewrite(rewriteStep)
		if err != nil || !did {
			return err
		}
		if busy := s.stats.Appended.Load() > appended; busy && s.Health().Debt < 0.5 {
			select {
			case <-ctx.Done():
			case <-s.after(2 * (s.o.Clock.Mono() - began)):
			}
		}
	}
	return nil
}

// after returns a channel that is closed once d has passed.
func (s *Store) after(d time.Duration) <-chan struct{} {
	c := make(chan struct{})
	s.o.Clock.AfterFunc(d, func() { close(c) })
	return c
}
