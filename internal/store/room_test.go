package store

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// crowded is a store on a disk with a quota that statfs does not report.
type crowded struct {
	t    *testing.T
	fs   *crashfs.FS
	o    Options
	s    *Store
	last record.Index
}

func newCrowded(t *testing.T) *crowded {
	t.Helper()
	c := &crowded{t: t, fs: crashfs.New()}
	c.o = Options{FS: c.fs, Dir: "data", WALFileSize: 1 << 20, Clock: clock.NewVirtual(time.Unix(1, 0))}
	c.open()
	c.refill()
	return c
}

func (c *crowded) open() {
	c.t.Helper()
	var err error
	if c.s, err = Open(c.o); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = c.s.Close() })
}

// refill does Run's periodic background work.
func (c *crowded) refill() {
	c.t.Helper()
	for c.s.Fill() {
	}
	if err := c.s.fillBallast(); err != nil {
		c.t.Fatal(err)
	}
}

// leave sets the quota so that the disk is full after the given number of bytes.
func (c *crowded) leave(bytes int64) {
	c.t.Helper()
	c.fs.SetHiddenQuota(0)
	u, err := c.fs.GetDiskUsage("data")
	if err != nil {
		c.t.Fatal(err)
	}
	c.fs.SetHiddenQuota(int64(u.UsedBytes) + bytes)
}

// put appends an entry of the given size and waits until it is durable.
func (c *crowded) put(size int) error {
	c.last++
	err := errors.New("there is no answer")
	c.s.Append([]Append{{Group: 1, Entries: []Entry{{Index: c.last, Term: 1, Data: make([]byte, size)}}, Sync: true}}, func(e error) {
		err = e
	})
	for c.s.Flush() {
	}
	return err
}

func (c *crowded) checkpoint() error {
	return c.s.Checkpoint([]GroupCut{{
		Group:     1,
		Applied:   c.last,
		Term:      1,
		CompactTo: c.last,
		Pages:     []Page{{[]byte("k"), make([]byte, 1<<20)}},
	}})
}

// The disk is copy-on-write and has a quota that statfs does not report. New records are
// refused in time, accepted entries and checkpoints are still written, the store reopens, and
// it recovers once space is free.
func TestADiskThatIsFullerThanItSays(t *testing.T) {
	c := newCrowded(t)
	c.leave(100 << 10)
	for n := 0; c.s.Health().State == Healthy; n++ {
		if err := c.put(100 << 10); err != nil || n > 1000 {
			t.Fatalf("entry %d: %v", n, err)
		}
	}
	if h := c.s.Health(); h.State != DiskFull || h.Free < 1<<30 {
		t.Fatalf("health %+v", h)
	}
	for range 5 { // entries accepted earlier, settles and deletes
		if err := c.put(100 << 10); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.checkpoint(); err != nil {
		t.Fatalf("a checkpoint: %v", err)
	}
	if err := c.s.Close(); err != nil {
		t.Fatal(err)
	}
	c.open()
	if got := c.s.Log(1).LastIndex(); got != c.last {
		t.Errorf("the log ends at %d, want %d", got, c.last)
	}
	c.fs.SetHiddenQuota(0)
	c.refill()
	if h := c.s.Health(); h.State != Healthy {
		t.Errorf("with room again: %+v", h)
	}
	if err := c.put(100 << 10); err != nil {
		t.Error(err)
	}
}

// manyDisks is a file system whose directories lie on disks of their own.
type manyDisks struct {
	*crashfs.FS
	free map[string]uint64
}

func (fs manyDisks) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	free, ok := fs.free[dir]
	if !ok {
		free = 50 << 30
	}
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: 100 << 30}, nil
}

// The disks of the WAL, the segments and the checkpoint all affect health.
func TestEveryDiskCounts(t *testing.T) {
	fs := manyDisks{crashfs.New(), map[string]uint64{}}
	s, err := Open(Options{FS: fs, Dir: "data", WALFileSize: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, dir := range []string{"data/wal", "data/segment", "data/checkpoint"} {
		fs.free[dir] = 1 << 20
		s.LookAtDisk()
		if h := s.Health(); h.State != DiskFull || h.Free != 1<<20 {
			t.Errorf("%s is full: %+v", dir, h)
		}
		delete(fs.free, dir)
		s.LookAtDisk()
		if h := s.Health(); h.State != Healthy || h.Free != 50<<30 {
			t.Errorf("%s has room again: %+v", dir, h)
		}
	}
}

// Under a quota, Open deletes reserve files to make room, and reports the cause if none are
// left.
func TestOpenUnderAQuota(t *testing.T) {
	c := newCrowded(t)
	if err := c.put(1000); err != nil {
		t.Fatal(err)
	}
	if err := c.s.Close(); err != nil {
		t.Fatal(err)
	}
	c.leave(0)
	c.open()
	if c.s.ballast.whole.Load() {
		t.Error("it opens without the ballast's room")
	}
	for c.s.dropBallast() || c.s.wal.GiveUp() {
	}
	if err := c.s.Close(); err != nil {
		t.Fatal(err)
	}
	c.leave(0)
	if _, err := Open(c.o); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("with nothing to give up: %v", err)
	}
}

// With no reserve files left, a mandatory write waits until space is freed externally or the
// store stops.
func TestWritesWaitForRoom(t *testing.T) {
	for _, heals := range []bool{true, false} {
		c := newCrowded(t)
		now := c.o.Clock.(*clock.Virtual)
		ctx, cancel := context.WithCancel(t.Context())
		c.s.expectRoom(ctx)
		for c.s.dropBallast() || c.s.wal.GiveUp() {
		}
		c.leave(0)
		done := make(chan error)
		go func() { done <- errors.Join(c.put(1000), c.checkpoint()) }()
		for !c.s.stuck.Load() {
			select {
			case err := <-done:
				t.Fatalf("it does not wait: %v", err)
			case <-time.After(time.Millisecond):
			}
		}
		if heals {
			c.fs.SetHiddenQuota(0)
		} else {
			cancel()
		}
		for waiting := true; waiting; {
			select {
			case err := <-done:
				waiting = false
				if heals != (err == nil) {
					t.Errorf("room comes: %t, it ends with %v", heals, err)
				}
			case <-time.After(time.Millisecond):
				now.Advance(roomInterval)
			}
		}
		cancel()
	}
}
