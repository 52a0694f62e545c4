package sqlnaive

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator builds one case.
type generator struct {
	*rand.Rand
	c          *Case
	sources    []string
	partitions map[string]int
	// composite lists the tables whose key is (ID, K).
	composite []string
	// scope lists what may precede a column's name, such as "X.".
	scope []string
	// unit is the step of timestamps and durations, in ms.
	unit int64
	// sorted asks for timestamps that ascend, and closing for a last record at EndTime in each stream.
	sorted, closing bool
	// emptyGroups means that the result has the groups that have lost all their rows.
	emptyGroups bool
}

func pick[T any](g *generator, list ...T) T { return list[g.IntN(len(list))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// shape is a kind of query.
type shape struct {
	name  string
	query func() (query string, table bool)
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), c: &Case{keys: 1}, partitions: map[string]int{}, scope: []string{""}}
	g.unit, g.c.SinkPartitions = pick[int64](g, 1, 1000, 60_000), 1+g.IntN(4)
	return g
}

// Generate returns a random case, which depends only on the seed. Consecutive seeds take turns
// through the shapes.
func Generate(seed uint64) *Case {
	g := newGenerator(seed)
	return g.generate(seed, []shape{
		{"projection", g.projection},
		{"partition by", g.partitionBy},
		{"explode", g.explode},
		{"union all", g.unionAll},
		{"group by", g.groupBy},
		{"window", g.window},
		{"top-N", g.topN},
		{"stream-table join", g.streamTableJoin},
		{"stream-stream join", g.streamStreamJoin},
		{"table-table join", g.tableTableJoin},
		{"history", g.history},
		{"window over a join", g.windowOverJoin},
		{"join with an aggregate", g.joinWithAggregate},
		{"backfill of a join", g.backfillJoin},
	})
}

func (g *generator) generate(seed uint64, shapes []shape) *Case {
	chosen := shapes[seed%uint64(len(shapes))]
	query, table := chosen.query()
	g.c.Shape, g.c.Query = chosen.name, query+";"
	if !g.c.History && !g.c.Push {
		kind := map[bool]string{false: "STREAM", true: "TABLE"}[table]
		g.c.Query = fmt.Sprintf("CREATE %s %s WITH (PARTITIONS=%d) AS %s;", kind, Sink, g.c.SinkPartitions, query)
	}
	g.inputs()
	return g.c
}

// selectList names the columns C0, C1 and so on.
func selectList(columns ...[]string) string {
	all := slices.Concat(columns...)
	for i := range all {
		all[i] += " AS " + columnName(i)
	}
	return "SELECT " + strings.Join(all, ", ")
}

// some fills one to three of the templates. No two results are the same.
func (g *generator) some(templates ...string) (list []string) {
	for range 1 + g.IntN(3) {
		list = append(list, g.fill(pick(g, templates...)))
	}
	return distinct(list, strings.Clone)
}

// values returns expressions for value columns. Only AS_VALUE may repeat a key there.
func (g *generator) values() []string { return g.some("AS_VALUE($e)") }

func (g *generator) maybe(template string) string {
	if g.oneIn(2) {
		return ""
	}
	return g.fill(template)
}

func (g *generator) duration(units int) string {
	return fmt.Sprint(int64(units)*g.unit, " MILLISECONDS")
}

// from returns a new source, or a subquery over one that has the same columns.
func (g *generator) from(table bool) string {
	name := g.source(table)
	if !g.oneIn(4) {
		return name
	}
	scope := g.scope
	defer func() { g.scope = scope }()
	g.scope = []string{""}
	return g.fill("(SELECT ID AS ID, N AS N, G AS G, AS_VALUE($i) AS I, $l AS L, $d AS D, CAST($m AS DECIMAL(6, 2)) AS M, $s AS S, $b AS B, "+
		"$a AS A, $p AS P, $r AS R FROM "+name) + g.where() + ")"
}

func (g *generator) where() string {
	if g.closing { // the last records must pass
		return g.maybe(" WHERE " + g.scope[0] + "N IS NULL OR $b")
	}
	return g.maybe(" WHERE $b")
}

func (g *generator) projection() (string, bool) {
	table := g.oneIn(3)
	g.c.inOrder = !table
	return selectList([]string{"ID"}, g.values(), g.values()) + " FROM " + g.from(table) + g.where(), table
}

func (g *generator) keys() []string {
	keys := g.some("$k")
	g.c.keys = len(keys)
	return keys
}

