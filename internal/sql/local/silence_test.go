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
			if check(t, err); counters[exec.Late] != 0 || counters[exec.RecordsOut] != 290 {
				t.Errorf("%s with %+v: %d rows were late and %d written, want 0 and 290", name, tuning, counters[exec.Late], counters[exec.RecordsOut])
				break
			}
		}
	}
}
