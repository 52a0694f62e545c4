package local

import (
	"fmt"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// When all partitions receive a backlog after a silence, the sender that resumes first must not
// close the windows for which the others, still marked idle, have records.
func TestBurstAfterSilence(t *testing.T) {
	for name, query := range map[string]string{
		"window":            "SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 10 MILLISECONDS) GROUP BY id",
		"window after join": "SELECT a.id, COUNT(*) AS n FROM a JOIN b WITHIN 1 MILLISECOND ON a.id = b.id WINDOW TUMBLING (SIZE 10 MILLISECONDS) GROUP BY a.id",
	} {
		for seed := range uint64(20) {
			tuning := tunings[seed%uint64(len(tunings))]
			tuning.Seed, tuning.CrashOneIn = seed, 0 // a crash restarts the time to idleness
			s := newTestSandbox(tuning)
			s.Properties["polylog.idle.ms"] = "5000"
			id := execute(t, s, `
				CREATE STREAM a (id STRING KEY, v INT) WITH (kafka_topic='a', value_format='JSON', partitions=3);
				CREATE STREAM b (id STRING KEY, v INT) WITH (kafka_topic='b', value_format='JSON', partitions=3);
				CREATE TABLE counts AS `+query+" EMIT FINAL;").QueryID
			for time := range int64(300) {
				for _, topic := range []string{"a", "b"} {
					check(t, s.Produce(topic, int(time%3), record.Record{Timestamp: time, Key: fmt.Append(nil, time), Value: []byte("{}")}))
				}
				if time%100 == 99 {
					check(t, s.Flush())
					s.Now += 5000
					check(t, s.Flush())
				}
			}
			counters, err := s.Counters(id)
			check(t, err)
			if counters[exec.Late] != 0 || counters[exec.RecordsOut] != 290 {
				t.Errorf("%s with %+v: %d rows were late and %d written, want 0 and 290", name, tuning, counters[exec.Late], counters[exec.RecordsOut])
				break
			}
		}
	}
}

// A producer sends each partition's batch on its own, so the first must not close the windows of old rows at once.
func TestOldRowsWaitForTheOtherPartitions(t *testing.T) {
	for _, c := range []struct{ start, gap, late, written int64 }{{0, 900, 0, 29}, {0, 1100, 145, 29}, {testNow + 5000, 900, 145, 29}} {
		s := newTestSandbox(Tuning{})
		s.Properties["polylog.idle.ms"] = "5000"
		id := execute(t, s, `CREATE STREAM a (id STRING KEY, v INT) WITH (kafka_topic='a', value_format='JSON', partitions=2);
			CREATE TABLE counts AS SELECT id, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 10 MILLISECONDS) GROUP BY id EMIT FINAL;`).QueryID
		run := func(ms int64) {
			for end := s.Now + ms; s.Now < end; s.Now += 100 {
				for w := range s.queries[0].workers {
					check(t, w.open())
					w.task.SetFlushing(false)
					_, err := s.turn(w)
					check(t, err)
				}
			}
		}
		run(6000)
		for partition := range 2 {
			for time := int64(partition); time < 300; time += 2 {
				check(t, s.Produce("a", partition, record.Record{Timestamp: c.start + time, Key: []byte("k"), Value: []byte("{}")}))
			}
			run(c.gap)
		}
		counters, err := s.Counters(id)
		check(t, err)
		if counters[exec.Late] != c.late || counters[exec.RecordsOut] != c.written {
			t.Errorf("%+v: %d rows were late and %d written", c, counters[exec.Late], counters[exec.RecordsOut])
		}
	}
}

// A watermark that runs with the clock wakes its task when a result is due, and otherwise rarely.
func TestIdleTimeoutSleepsUntilAResultIsDue(t *testing.T) {
	for query, create := range map[string]string{
		"SELECT id, COUNT(*) AS n FROM ls WINDOW TUMBLING (SIZE 35 SECONDS) GROUP BY id EMIT FINAL":         "TABLE",
		"SELECT id, COUNT(*) AS n FROM ls WINDOW SESSION (35 SECONDS) GROUP BY id EMIT FINAL":               "TABLE",
		"SELECT ls.id, ls.v FROM ls LEFT JOIN rs WITHIN 30 SECONDS GRACE PERIOD 5 SECONDS ON ls.id = rs.id": "STREAM",
	} {
		s := joinSandbox(t, Tuning{}, 1)
		execute(t, s, "CREATE "+create+" j WITH (IDLE_TIMEOUT='1 SECOND') AS "+query+";")
		joinRow{topic: "l", id: "a", value: "x"}.produce(t, s, 0)
		check(t, s.Flush())
		stages, writtenAfter, wakes := s.queries[0].stages, int64(0), 0
		for ; s.Now < testNow+600_000; wakes++ {
			status, err := stages[len(stages)-1][0].step(s.Now)
			check(t, err)
			s.Now = status.WakeAt
			check(t, s.Flush())
			if writtenAfter == 0 && len(sinkRecords(t, s)) > 0 {
				writtenAfter = s.Now - testNow
			}
		}
		if writtenAfter < 36_000 || writtenAfter > 36_100 || wakes > 200 {
			t.Errorf("%s: the result was written after %d ms, and the task woke %d times in ten minutes", query, writtenAfter, wakes)
		}
	}
}

func TestTimersKeepRunningWhenTheClockIsSetBack(t *testing.T) {
	for _, setBackAt := range []int{1, 200} { // before and after the source has become idle
		s := joinSandbox(t, Tuning{}, 1)
		execute(t, s, "CREATE TABLE j WITH (IDLE_TIMEOUT='1 SECOND') AS SELECT id, COUNT(*) AS n FROM ls WINDOW TUMBLING (SIZE 35 SECONDS) GROUP BY id EMIT FINAL;")
		joinRow{topic: "l", id: "a", value: "x"}.produce(t, s, 0)
		for i := range 600 {
			s.Now += 100
			if i == setBackAt {
				s.Now -= 600_000
			}
			for _, stage := range s.queries[0].stages {
				_, err := s.turn(stage[0])
				check(t, err)
			}
		}
		if n := len(sinkRecords(t, s)); n != 1 {
			t.Errorf("%d windows have closed in a minute, with the clock set back at step %d", n, setBackAt)
		}
	}
}
