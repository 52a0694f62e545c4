package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestJudge checks how free space maps to health states, with default and configured
// thresholds, including hysteresis.
func TestJudge(t *testing.T) {
	const gib = 1 << 30
	byShare, own := Options{}, Options{WarnBelow: 3 * gib, FullBelow: 2 * gib}
	for _, c := range []struct {
		name        string
		o           Options
		free, total uint64
		before      HealthState
		want        HealthState
	}{
		{"room", byShare, 50 * gib, 100 * gib, Healthy, Healthy},
		{"less than 8 GiB", byShare, 7 * gib, 100 * gib, Healthy, DiskWarn},
		{"less than 1 GiB", byShare, gib - 1, 100 * gib, Healthy, DiskFull},
		{"a tenth of a small disk", byShare, gib / 2, 10 * gib, Healthy, DiskWarn},
		{"a 25th of a small disk", byShare, gib / 4, 10 * gib, Healthy, DiskFull},
		{"own warning", own, 3*gib - 1, 100 * gib, Healthy, DiskWarn},
		{"own refusal", own, 2*gib - 1, 100 * gib, Healthy, DiskFull},
		{"still full", own, 2*gib + 1, 100 * gib, DiskFull, DiskFull},
		{"full no more", own, 2*gib + gib/2, 100 * gib, DiskFull, DiskWarn},
		{"still nearly full", own, 3*gib + 1, 100 * gib, DiskWarn, DiskWarn},
		{"healed", own, 4 * gib, 100 * gib, DiskFull, Healthy},
		{"refusal above the warning", Options{WarnBelow: 1, FullBelow: gib}, gib + gib/8, 100 * gib, DiskWarn, Healthy},
	} {
		if got := c.o.judge(vfs.DiskUsage{AvailBytes: c.free, TotalBytes: c.total}, c.before); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// A follower stops accepting entries before the disk is completely full, and leaves the
// remaining space for mandatory writes. It can catch up later.
func TestTakesEntries(t *testing.T) {
	s := newCrowded(t).s
	s.o.FullBelow = 1000
	for _, c := range []struct {
		free, total uint64
		short, want bool
	}{{0, 0, false, true}, {900, 1 << 20, false, true}, {499, 1 << 20, false, false}, {1 << 20, 1 << 20, true, false}} {
		s.disk.free, s.disk.total = c.free, c.total
		s.short.Store(c.short)
		if got := s.TakesEntries(); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// TestEntriesEndBeforeTheLastFile fills the WAL of a follower whose disk has free space, but
// too little for another file.
func TestEntriesEndBeforeTheLastFile(t *testing.T) {
	c := newCrowded(t)
	u, err := c.fs.GetDiskUsage("data")
	if err != nil {
		t.Fatal(err)
	}
	c.fs.SetQuota(int64(u.UsedBytes) + 100<<10)
	for n := 0; c.s.TakesEntries(); n++ {
		if err := c.put(50 << 10); err != nil || n > 1000 {
			t.Fatalf("entry %d: %v", n, err)
		}
		for c.s.Fill() {
		}
	}
	if left := c.s.wal.Space().Active; c.s.short.Load() || left < c.o.WALFileSize/4 {
		t.Errorf("entries are taken until a write finds no room, or %d bytes are left", left)
	}
	c.fs.SetQuota(0)
	c.refill()
	if !c.s.TakesEntries() {
		t.Error("entries are refused although there is room again")
	}
}
