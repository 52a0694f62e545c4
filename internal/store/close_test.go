package store

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/testkit/crashfs"
)

func TestCloseTwice(t *testing.T) {
	s, err := Open(Options{FS: vfs.NewMem(), Dir: "data", WALFileSize: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Every level of a newly created data path survives a crash right after the first entry.
func TestDeepDirectoriesSurvive(t *testing.T) {
	fs := crashfs.New()
	o := Options{FS: fs, Dir: "/srv/deep/below/data", WALFileSize: 32 << 10}
	x := openSimple(t, o)
	defer x.s.Close()
	x.put(1, 100, 1, 1)
	for seed := range uint64(20) {
		o.FS = fs.Crash(rand.New(rand.NewPCG(seed, 0)))
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Log(0).LastIndex(); got != 1 {
			t.Errorf("seed %d: the log ends at %d", seed, got)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Bootstrap refuses a store that has log entries but no node identity.
func TestNoBootstrapOverALog(t *testing.T) {
	x := openSimple(t, Options{FS: vfs.NewMem()})
	defer x.s.Close()
	x.put(1, 100, 1, 1)
	if err := x.s.Bootstrap(Meta{Node: 1}, nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("begun: %v", err)
	}
}
