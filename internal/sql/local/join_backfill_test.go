package local

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/sql/exec"
)

func sinkValues(t *testing.T, s *Sandbox) (values []string) {
	for _, r := range sinkRecords(t, s) {
		values = append(values, string(r.Value))
	}
	return values
}

func expectCount(t *testing.T, s *Sandbox, id string, counter exec.Counter, want int64) {
	t.Helper()
	counters, err := s.Counters(id)
	check(t, err)
	if counters[counter] != want {
		t.Errorf("%s is %d, want %d", counter, counters[counter], want)
	}
}

// The change that the stream needs is behind a much later record of another key.
func TestBackfillSeesChangesBehindLaterRecords(t *testing.T) {
	for _, table := range []string{"lt", "(SELECT ref AS id, SUM(CAST(v AS INT)) AS v FROM lt GROUP BY ref)"} {
		for _, tuning := range joinTunings(1) {
			s := joinSandbox(t, tuning, 1)
			joinRow{topic: "l", id: "b", value: "10", ref: "b", time: 1 << 40}.produce(t, s, 0)
			joinRow{topic: "l", id: "a", value: "1", ref: "a", time: 0}.produce(t, s, 0)
			joinRow{topic: "r", id: "a", value: "first", time: 1000}.produce(t, s, 0)
			joinRow{topic: "r", id: "b", value: "second", time: 1000}.produce(t, s, 0)
			from, want := " FROM rs LEFT JOIN "+table+" x ON rs.id = x.id", []string{"first,1", "second,"}
			execute(t, s, "SET 'polylog.join.table.first'='false'; CREATE STREAM j AS SELECT rs.id, rs.v, x.v"+from+"; FLUSH;")
			expectLines(t, tuning, sinkValues(t, s), want)
			expectHistory(t, s, "SELECT rs.v, x.v"+from+";", want)
			expectHistory(t, s, "SELECT rs.v, x.v"+from+" EMIT CHANGES;", want)
		}
	}
}

// One key has more changes than a task keeps once the stream has caught up, and they span many hours.
func TestBackfillWithALongHistoryOfOneKey(t *testing.T) {
	const changes, interval = 110_000, 1000
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 30}, 1)
	id := execute(t, s, "CREATE STREAM j AS SELECT ls.id, ls.v, rt.v FROM ls JOIN rt ON ls.id = rt.id;").QueryID
	var table []record.Record
	for i := range int64(changes) {
		table = append(table, record.Record{Key: []byte("k"), Value: fmt.Append(nil, i), Timestamp: i * interval})
	}
	check(t, s.Produce("r", 0, table...))
	var want []string
	for i, random := int64(0), rand.New(rand.NewPCG(1, 2)); len(want) < 2000; i = random.Int64N(changes) {
		joinRow{topic: "l", id: "k", value: fmt.Sprint(i), time: i*interval + 1}.produce(t, s, 0)
		want = append(want, fmt.Sprint(i, ",", i))
	}
	check(t, s.Flush())
	expectLines(t, "the results", sinkValues(t, s), want)
	expectCount(t, s, id, exec.PartlyLate, 0)
	if n := len(storedEntries(t, s.queries[0].stages[3][0])); n > 100_010 {
		t.Errorf("the join still has %d entries", n)
	}
	joinRow{topic: "l", id: "k", value: "too old", time: 1}.produce(t, s, 0)
	check(t, s.Flush())
	expectCount(t, s, id, exec.PartlyLate, 1)
}

// The table's changes all ended before the stream's first record, so few need to be kept.
func TestPushJoinDoesNotKeepTheTablesDistantPast(t *testing.T) {
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 1)
	var table []record.Record
	for i := range int64(30_000) {
		table = append(table, record.Record{Key: []byte("k"), Value: fmt.Appendf(nil, "%0100d", i), Timestamp: i * 60_000})
	}
	check(t, s.Produce("r", 0, table...))
	joinRow{topic: "l", id: "k", value: "v", time: 1 << 40}.produce(t, s, 0)
	rows := formatRows(execute(t, s, "SELECT CAST(rt.v AS INT) FROM ls JOIN rt ON ls.id = rt.id EMIT CHANGES;"))
	expectLines(t, "the results", rows, []string{"29999"})
}