func (g *generator) partitionBy() (string, bool) {
	keys := g.keys()
	return selectList(keys, g.values()) + " FROM " + g.from(false) + g.fill(" WHERE $b") + " PARTITION BY " + strings.Join(keys, ", "), false
}

func (g *generator) explode() (string, bool) {
	g.c.inOrder = true
	exploded := g.some("EXPLODE($a)", "(EXPLODE($a) $o $i)", "EXPLODE(SPLIT($s, ','))")
	return selectList([]string{"ID"}, exploded, g.values()) + " FROM " + g.from(false) + g.where(), false
}

func (g *generator) unionAll() (string, bool) {
	var parts []string
	for range 2 + g.IntN(2) {
		parts = append(parts, selectList([]string{"ID", g.fill("AS_VALUE($w)"), g.fill("$s"), g.fill("$a")})+" FROM "+g.from(false)+g.where())
	}
	return strings.Join(parts, " UNION ALL "), false
}

// aggregates returns calls whose results do not depend on the order of the rows.
func (g *generator) aggregates(table bool) []string {
	templates := []string{
		"COUNT(*)", "COUNT($e)", "SUM($w)", "SUM(CAST($m AS DECIMAL(6, 2)) + 10000000000.0 - 10000000000.0)", "AVG(@G)", "COUNT(DISTINCT $k)",
		"SUM(DISTINCT $i)", "ARRAY_SORT(COLLECT_LIST($i))", "COUNT(*) $o CAST(SUM($i) AS BIGINT)",
	}
	if !table {
		templates = append(templates, "MIN($w)", "MAX($m)", "MAX($s)", "ARRAY_SORT(COLLECT_SET($s))")
	} else { // over a stream, rounding depends on the order
		templates = append(templates, doubleAggregates()...)
	}
	return g.some(templates...)
}

func doubleAggregates() []string {
	return []string{"SUM(@D)", "SUM($d)", "SUM(DISTINCT $d)", "AVG($d)", "STDDEV_SAMP($d)", "STDDEV_SAMPLE(@D)", "CORRELATION($d, @N)"}
}

// tableAggregates has groups that rows keep entering and leaving, and whose lists pass their limit in both directions.
func (g *generator) tableAggregates() (string, bool) {
	g.c.listLimit, g.c.History, g.emptyGroups = 1+g.IntN(3), g.c.History || g.oneIn(3), true
	g.c.Setup = append(g.c.Setup, fmt.Sprintf("SET 'ksql.functions.collect_list.limit'='%d';", g.c.listLimit))
	key, from := pick(g, "B", "G", "(N % 2)", "(D * 0)"), g.from(true)
	calls := slices.Concat(g.some(doubleAggregates()...), g.some("COLLECT_LIST($e)", "COLLECT_LIST(N)", "HISTOGRAM($s)", "ATTR($k)"))
	if g.c.History && g.oneIn(2) { // MAX makes the query group only the current rows
		return selectList([]string{key, "MAX(N)"}, calls) + " FROM " + from + " GROUP BY " + key + " HAVING COUNT(*) > 0", true
	}
	return selectList([]string{key}, calls) + " FROM " + from + " GROUP BY " + key, true
}

func (g *generator) groupClauses(keys []string) string {
	return " GROUP BY " + strings.Join(keys, ", ") + g.maybe(pick(g, " HAVING COUNT(*) % 3 $c 1", " HAVING SUM(@G) $c 3"))
}

func (g *generator) groupBy() (string, bool) {
	if g.oneIn(2) {
		return g.tableAggregates()
	}
	table := g.oneIn(2)
	if !table && g.oneIn(4) {
		ordered := g.some("EARLIEST_BY_OFFSET($e)", "LATEST_BY_OFFSET($e)", "COLLECT_LIST($s)")
		return selectList([]string{"ID"}, ordered) + " FROM " + g.from(false) + g.where() + " GROUP BY ID", true
	}
	keys := g.keys()
	g.emptyGroups = table
	return selectList(keys, g.aggregates(table)) + " FROM " + g.from(table) + g.where() + g.groupClauses(keys), true
}

func (g *generator) window() (string, bool) {
	return g.windowOver(g.from(false)) + g.emit(), true
}

func (g *generator) emit() string {
	if g.c.History {
		return ""
	}
	return pick(g, " EMIT CHANGES", " EMIT FINAL")
}

