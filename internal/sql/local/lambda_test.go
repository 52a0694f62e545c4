package local

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// lambdaSandbox returns a sandbox that has run statements over the stream S and the table T.
func lambdaSandbox(t *testing.T, statements string, records ...record.Record) *Sandbox {
	t.Helper()
	s := newTestSandbox(Tuning{})
	_, err := s.Execute(`CREATE STREAM s (id STRING KEY, n INT) WITH (kafka_topic='in', value_format='JSON', partitions=1);
		CREATE TABLE t (id STRING PRIMARY KEY, n INT) WITH (kafka_topic='in', value_format='JSON');` + statements)
	if err == nil {
		err = s.Produce("in", 0, records...)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A step takes few rows if they need lambdas, however cheap the earlier rows were.
func TestLambdasKeepStepsShort(t *testing.T) {
	var records []record.Record
	for i := range 200 {
		records = append(records, record.Record{Key: fmt.Append(nil, i), Value: []byte(`{"n":1}`)})
	}
	const sum = "REDUCE(GENERATE_SERIES(1, n), 0, (s, x) => s + x)"
	for query, most := range map[string]int64{
		"CREATE STREAM r AS SELECT id, n + 1 FROM s;":                                     200,
		"CREATE STREAM r AS SELECT id, " + sum + " FROM s;":                               16,
		"CREATE STREAM r AS SELECT id, " + sum + " FROM s WHERE " + sum + " > 0;":         8,
		"CREATE STREAM r AS SELECT id, EXPLODE(FILTER(ARRAY[n], x => x > 0)) + 1 FROM s;": 16,
	} {
		w := lambdaSandbox(t, query, records...).queries[0].stages[0][0]
		if _, err := w.step(testNow); err != nil {
			t.Fatal(err)
		}
		if rows := w.task.TakeCounts()[exec.RecordsIn]; rows != most {
			t.Errorf("%s: one step took %d rows, want %d", query, rows, most)
		}
	}
}

// The rows that are exploded from one record share a bound on their lambdas' work. The next record has its own.
func TestLambdasOverExplodedRowsAreBounded(t *testing.T) {
	// Reading the text costs each element 1,000 steps, so that a row takes 100,000.
	text := strings.Repeat("x", 64_000)
	s := lambdaSandbox(t, `CREATE STREAM r AS SELECT i, ARRAY_LENGTH(FILTER(GENERATE_SERIES(i, i + 99), x => id IS NOT NULL)) AS kept
		FROM (SELECT id, EXPLODE(GENERATE_SERIES(1, n)) AS i FROM s) PARTITION BY i;`,
		record.Record{Key: []byte(text), Value: []byte(`{"n":200}`)}, record.Record{Key: []byte(text), Value: []byte(`{"n":1}`)})
	if err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	got, err := s.Records("R", 0, 0)
	if err != nil || len(got) != 201 {
		t.Fatalf("got %d records and %v, want 201", len(got), err)
	}
	for i, want := range map[int]string{150: `{"KEPT":100}`, 199: `{"KEPT":null}`, 200: `{"KEPT":100}`} {
		if string(got[i].Value) != want {
			t.Errorf("record %d is %s, want %s", i, got[i].Value, want)
		}
	}
}

// A call that would take minutes fails at once, and its row gets NULL.
func TestExpensiveCallsFail(t *testing.T) {
	for _, call := range []string{
		"REGEXP_REPLACE(RPAD(id, 4000000, 'y'), '(y|yy|yyy){1,300}z', '')",
		"REGEXP_EXTRACT('(y|yy|yyy){1,300}z', RPAD(id, 4000000, 'y'))",
		"RPAD(id, 4000000, 'y') LIKE RPAD('%', 4000, '_y') + 'z'",
	} {
		s := lambdaSandbox(t, "CREATE STREAM r AS SELECT id, "+call+" AS x FROM s;", record.Record{Key: []byte("y"), Value: []byte(`{}`)})
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		if got, err := s.Records("R", 0, 0); err != nil || len(got) != 1 || string(got[0].Value) != `{"X":null}` {
			t.Errorf("%s: got %d records and %v, want one with NULL", call, len(got), err)
		}
	}
}

// A step ends soon after expensive calls, however cheap the earlier rows were, and no row fails for it.
func TestExpensiveCallsEndTheStep(t *testing.T) {
	var records []record.Record
	for i := range 140 {
		records = append(records, record.Record{Key: []byte("y"), Value: fmt.Appendf(nil, `{"n":%d}`, 1+i/100*1_000_000)})
	}
	s := lambdaSandbox(t, "CREATE STREAM r AS SELECT id, REGEXP_EXTRACT('^y{1,9}', RPAD(id, n, 'x')) AS x FROM s;", records...)
	w := s.queries[0].stages[0][0]
	if _, err := w.step(testNow); err != nil {
		t.Fatal(err)
	}
	if counts := w.task.TakeCounts(); counts[exec.RecordsIn] > 102 || counts[exec.ExpressionFailed] > 0 {
		t.Errorf("one step took %d rows, of which %d failed", counts[exec.RecordsIn], counts[exec.ExpressionFailed])
	}
}
