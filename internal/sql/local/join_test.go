package local

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// joinTunings vary all that must not change the result of a join. The second commits after every
// row, and crashes at every other commit. The last two evict their state.
func joinTunings(seed uint64) []Tuning {
	return []Tuning{
		{},
		{Seed: seed, BatchRows: 1, InboxBytes: 1, CrashOneIn: 2, Tasks: 2, Shuffle: true},
		{Seed: seed, BatchRows: 3, InboxBytes: 100, Tasks: 3, StepsPerCommit: 4, CrashOneIn: 9, Shuffle: true, MemoryBytes: 1},
		{Seed: seed, BatchRows: 50, Tasks: 4, Shuffle: true, MemoryBytes: 1},
	}
}

// joinSandbox has the topics l and r, with different numbers of partitions, as streams and as tables.
func joinSandbox(t testing.TB, tuning Tuning, partitions int) *Sandbox {
	s := newTestSandbox(tuning)
	execute(t, s, fmt.Sprintf(`
		CREATE STREAM ls (id STRING KEY, v STRING, ref STRING) WITH (kafka_topic='l', value_format='DELIMITED', partitions=%d);
		CREATE STREAM rs (id STRING KEY, v STRING) WITH (kafka_topic='r', value_format='DELIMITED', partitions=%d);
		CREATE TABLE lt (id STRING PRIMARY KEY, v STRING, ref STRING) WITH (kafka_topic='l', value_format='DELIMITED');
		CREATE TABLE rt (id STRING PRIMARY KEY, v STRING) WITH (kafka_topic='r', value_format='DELIMITED');`, partitions, max(1, partitions-1)))
	return s
}

// joinRow is a record of l or r. An empty value is a tombstone.
type joinRow struct {
	topic, id, value, ref string
	time                  int64
}

func (r joinRow) produce(t testing.TB, s *Sandbox, partition int) {
	out := record.Record{Key: []byte(r.id), Timestamp: r.time}
	if r.value != "" {
		out.Value = []byte(r.value)
		if r.topic == "l" {
			out.Value = append(out.Value, ","+r.ref...)
		}
	}
	check(t, s.Produce(r.topic, partition, out))
}

// sinkRecords returns the records of the topic J.
func sinkRecords(t *testing.T, s *Sandbox) (all []record.Record) {
	for p := range s.topics["J"].partitions {
		records, err := s.Records("J", p, 0)
		check(t, err)
		all = append(all, records...)
	}
	return all
}

