package listen

import (
	"bytes"
	"log/slog"
	"math"
	"strings"
	"testing"
)

func TestShareOfOpenFiles(t *testing.T) {
	for _, c := range []struct{ files, memory, clients, web int64 }{
		{0, math.MaxInt64, 10_000, 10_000}, // open-file limit unknown
		{256, math.MaxInt64, 56, 8},
		{1024, math.MaxInt64, 546, 78},
		{20_000, math.MaxInt64, 17_150, 2450},
		{1 << 20, math.MaxInt64, 100_000, 10_000},
		{1 << 20, 512 << 20 / 10 * 9, 10_485, 10_000},
	} {
		clients, web := splitLimits(c.files, c.memory)
		if clients != c.clients || web != c.web {
			t.Errorf("%d files: %d clients and %d of HTTP, want %d and %d", c.files, clients, web, c.clients, c.web)
		}
		if c.files >= 1024 && c.files-clients-web < reservedFiles {
			t.Errorf("%d files: %d are left for the engine", c.files, c.files-clients-web)
		}
	}
}

// Reaching the connection limit is logged once, and again only after usage has dropped.
func TestRoomTellsOnceThatItIsFull(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, nil))
	r := NewRoom(20)
	fill := func() {
		for !r.Full() {
			if !r.acquire(log) {
				t.Fatal("refused while there was room")
			}
		}
	}
	refused := func(times int) {
		t.Helper()
		for range 3 {
			if r.acquire(log) {
				t.Fatal("let in beyond the limit")
			}
		}
		if n := strings.Count(out.String(), "refusing clients"); n != times {
			t.Errorf("said %d times that it is full, want %d", n, times)
		}
	}
	fill()
	refused(1)
	r.release()
	fill()
	refused(1)
	for range 3 {
		r.release()
	}
	fill()
	refused(2)
}
