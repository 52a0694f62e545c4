package sim

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/testkit/sqlnaive"
)

// sqlQuery is a persistent query whose result does not depend on how its partitions interleave, so that
// package sqlnaive can compute it. Its sources have the columns id (the key), g and n, where n is
// unique. It selects its key first, and if it has a window, the window's start last.
type sqlQuery struct {
	name string
	// sources are the names of the sources. A table's name begins with T.
	sources []string
	// sink is "STREAM" or "TABLE".
	sink, text string
	// backfill is as in jobPlan.
	backfill int
	// key chooses the key of a record. Without it, one of 30 keys is drawn.
	key func(rng *rand.Rand) int
	// final means that only the last record of each key in the sink is promised, and not every record.
	final, windowed bool
	// merges means that the query has the default of cache.max.bytes.buffering.
	merges bool
}

// Event time advances by rowInterval with each record, and windows last windowSize, in ms.
const (
	rowInterval = 100
	windowSize  = 5000
)

func isTable(source string) bool { return source[0] == 'T' }

func sqlQueries() []sqlQuery {
	const pairs = "SELECT a.id AS id, a.n AS x, b.n AS y "
	stream, tables := []string{"S1"}, []string{"T1", "T2"}
	return []sqlQuery{{
		name: "repartition", sources: stream, sink: "STREAM",
		text: "SELECT g AS g, n * 2 AS twice FROM s1 WHERE n % 5 <> 0 PARTITION BY g",
	}, groupedCount(), {
		name: "windows", sources: stream, sink: "TABLE", windowed: true,
		text: "SELECT g AS g, COUNT(*) AS total, SUM(n) AS summed, WINDOWSTART AS since FROM s1 " +
			"WINDOW TUMBLING (SIZE 5 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY g EMIT FINAL",
	}, {
		name: "stream-join", sources: []string{"S1", "S2"}, sink: "STREAM",
		text: pairs + "FROM s1 a JOIN s2 b WITHIN 5 SECONDS GRACE PERIOD 90 SECONDS ON a.id = b.id",
	}, {
		name: "table-join", sources: tables, sink: "TABLE", final: true, text: pairs + "FROM t1 a JOIN t2 b ON a.id = b.id",
	}, {
		name: "foreign-key-join", sources: tables, sink: "TABLE", final: true, text: pairs + "FROM t1 a JOIN t2 b ON a.g = b.id",
	}, skewedJoin(), {
		name: "two-joins", sources: []string{"S1", "T2", "T3"}, sink: "STREAM", backfill: 1500,
		text: "SELECT a.g AS g, a.n AS x, b.n AS y, c.n AS z FROM s1 a LEFT JOIN t2 b ON a.id = b.id LEFT JOIN t3 c ON a.g = c.id",
	}}
}

func groupedCount() sqlQuery {
	return sqlQuery{
		name: "count", sources: []string{"S1"}, sink: "TABLE", text: "SELECT id AS id, COUNT(*) AS total FROM s1 GROUP BY id",
		key: func(rng *rand.Rand) int { return rng.IntN(150) },
	}
}

func skewedJoin() sqlQuery {
	return sqlQuery{
		name: "skewed-join", sources: []string{"S1", "T2"}, sink: "STREAM", backfill: 12_000,
		text: "SELECT a.id AS id, a.n AS x, b.n AS y FROM s1 a LEFT JOIN t2 b ON a.id = b.id",
		key:  func(rng *rand.Rand) int { return max(rng.IntN(100)-80, 0) },
	}
}

// input implements jobPlan.input. A table's keys move between partitions if only the final rows count.
func (q sqlQuery) input(rng *rand.Rand, source, partition, partitions, n int) record.Record {
	key := rng.IntN(30)
	if q.key != nil {
		key = q.key(rng)
	}
	r := record.Record{Timestamp: int64(n) * rowInterval, Value: fmt.Appendf(nil, "%d,%d", rng.IntN(8), n)}
	if isTable(q.sources[source]) {
		if !q.final {
			key += partition - key%partitions
		}
		if rng.IntN(8) == 0 {
			r.Value = nil
		}
	}
	// Some of these are late for their window. A backfill's result must not depend on the order.
	if (q.windowed || q.backfill > 0) && rng.IntN(10) == 0 {
		r.Timestamp = max(r.Timestamp-rng.Int64N(2*windowSize), 0)
	}
	r.Key = fmt.Append(nil, key)
	return r
}

// verifier returns jobPlan.verify. It interprets the query again only if the sources differ, since
// a restored cluster often has those of the original.
func (q sqlQuery) verifier() func([]topicRecords) error {
	var interpreted []topicRecords
	var want []string
	return func(topics []topicRecords) error {
		if sources := topics[:len(q.sources)]; !slices.EqualFunc(sources, interpreted, topicRecords.equal) {
			interpreted, want = sources, q.interpret(sources)
			slices.Sort(want)
		}
		return compareRows(q.results(topics[len(q.sources)]), want)
	}
}

// compareRows compares a sink's rows with the expected ones, which are sorted.
func compareRows(got, want []string) error {
	slices.Sort(got)
	for i := range max(len(got), len(want)) {
		switch {
		case i == len(want) || i < len(got) && got[i] < want[i]:
			return fmt.Errorf("the sink has a surplus row %s (%d rows, want %d)", got[i], len(got), len(want))
		case i == len(got) || got[i] > want[i]:
			return fmt.Errorf("the sink lacks the row %s (%d rows, want %d)", want[i], len(got), len(want))
		}
	}
	return nil
}

// results returns the sink's records as "key=value", or "key@start=value" with a window.
func (q sqlQuery) results(sink topicRecords) (rows []string) {
	last := map[string]string{}
	for _, r := range slices.Concat(sink...) {
		key := string(r.Key)
		if n := len(key) - 8; n > 0 { // only a window makes a key this long
			key = fmt.Sprintf("%s@%d", key[:n], binary.BigEndian.Uint64(r.Key[n:]))
		}
		rows = append(rows, key+"="+string(r.Value))
		last[key] = rows[len(rows)-1]
		if r.Value == nil {
			delete(last, key)
		}
	}
	if q.final {
		return slices.Collect(maps.Values(last))
	}
	return rows
}

// interpret returns what the sink should hold according to the naive interpreter, in the form of results.
func (q sqlQuery) interpret(topics []topicRecords) (rows []string) {
	sources := map[string][][]sqlnaive.Record{}
	for i, name := range q.sources {
		sources[name] = make([][]sqlnaive.Record, len(topics[i]))
		for partition, records := range topics[i] {
			for _, r := range records {
				sources[name][partition] = append(sources[name][partition], decodeInput(r))
			}
		}
	}
	for _, row := range sqlnaive.Interpret(q.text, sources, !q.final) {
		cells := make([]string, len(row))
		for i, v := range row {
			if v != nil {
				cells[i] = fmt.Sprint(v)
			}
		}
		if q.windowed {
			cells[0] += "@" + cells[len(cells)-1]
		}
		rows = append(rows, cells[0]+"="+strings.Join(cells[1:], ","))
	}
	return rows
}

// decodeInput decodes a record that sqlQuery.input has created.
func decodeInput(r record.Record) sqlnaive.Record {
	decoded := sqlnaive.Record{Time: r.Timestamp, Key: string(r.Key)}
	if g, digits, found := strings.Cut(string(r.Value), ","); found {
		n, _ := strconv.ParseInt(digits, 10, 64) // input wrote a number
		decoded.Columns = map[string]any{"G": g, "N": n}
	}
	return decoded
}