func expectLines(t *testing.T, about any, got, want []string) {
	t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	for i := range max(len(got), len(want), 1) {
		if i >= len(got) || i >= len(want) || got[i] != want[i] {
			t.Fatalf("%+v: %d lines, want %d; from line %d:\n got %q\nwant %q",
				about, len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
		}
	}
}

// expectHistory compares the rows of a query over history, written as DELIMITED writes them.
func expectHistory(t *testing.T, s *Sandbox, query string, want []string) {
	t.Helper()
	if s.tuning.MemoryBytes > 0 { // such a query cannot evict its state
		return
	}
	lines := formatRows(execute(t, s, query))
	for i, line := range lines {
		lines[i] = strings.NewReplacer(`"`, "", "null", "", " | ", ",").Replace(line)
	}
	expectLines(t, query, lines, want)
}

var joinKinds = []struct {
	name        string
	left, right bool
}{{"INNER", false, false}, {"LEFT", true, false}, {"RIGHT", false, true}, {"FULL", true, true}}

// streamJoinModel returns "left,right" for each result of a join of two streams.
func streamJoinModel(rows []joinRow, before, after int64, outer map[string]bool) (results []string) {
	matched := map[joinRow]bool{}
	for _, l := range rows {
		for _, r := range rows {
			if l.topic == "l" && r.topic == "r" && l.id == r.id && l.time-before <= r.time && r.time <= l.time+after {
				results, matched[l], matched[r] = append(results, l.value+","+r.value), true, true
			}
		}
	}
	for _, row := range rows {
		if outer[row.topic] && !matched[row] {
			results = append(results, map[string]string{"l": row.value + ",", "r": "," + row.value}[row.topic])
		}
	}
	return results
}

// The rows are skewed, out of order within the grace period, and so large that buffers split.
func TestStreamJoinsMatchAModel(t *testing.T) {
	for seed := range uint64(16) {
		random, kind, tuning := rand.New(rand.NewPCG(seed, 2)), joinKinds[seed%4], joinTunings(seed)[seed/4]
		s, now := joinSandbox(t, tuning, 3), int64(0)
		s.Properties["polylog.idle.ms"] = "5000"
		from := " FROM ls " + kind.name + " JOIN rs "
		key := map[bool]string{false: "ls.id", true: "ROWKEY"}[kind.left && kind.right]
		execute(t, s, "CREATE STREAM j AS SELECT "+key+", ls.v, rs.v"+from+
			"WITHIN (1 SECOND, 3 SECONDS) GRACE PERIOD 2 SECONDS ON ls.id = rs.id;")
		var rows []joinRow
		for i := range 200 {
			if random.IntN(10) == 0 {
				now += random.Int64N(4000)
			}
			row := joinRow{
				topic: []string{"l", "r"}[random.IntN(2)], id: fmt.Sprint("k", max(0, random.IntN(20)-10)),
				value: fmt.Sprint("v", i, strings.Repeat("x", random.IntN(200))), time: max(0, now-random.Int64N(2)*random.Int64N(2000)),
			}
			rows = append(rows, row)
			row.produce(t, s, max(0, random.IntN(8)-6))
			if i%90 == 0 {
				check(t, s.Flush())
			}
		}
		outer := map[string]bool{"l": kind.left, "r": kind.right}
		want := streamJoinModel(rows, 1000, 3000, outer)
		expectHistory(t, s, "SELECT ls.v, rs.v"+from+"WITHIN (1 SECOND, 3 SECONDS) ON ls.id = rs.id;", want)
		expectHistory(t, s, "SELECT ls.v, rs.v"+from+"ON ls.id = rs.id;", streamJoinModel(rows, now, now, outer))
		for _, topic := range []string{"l", "r"} {
			for p := range s.topics[topic].partitions {
				joinRow{topic: topic, id: "end" + topic, value: "end", time: 1 << 30}.produce(t, s, p)
			}
		}
		check(t, s.Flush())
		var got []string
		for _, r := range sinkRecords(t, s) {
			got = append(got, string(r.Value))
		}
		expectLines(t, tuning, got, want)
		for _, w := range s.queries[0].stages[2] {
			if n := len(storedEntries(t, w)); n > 12 {
				t.Errorf("%+v: %d entries have not expired", tuning, n)
			}
		}
	}
}

// A backfill of two joins of streams on different keys, where one key and one partition have most rows.
// The first join's padded rows come late, and must still find their matches in the second.
func TestSkewedBackfillOfStreamJoins(t *testing.T) {
	for seed := range uint64(12) {
		random, tuning := rand.New(rand.NewPCG(seed, 4)), joinTunings(seed)[seed%4]
		s, rows := joinSandbox(t, tuning, 3), map[string][]joinRow{}
		s.Properties["polylog.idle.ms"] = "5000"
		execute(t, s, `CREATE STREAM ts (id STRING KEY, v STRING) WITH (kafka_topic='t', value_format='DELIMITED', partitions=4);
			CREATE STREAM j AS SELECT ls.ref, ls.v, rs.v, ts.v FROM ls LEFT JOIN rs WITHIN 1 SECOND GRACE PERIOD 5 SECONDS ON ls.id = rs.id
			JOIN ts WITHIN 1 SECOND GRACE PERIOD 0 SECONDS ON ls.ref = ts.id;`)
		key := func() string { return fmt.Sprint("k", max(0, random.IntN(12)-8)) }
		for i := range int64(300) {
			row := joinRow{topic: []string{"l", "l", "r", "t", "t"}[random.IntN(5)], id: key(), value: fmt.Sprint("v", i), ref: key(), time: i * 200}
			rows[row.topic] = append(rows[row.topic], row)
			row.produce(t, s, max(0, random.IntN(10)-8))
		}
		for topic := range rows {
			for p := range s.topics[topic].partitions {
				joinRow{topic: topic, id: "end" + topic, value: "end", time: 1 << 30}.produce(t, s, p)
			}
		}
		check(t, s.Flush())
		near := func(topic, id string, time int64) []joinRow {
			return slices.DeleteFunc(slices.Clone(rows[topic]), func(r joinRow) bool { return r.id != id || max(r.time-time, time-r.time) > 1000 })
		}
		var want, got []string
		for _, l := range rows["l"] {
			matches := near("r", l.id, l.time)
			if len(matches) == 0 {
				matches = []joinRow{{}}
			}
			for _, r := range matches {
				for _, third := range near("t", l.ref, max(l.time, r.time)) {
					want = append(want, l.value+","+r.value+","+third.value)
				}
			}
		}
		for _, r := range sinkRecords(t, s) {
			got = append(got, string(r.Value))
		}
		expectLines(t, tuning, got, want)
	}
}

// storedEntries returns a task's committed state, if it has a changelog.
func storedEntries(t *testing.T, w *worker) (lines []string) {
	if w.changelog != nil {
		check(t, w.changelog.copy.Scan(nil, nil, func(key, value []byte) bool {
			lines = append(lines, fmt.Sprintf("%x = %x", key, value))
			return true
		}))
	}
	return lines
}

// changeTables writes random changes to both tables, and returns their rows at the end.
func changeTables(t *testing.T, s *Sandbox, random *rand.Rand) map[string]map[string]joinRow {
	tables := map[string]map[string]joinRow{"l": {}, "r": {}}
	for i := range 300 {
		row := joinRow{
			topic: []string{"l", "l", "r"}[random.IntN(3)], id: fmt.Sprint("k", random.IntN(16)), value: fmt.Sprint("v", random.IntN(3)),
			ref: []string{"", "k0", "k0", "k0", "k1", "k2", "k3"}[random.IntN(7)], time: random.Int64N(1000),
		}
		tables[row.topic][row.id] = row
		if random.IntN(4) == 0 && (i < 150 || row.id != "k0") {
			row.value = ""
			delete(tables[row.topic], row.id)
		}
		row.produce(t, s, AnyPartition)
		if i%60 == 0 {
			check(t, s.Flush())
		}
	}
	check(t, s.Flush())
	return tables
}

// sinkTable returns "key,value" for the rows of the table J.
func sinkTable(t *testing.T, s *Sandbox) []string {
	rows := map[string]string{}
	for _, r := range sinkRecords(t, s) {
		rows[string(r.Key)] = string(r.Key) + "," + string(r.Value)
		if r.Value == nil {
			delete(rows, string(r.Key))
		}
	}
	return slices.Collect(maps.Values(rows))
}

// The join is on the key, or on a foreign key. A filter after it needs its previous rows.
func TestTableJoinsMatchAModel(t *testing.T) {
	for seed := range uint64(48) {
		kind, foreign, filtered, tuning := joinKinds[seed%6%4], seed%6 >= 4, seed >= 24, joinTunings(seed)[seed/6%4]
		key := map[string]string{"INNER": "lt.id", "LEFT": "lt.id", "RIGHT": "rt.id", "FULL": "ROWKEY"}[kind.name]
		query := fmt.Sprintf("SELECT %s, lt.v, rt.v FROM lt %s JOIN rt ON lt.%s = rt.id",
			key, kind.name, map[bool]string{false: "id", true: "ref"}[foreign])
		if filtered {
			query += " WHERE IFNULL(lt.v, '') <> IFNULL(rt.v, '')"
		}
		s := joinSandbox(t, tuning, 3)
		execute(t, s, "CREATE TABLE j AS "+query+";")
		tables := changeTables(t, s, rand.New(rand.NewPCG(seed, 3)))
		var want []string
		for i := range 16 {
			id := fmt.Sprint("k", i)
			l, r := tables["l"][id], tables["r"][id]
			if foreign {
				r = tables["r"][l.ref]
			}
			if (l.id != "" && (r.id != "" || kind.left) || r.id != "" && kind.right) && !(filtered && l.value == r.value) {
				want = append(want, id+","+l.value+","+r.value)
			}
		}
		expectLines(t, fmt.Sprint(query, tuning), sinkTable(t, s), want)
		expectHistory(t, s, query+";", want)
	}
}

func TestDeletedLeftRowsAreForgotten(t *testing.T) {
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 2)
	execute(t, s, "CREATE TABLE j AS SELECT lt.id, rt.v FROM lt LEFT JOIN rt ON lt.ref = rt.id;")
	for i := range 50 {
		joinRow{topic: "l", id: fmt.Sprint(i), value: "v", ref: "k"}.produce(t, s, AnyPartition)
		joinRow{topic: "l", id: fmt.Sprint(i)}.produce(t, s, AnyPartition)
	}
	check(t, s.Flush())
	joinRow{topic: "l", id: "last", value: "v"}.produce(t, s, AnyPartition)
	check(t, s.Flush())
	if entries := slices.Concat(storedEntries(t, s.queries[0].stages[4][0]), storedEntries(t, s.queries[0].stages[5][0])); len(entries) != 1 {
		t.Errorf("the state is %q", entries)
	}
}

