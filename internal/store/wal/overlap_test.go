package wal

import (
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/cache"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// heldWrites is a disk whose writes in flight complete when the test says so.
type heldWrites struct {
	crashfs.Direct
	writes []func(error)
	// awaited, if set, runs when the WAL waits for a write.
	awaited func()
}

func (*heldWrites) Overlaps(worthwhile bool) bool { return worthwhile }

func (h *heldWrites) Await(<-chan struct{}) {
	if h.awaited != nil {
		h.awaited()
	}
}

func (h *heldWrites) Start(f io.WriterAt, p []byte, off int64, done func(error)) {
	h.writes = append(h.writes, func(err error) {
		if err == nil {
			_, err = f.WriteAt(p, off)
		}
		done(err)
	})
}

// slowLog is a WAL that has measured a slow disk, with a cache that keeps nothing.
type slowLog struct {
	*Log
	fs       *crashfs.FS
	disk     *heldWrites
	appended record.Index
	done     []record.Index
	failed   []record.Index
}

func newSlowLog(t *testing.T) *slowLog {
	t.Helper()
	s := &slowLog{fs: crashfs.New()}
	s.disk = &heldWrites{Direct: crashfs.Direct{FS: s.fs}}
	s.Log, _ = open(t, Options{FS: s.disk, Dir: "/wal", FileSize: 8 << 20, Clock: new(clock.Virtual), Cache: cache.New(cache.Options{})})
	s.pace.speed = slowDisk / 2
	return s
}

// add appends an entry and flushes once.
func (s *slowLog) add(t *testing.T, size int) {
	t.Helper()
	s.appended++
	i, b := s.appended, &Batch{Sync: true, Frames: []Frame{entry(1, s.appended, strings.Repeat("x", size))}}
	b.Done = func(_ []Position, err error) {
		switch chunk := b.Frames[0].Chunk; {
		case err != nil:
			s.failed = append(s.failed, i)
		case !chunk.Hold():
			t.Errorf("entry %d was evicted before it was done", i)
		default:
			chunk.Release()
			s.done = append(s.done, i)
		}
	}
	s.Append(b)
	s.Flush()
}

// complete ends a write and flushes once.
func (s *slowLog) complete(write int, err error) {
	s.disk.writes[write](err)
	s.Flush()
}

func TestOnlyABacklogOnASlowDiskOverlaps(t *testing.T) {
	s := newSlowLog(t)
	s.add(t, 100)
	s.pace.speed = slowDisk
	s.add(t, leastStepBytes)
	if len(s.disk.writes) > 0 || len(s.done) != 2 {
		t.Fatalf("a small entry, and a large one on a fast disk: %d writes in flight, done %v", len(s.disk.writes), s.done)
	}
	s.pace.speed = slowDisk / 2
	s.add(t, leastStepBytes)
	for range 2 * maxInFlight {
		s.add(t, 100)
	}
	if len(s.flying) != maxInFlight {
		t.Fatalf("small entries behind a large one: %d commits in flight", len(s.flying))
	}
	started := len(s.disk.writes)
	for i := range started {
		s.disk.writes[i](nil)
	}
	for s.Pending() && len(s.disk.writes) == started {
		s.Flush()
	}
	if len(s.done) != int(s.appended) {
		t.Errorf("the small entries that were left still overlap: done %v", s.done)
	}
}

func TestCommitsFinishInOrder(t *testing.T) {
	s := newSlowLog(t)
	before := s.End()
	for range 3 {
		s.add(t, leastStepBytes)
	}
	for i := len(s.disk.writes) - 1; i > 0; i-- {
		s.complete(i, nil)
	}
	if len(s.done) > 0 || s.End() != before || !s.Pending() {
		t.Fatalf("without the first write: done %v, durable up to %v", s.done, s.End())
	}
	if _, got := open(t, Options{FS: s.fs.Crash(nil), Dir: "/wal"}); len(got) > 0 {
		t.Errorf("a crash leaves %d frames after a gap", len(got))
	}
	s.complete(0, nil)
	if !slices.Equal(s.done, []record.Index{1, 2, 3}) || s.Pending() {
		t.Fatalf("with all writes: done %v", s.done)
	}
	if _, got := open(t, Options{FS: s.fs.Crash(nil), Dir: "/wal", End: s.End()}); len(got) != 3 {
		t.Errorf("a crash leaves %d frames", len(got))
	}
}

func TestAFailedWriteFailsLaterCommits(t *testing.T) {
	s := newSlowLog(t)
	s.add(t, leastStepBytes)
	s.add(t, 100)
	s.complete(0, syscall.EIO)
	for i := 1; i < len(s.disk.writes); i++ {
		s.complete(i, nil)
	}
	if len(s.done) > 0 || !slices.Equal(s.failed, []record.Index{1, 2}) || !errors.Is(s.Err(), syscall.EIO) {
		t.Errorf("done %v, failed %v, %v", s.done, s.failed, s.Err())
	}
}

func TestANewFileWaitsForWritesInFlight(t *testing.T) {
	s := newSlowLog(t)
	s.add(t, 5<<20)
	s.add(t, 5<<20)
	if s.Active() != 1 {
		t.Fatal("the file was sealed with a write in flight")
	}
	for i := range s.disk.writes {
		s.complete(i, nil)
	}
	s.Flush()
	if s.Active() != 2 || len(s.done) != 2 {
		t.Errorf("file %d, done %v", s.Active(), s.done)
	}
}

// A file that was sealed with a write in flight would have a hole after a crash.
func TestSealWaitsForWritesInFlight(t *testing.T) {
	s := newSlowLog(t)
	s.add(t, leastStepBytes)
	s.disk.awaited = func() {
		s.disk.writes[0](nil)
		s.disk.writes = s.disk.writes[1:]
	}
	if err := s.Seal(1); err != nil {
		t.Fatal(err)
	}
	if len(s.done) != 1 || s.Pending() || s.End().File != 2 {
		t.Errorf("done %v, pending %v, durable up to %v", s.done, s.Pending(), s.End())
	}
	if _, got := open(t, Options{FS: s.fs.Crash(nil), Dir: "/wal", End: s.End()}); len(got) != 1 {
		t.Errorf("a crash leaves %d frames", len(got))
	}
}
