package store

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store/wal"
)

// mixedStore returns a store with three partitions. Their records lie in four kinds of files:
// level 1 files, old WAL files, sealed WAL files that recovery reads, and the active WAL file.
// Some bodies are shared between partitions.
func mixedStore(t *testing.T, o Options) *simple {
	t.Helper()
	x := openSimple(t, o)
	fill := func(n int) {
		for i := range n {
			x.put(3, 400, int64(i), []record.PartitionID{1, 2, 3}[i%3:]...)
		}
	}
	fill(40)
	x.checkpoint()
	rewriteAll(t, x.s)
	fill(20)
	x.checkpoint()
	kept := x.last
	fill(20)
	if err := x.s.Checkpoint([]GroupCut{{Applied: x.last, Term: 1, CompactTo: kept}}); err != nil {
		t.Fatal(err)
	}
	x.s.GiveBack()
	return x
}

func smallFiles(fs vfs.FS) Options {
	return Options{FS: fs, Dir: "data", WALFileSize: 16 << 10, TailBytes: 1, Rewriting: Rewriting{MinFiles: 1, MaxFiles: 1}}
}

func rewriteAll(t *testing.T, s *Store) {
	t.Helper()
	for range 1000 {
		if did, err := s.Rewrite(1 << 20); !did && err == nil {
			return
		} else if err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatal(err)
		}
	}
	t.Fatal("the rewriting does not end")
}

func scrubAll(s *Store) {
	for passed := false; !passed; {
		_, passed = s.Scrub()
	}
}

// dataFiles lists the WAL files, level 1 files and indexes.
func dataFiles(t *testing.T, fs vfs.FS) (paths []string) {
	t.Helper()
	for _, dir := range []string{"data/wal/", "data/segment/"} {
		names, err := fs.List(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if name[0] == '0' {
				paths = append(paths, dir+name)
			}
		}
	}
	slices.Sort(paths)
	return paths
}

// copyInto adds a repair's whole range from another store, a run for each batch.
func copyInto(t *testing.T, r *Repair, from *Store) {
	t.Helper()
	first, next := r.Range()
	var res Result
	defer res.Release()
	if err := from.Read(&res, r.p.id, first, next, 1<<30, true); err != nil {
		t.Fatal(err)
	}
	res.Batches(func(in *Run, b []byte) bool {
		h, err := record.ParseHeader(b)
		run := *in
		run.Base, run.Last, run.Pos, run.Len = h.BaseOffset, h.LastOffset(), 0, uint32(len(b))
		if err = errors.Join(err, r.Add(run, b)); err != nil {
			t.Fatal(err)
		}
		return true
	})
	if err := r.Finish(); err != nil {
		t.Fatal(err)
	}
}