// One row has very many results: as the match of a hot key, by closing windows, or as a foreign key.
func TestOneRowWithManyResults(t *testing.T) {
	const n = 6000
	for query, last := range map[string]joinRow{
		"STREAM j AS SELECT ls.id, ls.v FROM ls JOIN rs WITHIN 1 HOUR ON ls.id = rs.id":                            {id: "hot", time: 5},
		"STREAM j AS SELECT ls.id, ls.v FROM ls LEFT JOIN rs WITHIN 1 HOUR GRACE PERIOD 1 SECOND ON ls.id = rs.id": {id: "other", time: 1 << 30},
		"TABLE j AS SELECT lt.id, lt.v FROM lt JOIN rt ON lt.ref = rt.id":                                          {id: "hot", time: 5},
	} {
		s := joinSandbox(t, Tuning{InboxBytes: 32 << 10, BatchRows: 100, CrashOneIn: 3, Seed: 1}, 1)
		execute(t, s, "CREATE "+query+";")
		var want, got []string
		for i := range n {
			row := joinRow{topic: "l", id: "hot", value: fmt.Sprintf("v%099d", i), ref: "hot", time: int64(i % 2 * i)}
			if strings.HasPrefix(query, "TABLE") {
				row.id = fmt.Sprint(i)
			}
			row.produce(t, s, 0)
			want = append(want, row.value)
		}
		check(t, s.Flush())
		last.topic, last.value = "r", "v"
		last.produce(t, s, 0)
		check(t, s.Flush())
		for _, r := range sinkRecords(t, s) {
			got = append(got, string(r.Value))
		}
		expectLines(t, query, got, want)
		if commits := len(s.topics["J"].partitions[0].batches); commits < 10 {
			t.Errorf("%s: the results are in %d commits", query, commits)
		}
	}
}

