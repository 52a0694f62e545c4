package exec

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/testkit/roundtrip"
)

// fuzzPosition fuzzes the position of the kind of task that create returns.
func fuzzPosition(f *testing.F, stage *plan.Stage, create func() *Task) {
	seed := create()
	seed.c.stage, seed.rebuild = stage, &rebuild{rebuildProgress: rebuildProgress{Computing, 1, 2}}
	seed.c.mark = mark{time: 1, idle: true, lost: lostPast{rows: 2}, merged: Period{From: 3, Until: 4}, offsets: []SourceOffset{{Offset: 5}}}
	roundtrip.Fuzz(f, func(b []byte) (*Task, error) {
		t := create()
		progress, rest := cutRebuild(b)
		t.c.stage = stage
		if progress.phase != Rebuilt {
			t.rebuild = &rebuild{rebuildProgress: progress}
		}
		_, err := t.restore(rest)
		return t, err
	}, (*Task).AppendPosition, seed)
}

func FuzzSourcePosition(f *testing.F) {
	fuzzPosition(f, new(plan.Stage), func() *Task { return &Task{source: &source{loadEnd: -1}} })
}

func FuzzCapturePosition(f *testing.F) {
	fuzzPosition(f, &plan.Stage{Capture: new(plan.Capture)}, func() *Task { return &Task{source: &source{feed: new(feedReader)}} })
}

func FuzzInboxPosition(f *testing.F) {
	fuzzPosition(f, new(plan.Stage), func() *Task {
		return &Task{inboxes: &inboxes{all: []*inbox{{}}, merge: new(merge), disorder: new(disorder)}}
	})
}

func FuzzJoinPosition(f *testing.F) {
	roundtrip.Fuzz[operator](f, func(b []byte) (operator, error) {
		return newStreamJoin(&joiner{Join: new(plan.Join), c: &taskContext{plan: new(plan.Plan), state: store.New(store.NewMemory(1 << 20))}}, b)
	}, operator.appendPosition, &streamJoin{added: 1, searching: true, rest: bufferRange{from: 2, to: 3, skip: 4}})
}

func FuzzSavedRow(f *testing.F) {
	seed := &savedRow{side: 1, time: 2, key: []byte("k"), values: types.AppendValue(nil, types.Value{Int: 3})}
	seed.headers.Add("h", []byte("v"))
	roundtrip.Fuzz(f, func(b []byte) (*savedRow, error) {
		j := joiner{sides: [2][]types.Value{{{}}, {{}}}}
		row := j.restoreRow(b)
		row.values = types.AppendValue(nil, j.sides[row.side][0])
		return &row, nil
	}, (*savedRow).append, seed)
}
