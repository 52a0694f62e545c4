package upgrade

import (
	"bytes"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/cli"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// skipping is a clock that can skip ahead as if the time had passed.
type skipping struct {
	clock.Clock
	skipped atomic.Int64
}

func (s *skipping) Now() time.Time      { return s.Clock.Now().Add(time.Duration(s.skipped.Load())) }
func (s *skipping) Mono() time.Duration { return s.Clock.Mono() + time.Duration(s.skipped.Load()) }

// TestFolderLeftAYearAhead opens each release's folder a year before it was written, which is what a node
// finds after its clock has been corrected.
func TestFolderLeftAYearAhead(t *testing.T) {
	t.Parallel()
	folders, err := filepath.Glob("testdata/*/stopped.tar.zst")
	if err != nil || len(folders) == 0 {
		t.Fatal("there are no folders:", err)
	}
	for _, path := range folders {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) {
			t.Parallel()
			repairYearAhead(t, unpacked(t, path, -365*24*time.Hour))
		})
	}
}

func repairYearAhead(t *testing.T, f *folder) {
	now := &skipping{Clock: f.clock}
	f.clock = now
	n := f.client(f.start(f.dir))
	t.Cleanup(func() { n.s.Stop() })
	n.call("guest:guest", "PUT", "/v1/topics/fresh", apitypes.NewTopic{
		Partitions: 1,
		Settings:   map[string]string{"retention.ms": "7200000", "segment.ms": "60000"},
	}, nil)
	// The entry of each write also applies the retention that has become due.
	writeAfter := func(d time.Duration, wantStart int64) {
		t.Helper()
		now.skipped.Add(int64(d))
		if status := n.call("guest:guest", "POST", "/v1/topics/fresh/records", "x", nil); status != http.StatusOK {
			t.Fatal("writing a record:", status)
		}
		if start := n.offset("fresh", 0, -2); start != wantStart {
			t.Fatalf("the log starts at %d, want %d", start, wantStart)
		}
	}
	writeAfter(0, 0)
	writeAfter(30*time.Minute, 0)
	n.wantOutput(1, "polylog clock reset", "check", "clock")
	n.wantOutput(0, "365 days ahead", "cluster", "status")
	n.wantOutput(1, "--yes", "clock", "reset")
	n.wantOutput(0, "365 days ahead", "clock", "reset", "--yes")
	n.wantOutput(0, "not ahead", "clock", "reset", "--yes")
	n.s.Stop()
	n = f.client(f.start(f.dir))
	n.wantOutput(0, "ok: ", "clock", "status")
	writeAfter(time.Hour, 0)
	writeAfter(45*time.Minute, 1)
}

// wantOutput runs the command line against the node.
func (n *node) wantOutput(code int, text string, args ...string) {
	n.t.Helper()
	var out bytes.Buffer
	app := &cli.App{In: strings.NewReader(""), Out: &out, Err: &out}
	if got := app.Run(n.t.Context(), append(args, "--http", n.http)); got != code || !strings.Contains(out.String(), text) {
		n.t.Fatalf("%v: exit code %d, want %d and %q:\n%s", args, got, code, text, &out)
	}
}