// The tasks of a join start at different times, between which the table grows. If they disagreed on
// what the table held at the start, each would stop the sender that the other waits for.
func TestTableFirstWithALateTask(t *testing.T) {
	s := joinSandbox(t, Tuning{Tasks: 2, BatchRows: 1, InboxBytes: 1}, 1)
	s.Properties["polylog.join.table.first"] = "true"
	execute(t, s, "CREATE STREAM j WITH (partitions=2) AS SELECT ls.id, rt.v FROM ls LEFT JOIN rt ON ls.id = rt.id;")
	var want, got []string
	for i := range 20 {
		joinRow{topic: "l", id: fmt.Sprint("k", i), value: "v", time: int64(i)}.produce(t, s, 0)
		joinRow{topic: "r", id: fmt.Sprint("k", i), value: "old", time: 1000}.produce(t, s, 0)
		want = append(want, "old")
	}
	stages := s.queries[0].stages
	for _, w := range []*worker{stages[0][0], stages[1][0], stages[2][0], stages[3][0]} {
		_, err := s.turn(w)
		check(t, err)
	}
	for i := range 20 {
		joinRow{topic: "r", id: fmt.Sprint("k", i), value: "new", time: 2000}.produce(t, s, 0)
	}
	check(t, s.Flush())
	for _, r := range sinkRecords(t, s) {
		got = append(got, string(r.Value))
	}
	expectLines(t, "the table's values", got, want)
}

