package store

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/store/wal"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

// openOnDisk opens a store on a disk of the given size, and returns its log messages too.
func openOnDisk(t *testing.T, diskBytes, fileBytes int64) (*crowded, *bytes.Buffer) {
	t.Helper()
	c, logged := &crowded{t: t, fs: crashfs.New()}, new(bytes.Buffer)
	c.fs.SetQuota(diskBytes)
	c.o = Options{
		FS: c.fs, Dir: "data", WALFileSize: fileBytes,
		Clock: clock.NewVirtual(time.Unix(1, 0)), Logger: slog.New(slog.NewTextHandler(logged, nil)),
	}
	c.open()
	if err := c.s.fillBallast(); err != nil { // a server does this before it needs spare files
		t.Fatal(err)
	}
	return c, logged
}

// look does Run's background work and returns the health after it.
func (c *crowded) look() Health {
	c.t.Helper()
	c.refill()
	c.s.LookAtDisk()
	return c.s.Health()
}

// sizedDisk reports a disk of the given size.
type sizedDisk struct {
	vfs.FS
	total uint64
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: d.total}, nil
}

func TestOverheadsFitTheDisk(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		disk                           uint64
		file, checkpoint, ballast, log int64
		warns                          bool
	}{
		{0, 64, 256, 32, 1024, false}, // unknown
		{60, 4, 16, 8, 32, true},
		{192, 4, 16, 16, 32, false},
		{400, 8, 32, 32, 64, false},
		{1699, 32, 128, 32, 256, false},
		{1700, 64, 256, 32, 1024, false},
	} {
		var logged bytes.Buffer
		o := Options{FS: sizedDisk{vfs.NewMem(), c.disk * mib}, Dir: "data", Logger: slog.New(slog.NewTextHandler(&logged, nil))}
		if err := o.defaults(); err != nil {
			t.Fatal(err)
		}
		z := o.fitDisks()
		if o.WALFileSize != c.file*mib || o.CheckpointBytes != c.checkpoint*mib || z.ballast != c.ballast*mib || z.log != c.log*mib {
			t.Errorf("%d MiB: files of %d bytes, a checkpoint after %d, %+v", c.disk, o.WALFileSize, o.CheckpointBytes, z)
		}
		if strings.Contains(logged.String(), "too small") != c.warns {
			t.Errorf("%d MiB: logged %q", c.disk, &logged)
		}
	}
}

// A small disk takes records until it is nearly full, and has room again when none is live.
func TestASmallDiskRecovers(t *testing.T) {
	for _, disk := range []int64{minDiskBytes, 200 << 20} {
		t.Run(fmt.Sprint(disk), func(t *testing.T) {
			c, _ := openOnDisk(t, disk, 0)
			written := int64(0)
			for ; c.look().State != DiskFull; written += 500 << 10 {
				if err := c.put(500 << 10); err != nil {
					t.Fatal(err)
				}
			}
			if written < disk*7/10 || !c.s.NeedsCheckpoint() {
				t.Errorf("full after %d bytes; a checkpoint is due: %t", written, c.s.NeedsCheckpoint())
			}
			if err := c.checkpoint(); err != nil {
				t.Fatal(err)
			}
			h := c.look()
			if h.State != Healthy || h.Used > h.Total*3/10 || h.Reusable != uint64((smallSpares-1)*c.s.o.WALFileSize) {
				t.Errorf("without records: %+v", h)
			}
		})
	}
}

// The releases wrote files of the default size on any disk. The refusal is logged and names the space
// that it needs, and the next start with fitted files ends it.
func TestASmallDiskWithLargeFiles(t *testing.T) {
	c, logged := openOnDisk(t, 200<<20, wal.DefaultFileSize)
	if err := c.put(1000); err != nil {
		t.Fatal(err)
	}
	if h := c.look(); h.State != DiskFull || h.Free < 2*h.FullBelow || h.ResumeAt != 72<<20 {
		t.Fatalf("with files of the default size: %+v", h)
	}
	if strings.Count(logged.String(), "records are refused") != 1 {
		t.Errorf("logged %q", logged)
	}
	if err := c.s.Close(); err != nil {
		t.Fatal(err)
	}
	c.o.WALFileSize = 0
	c.open()
	if h := c.look(); h.State != Healthy || c.s.Log(1).LastIndex() != c.last || c.s.walFileSize(1) != wal.DefaultFileSize {
		t.Fatalf("after a restart: %+v", h)
	}
	for c.s.wal.Active() < 3 {
		if err := c.put(1 << 20); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.checkpoint(); err != nil {
		t.Fatal(err)
	}
	if h := c.look(); h.State != Healthy || h.Used > h.Total*3/10 {
		t.Errorf("after the large file was freed: %+v", h)
	}
}

// Nothing is appended to a full disk, so its newest files never leave the cache. They must be
// rewritten all the same, or a few live records in each would keep the disk full.
func TestAFullDiskRewritesItsNewestFiles(t *testing.T) {
	const disk, kept, deleted = 1 << 30, 1, 2
	for fullBelow, want := range map[uint64]bool{1: false, disk: true} {
		fs := crashfs.New()
		fs.SetQuota(disk)
		x := openSimple(t, Options{FS: fs, WALFileSize: 32 << 10, FullBelow: fullBelow, Logger: slog.New(slog.DiscardHandler)})
		t.Cleanup(func() { _ = x.s.Close() })
		for range 20 {
			x.put(1, 10, 0, kept)
			x.put(1, 5000, 0, deleted)
		}
		x.s.LookAtDisk()
		x.s.DropPartition(0, x.last, deleted)
		x.checkpoint()
		for more := true; more; {
			var err error
			if more, err = x.s.Rewrite(1 << 20); err != nil {
				t.Fatal(err)
			}
		}
		x.checkpoint()
		if freed, left := x.s.Stats().FilesFreed.Load(), len(x.read(kept, 0)); (freed > 0) != want || left != 20 {
			t.Errorf("in the state %v, %d files were freed and %d of 20 records are left", x.s.Health().State, freed, left)
		}
	}
}

// The few entries that a quiet group keeps for lagging members would pin every later file.
func TestAFullDiskKeepsLittleLog(t *testing.T) {
	const disk = 1 << 30
	for fullBelow, want := range map[uint64]bool{1: false, disk: true} {
		fs := crashfs.New()
		fs.SetQuota(disk)
		x := openSimple(t, Options{FS: fs, WALFileSize: 32 << 10, FullBelow: fullBelow, Logger: slog.New(slog.DiscardHandler)})
		t.Cleanup(func() { _ = x.s.Close() })
		for range 40 {
			x.put(1, 5000, 0, 1)
		}
		x.s.LookAtDisk()
		if to := x.s.CompactAtLeast(0); (to > x.last/2) != want || to == x.last {
			t.Errorf("in the state %v, a log of %d entries must be compacted to %d", x.s.Health().State, x.last, to)
		}
	}
}
