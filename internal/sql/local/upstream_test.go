package local

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/plan"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// fakeWriters writes the topic of a query's first stage. Its rounds repeat one answer.
type fakeWriters struct {
	round exec.Round
	// paused holds barriers up.
	paused bool
	query  *Query
}

type fakeFeed struct {
	*fakeWriters
	stage int
}

func (w *fakeWriters) Feed(id exec.TaskID) exec.Rounds { return fakeFeed{w, id.Stage} }
func (f fakeFeed) Chained() bool                       { return f.stage == 0 }
func (w *fakeWriters) Latest() *exec.Round             { return new(w.round) }

func (w *fakeWriters) Request() uint64 {
	w.round.Number++
	return w.round.Number
}

func (w *fakeWriters) RequestEnds(int) func() ([]exec.SourceOffset, bool) {
	return func() ([]exec.SourceOffset, bool) {
		ends, _ := w.query.flow.ends()
		return ends, !w.paused
	}
}

func (w *fakeWriters) start(t *testing.T, s *Sandbox, text string, send func(exec.Row)) {
	statement, err := syntax.Parse(text)
	check(t, err)
	planned, err := plan.Statement(statement, text, s, map[string]string{"auto.offset.reset": "earliest", "polylog.idle.ms": "0"})
	check(t, err)
	options := s.options()
	options.Chain, options.Send = w, send
	w.query, err = NewQuery(planned.Plan, options)
	check(t, err)
	t.Cleanup(w.query.Close)
}

// run lets a second pass, and steps the query until it has no work.
func (w *fakeWriters) run(t *testing.T, s *Sandbox) {
	s.Now += 1000
	for more := true; more; {
		status, err := w.query.Step(s.Now)
		check(t, err)
		more = status.More
	}
}

func timedRecord(time int64) record.Record {
	return record.Record{Timestamp: time, Key: []byte("k"), Value: fmt.Append(nil, time)}
}

func TestBackfillOfAChainClosesWindowsOnItsWay(t *testing.T) {
	const total, run = 100_000, 2500
	for _, timestamp := range []string{"", ", timestamp='v'"} {
		s := NewSandbox(total, Tuning{})
		execute(t, s, "CREATE STREAM a (id STRING KEY, v BIGINT) WITH (kafka_topic='a', value_format='DELIMITED', partitions=1"+timestamp+");")
		var records []record.Record
		for i := range int64(total) { // two tasks take turns, one with the even timestamps and one with the odd
			records = append(records, timedRecord(i-i%(2*run)+i%run*2+i/run%2))
		}
		check(t, s.Produce("a", 0, records...))
		w := &fakeWriters{round: exec.Round{Ends: []record.Offset{total}, Time: total - 1, Complete: true}}
		var counted, mostOpen int64
		w.start(t, s, "SELECT id, COUNT(*) FROM a WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY id EMIT FINAL", func(row exec.Row) {
			mostOpen = max(mostOpen, w.query.Counters()[exec.RecordsIn]-counted)
			counted += row.Values[1].Int
		})
		w.run(t, s)
		if counted != total-1000 || mostOpen > total/4 {
			t.Errorf("%q: the closed windows have %d rows, and the open ones had up to %d", timestamp, counted, mostOpen)
		}
	}
}

func TestWatermarkPassesAnIdleChainOnlyAfterABarrier(t *testing.T) {
	s := NewSandbox(100_000, Tuning{})
	execute(t, s, `CREATE STREAM a (id STRING KEY, v BIGINT) WITH (kafka_topic='a', value_format='DELIMITED', partitions=2);`)
	w := &fakeWriters{round: exec.Round{Ends: []record.Offset{0, 0}, Time: -1, Complete: true, Idle: true}}
	var counts []int64
	w.start(t, s, "SELECT id, COUNT(*) FROM a WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY id EMIT FINAL", func(row exec.Row) {
		counts = append(counts, row.Values[1].Int)
	})
	w.run(t, s)
	w.paused = true
	check(t, s.Produce("a", 0, timedRecord(1), timedRecord(5000)))
	w.run(t, s)
	w.run(t, s)
	check(t, s.Produce("a", 1, timedRecord(2)))
	w.paused = false
	w.run(t, s)
	w.run(t, s)
	if fmt.Sprint(counts) != "[2]" {
		t.Errorf("the windows have %v rows, want [2]", counts)
	}
}

func TestSandboxBackfillsAChain(t *testing.T) {
	for _, tuning := range tunings {
		s := newTestSandbox(tuning)
		execute(t, s, "CREATE STREAM a (id STRING KEY, v BIGINT) WITH (kafka_topic='a', value_format='DELIMITED', partitions=3);")
		load := func(from, to int64) {
			for i := from; i < to; i++ {
				check(t, s.Produce("a", int(i%3), timedRecord(i*500)))
			}
		}
		load(0, 61)
		execute(t, s, "CREATE STREAM r WITH (partitions=2) AS SELECT * FROM a PARTITION BY v;")
		id := execute(t, s, `CREATE TABLE t AS SELECT id, COUNT(*) AS n FROM r
			WINDOW TUMBLING (SIZE 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY id EMIT FINAL;`).QueryID
		for _, windows := range []int64{30, 60} {
			check(t, s.Flush())
			counters, err := s.Counters(id)
			check(t, err)
			if counters[exec.Late] != 0 || counters[exec.RecordsOut] != windows {
				t.Errorf("%+v: %d rows were late, and %d of %d windows have closed", tuning, counters[exec.Late], counters[exec.RecordsOut], windows)
			}
			load(61, 121)
		}
	}
}