// windowOverJoin leaves EMIT FINAL out, because rows that find no match move the watermark too.
func (g *generator) windowOverJoin() (string, bool) {
	g.scope = []string{"X.", "Y."}
	from := g.from(false) + " X" + pick(g, " JOIN ", " LEFT JOIN ")
	g.sorted = g.oneIn(2)
	if g.sorted {
		return g.windowOver(from + g.from(true) + " Y ON X.G = Y.ID"), true
	}
	g.closing = true
	return g.windowOver(from + g.from(false) + " Y WITHIN " + g.duration(g.IntN(8)) +
		" GRACE PERIOD " + g.duration(maxDisorder) + " ON X.G = Y.ID"), true
}

func (g *generator) windowOver(from string) string {
	size := 1 + g.IntN(12)
	window := pick(g, "TUMBLING (SIZE "+g.duration(size), "SESSION ("+g.duration(size),
		"HOPPING (SIZE "+g.duration(size)+", ADVANCE BY "+g.duration(1+g.IntN(size)))
	g.c.windowBytes = 8
	if strings.HasPrefix(window, "SESSION") {
		g.c.windowBytes = 16
	}
	keys := g.keys()
	return selectList(keys, []string{"WINDOWSTART", "WINDOWEND"}, g.aggregates(false)) + " FROM " + from +
		" WINDOW " + window + ", GRACE PERIOD " + g.duration(maxDisorder+g.IntN(3)) + ")" + g.where() + g.groupClauses(keys)
}

func (g *generator) topN() (string, bool) {
	if g.oneIn(4) {
		return selectList([]string{"ID"}, g.values()) + " FROM " + g.from(false) + g.where() +
			" QUALIFY ROW_NUMBER() OVER (PARTITION BY ID) = 1", false
	}
	key := g.fill("$k")
	number := "ROW_NUMBER() OVER (PARTITION BY " + key + g.fill(" ORDER BY "+pick(g, "$w", "$m", "$s")+"$u, N$u)")
	g.c.keys = 2
	return selectList([]string{key, number}, g.values()) + " FROM " + g.from(false) + g.where() +
		fmt.Sprint(" QUALIFY ", number, " <= ", 2+g.IntN(3)), true
}

// joined returns a query over a join. Some are grouped.
func (g *generator) joined(key, from string, table bool) (string, bool) {
	if g.closing || !g.oneIn(4) {
		return selectList([]string{key}, g.values(), g.rowNumbers()) + " FROM " + from + g.where(), table
	}
	keys := g.keys()
	return selectList(keys, g.aggregates(table)) + " FROM " + from + g.where() + " GROUP BY " + strings.Join(keys, ", "), true
}

func (g *generator) streamTableJoin() (string, bool) {
	g.sorted, g.scope = true, []string{"X.", "Y."}
	key := pick(g, "X.ID", "X.G")
	from := g.from(false) + " X" + pick(g, " JOIN ", " LEFT JOIN ") + g.from(true) + " Y ON " + key + " = Y.ID"
	if g.oneIn(3) {
		key, g.scope = pick(g, "X.ID", "X.G", "Y.G"), append(g.scope, "Z.")
		from += pick(g, " JOIN ", " LEFT JOIN ") + g.from(true) + " Z ON " + key + " = Z.ID"
	}
	return g.joined(key, from, false)
}

// backfillJoin joins existing records, whose timestamps are in any order, in each kind of query.
func (g *generator) backfillJoin() (string, bool) {
	g.c.Backfill, g.c.Setup = true, append(g.c.Setup, "SET 'polylog.join.table.first'='false';")
	columns, from := []string{"X.ID", "X.N", "Y.N", "Y.I"}, g.from(false)+" X"
	from += pick(g, " JOIN ", " LEFT JOIN ") + g.joinedTable() + " Y ON " + pick(g, "X.ID", "X.G") + " = Y.ID"
	if g.oneIn(3) {
		columns, from = append(columns, "Z.N", "Z.I"), from+" LEFT JOIN "+g.joinedTable()+" Z ON "+pick(g, "X.ID", "X.G")+" = Z.ID"
	}
	query := selectList(columns) + " FROM " + from
	switch g.IntN(3) {
	case 0:
		g.c.History = true
	case 1:
		g.c.Push, query = true, query+" EMIT CHANGES"
	default:
		query = selectList(columns[1:]) + " FROM " + from + " PARTITION BY X.N"
	}
	return query, false
}

