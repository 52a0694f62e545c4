package local

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/exec"
)

// joinedSubquery is a table with the columns id and v, and a model that computes it from the rows of lt and rt.
type joinedSubquery struct {
	text  string
	model func(l, r map[string]joinRow) map[string]string
}

func sumByRef(l map[string]joinRow, counts func(joinRow) bool) map[string]string {
	sums := map[string]string{}
	for _, row := range l {
		if counts(row) {
			sum, _ := strconv.Atoi(sums[row.ref])
			n, _ := strconv.Atoi(row.value)
			sums[row.ref] = strconv.Itoa(sum + n)
		}
	}
	return sums
}

// pairs returns the values of the left rows, each followed by that of its right row.
func pairs(l, r map[string]joinRow, rightKey func(joinRow) string, outer bool) map[string]string {
	joined := map[string]string{}
	for id, row := range l {
		if other, found := r[rightKey(row)]; found || outer {
			joined[id] = row.value + other.value
		}
	}
	return joined
}

func ownKey(r joinRow) string { return r.id }

var correctedSubqueries = []joinedSubquery{
	{"SELECT ref AS id, SUM(CAST(v AS INT)) AS v FROM lt WHERE v <> '13' GROUP BY ref HAVING COUNT(*) > 0", func(l, _ map[string]joinRow) map[string]string {
		return sumByRef(l, func(row joinRow) bool { return row.value != "13" })
	}},
	{"SELECT lt.id AS id, lt.v + rt.v AS v FROM lt JOIN rt ON lt.id = rt.id", func(l, r map[string]joinRow) map[string]string {
		return pairs(l, r, ownKey, false)
	}},
	{"SELECT ROWKEY AS id, CONCAT(lt.v, rt.v) AS v FROM lt FULL JOIN rt ON lt.id = rt.id", func(l, r map[string]joinRow) map[string]string {
		joined := pairs(r, nil, ownKey, true)
		maps.Copy(joined, pairs(l, r, ownKey, true))
		return joined
	}},
	{"SELECT ref AS id, SUM(CAST(lt.v AS INT)) AS v FROM lt JOIN rt ON lt.id = rt.id GROUP BY ref HAVING COUNT(*) > 0", func(l, r map[string]joinRow) map[string]string {
		return sumByRef(l, func(row joinRow) bool { return r[row.id].value != "" })
	}},
	{`SELECT g.id AS id, CONCAT(CAST(g.v AS STRING), rt.v) AS v FROM (SELECT ref AS id, SUM(CAST(v AS INT)) AS v FROM lt GROUP BY ref HAVING COUNT(*) > 0) g
		LEFT JOIN rt ON g.id = rt.id`, func(l, r map[string]joinRow) map[string]string {
		sums := sumByRef(l, func(joinRow) bool { return true })
		for id := range sums {
			sums[id] += r[id].value
		}
		return sums
	}},
	{"SELECT ref AS id, SUM(DISTINCT CAST(v AS INT) % 3) AS v FROM lt GROUP BY ref HAVING COUNT(*) > 0", func(l, _ map[string]joinRow) map[string]string {
		remainders := map[string]joinRow{}
		for _, row := range l {
			n, _ := strconv.Atoi(row.value)
			row.value = strconv.Itoa(n % 3)
			remainders[row.ref+row.value] = row
		}
		return sumByRef(remainders, func(joinRow) bool { return true })
	}},
	{"SELECT lt.id AS id, lt.v + rt.v AS v FROM lt JOIN rt ON lt.ref = rt.id", func(l, r map[string]joinRow) map[string]string {
		return pairs(l, r, func(row joinRow) string { return row.ref }, false)
	}},
}

const subqueryKeys, subqueryTimes = 4, 44

// subqueryTest joins a stream with a subquery over two tables, whose keys move between three partitions.
type subqueryTest struct {
	*Sandbox
	t          *testing.T
	subquery   joinedSubquery
	id         string
	partitions map[string]*[3][]joinRow
}

func newSubqueryTest(t *testing.T, subquery joinedSubquery, tuning Tuning, random *rand.Rand) *subqueryTest {
	s := &subqueryTest{Sandbox: joinSandbox(t, tuning, 4), t: t, subquery: subquery, partitions: map[string]*[3][]joinRow{"l": {}, "r": {}}}
	s.id = execute(t, s.Sandbox, `CREATE STREAM asks (id STRING KEY, v STRING) WITH (kafka_topic='asks', value_format='DELIMITED', partitions=2);
		CREATE STREAM j AS SELECT asks.id, asks.v, x.v FROM asks LEFT JOIN (`+subquery.text+") x ON asks.id = x.id;").QueryID
	for i := range int64(40) {
		change := joinRow{topic: []string{"l", "l", "r"}[random.IntN(3)], time: 2 + i/2*2}
		change.id, change.ref = fmt.Sprint("k", random.IntN(subqueryKeys)), fmt.Sprint("k", random.IntN(2))
		if random.IntN(5) > 0 {
			change.value = fmt.Sprint(i)
		}
		p := &s.partitions[change.topic][random.IntN(3)]
		*p = append(*p, change)
	}
	return s
}

