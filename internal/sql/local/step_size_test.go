package local

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

const (
	createDocuments = "CREATE STREAM s (k STRING KEY, doc STRING) WITH (kafka_topic='s', value_format='DELIMITED', partitions=1);"
	latestInWindows = "SELECT k, COUNT(*) AS n, LEN(LATEST_BY_OFFSET(doc)) AS bytes FROM s " +
		"WINDOW HOPPING (SIZE %d SECONDS, ADVANCE BY 1 SECOND, GRACE PERIOD 0 SECONDS) GROUP BY k %s;"
)

func document(key string, time int64, bytes int) record.Record {
	return record.Record{Key: []byte(key), Timestamp: time, Value: []byte(strings.Repeat("x", bytes))}
}

// rowsByCount counts the rows of the topic O by their values.
func rowsByCount(t *testing.T, s *Sandbox) string {
	execute(t, s, "CREATE STREAM written (n INT, bytes INT) WITH (kafka_topic='O', value_format='DELIMITED');")
	return strings.Join(formatRows(execute(t, s, "SELECT n, COUNT(*) FROM written WHERE bytes > 1 GROUP BY n ORDER BY n;")), "; ")
}

// The row's windows hold more than one step may write, and the task crashes between the steps.
func TestLargeRowInManyWindows(t *testing.T) {
	for _, emit := range []string{"EMIT CHANGES", "EMIT FINAL"} {
		s := newTestSandbox(Tuning{MemoryBytes: 32 << 20, CrashOneIn: 9, Seed: 1})
		execute(t, s, createDocuments+"CREATE TABLE o AS "+fmt.Sprintf(latestInWindows, 450, emit))
		check(t, s.Produce("s", 0, document("a", 500_000, 100<<10), document("b", 950_000, 1)))
		check(t, s.Flush())
		if got := rowsByCount(t, s); got != "1 | 450" {
			t.Errorf("%s: the windows by their counts are %s", emit, got)
		}
	}
}

func TestClientQueryStopsAtItsMemory(t *testing.T) {
	const limit = 16 << 20
	s := newTestSandbox(Tuning{MemoryBytes: limit})
	execute(t, s, createDocuments+"SET 'auto.offset.reset'='earliest';")
	check(t, s.Produce("s", 0, document("a", 3_600_000, 700<<10)))
	for _, emit := range []string{"", "EMIT CHANGES", "EMIT FINAL"} {
		q := startQuery(t, s, s.options().Topics, fmt.Sprintf(latestInWindows, 3600, emit), new([]int64))
		var err error
		for status := (Status{More: true}); status.More && err == nil; {
			status, err = q.Step(testNow)
		}
		if !errors.Is(err, store.ErrMemory) || s.memory.Used() > limit {
			t.Errorf("%q: the query ends with %d bytes and %v", emit, s.memory.Used(), err)
		}
		q.Close()
	}
}

// A new first row moves all the others of a top-N, which cannot be divided.
func TestStepThatCannotBeDividedFails(t *testing.T) {
	s := newTestSandbox(Tuning{MemoryBytes: 64 << 20})
	execute(t, s, createDocuments+"CREATE TABLE o WITH (key_format='JSON') AS "+
		"SELECT k, ROW_NUMBER() OVER (PARTITION BY k ORDER BY LEN(doc)) AS place, doc FROM s QUALIFY place <= 100;")
	for i := range 30 {
		check(t, s.Produce("s", 0, document("a", 1, 900<<10+i)))
	}
	check(t, s.Flush())
	check(t, s.Produce("s", 0, document("a", 1, 1)))
	if err := s.Flush(); !errors.Is(err, exec.ErrStepTooLarge) {
		t.Errorf("the query ends with %v", err)
	}
}

// A row costs as much as the values that it rewrites, so none may grow with the sessions of a key.
func TestManySessionsOfOneKey(t *testing.T) {
	s := newTestSandbox(Tuning{CrashOneIn: 5, StepsPerCommit: 3, BatchRows: 200, Seed: 1})
	execute(t, s, createDocuments+`CREATE TABLE o AS SELECT k, COUNT(*) AS n, 2 AS two FROM s
		WINDOW SESSION (10 MILLISECONDS, GRACE PERIOD 10 MINUTES) GROUP BY k EMIT FINAL;`)
	w := s.queries[0].stages[1][0]
	feed := func(records []record.Record) (keys, largest int) {
		check(t, s.Produce("s", 0, records...))
		check(t, s.Flush())
		check(t, w.changelog.copy.Scan(nil, nil, func(_, value []byte) bool {
			keys, largest = keys+1, max(largest, len(value))
			return true
		}))
		return keys, largest
	}
	var records []record.Record // in the end, sessions of three rows and then one of 1,000
	for i := range int64(17_000) {
		if i%4 != 3 || i >= 16_000 {
			records = append(records, document("a", 10*i, 1))
		}
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	for part := range slices.Chunk(records, 2500) {
		if _, largest := feed(part); largest > 4<<10 {
			t.Errorf("a value has %d bytes", largest)
		}
	}
	if keys, _ := feed([]record.Record{document("b", 1_000_000, 1)}); keys > 4 {
		t.Errorf("%d keys are left for one session", keys)
	}
	if got := rowsByCount(t, s); got != "3 | 4000; 1000 | 1" {
		t.Errorf("the sessions by their counts are %s", got)
	}
}
