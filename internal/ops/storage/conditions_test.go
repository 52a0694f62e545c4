package storage

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/store/bucket"
)

const ok, warning = apitypes.StatusOK, apitypes.StatusWarning

func statusOf(all []health.Condition) (status, message string) {
	return health.SeverityOf(all).Status(), strings.Join(health.MessagesOf(all), "; ")
}

func TestTierCheck(t *testing.T) {
	now, denied := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), errors.New("denied")
	outage := func(appended uint64) func(*tierFacts) {
		return func(f *tierFacts) { f.Err, f.FailingFor, f.AppendedMeanwhile = denied, time.Minute, appended }
	}
	failedRead := func(age time.Duration) func(*tierFacts) {
		return func(f *tierFacts) { f.reads = store.ColdStatus{LastError: denied, LastErrorAt: now.Add(-age)} }
	}
	for _, c := range []struct {
		change       func(*tierFacts)
		status, text string
	}{
		{func(f *tierFacts) { f.Bytes = 5 << 20 }, ok, ""},
		{func(f *tierFacts) { f.URL = "" }, ok, ""},
		{outage(0), warning, "for 1m0s, and new records stay on its disk: denied"},
		{outage(1 << 30), warning, "its disk lasts about 9m0s: denied"},
		{outage(1), warning, "more than a week"},
		{func(f *tierFacts) { f.Err, f.disk.Free = denied, 1 }, warning, "its disk is full"},
		{func(f *tierFacts) { outage(1 << 30)(f); f.disk.State = store.DiskFull }, warning, "its disk is full"},
		{failedRead(time.Minute), warning, "a read failed 1m0s ago: denied"},
		{func(f *tierFacts) { f.stalled = []string{"q is stalled"} }, warning, "q is stalled"},
		{failedRead(time.Hour), ok, ""},
		{func(f *tierFacts) { f.URL, f.NextURL, f.ChangeErr = "", "s3://b", denied }, warning, "s3://b is not in effect yet: denied"},
		{func(f *tierFacts) { f.NextURL, f.Confirmed = "s3://b", []record.NodeID{1, 3} }, warning, "so far: [1 3]"},
		{func(f *tierFacts) { f.URL, f.NextURL = "", "s3://b" }, warning, "the nodes are checking the bucket"},
		{func(f *tierFacts) { f.stopped = []uint64{255} }, warning, "timeline 00000000000000ff, so nothing is deleted"},
		{func(f *tierFacts) { f.disowned, f.Former = []uint64{255}, []uint64{255} }, warning, "another cluster owns timeline 00000000000000ff"},
		{func(f *tierFacts) { f.disowned = []uint64{255} }, ok, ""},
		{func(f *tierFacts) { f.DeleteErr = denied }, warning, "cannot be deleted: denied"},
	} {
		f := tierFacts{Status: tiers.Status{URL: "s3://a"}, disk: store.Health{Total: 20 << 30, Free: 10 << 30, FullBelow: 1 << 30}, now: now}
		c.change(&f)
		if status, message := statusOf(f.conditions()); status != c.status || !strings.Contains(message, c.text) {
			t.Errorf("got %s: %s; want %s: %s", status, message, c.status, c.text)
		}
	}
}

func TestBackupCheck(t *testing.T) {
	for _, c := range []struct {
		change       func(*backup.Status)
		status, text string
	}{
		{func(s *backup.Status) { s.Behind = time.Minute }, ok, ""}, // an old cut alone is no problem
		{func(s *backup.Status) { *s = backup.Status{} }, ok, ""},
		{func(s *backup.Status) { *s = backup.Status{Err: errors.New("not in effect")} }, warning, "not in effect"},
		{func(s *backup.Status) { s.Cuts = 0 }, warning, "the first cut"},
		{func(s *backup.Status) { s.Behind, s.Overdue = 6*time.Minute, true }, warning, "the last 6m0s are in no cut"},
		{func(s *backup.Status) { s.Err = errors.Join(errors.New("a"), errors.New("b")) }, warning, "fails while a; b"},
		{func(s *backup.Status) { s.Key = 0 }, warning, "backup.key-file"},
		{func(s *backup.Status) { s.KeyErr = backup.ErrKey }, warning, "stops whenever this node leads it"},
		{func(s *backup.Status) { s.Paused = true }, warning, "polylog backup resume"},
		{func(s *backup.Status) { s.Paused = true }, warning, "back to the offsets in " + OffsetsFile},
	} {
		s := backup.Status{Enabled: true, Key: 1, Cuts: 1, Newest: time.Date(2001, 1, 1, 0, 0, 0, 0, time.UTC)}
		c.change(&s)
		status, message := statusOf(BackupConditions(new(DescribeBackupStatus(&s)), &s))
		if status != c.status || !strings.Contains(message, c.text) {
			t.Errorf("got %s: %s; want %s: %s", status, message, c.status, c.text)
		}
	}
}

func TestWaitingForACut(t *testing.T) {
	failureSteps, silenceSteps := int64(cutFailureTime/progressInterval), int64(cutSilenceTime/progressInterval)
	for name, c := range map[string]struct {
		bytesPerStep int64
		problem      string
		want         int64 // the step that ends the wait, or 0
	}{
		"a failure":                  {0, "denied", failureSteps},
		"a failure during an upload": {1, "denied", 0},
		"work on other nodes":        {0, "", silenceSteps},
	} {
		w, ended := cutWait{before: 100}, int64(0)
		for step := int64(1); step <= 2*silenceSteps && ended == 0; step++ {
			p, err := w.step(100+step*c.bytesPerStep, c.problem)
			if p.Bytes != step*c.bytesPerStep || p.Problem != c.problem {
				t.Fatalf("%s: step %d reports %+v", name, step, p)
			}
			if err != nil {
				ended = step
			}
		}
		if ended != c.want {
			t.Errorf("%s ends the wait at step %d, want %d", name, ended, c.want)
		}
	}
}

// nodeInState is a Node that has only a state.
type nodeInState struct {
	ops.Node
	state ops.State
}

func (n nodeInState) State() ops.State { return n.state }

func TestWatchedWork(t *testing.T) {
	var progress transfer
	progress.set(1, 2)
	look := func() (apitypes.Progress, error) { return progress.look(nil, 0) }
	endless := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	if err := runWatched(t.Context(), nodeInState{state: ops.Stopping}, nil, look, endless); !errors.Is(err, broker.ErrClosed) {
		t.Errorf("on a node that stops, the work ends with %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got apitypes.Progress
	err := runWatched(ctx, nodeInState{state: ops.Serving}, func(p apitypes.Progress) { got = p; cancel() }, look, endless)
	if !errors.Is(err, context.Canceled) || got != (apitypes.Progress{Bytes: 1, TotalBytes: 2}) {
		t.Errorf("the work has reported %+v, and ends with %v", got, err)
	}
}

func TestWaitingForASilentBucket(t *testing.T) {
	var progress transfer
	if p, err := progress.look(bucket.ErrSilent, silenceTime-1); err != nil || p.Problem != bucket.ErrSilent.Error() {
		t.Errorf("at first: %+v, %v", p, err)
	}
	if _, err := progress.look(bucket.ErrSilent, silenceTime); !errors.Is(err, bucket.ErrSilent) {
		t.Errorf("in the end: %v", err)
	}
}