// heal repairs damage as replica.Host does, using the records of peer, which may be nil.
func (x *simple) heal(t *testing.T, peer *Store) {
	t.Helper()
	for range 4 {
		x.s.RetireDamaged()
		rewriteAll(t, x.s)
		for _, d := range x.s.Damage() {
			for _, bad := range d.Ranges {
				if r := x.s.NewRepair(bad); r != nil && peer != nil {
					copyInto(t, r, peer)
					if err := r.Commit(); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
		if err := x.s.Checkpoint([]GroupCut{{Applied: x.last, Term: 1, CompactTo: x.s.CompactAtLeast(0)}}); err != nil {
			t.Fatal(err)
		}
	}
}

func contents(t *testing.T, x *simple) (all []byte) {
	t.Helper()
	for p := record.PartitionID(1); p <= 3; p++ {
		var res Result
		if err := x.s.Read(&res, p, 0, x.next[p], 1<<30, true); err != nil {
			t.Fatal(err)
		}
		all = append(all, bytes.Join(res.Buffers, nil)...)
		res.Release()
	}
	return all
}

func (x *simple) reopen(t *testing.T, o Options) {
	t.Helper()
	if err := x.s.Close(); err != nil {
		t.Fatal(err)
	}
	x.s = openSimple(t, o).s
}

func flipAt(t *testing.T, fs vfs.FS, path string, at func(used int) int) {
	t.Helper()
	b := readFile(t, fs, path)
	b[at(len(bytes.TrimRight(b, "\x00")))] ^= 0x10
	overwrite(t, fs, path, b)
}

// For any damage to any file: the scrubber finds it, it is logged once, and the repaired store
// is intact, also after a restart.
func TestScrubAndRepair(t *testing.T) {
	peer := mixedStore(t, smallFiles(vfs.NewMem()))
	defer peer.s.Close()
	scrubAll(peer.s)
	if len(peer.s.Damage()) > 0 {
		t.Fatalf("an intact store: %+v", peer.s.Damage())
	}
	want, paths := contents(t, peer), dataFiles(t, peer.s.o.FS)
	end := peer.s.wal.End() // later bytes are left from the file's previous use
	flip := func(at func(int) int) func(*testing.T, vfs.FS, string) {
		return func(t *testing.T, fs vfs.FS, path string) {
			flipAt(t, fs, path, func(used int) int {
				if path == wal.FilePath(fs, "data/wal", end.File) {
					used = int(end.Offset)
				}
				return at(used)
			})
		}
	}
	for how, harm := range map[string]func(*testing.T, vfs.FS, string){
		"head":   flip(func(int) int { return 12 }),
		"early":  flip(func(int) int { return 70 }),
		"middle": flip(func(n int) int { return n / 2 }),
		"late":   flip(func(n int) int { return max(n-300, n*3/4) }),
		"zeroed": func(t *testing.T, fs vfs.FS, path string) {
			overwrite(t, fs, path, make([]byte, len(readFile(t, fs, path))))
		},
		"removed": func(t *testing.T, fs vfs.FS, path string) {
			if err := fs.Remove(path); err != nil {
				t.Fatal(err)
			}
		},
	} {
		for _, path := range paths {
			t.Run(how+" "+path, func(t *testing.T) {
				var log bytes.Buffer
				o := smallFiles(vfs.NewMem())
				o.Logger = slog.New(slog.NewTextHandler(&log, nil))
				x := mixedStore(t, o)
				defer func() { x.s.Close() }()
				harm(t, o.FS, path)
				scrubAll(x.s)
				scrubAll(x.s)
				if d := x.s.Damage(); len(d) != 1 || d[0].Path != path {
					t.Fatalf("found %+v", d)
				}
				x.heal(t, peer.s)
				if n := strings.Count(log.String(), "level=ERROR"); n != 1 || len(x.s.Damage()) > 0 {
					t.Fatalf("%d errors, and damage %+v:\n%s", n, x.s.Damage(), &log)
				}
				for range 2 {
					scrubAll(x.s)
					if len(x.s.Damage()) > 0 || !bytes.Equal(contents(t, x), want) {
						t.Fatalf("the records differ, or there is damage: %+v", x.s.Damage())
					}
					x.reopen(t, o)
				}
			})
		}
	}
}

// Without an intact copy, the damaged range stays listed and reads of it fail. Other ranges
// stay readable, and the next start does not need the damaged entry.
func TestDamageWithoutACopy(t *testing.T) {
	o := smallFiles(vfs.NewMem())
	x := openSimple(t, o)
	defer func() { x.s.Close() }()
	x.put(1, 100, 0, 1)
	x.put(1, 2000, 0, 2)
	x.put(1, 4000, 0, 3) // the WAL rewrites its last page from memory
	x.s.GiveBack()
	flipAt(t, o.FS, "data/wal/0000000000000001.wal", func(n int) int { return 1500 })
	for range 2 {
		var res Result
		if err := x.s.Read(&res, 2, 0, 1, 1<<20, true); !errors.Is(err, ErrDamaged) {
			t.Fatalf("reading the damaged record: %v", err)
		}
		res.Release()
		x.heal(t, nil)
		if d := x.s.Damage(); len(d) != 1 || len(d[0].Ranges) != 1 || d[0].Ranges[0].Partition != 2 || len(x.read(1, 0)) != 1 {
			t.Fatalf("found %+v", d)
		}
		x.reopen(t, o)
	}
}

// Recovery survives a damaged entry only if the checkpoint covers it and another member has it.
func TestDamagedEntryAtRestart(t *testing.T) {
	for _, c := range []struct{ replicated, covered bool }{{true, true}, {true, false}, {false, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			o := smallFiles(vfs.NewMem())
			o.Replicated = func([]byte) bool { return c.replicated }
			x := openSimple(t, o)
			for range 3 {
				x.put(1, 2000, 0, 1)
			}
			cut := GroupCut{Applied: 1, Term: 1}
			if c.covered {
				cut.Applied = 2
			}
			at := x.s.Log(0).entry(2).at
			if err := errors.Join(x.s.Checkpoint([]GroupCut{cut}), x.s.Close()); err != nil {
				t.Fatal(err)
			}
			flipAt(t, o.FS, "data/wal/0000000000000001.wal", func(int) int { return int(at.Offset) + 1000 })
			s, err := Open(o)
			if (err == nil) != (c.replicated && c.covered) {
				t.Fatalf("opening: %v", err)
			}
			if err != nil {
				return
			}
			defer s.Close()
			if _, err := s.Log(0).Entries(2, 3, 1<<20); !errors.Is(err, ErrDamaged) || len(s.Damage()) != 1 {
				t.Errorf("the damaged entry: %v; listed: %+v", err, s.Damage())
			}
			if _, err := s.Log(0).Entries(3, 4, 1<<20); err != nil {
				t.Errorf("the entry after it: %v", err)
			}
		})
	}
}

// A rewrite that has copied a span must not put it back after a repair has replaced it.
func TestRepairBesideARewrite(t *testing.T) {
	peer, o := mixedStore(t, smallFiles(vfs.NewMem())), smallFiles(vfs.NewMem())
	x := mixedStore(t, o)
	defer func() { peer.s.Close(); x.s.Close() }()
	flipAt(t, o.FS, "data/segment/0000000000000001.seg", func(int) int { return 200 })
	scrubAll(x.s)
	for x.s.job == nil {
		if did, err := x.s.Rewrite(1); !did || err != nil {
			t.Fatalf("no rewrite begins: %v", err)
		}
	}
	r := x.s.NewRepair(x.s.Damage()[0].Ranges[0])
	r.begin(0, x.next[r.p.id]) // the widest possible range
	copyInto(t, r, peer.s)
	if err := r.Commit(); err != nil {
		t.Fatal(err)
	}
	x.heal(t, peer.s)
	x.reopen(t, o)
	if !bytes.Equal(contents(t, x), contents(t, peer)) {
		t.Fatal("the records differ")
	}
}

// A group that writes nothing must not keep the WAL from being freed.
func TestIdleGroupIsCompactedInTheEnd(t *testing.T) {
	x := openSimple(t, smallFiles(vfs.NewMem()))
	defer x.s.Close()
	for range 20 {
		x.put(1, 4000, 0, 1)
	}
	if to := x.s.CompactAtLeast(0); to != 0 {
		t.Errorf("a short log is to be compacted to %d", to)
	}
	x.s.o.WALFileSize = maxLogBytes / 2
	if to := x.s.CompactAtLeast(0); to == 0 || to > x.last-6 {
		t.Errorf("a long log of %d entries is to be compacted to %d", x.last, to)
	}
}

// While a repair waits for its checkpoint, a compaction can merge the start of its range with
// earlier records into one span. Committing the repair would then drop those earlier records.
func TestRepairRefusesASpanAcrossItsStart(t *testing.T) {
	x := mixedStore(t, smallFiles(vfs.NewMem()))
	defer func() { x.s.Close() }()
	want := contents(t, x)
	spans := x.s.partitions.get(3).chain(0).spans
	before, bad := spans[0], spans[1]
	r := x.s.NewRepair(DamagedRange{Partition: 3, First: bad.first, Last: bad.last, file: bad.file})
	r.begin(before.last-2, bad.last+1) // start at the last batch of the preceding span
	copyInto(t, r, x.s)
	if err := r.Commit(); !errors.Is(err, ErrConflict) {
		t.Errorf("committing: %v", err)
	}
	r.Abort()
	if !bytes.Equal(contents(t, x), want) {
		t.Error("records are gone")
	}
}

// An idle node takes no checkpoint by itself, and no repair replaces the records of a deleted partition.
func TestDamageInADeletedPartitionAsksForACheckpoint(t *testing.T) {
	x := mixedStore(t, smallFiles(vfs.NewMem()))
	defer x.s.Close()
	flipAt(t, x.s.o.FS, "data/segment/0000000000000001.seg", func(used int) int { return used / 2 })
	scrubAll(x.s)
	rewriteAll(t, x.s)
	damage := x.s.Damage()
	if len(damage) != 1 || len(damage[0].Ranges) == 0 || x.s.RetireDamaged() {
		t.Fatalf("want one file that needs a repair, and no checkpoint yet: %+v", damage)
	}
	x.put(1, 10, 0) // the entry that deletes the partitions
	for _, bad := range damage[0].Ranges {
		x.s.DropPartition(0, x.last, bad.Partition)
	}
	for range 4 {
		rewriteAll(t, x.s)
		if x.s.RetireDamaged() {
			x.checkpoint()
		}
	}
	if damage := x.s.Damage(); len(damage) > 0 {
		t.Errorf("the damage stays: %+v", damage)
	}
}
