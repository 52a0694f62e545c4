package server

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A starting node keeps waiting, and logs its progress, for as long as data arrives.
func TestStartWait(t *testing.T) {
	const copying, patience = 100, int(shardTime / progressEvery)
	ticks := make(chan time.Time, 2*copying)
	for range cap(ticks) {
		ticks <- time.Time{}
	}
	var log bytes.Buffer
	w := startWait{log: slog.New(slog.NewTextHandler(&log, nil)), ticks: ticks}
	w.fetched = func() uint64 { return uint64(min(cap(ticks)-len(ticks), copying)) << 20 }
	if err := w.until(t.Context(), nil, true); !errors.Is(err, errNoProgress) {
		t.Fatalf("the wait ends with %v", err)
	}
	if used := cap(ticks) - len(ticks); used != copying+patience {
		t.Errorf("it gives up after %d ticks, want %d", used, copying+patience)
	}
	if n := strings.Count(log.String(), "copying data"); n != copying || !strings.HasSuffix(log.String(), "MiB=100\n") {
		t.Errorf("%d reports of progress:\n%s", n, &log)
	}
}

// A newly joined node that receives no data logs that it is waiting, and keeps waiting.
func TestStartWaitWithoutData(t *testing.T) {
	ticks, done := make(chan time.Time), make(chan struct{})
	go func() {
		defer close(done)
		for range 2 * shardTime / progressEvery {
			ticks <- time.Time{}
		}
	}()
	var log bytes.Buffer
	w := startWait{log: slog.New(slog.NewTextHandler(&log, nil)), ticks: ticks, fetched: func() uint64 { return 0 }}
	if err := w.until(t.Context(), done, false); err != nil || strings.Count(log.String(), "not ready yet") != 2 {
		t.Errorf("the wait ends with %v after:\n%s", err, &log)
	}
}