func TestJoinStateFormat(t *testing.T) {
	text := "```"
	for _, from := range []string{
		"ls JOIN rt ON ls.id = rt.id", "ls LEFT JOIN rs WITHIN 1 SECOND GRACE PERIOD 1 SECOND ON ls.id = rs.id",
		"lt JOIN rt ON lt.id = rt.id", "lt JOIN rt ON lt.ref = rt.id",
	} {
		s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 1)
		execute(t, s, "CREATE "+map[byte]string{'s': "STREAM", 't': "TABLE"}[from[1]]+" j AS SELECT * FROM "+from+";")
		for _, row := range []joinRow{
			{"l", "a", "x", "k", 1000},
			{"l", "b", "y", "m", 1001},
			{"r", "a", "z", "", 1002},
			{"r", "k", "w", "", 1003},
		} {
			row.produce(t, s, 0)
			check(t, s.Flush())
		}
		stages := s.queries[0].stages
		first := slices.IndexFunc(stages, func(tasks []*worker) bool { return tasks[0].stage.Join != nil })
		for i, stage := range stages[first:] {
			text += "\n" + []string{from, "its resolve step"}[i] + "\n  " + strings.Join(storedEntries(t, stage[0]), "\n  ") + "\n"
		}
	}
	script.Section(t, "../../../docs/format/sql-state.md", "joins", text+"```\n")
}

func TestTableStateFormat(t *testing.T) {
	s := joinSandbox(t, Tuning{MemoryBytes: 1 << 20}, 2)
	execute(t, s, "CREATE TABLE j AS SELECT id, v FROM lt WHERE v <> '';")
	joinRow{topic: "l", id: "a", value: "x", time: 1000}.produce(t, s, 1)
	joinRow{topic: "l", id: "b", time: 1001}.produce(t, s, 1)
	check(t, s.Flush())
	script.Section(t, "../../../docs/format/sql-state.md", "tables", "```\n"+
		strings.Join(storedEntries(t, s.queries[0].stages[1][0]), "\n")+"\n```\n")
}

// BenchmarkJoins measures a record on each side. With one key, the time must not grow with b.N.
func BenchmarkJoins(b *testing.B) {
	for _, q := range []struct {
		name, query string
		keys        int
	}{
		{"table", "STREAM j AS SELECT * FROM ls JOIN rt ON ls.id = rt.id", 5000},
		{"streams", "STREAM j AS SELECT * FROM ls JOIN rs WITHIN 1 SECOND GRACE PERIOD 1 SECOND ON ls.id = rs.id", 5000},
		{"hot", "STREAM j AS SELECT * FROM ls JOIN rs WITHIN 0 SECONDS ON ls.id = rs.id", 1},
		{"padded", "STREAM j AS SELECT * FROM ls LEFT JOIN rs WITHIN 1 SECOND GRACE PERIOD 1 SECOND ON ls.v = rs.id", 5000},
		{"foreign", "TABLE j AS SELECT * FROM lt JOIN rt ON lt.ref = rt.id", 5000},
	} {
		b.Run(q.name, func(b *testing.B) {
			s := joinSandbox(b, Tuning{}, 1)
			execute(b, s, "CREATE "+q.query+";")
			var left, right []record.Record
			for i := range b.N {
				key := fmt.Append(nil, "k", i%q.keys)
				left = append(left, record.Record{Key: key, Value: append([]byte("left,"), key...), Timestamp: int64(i)})
				right = append(right, record.Record{Key: key, Value: []byte("right"), Timestamp: int64(i)})
			}
			check(b, s.Produce("l", 0, left...))
			check(b, s.Produce("r", 0, right...))
			b.ReportAllocs()
			b.ResetTimer()
			check(b, s.Flush())
		})
	}
}