// joinedTable returns a table with the columns ID, N and I.
func (g *generator) joinedTable() string {
	grouped := func(from string) string {
		return "(SELECT G AS ID, " + pick(g, "COUNT(*)", "SUM(N)", "COUNT(DISTINCT I)") + " AS N, " +
			pick(g, "SUM(N)", "SUM(DISTINCT N % 3)") + " AS I FROM " + from + " GROUP BY G HAVING COUNT(*) > 0)"
	}
	joined := func(left, on string) string {
		return "(SELECT A.ID AS ID, A.N AS N, B.N AS I, B.G AS G FROM " + left +
			" A" + pick(g, " JOIN ", " LEFT JOIN ") + g.from(true) + " B ON " + on + " = B.ID)"
	}
	switch g.IntN(8) {
	case 4:
		return joined(g.source(true), pick(g, "A.G", "A.N % 3", "A.ID % 2"))
	case 5:
		return grouped(joined(g.source(true), "A.G"))
	case 0, 1:
		return grouped(g.from(g.oneIn(2)))
	case 2:
		return joined(pick(g, func() string { return g.from(true) }, func() string { return grouped(g.from(g.oneIn(2))) })(), "A.ID")
	case 3:
		return grouped(joined(g.from(true), "A.ID"))
	}
	return g.from(true)
}

func (g *generator) streamStreamJoin() (string, bool) {
	kind := pick(g, "INNER", "LEFT", "RIGHT", "FULL")
	left, right := pick(g, "X.ID", "X.G"), pick(g, "Y.ID", "Y.G")
	within := " WITHIN (" + g.duration(g.IntN(8)) + ", " + g.duration(g.IntN(8)) + ")"
	g.sorted = g.oneIn(3)
	if !g.sorted {
		within, g.closing = within+" GRACE PERIOD "+g.duration(maxDisorder+g.IntN(3)), kind != "INNER"
	}
	g.scope = []string{"X.", "Y."}
	from := g.from(false) + " X " + kind + " JOIN " + g.from(false) + " Y" + within + " ON " + left + " = " + right
	return g.joined(joinKey(kind, left, right), from, false)
}

func joinKey(kind, left, right string) string {
	return map[string]string{"INNER": left, "LEFT": left, "RIGHT": right, "FULL": "ROWKEY"}[kind]
}

func (g *generator) tableTableJoin() (string, bool) {
	g.scope = []string{"X.", "Y."}
	if g.oneIn(3) {
		on := pick(g, "X.G", "X.I", "X.N % 4")
		return g.joined("X.ID", g.source(true)+" X"+pick(g, " JOIN ", " LEFT JOIN ")+g.from(true)+" Y ON "+on+" = Y.ID", true)
	}
	kind := pick(g, "INNER", "LEFT", "RIGHT", "FULL")
	from := g.from(true) + " X " + kind + " JOIN " + g.from(true) + " Y ON X.ID = Y.ID"
	if (kind == "INNER" || kind == "LEFT") && g.oneIn(2) {
		from, g.scope = from+pick(g, " JOIN ", " LEFT JOIN ")+g.from(true)+" Z ON X.ID = Z.ID", append(g.scope, "Z.")
	}
	return g.joined(joinKey(kind, "X.ID", "Y.ID"), from, true)
}

// joinWithAggregate joins a table with one that a GROUP BY keeps changing.
func (g *generator) joinWithAggregate() (string, bool) {
	totals := "(SELECT G AS ID, COUNT(*) AS N, " + g.fill("SUM($i) AS I FROM ") + g.from(g.oneIn(2)) + g.where() +
		" GROUP BY G HAVING COUNT(*) % 3 > 0)"
	g.scope = []string{"X."}
	from := g.source(true) + " X" + pick(g, " JOIN ", " LEFT JOIN ") + totals + " Y ON " + pick(g, "X.ID", "X.G") + " = Y.ID"
	return selectList([]string{"X.ID", "Y.N", "Y.I"}, g.values()) + " FROM " + from + g.maybe(" WHERE $b OR Y.N > 2"), true
}

func (g *generator) history() (string, bool) {
	g.c.History = true
	if g.oneIn(2) {
		return pick(g, g.projection, g.explode, g.unionAll, g.groupBy, g.window,
			g.topN, g.streamStreamJoin, g.tableTableJoin, g.joinWithAggregate)()
	}
	columns := g.some("$i", "$l", "$m", "$s", "$b")
	query := selectList(columns) + " FROM " + g.from(g.oneIn(3)) + g.where()
	if g.oneIn(2) {
		query = strings.Replace(query, "SELECT", "SELECT DISTINCT", 1)
	}
	for i := range columns { // all columns, so that rows that tie are equal
		columns[i] = columnName(i) + g.fill("$u")
	}
	return query + " ORDER BY " + strings.Join(columns, ", ") + g.maybe(fmt.Sprint(" LIMIT ", g.IntN(12))), false
}
