package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/testkit/sqlnaive"
)

// chain is a random chain of up to four queries that ends in a window without grace. All its streams and tables
// have the columns of sqlQuery, and n is also a source record's timestamp. No row may be late.
type chain struct {
	// links has each query after those that it reads from.
	links []chainLink
	// skewed means that only each source partition is in the order of time. Otherwise all records are.
	skewed bool
	// merges means that the tables merge changes. The result may then be wrong, but only if a query has reported that.
	merges, reported bool
}

// chainLink is one query of a chain.
type chainLink struct {
	// verb is "CREATE STREAM", "CREATE TABLE" or "INSERT INTO", and with has further properties.
	verb, sink, with string
	// columns are those of the SELECT, and from is the rest.
	columns, from string
	// mayIdle is false if the query has an exchange behind a source stream. Such a query trusts an idle
	// partition, and so drops rows if a fault delays only that partition's task.
	mayIdle bool
}

const (
	sameColumns    = "id AS id, g AS g, n AS n"
	swappedColumns = "g AS id, id AS g, n AS n"
	chainKeys      = 6
	// countsTable counts the rows of S1 by g.
	countsTable = "T3"
	// Records from chainHorizon on only close the windows before it.
	chainHorizon = 1_000_000_000
)

// chainSources are the names of the sources.
var chainSources = []string{"S1", "S2", "T1"}

func randomChain(rng *rand.Rand) *chain {
	c := &chain{skewed: rng.IntN(4) == 0}
	stream, joined, emit := "S1", false, []string{"", " EMIT FINAL"}[rng.IntN(2)]
	add := func(columns, from string, mayIdle bool) string {
		sink := fmt.Sprint("R", len(c.links))
		c.links = append(c.links, chainLink{verb: "CREATE STREAM", sink: sink, columns: columns, from: from, mayIdle: mayIdle})
		return sink
	}
	for length := 1 + min(rng.IntN(4), 2); len(c.links) < length; {
		derived, room := stream != "S1", length-len(c.links)
		switch kind := rng.IntN(8); {
		case kind == 0:
			stream = add(sameColumns, fmt.Sprintf("%s WHERE g <> '1' OR n >= %d", stream, chainHorizon), true)
		case kind == 1 && derived:
			c.links = append(c.links, chainLink{
				verb:    "INSERT INTO",
				sink:    stream,
				columns: swappedColumns,
				from:    "S2 PARTITION BY g",
				mayIdle: true,
			})
		case kind == 2:
			other, join := "S2", []string{"JOIN", "LEFT JOIN"}[rng.IntN(2)]
			if room > 1 {
				other = add(swappedColumns, "S2 PARTITION BY g", true)
			}
			from := fmt.Sprintf("%s a %s %s b WITHIN 5 SECONDS GRACE PERIOD 0 SECONDS ON a.id = b.id", stream, join, other)
			stream, joined = add("a.id AS id, a.g AS g, a.n + COALESCE(b.n, 7) AS n", from, derived && room > 1), true
		case kind == 3 && room > 1 && !c.skewed:
			c.links = append(c.links, chainLink{verb: "CREATE TABLE", sink: "T2", columns: sameColumns, from: "T1", mayIdle: true})
			stream, joined = add("a.id AS id, b.g AS g, a.n AS n", stream+" a JOIN T2 b ON a.id = b.id", derived), true
		case kind == 4 && room == 1 && !c.skewed && !joined:
			stream, emit = add(swappedColumns, stream+" PARTITION BY g", true), ""
			c.links[len(c.links)-1].with = ", TIMESTAMP='n'"
		case kind == 7 && room > 1 && !c.skewed:
			c.links = append(c.links, chainLink{
				verb:    "CREATE TABLE",
				sink:    countsTable,
				columns: "g AS id, COUNT(*) AS n",
				from:    "S1 GROUP BY g",
				mayIdle: true,
			})
			stream, joined = add("a.g AS id, a.id AS g, COALESCE(b.n, 0) AS n", stream+" a LEFT JOIN "+countsTable+" b ON a.g = b.id", derived), true
		case kind >= 5:
			stream = add(swappedColumns, stream+" PARTITION BY g", true)
		}
	}
	c.links = append(c.links, chainLink{
		verb: "CREATE TABLE", sink: "RESULT", columns: "g AS g, COUNT(*) AS total, SUM(n) AS summed, WINDOWSTART AS since", mayIdle: true,
		from: stream + " WINDOW TUMBLING (SIZE 2 SECONDS, GRACE PERIOD 0 SECONDS) GROUP BY g" + emit,
	})
	return c
}

func (l *chainLink) statement() string {
	with := fmt.Sprintf("WITH (KAFKA_TOPIC='%s'%s) AS ", l.sink, l.with)
	if l.verb == "INSERT INTO" {
		with = ""
	}
	return fmt.Sprintf("%s %s %sSELECT %s FROM %s;", l.verb, l.sink, with, l.columns, l.from)
}

// runningCounts returns the changes of countsTable for records that are in the order of time.
func runningCounts(records []sqlnaive.Record) (changes []sqlnaive.Record) {
	counts := map[any]int64{}
	for _, r := range records {
		g := r.Columns["G"]
		counts[g]++
		changes = append(changes, sqlnaive.Record{Time: r.Time, Key: g, Columns: map[string]any{"ID": g, "N": counts[g]}})
	}
	return changes
}

// verify implements jobPlan.verify. The last sink follows the sources.
func (c *chain) verify(topics []topicRecords) error {
	if c.reported {
		return nil
	}
	relations := map[string][][]sqlnaive.Record{}
	put := func(name string, records []sqlnaive.Record) { // in one sorted partition, where none is late
		records = append(records, slices.Concat(relations[name]...)...)
		slices.SortStableFunc(records, func(a, b sqlnaive.Record) int { return cmp.Compare(a.Time, b.Time) })
		relations[name] = [][]sqlnaive.Record{records}
	}
	for i, name := range chainSources {
		var records []sqlnaive.Record
		for _, r := range slices.Concat(topics[i]...) {
			records = append(records, decodeInput(r))
		}
		put(name, records)
	}
	relations["T2"] = relations["T1"]
	put(countsTable, runningCounts(relations["S1"][0]))
	for _, l := range c.links[:len(c.links)-1] {
		if !isTable(l.sink) {
			put(l.sink, sqlnaive.Stream("SELECT "+l.columns+" FROM "+l.from, relations))
		}
	}
	var want []string
	last := c.links[len(c.links)-1]
	from, final := strings.CutSuffix(last.from, " EMIT FINAL")
	for _, row := range sqlnaive.Interpret("SELECT "+last.columns+" FROM "+from, relations, false) {
		want = append(want, fmt.Sprintf("%v@%[4]v=%[2]v,%v,%v", row...))
	}
	slices.Sort(want)
	got := sqlQuery{final: !final}.results(topics[len(chainSources)])
	isOpen := func(row string) bool { return strings.Contains(row, fmt.Sprint("@", chainHorizon)) }
	return compareRows(slices.DeleteFunc(got, isOpen), slices.DeleteFunc(want, isOpen))
}
