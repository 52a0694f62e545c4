package diskstore

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
	"github.com/polylog-mq/polylog/internal/testkit/storetest"
)

const dir = "/sql"

type node struct {
	*Store
	t  *testing.T
	fs *crashfs.FS
}

func newNode(t *testing.T) *node {
	n := &node{t: t}
	n.start(crashfs.New())
	t.Cleanup(func() { n.Close() })
	return n
}

func (n *node) start(fs *crashfs.FS) {
	n.fs, n.Store = fs, New(fs, dir, 0, slog.New(slog.DiscardHandler))
}

func (n *node) open() *database {
	db, err := n.Open()
	if err != nil {
		n.t.Fatal(err)
	}
	return db.(*database)
}

func (d *database) flush() error {
	return d.health.guard(func() error { return d.use((*pebble.DB).Flush) })
}

// damage overwrites a few bytes of each file whose name has a part.
func (n *node) damage(part string, rng *rand.Rand) {
	names, _ := n.fs.List(dir)
	slices.Sort(names)
	for _, name := range names {
		if info, err := n.fs.Stat(dir + "/" + name); err == nil && strings.Contains(name, part) && info.Size() > 4 {
			f, _ := n.fs.OpenReadWrite(dir+"/"+name, vfs.WriteCategoryUnspecified)
			f.WriteAt([]byte("oops"), rng.Int64N(info.Size()-4))
			f.Close()
		}
	}
}

func (n *node) Disturb(rng *rand.Rand) {
	switch db := n.open(); rng.IntN(7) {
	case 0, 1:
		db.flush()
	case 2, 3: // perhaps in the middle of a flush
		db.use(func(db *pebble.DB) error { _, err := db.AsyncFlush(); return err })
		crashed := n.fs.Crash(rng)
		n.Close()
		n.start(crashed)
	case 4:
		n.fs.SetQuota(1)
		db.flush()
		n.fs.SetQuota(1 << 40)
	case 5:
		n.fs.FailSyncs(true)
		db.flush()
		n.fs.FailSyncs(false)
	case 6:
		n.Close()
		n.damage([]string{".sst", "MANIFEST", "OPTIONS"}[rng.IntN(3)], rng)
		n.start(n.fs)
	}
}

func TestStateMatchesAMap(t *testing.T) {
	var coverage storetest.Coverage
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { storetest.Run(t, seed, 10_000, newNode(t), &coverage) })
	}
	coverage.Check(t)
}

var write = []store.Write{{Key: []byte("key"), Value: []byte("value")}}

func TestOpensOnFirstUseAndSurvivesARestart(t *testing.T) {
	n := newNode(t)
	if n.Exists() {
		t.Error("the folder exists before the first use")
	}
	old := n.open()
	old.Write(write)
	n.Close()
	if err := old.Write(write); !errors.Is(err, store.ErrLost) {
		t.Errorf("a write after Close returns %v", err)
	}
	n.start(n.fs.Kill())
	if value, _, err := n.open().Get(write[0].Key); string(value) != "value" || !n.Exists() {
		t.Errorf("got %q, %v after a restart", value, err)
	}
}

func TestFailuresEndOnlyTheDatabase(t *testing.T) {
	for name, fail := range map[string]func(*node, *database){
		"full disk":   func(n *node, db *database) { n.fs.SetQuota(1); db.flush(); n.fs.SetQuota(1 << 40) },
		"failed sync": func(n *node, db *database) { n.fs.FailSyncs(true); db.flush(); n.fs.FailSyncs(false) },
		"fatal error": func(_ *node, db *database) {
			db.health.guard(func() error { db.health.Fatalf("broken"); return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			db := n.open()
			db.Write(write)
			fail(n, db)
			if _, _, err := db.Get(write[0].Key); !errors.Is(err, store.ErrLost) {
				t.Fatalf("got %v from the failed database", err)
			}
			db = n.open()
			if _, found, err := db.Get(write[0].Key); found || errors.Join(err, db.Write(write), db.flush()) != nil {
				t.Errorf("the new database has the old key (%v), or fails: %v", found, db.health.err())
			}
		})
	}
}

// A failed database may still flush and collect statistics when the next one has its folder.
func TestFailedDatabaseReadsNoFileOfTheNext(t *testing.T) {
	n := newNode(t)
	old := n.open()
	old.use(func(failed *pebble.DB) error { // keeps it open
		old.health.check(errors.New("broken"))
		next := n.open()
		if err := errors.Join(next.Write([]store.Write{{Key: []byte("a"), End: []byte("z")}, write[0]}), next.flush()); err != nil {
			t.Fatal(err)
		}
		// Both databases give their first table the same name.
		err := errors.Join(failed.DeleteRange([]byte("b"), []byte("c"), pebble.NoSync),
			failed.Set(write[0].Key, nil, pebble.NoSync), failed.Flush())
		if err != nil {
			t.Fatal(err)
		}
		if value, closer, err := failed.Get(write[0].Key); err == nil {
			t.Errorf("the failed database reads %q", value)
			closer.Close()
		}
		return nil
	})
}

func TestOpenOnAFullDisk(t *testing.T) {
	n := newNode(t)
	n.fs.SetQuota(1)
	if _, err := n.Open(); !errors.Is(err, store.ErrLost) {
		t.Errorf("got %v", err)
	}
	n.fs.SetQuota(1 << 40)
	if err := n.open().Write(write); err != nil {
		t.Error(err)
	}
}

// BenchmarkUpdate changes random keys through a changelog and a real local store, with all of the
// state in memory or a tenth of it. It reports the time of one change, with all that it causes.
func BenchmarkUpdate(b *testing.B) {
	const keys, commitEvery = 300_000, 10_000
	for _, limit := range []int64{256 << 20, 4 << 20} {
		b.Run(fmt.Sprint(limit>>20, "MiB"), func(b *testing.B) {
			check := func(err error) {
				if err != nil {
					b.Fatal(err)
				}
			}
			local, memory := New(vfs.Default, b.TempDir(), 64<<20, slog.New(slog.DiscardHandler)), store.NewMemory(limit)
			defer local.Close()
			db, err := local.Open()
			check(err)
			c, err := store.OpenCopy(db, store.CopyID{Kind: store.TaskCopy}, memory, store.Log{}, 0)
			check(err)
			s, err := store.Open(memory, c)
			check(err)
			rng, key, value := rand.New(rand.NewPCG(1, 1)), []byte{}, make([]byte, 24)
			for i := 1; b.Loop(); i++ {
				key = store.AppendTime(key[:0], rng.Int64N(keys))
				s.Space(0).Get(key)
				s.Space(0).Put(key, value)
				if i%1000 > 0 {
					continue
				}
				_, err = s.Maintain()
				if i%commitEvery == 0 || s.Full() {
					committed, _ := s.Commit(func(key, value []byte) { c.Apply(c.Next(), key, value) })
					s.Durable(committed.Number, c.Next())
					now := int64(i / 100) // 100,000 changes a second
					check(c.Advance(c.Next(), c.Next(), now))
					if c.Due(now) || s.Full() {
						check(c.Flush(now))
					}
				}
				check(err)
			}
		})
	}
}