// The second join stops a task of the first, which must go on taking the table's rows: the other task waits for
// the table's end, and the second join for that task.
func TestJoinReadsItsTableWhileItsReceiverIsBehind(t *testing.T) {
	for slow := range 2 {
		s := joinSandbox(t, Tuning{Tasks: 2, BatchRows: 1, InboxBytes: 2000}, 1)
		execute(t, s, `CREATE STREAM j AS SELECT ls.ref, ls.v, rt.v FROM ls LEFT JOIN rt ON ls.id = rt.id
			LEFT JOIN (SELECT id, v FROM rt) x ON ls.ref = x.id;`)
		var want []string
		for i := range int64(100) { // a few keys, and then a single one
			joinRow{topic: "l", id: fmt.Sprint("k", min(i, 4)), value: "l", ref: "k", time: i}.produce(t, s, 0)
			want = append(want, "l,")
		}
		q := s.queries[0]
		for range 200 {
			for w := range q.workers {
				if w != q.stages[3][slow] {
					_, err := s.turn(w)
					check(t, err)
				}
			}
		}
		for i := range 200 {
			joinRow{topic: "r", id: fmt.Sprint("other", i), value: "r", time: 1000}.produce(t, s, 0)
		}
		check(t, s.Flush())
		expectLines(t, slow, sinkValues(t, s), want)
	}
}

// The record at 10 is written after the one at 30 was processed.
func TestLateRecordOfAJoinedSubquery(t *testing.T) {
	for table, want := range map[string]string{
		"SELECT ref AS id, COUNT(*) AS v FROM ls GROUP BY ref":                                "1",
		"SELECT ref AS id, COUNT(DISTINCT v) AS v FROM ls GROUP BY ref":                       "1",
		"SELECT ref AS id, COUNT(DISTINCT v) AS v FROM lt GROUP BY ref":                       "1",
		"SELECT lt.id AS id, y.v AS v FROM lt JOIN (SELECT id, v FROM lt) y ON lt.ref = y.id": "early",
	} {
		s := joinSandbox(t, Tuning{}, 1)
		id := execute(t, s, "CREATE STREAM j AS SELECT rs.id, rs.v, x.v FROM rs LEFT JOIN ("+table+") x ON rs.id = x.id;").QueryID
		for _, row := range []joinRow{
			{"l", "a", "late", "k", 30},
			{"l", "k", "early", "a", 10},
			{"l", "a", "early", "k", 10},
			{"r", "k", "asked", "", 20},
		} {
			row.produce(t, s, 0)
			check(t, s.Flush())
		}
		expectLines(t, table, sinkValues(t, s), []string{"asked," + want})
		expectCount(t, s, id, exec.PartlyLate, 0)
	}
}

func TestLateRecordThatCorrectsNothingIsReported(t *testing.T) {
	s := joinSandbox(t, Tuning{}, 1)
	id := execute(t, s, `CREATE STREAM j AS SELECT rs.id, x.v FROM rs LEFT JOIN (SELECT id, COUNT(*) AS v FROM
		(SELECT id, ROW_NUMBER() OVER (PARTITION BY id ORDER BY v) AS n FROM ls QUALIFY n <= 2) GROUP BY id) x ON rs.id = x.id;`).QueryID
	for _, row := range []joinRow{{"l", "k", "a", "", 30}, {"l", "k", "b", "", 10}} {
		row.produce(t, s, 0)
		check(t, s.Flush())
	}
	if counters, _ := s.Counters(id); counters[exec.PartlyLate] == 0 || len(s.Problems) == 0 || s.Problems[0].Reason != exec.PartlyLate {
		t.Errorf("the counters are %v, and the processing log is %v", counters, s.Problems)
	}
}

// A left row stays among the referrers of its former keys only while their past is kept.
func TestFormerReferrersAreForgotten(t *testing.T) {
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 1)
	execute(t, s, "CREATE STREAM j AS SELECT rs.id, x.v FROM rs JOIN (SELECT lt.id AS id, rt.v AS v FROM lt JOIN rt ON lt.ref = rt.id) x ON rs.id = x.id;")
	for i := range int64(200) {
		joinRow{"l", "a", "v", fmt.Sprint("k", i), i * 1_800_000}.produce(t, s, 0)
	}
	check(t, s.Flush())
	for w := range s.queries[0].workers {
		if n := len(storedEntries(t, w)); n > 40 {
			t.Errorf("stage %d still has %d entries", w.config.ID.Stage, n)
		}
	}
}

