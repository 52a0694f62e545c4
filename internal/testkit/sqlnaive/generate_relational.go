package sqlnaive

import (
	"fmt"
	"slices"
	"strings"
)

// GenerateRelational is like Generate, for the forms that ksqlDB lacks: composite keys, joins of INT with BIGINT,
// joins of tables on any columns, and MIN and MAX over a table.
func GenerateRelational(seed uint64) *Case {
	g := newGenerator(seed)
	return g.generate(seed, []shape{
		{"two tables", func() (string, bool) { return g.tableChain(2) }},
		{"three tables", func() (string, bool) { return g.tableChain(3) }},
		{"four tables", func() (string, bool) { return g.tableChain(4) }},
		{"stream with a composite key", g.compositeLookup},
		{"streams on several columns", g.compositeStreamJoin},
		{"stream with joined tables", g.lookupOfChain},
		{"extremes", g.extremes},
	})
}

// aliased returns a new table with an alias, and its key columns. Half of the tables have the key (ID, K).
func (g *generator) aliased(alias string) (from string, key []string) {
	if g.oneIn(2) {
		return g.from(true) + " " + alias, []string{alias + ".ID"}
	}
	return g.compositeTable() + " " + alias, []string{alias + ".ID", alias + ".K"}
}

// shuffled returns n different elements of a list, or all.
func (g *generator) shuffled(n int, list ...string) []string {
	return each(g.Perm(len(list))[:min(n, len(list))], func(i int) string { return list[i] })
}

// foreignKeys returns expressions whose values often are those of a key.
func foreignKeys(alias string) []string {
	return []string{alias + ".G", alias + ".I", alias + ".L", alias + ".N % 2", alias + ".N % 3"}
}

func onClause(left, right []string) string {
	var all []string
	for i := range left {
		all = append(all, left[i]+" = "+right[i])
	}
	return " ON " + strings.Join(all, " AND ")
}

func includes(list, part []string) bool {
	return !slices.ContainsFunc(part, func(e string) bool { return !slices.Contains(list, e) })
}

// chain is a join of tables.
type chain struct {
	from string
	// key identifies a row of the result. If padded is set, the query selects ROWKEY instead.
	key    []string
	padded bool
	// joinable are the expressions that another table can be joined on.
	joinable []string
}

// chain joins up to a number of tables, and sets the scope.
func (g *generator) chain(tables int) (c chain) {
	c.from, c.key = g.aliased("A")
	c.joinable, g.scope = slices.Concat(c.key, foreignKeys("A")), []string{"A."}
	for _, alias := range []string{"B", "C", "D"}[:tables-1] {
		from, key := g.aliased(alias)
		kind := pick(g, "INNER", "INNER", "LEFT", "LEFT", "RIGHT", "FULL")
		right := g.joinColumns(key, slices.Concat(key, foreignKeys(alias)), 1+g.IntN(2))
		left := g.joinColumns(c.key, c.joinable, len(right))
		right = right[:min(len(left), len(right))]
		left = left[:len(right)]
		c.from, g.scope = c.from+" "+kind+" JOIN "+from+onClause(left, right), append(g.scope, alias+".")
		leftUnique, rightUnique := includes(left, c.key), includes(right, key)
		switch {
		case rightUnique && (kind == "INNER" || kind == "LEFT"):
		case leftUnique && (kind == "INNER" || kind == "RIGHT"):
			c.key, c.padded = key, false
		case kind == "FULL":
			c.key, c.padded = []string{"ROWKEY"}, true
		default:
			c.key, c.padded = slices.Concat(c.key, key), c.padded || kind != "INNER"
		}
		// After a join on both keys, the engine follows ksqlDB and takes either table's key for the result's, even if it is NULL.
		c.joinable = append(c.joinable, foreignKeys(alias)...)
		if !leftUnique || !rightUnique {
			c.joinable = append(c.joinable, key...)
		} else if kind == "RIGHT" || kind == "FULL" {
			break
		}
	}
	return c
}

// joinColumns returns one side of ON: often a whole key, and otherwise n of the joinable expressions.
func (g *generator) joinColumns(key, joinable []string, n int) []string {
	if !includes(joinable, key) || g.oneIn(2) {
		return g.shuffled(n, joinable...)
	}
	columns := g.shuffled(len(key), key...)
	if len(columns) < n {
		columns = append(columns, pick(g, joinable...))
	}
	return columns
}