// writeTables writes the records in the order of each partition. With random it interleaves the partitions,
// and flushes after each record.
func (s *subqueryTest) writeTables(random *rand.Rand) {
	left := map[string][3][]joinRow{"l": *s.partitions["l"], "r": *s.partitions["r"]}
	for i, written := 0, 0; written < 40; i++ {
		topic, p := []string{"l", "r"}[i%2], i/2%3
		partitions := left[topic]
		if len(partitions[p]) == 0 || random != nil && random.IntN(1+3*p) > 0 {
			continue
		}
		partitions[p][0].produce(s.t, s.Sandbox, p)
		partitions[p] = partitions[p][1:]
		left[topic], written = partitions, written+1
		if random != nil {
			check(s.t, s.Flush())
		}
	}
}

// ask joins a row for each key and time, and compares the results with the model's, which it returns.
func (s *subqueryTest) ask(what any) (want []string) {
	var got []string
	for time := range int64(subqueryTimes) {
		l, r := rowsUpTo(*s.partitions["l"], time), rowsUpTo(*s.partitions["r"], time)
		for _, rows := range []map[string]joinRow{l, r} {
			maps.DeleteFunc(rows, func(_ string, row joinRow) bool { return row.value == "" })
		}
		table := s.subquery.model(l, r)
		for k := range subqueryKeys {
			row := joinRow{topic: "asks", id: fmt.Sprint("k", k), value: fmt.Sprint("k", k, "@", time), time: time}
			row.produce(s.t, s.Sandbox, k%2)
			want = append(want, row.value+","+table[row.id])
		}
	}
	check(s.t, s.Flush())
	for _, r := range sinkRecords(s.t, s.Sandbox) {
		got = append(got, string(r.Value))
	}
	expectLines(s.t, fmt.Sprint(s.subquery.text, what), got, want)
	return want
}

// Each record is processed before the next is written, so many arrive after a newer record of their key or group.
func TestJoinedSubqueriesCorrectTheirPast(t *testing.T) {
	for _, subquery := range correctedSubqueries {
		for seed := range uint64(12) {
			random, tuning := rand.New(rand.NewPCG(seed, 8)), joinTunings(seed)[seed%4]
			s := newSubqueryTest(t, subquery, tuning, random)
			s.writeTables(random)
			s.ask(tuning)
			counters, err := s.Counters(s.id)
			check(t, err)
			if counters[exec.Late]+counters[exec.PartlyLate] != 0 {
				t.Errorf("%s: the counters are %v", subquery.text, counters)
			}
		}
	}
}

// All records are in the topics before the query reads any, as in a backfill.
func TestJoinedSubqueriesReadTheirTablesInOrder(t *testing.T) {
	for _, subquery := range correctedSubqueries {
		for seed := range uint64(8) {
			tuning := joinTunings(seed)[seed%4]
			s := newSubqueryTest(t, subquery, tuning, rand.New(rand.NewPCG(seed, 9)))
			s.writeTables(nil)
			s.ask(tuning)
		}
	}
}

func TestHistoryJoinsTheSubquerysRowOfEachTime(t *testing.T) {
	for _, subquery := range correctedSubqueries {
		for seed := range uint64(4) {
			tuning := joinTunings(seed)[seed%2]
			s := newSubqueryTest(t, subquery, tuning, rand.New(rand.NewPCG(seed, 11)))
			s.writeTables(nil)
			want := s.ask(tuning)
			s.Properties["polylog.join.table.first"] = "false"
			expectHistory(t, s.Sandbox, "SELECT asks.v, x.v FROM asks LEFT JOIN ("+subquery.text+") x ON asks.id = x.id;", want)
		}
	}
}

// Each key stays in one partition, where its timestamps go back and forth.
func TestJoinedSubqueriesWithTimestampsInAnyOrder(t *testing.T) {
	for _, subquery := range correctedSubqueries {
		for seed := range uint64(8) {
			random, tuning := rand.New(rand.NewPCG(seed, 10)), joinTunings(seed)[seed%4]
			s := newSubqueryTest(t, subquery, tuning, random)
			for _, topic := range []string{"l", "r"} {
				var partitions [3][]joinRow
				for _, row := range slices.Concat(s.partitions[topic][:]...) {
					p := int(row.id[1]) % len(partitions)
					row.time = random.Int64N(subqueryTimes)
					partitions[p] = append(partitions[p], row)
				}
				s.partitions[topic] = &partitions
			}
			s.writeTables(random)
			s.ask(tuning)
		}
	}
}

// The subquery's second row has more than the 16 MiB that a stream's row may have in an exchange.
func TestLargeRowsOfATableReachTheNextStage(t *testing.T) {
	s := joinSandbox(t, Tuning{}, 1)
	execute(t, s, `CREATE TABLE j AS SELECT x.id, LEN(a) + LEN(b) + LEN(c) AS size
		FROM (SELECT id, LPAD('', n, 'a') AS a, LPAD('', n, 'b') AS b, LPAD('', n, 'c') AS c
			FROM (SELECT id, SUM(CAST(v AS INT)) AS n FROM ls GROUP BY id)) x JOIN rt ON x.id = rt.id;`)
	for _, row := range []joinRow{
		{topic: "r", id: "k", value: "r"},
		{topic: "l", id: "k", value: "1"},
		{topic: "l", id: "k", value: "5999999"},
	} {
		row.produce(t, s, 0)
		check(t, s.Flush())
	}
	var got []string
	for _, r := range sinkRecords(t, s) {
		got = append(got, string(r.Value))
	}
	expectLines(t, "the sizes", got, []string{"3", "18000000"})
}
