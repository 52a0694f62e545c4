package sqlnaive

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// All sources have the same columns. N is different in each record, and G has few values.
const valueColumns = "N INT, G INT, I INT, L BIGINT, D DOUBLE, M DECIMAL(6, 2), S STRING, B BOOLEAN, " +
	"A ARRAY<INT>, P MAP<STRING, INT>, R STRUCT<X INT, Y STRING>"

// maxDisorder is how far a timestamp may be behind an earlier one, in units. No grace period is shorter.
const maxDisorder = 8

// backfillDisorder replaces maxDisorder in a backfill. It is less than the hour for which a join keeps past rows.
const backfillDisorder = 50

func isTable(name string) bool { return name[0] == 'T' }

// source declares a stream (S1, S2, ...) or a table (T1, T2, ...), and returns its name.
func (g *generator) source(table bool) string {
	name, kind, key := fmt.Sprint("S", len(g.sources)+1), "STREAM", "KEY"
	if table {
		name, kind, key = "T"+name[1:], "TABLE", "PRIMARY KEY"
	}
	g.sources, g.partitions[name] = append(g.sources, name), 1+g.IntN(4)
	g.c.Setup = append(g.c.Setup, fmt.Sprintf("CREATE %s %s (ID INT %s, %s) WITH (KAFKA_TOPIC='%[2]s', FORMAT='JSON', PARTITIONS=%[5]d);",
		kind, name, key, valueColumns, g.partitions[name]))
	return name
}

// compositeKey is the key of a table with the key columns ID and K.
type compositeKey struct{ ID, K any }

// compositeTable is source for a table with a compositeKey.
func (g *generator) compositeTable() string {
	name := g.source(true)
	declaration := &g.c.Setup[len(g.c.Setup)-1]
	*declaration, g.composite = strings.Replace(*declaration, "KEY, ", "KEY, K BIGINT PRIMARY KEY, ", 1), append(g.composite, name)
	return name
}

// inputs generates the records of all sources.
func (g *generator) inputs() {
	var now int64
	// A key that moves may skip its earlier rows, and so the groups that they would have emptied.
	moves, disorder := !g.emptyGroups, int64(maxDisorder)
	if g.c.Backfill {
		disorder = backfillDisorder
	}
	afterTable, ids := false, 2+g.IntN(8)
	for n := range g.IntN(60 * len(g.sources)) {
		in := Input{Topic: pick(g, g.sources...)}
		if g.sorted && (!afterTable || isTable(in.Topic)) {
			now++ // the only ties are those that a join orders: a table's row, then a stream's
		}
		now, afterTable = now+g.Int64N(3), isTable(in.Topic)
		in.Timestamp = now * g.unit
		if !g.sorted && g.oneIn(3) {
			in.Timestamp = max(0, now-g.Int64N(disorder+1)) * g.unit
		}
		id := min(g.IntN(ids), g.IntN(ids+3))
		in.id, in.Partition = int32(id), id%g.partitions[in.Topic]
		if g.oneIn(15) {
			in.id, in.Partition = nil, 0
		}
		if in.id != nil && slices.Contains(g.composite, in.Topic) {
			in.id = compositeKey{in.id, pick[any](g, int64(0), int64(0), int64(1), int64(1), int64(1<<31), nil)}
		}
		if isTable(in.Topic) && in.id != nil && moves {
			g.move(&in)
		}
		if !g.oneIn(8) {
			in.columns = g.columns(n)
		}
		g.add(in)
		if !g.sorted && g.oneIn(10) && in.columns != nil {
			g.add(in)
		}
	}
	for _, name := range g.sources {
		if g.closing && !isTable(name) {
			in := Input{Topic: name, id: int32(0), columns: object{"G": int32(0)}}
			in.Timestamp = EndTime
			g.add(in)
		}
	}
}

// move puts a table's record into the partition of its key's last record, or now and then into any.
func (g *generator) move(in *Input) {
	for _, earlier := range g.c.Inputs {
		if earlier.Topic == in.Topic && earlier.id == in.id {
			in.Partition = earlier.Partition
		}
	}
	if g.oneIn(4) {
		in.Partition = g.IntN(g.partitions[in.Topic])
	}
}

func (g *generator) add(in Input) {
	if in.id != nil {
		in.Key = encodeJSON(in.id)
	}
	if in.columns != nil {
		in.Value = encodeJSON(in.columns)
	}
	g.c.Inputs = append(g.c.Inputs, in)
}

func (g *generator) columns(n int) object {
	maybe := func(v any) any { return pick(g, v, v, v, v, v, nil) }
	integer := func() any { return maybe(pick[int32](g, 0, 1, 1, 2, 3, -1, -7, 100, math.MaxInt32, math.MinInt32)) }
	word := func() any {
		return maybe(pick(g, "", "a", "b", "ab", "a,b", " 12 ", "-3", "Ab%", "né", `"q"\`, strings.Repeat("ab", 20)))
	}
	return object{
		"N": int32(n), "G": maybe(g.Int32N(4)), "I": integer(), "S": word(), "B": maybe(g.oneIn(2)),
		"L": maybe(pick[int64](g, 0, 1, -2, 5, 1<<31, 1<<53+1, math.MaxInt64, math.MinInt64)),
		"D": maybe(pick(g, math.Copysign(0, -1), 1, -1.5, 0.1, 2.5, 0.005, 1e10, -1e19, 1e308)),
		"M": maybe(decimal{parseExact(pick(g, "0", "1", "-0.5", "2.5", "0.01", "12.35", "9999.99", "-9999.99")), 6, 2}),
		"A": maybe([]any{integer(), integer(), integer(), integer()}[:g.IntN(5)]),
		"P": maybe(pick(g, object{}, object{"a": integer()}, object{"a": integer(), "b": integer()})),
		"R": maybe(object{"X": integer(), "Y": word()}),
	}
}