func (g *generator) tableChain(tables int) (string, bool) {
	g.c.History = g.oneIn(5)
	c := g.chain(tables)
	if g.oneIn(3) {
		keys := g.keys()
		calls := slices.Concat(g.aggregates(true), g.some("MIN(@N)", "MAX(@N)", "MAX($w)"), []string{"COUNT(*)"})
		return selectList(keys, calls) + " FROM " + c.from + g.where() + " GROUP BY " + strings.Join(keys, ", "), true
	}
	if c.padded {
		c.key, g.c.opaqueKey = []string{"ROWKEY"}, true
		if g.c.History {
			c.key = nil
		}
	}
	g.c.keys = len(c.key)
	return selectList(c.key, g.values(), g.rowNumbers()) + " FROM " + c.from + g.where(), true
}

// rowNumbers returns the column N of each source in the scope, which shows what has been joined.
func (g *generator) rowNumbers() []string {
	return each(g.scope, func(alias string) string { return alias + "N" })
}

// streamJoin returns a query over a join of a stream. A key whose parts are all NULL would be written as no key.
func (g *generator) streamJoin(key []string, from string) (string, bool) {
	g.c.keys = len(key)
	return selectList(key, g.values(), g.rowNumbers()) + " FROM " + from + " WHERE " + key[0] + " IS NOT NULL", false
}

// compositeLookup joins a stream with a table on its key, and sometimes on one more column.
func (g *generator) compositeLookup() (string, bool) {
	g.sorted, g.c.History = true, g.oneIn(5)
	from := g.from(false) + " X" + pick(g, " JOIN ", " LEFT JOIN ")
	table, key := g.aliased("Y")
	left := g.shuffled(len(key), "X.ID", "X.G", "X.I", "X.L")
	on := onClause(left, key)
	g.scope = []string{"X.", "Y."}
	if g.oneIn(2) {
		on += pick(g, " AND X.B = Y.B", " AND X.N % 2 = Y.G % 2 AND X.G = Y.ID", " AND X.G = Y.L")
	}
	return g.streamJoin(left, from+table+on)
}

func (g *generator) compositeStreamJoin() (string, bool) {
	kind, n := pick(g, "INNER", "LEFT", "RIGHT", "FULL"), 1+g.IntN(2)
	left, right := g.shuffled(n, "X.ID", "X.G", "X.L"), g.shuffled(n, "Y.ID", "Y.G", "Y.L")
	g.sorted, g.c.History, g.scope = true, g.oneIn(5), []string{"X.", "Y."}
	from := g.from(false) + " X " + kind + " JOIN " + g.from(false) + " Y WITHIN " + g.duration(g.IntN(40)) + onClause(left, right)
	return g.streamJoin(map[string][]string{
		"INNER": left,
		"LEFT":  left,
		"RIGHT": right,
		"FULL":  []string{"ROWKEY", "ROWKEY_1"}[:n],
	}[kind], from)
}

// lookupOfChain joins a stream with the past rows of a subquery that joins tables.
func (g *generator) lookupOfChain() (string, bool) {
	g.sorted = true
	c := g.chain(2 + g.IntN(2))
	table := "(SELECT A.G AS ID, COUNT(*) AS N, MAX(B.N) AS I FROM " + c.from + " GROUP BY A.G)"
	return selectList([]string{"X.ID", "X.N", "Y.N", "Y.I"}) + " FROM " + g.source(false) +
		" X" + pick(g, " JOIN ", " LEFT JOIN ") + table + " Y ON X.ID = Y.ID", false
}

// extremes has MIN and MAX over a declared table, and over one whose past a backfill corrects.
func (g *generator) extremes() (string, bool) {
	if g.oneIn(3) {
		g.c.Backfill, g.c.History, g.c.Setup = true, g.oneIn(2), append(g.c.Setup, "SET 'polylog.join.table.first'='false';")
		table := fmt.Sprintf("(SELECT G AS ID, MIN(N) AS N, MAX(I) AS I FROM %s GROUP BY G HAVING COUNT(*) > 0)", g.from(true))
		return selectList([]string{"X.ID", "X.N", "Y.N", "Y.I"}) + " FROM " + g.from(false) + " X LEFT JOIN " + table + " Y ON X.ID = Y.ID", false
	}
	g.emptyGroups = true
	key := pick(g, "B", "G", "(N % 2)", "(N * 0)")
	calls := g.some("MIN($n)", "MAX($n)", "MIN($s)", "MAX($s)", "MAX(DISTINCT $i)", "ARRAY_SORT(COLLECT_LIST($i))")
	return selectList([]string{key, "MIN(N)", "MAX(N)"}, calls) +
		" FROM " + pick(g, g.compositeTable, func() string { return g.from(true) })() + " GROUP BY " + key, true
}