// The late tombstone deletes the subquery's row only until the key's later record, from another partition.
func TestCorrectedDeleteOfAJoinedGroupEnds(t *testing.T) {
	s := joinSandbox(t, Tuning{}, 3)
	execute(t, s, `CREATE STREAM j AS SELECT rs.id, rs.v, x.v FROM rs LEFT JOIN (SELECT g.id AS id, lt.v + CAST(g.n AS STRING) AS v
		FROM (SELECT ref AS id, COUNT(*) AS n FROM ls GROUP BY ref) g JOIN lt ON g.id = lt.id) x ON rs.id = x.id;`)
	for i, row := range []joinRow{{"l", "k", "a", "k", 10}, {"l", "k", "b", "k", 30}, {topic: "l", id: "k", time: 20}} {
		row.produce(t, s, i)
		check(t, s.Flush())
	}
	for _, time := range []int64{15, 25, 35} {
		joinRow{topic: "r", id: "k", value: fmt.Sprint(time), time: time}.produce(t, s, 0)
	}
	check(t, s.Flush())
	expectLines(t, "the results", sinkValues(t, s), []string{"15,a1", "25,", "35,b2"})
}

// A record that has lost to another partition's wins in the past once that partition goes back in time.
func TestPastRecordWinsAgain(t *testing.T) {
	s := joinSandbox(t, Tuning{}, 2)
	execute(t, s, `CREATE STREAM j AS SELECT rs.id, rs.v, x.v FROM rs LEFT JOIN
		(SELECT ref AS id, SUM(CAST(v AS INT)) AS v FROM lt GROUP BY ref) x ON rs.id = x.id;`)
	for i, time := range []int64{5, 12, 7, 0} {
		joinRow{"l", "a", fmt.Sprint(time), "k", time}.produce(t, s, i/2)
		check(t, s.Flush())
	}
	joinRow{topic: "r", id: "k", value: "at 8", time: 8}.produce(t, s, 0)
	check(t, s.Flush())
	expectLines(t, "the results", sinkValues(t, s), []string{"at 8,5"})
}

func TestEmptiedGroupsAreTheSameInAllKindsOfQueries(t *testing.T) {
	for query, want := range map[string][]string{
		"SELECT ref, COUNT(*) AS n FROM lt GROUP BY ref":                                                           {"g,0", "h,1"},
		"SELECT ref, COUNT(*) AS n FROM lt GROUP BY ref HAVING COUNT(*) > 0":                                       {"h,1"},
		"SELECT ref, SUM(LEN(lt.v)) AS n FROM lt LEFT JOIN rt ON lt.id = rt.id GROUP BY ref":                       {"h,1"},
		"SELECT n, COUNT(*) AS m FROM (SELECT ref, CAST(COUNT(*) AS STRING) AS n FROM ls GROUP BY ref) GROUP BY n": {"1,1", "2,1"},
	} {
		s := joinSandbox(t, Tuning{}, 1)
		execute(t, s, "CREATE TABLE j AS "+query+";")
		for _, row := range []joinRow{{"l", "a", "v", "g", 1}, {"l", "b", "v", "h", 2}, {"l", "b", "v", "h", 3}, {topic: "l", id: "a", time: 4}} {
			row.produce(t, s, 0)
			check(t, s.Flush())
		}
		expectLines(t, query, sinkTable(t, s), want)
		expectHistory(t, s, query+";", want)
		// These can run only over history, and so group the current rows.
		expectHistory(t, s, "SELECT ref, MAX(v) FROM lt GROUP BY ref;", []string{"h,v"})
		expectHistory(t, s, "SELECT ref, COUNT(*) FROM lt WHERE RANDOM() < 2 GROUP BY ref;", []string{"h,1"})
		expectHistory(t, s, "SELECT ref FROM lt GROUP BY ref;", []string{"h"})
	}
}
