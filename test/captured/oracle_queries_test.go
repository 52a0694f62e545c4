package captured

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// forms has the expressions of each kind. A letter in braces is an expression of a kind, and a capital is a column or a
// literal: see placeholders. {n} is a small whole number.
var forms = [plainKinds][]string{
	integer: literals("({i} + {i})|({i} - {i})|({I} * {I})|({i} / NULLIF({i}, 0))|({i} % NULLIF({I}, 0))|({i} / -2)|({I} / {I})|(- {I})|abs({i})|" +
		"CAST({d} AS BIGINT)|{f}::int|length({t})|{b}::int|NULLIF({i}, {n})|GREATEST({i}::bigint, {i}::bigint)|CAST({I}::text AS BIGINT)"),
	decimal: literals("({d} + {d})|({d} - {i})|({D} * {D})|({D} * {i})|({D} / NULLIF({D}, 0))|({I} / 3.0)|({D} / 7)|({D} % 2.5)|(- {D})|" +
		"abs({d})|round({d})|round({d}, {n})|trunc({d}, {n})|ceil({d})|floor({d})|round({I}, 1)|CAST({f} AS NUMERIC(30, 3))|" +
		"{d}::numeric(30, 1)|LEAST({D}, {D})|NULLIF({d}, 0)|COALESCE({D}, {I})|({I} * 1e2)|extract(year FROM {a})|extract(dow FROM {s})|" +
		"extract(week FROM {s})|extract(second FROM {s})|extract(epoch FROM {s})"),
	double: literals("({f} + {f})|({f} * {d})|({f} - {i})|({f} / NULLIF({f}, 0))|({f} / 3)|abs({f})|round({f})|trunc({f})|ceil({f})|" +
		"floor({i})|round({i})|{d}::float8|CAST({i} AS DOUBLE PRECISION)|GREATEST({f}, {f})|date_part('month', {s})"),
	text: append(literals("lower({t})|upper({t})|trim({t})|substring({t}, {n})|substring({t}, {n}, 2)|concat({t}, {t})|"+
		"concat_ws('-', {t}, {t})|replace({t}, {T}, 'x')|lpad({t}, {n}, {T})|rpad({t}, 5, {T})|md5({t})|{i}::text|CAST({f} AS TEXT)|"+
		"{b}::text|{a}::text|round({d}, 2)::text|{D}::text|LEAST({t}, {t})|NULLIF({t}, '')"), "({t} || {t})", "({t} || {i})"),
	boolean: literals("({i} = {i})|({i} < {d})|({d} >= {d})|({f} > {i})|({f} = {f})|({t} <> {t})|({t} <= {t})|({s} > {s})|({a} <= {s})|" +
		"({s} >= '2024-01-31')|({a} = '2024-01-31')|({b} = {b})|(NOT {b})|({b} AND {b})|({b} OR {b})|({i} IS NULL)|({t} IS NOT NULL)|" +
		"({b} IS NULL)|({b} IS TRUE)|({b} IS NOT FALSE)|({i} IN (1, 2, {i}))|({i} NOT IN (0, 3))|({i} NOT IN (1, NULL))|" +
		"({t} NOT IN ('paid', 'a'))|({d} IN (0.5, 1, {D}))|({i} BETWEEN {i} AND {i})|({d} NOT BETWEEN 0 AND {d})|" +
		`({i} IS DISTINCT FROM {i})|({t} IS NOT DISTINCT FROM {t})|({t} LIKE 'a%')|({t} NOT LIKE '_')|({t} LIKE '%\%')|({t} LIKE {T})|` +
		`({t} LIKE 'a!_%' ESCAPE '!')|({t} ILIKE '%A%')|({t} NOT ILIKE 'ö%')|CAST({b}::text AS BOOLEAN)|CAST({b}::int::text AS BOOLEAN)`),
	date: literals("CAST({s} AS DATE)|GREATEST({a}, {a})"),
	timestamp: literals("{a}::timestamp|date_trunc('month', {s})|date_trunc('week', {s})|date_trunc('hour', {s})|" +
		"({s} + interval '1 month')|({s} - interval '36 hours')|({a} + interval '1 year 1 day')"),
}

const placeholders = "idftbas"

var (
	placeholder = regexp.MustCompile(`\{[a-zA-Z]\}`)
	// commonForms exist for every kind, which _ stands for.
	commonForms = literals("CASE WHEN {b} THEN {_} ELSE {_} END|CASE WHEN {b} THEN {_} END|CASE {i} WHEN 1 THEN {_} WHEN {I} THEN {_} END|COALESCE({_}, {_})")
	constants   = [plainKinds][]string{
		integer: literals("0|1|2|(-3)|7"), decimal: literals("0.5|(-2.5)|10.75|3.0"), double: literals("2.5::float8|(-1)::float8"),
		text: texts, boolean: literals("true|false"), date: {"DATE '2024-01-31'"}, timestamp: {"TIMESTAMP '2023-12-31 12:30:15.5'"},
	}
)

// scope is the columns that an expression can read.
type scope []column

func (s scope) of(k kind) scope {
	return slices.DeleteFunc(slices.Clone(s), func(c column) bool { return c.kind != k })
}

// expression returns an expression of a kind, with at most the given levels of operations.
func (g *generator) expression(s scope, k kind, depth int) string {
	columns := s.of(k)
	switch {
	case (depth == 0 || g.oneIn(4)) && len(columns) > 0 && !g.oneIn(6):
		return pick(g, columns...).name
	case depth == 0:
		return pick(g, constants[k]...)
	case (k == boolean || k == text) && len(s.of(special)) > 0 && g.oneIn(30):
		return g.ofSpecial(pick(g, s.of(special)...), k)
	case g.oneIn(6):
		return g.fill(strings.ReplaceAll(pick(g, commonForms...), "_", placeholders[k:k+1]), s, depth)
	}
	return g.fill(pick(g, forms[k]...), s, depth)
}

func (g *generator) fill(form string, s scope, depth int) string {
	return placeholder.ReplaceAllStringFunc(form, func(name string) string {
		if name == "{n}" {
			return fmt.Sprint(g.IntN(6) - 2)
		}
		if k := strings.IndexByte(placeholders, name[1]); k >= 0 {
			return g.expression(s, kind(k), depth-1)
		}
		return g.expression(s, kind(strings.Index(placeholders, strings.ToLower(name[1:2]))), 0)
	})
}

// ofSpecial returns a condition or a text that reads a column of the kind special.
func (g *generator) ofSpecial(c column, k kind) string {
	value := pick(g, c.values...)
	switch {
	case k == boolean && g.oneIn(3):
		return fmt.Sprintf("(%s NOT IN (%s, %s))", c.name, value, pick(g, c.values...))
	case k == boolean:
		return fmt.Sprintf("(%s %s %s)", c.name, pick(g, "=", "=", "<>", "<", ">=", ">"), value)
	case c.columnType.name == "jsonb":
		return "(" + c.name + pick(g, "->>'a'", "->>'b'", "->'b'->>'c'", "->>0") + ")"
	case c.columnType.name == "char(4)":
		return fmt.Sprintf(pick(g, "(%s || '.')", "concat(%s, '.')", "length(%s)::text", "upper(%s)", "(%s LIKE 'a')::text", "%s::text"), c.name)
	}
	return c.name + "::text"
}

// selected returns an expression of any kind for a SELECT list. Its name is the text.
func (g *generator) selected(s scope, depth int) column {
	if g.oneIn(4) {
		return pick(g, s...)
	}
	k := pick(g, integer, integer, decimal, decimal, double, text, text, boolean, boolean, date, timestamp)
	return column{g.expression(s, k, depth), columnType{kind: k}}
}

// sortable is selected for an expression that rows are grouped or sorted by. It reads a column.
func (g *generator) sortable(s scope) column {
	for {
		c := g.selected(s, g.IntN(2))
		if slices.ContainsFunc(s, func(o column) bool { return strings.Contains(c.name, o.name) }) &&
			(c.kind != special || g.oneIn(8)) {
			return c
		}
	}
}

func (g *generator) aggregate(s scope) column {
	k, filter := pick(g, integer, integer, decimal, double, text, timestamp), ""
	if g.oneIn(6) {
		filter = " FILTER (WHERE " + g.expression(s, boolean, 1) + ")"
	}
	result := func(k kind, format string, args ...any) column {
		return column{fmt.Sprintf(format, args...) + filter, columnType{kind: k}}
	}
	argument, distinct := g.expression(s, k, g.IntN(2)), pick(g, "", "", "", "DISTINCT ")
	stored := slices.DeleteFunc(s.of(double), func(c column) bool { return c.values == nil })
	switch choice := g.IntN(7); {
	case choice == 0:
		return result(integer, "count(*)")
	case choice == 1:
		return result(integer, "count(%s%s)", distinct, argument)
	case choice > 2 && k <= decimal:
		return result(decimal, "%s(%s%s)", pick(g, "sum", "sum", "avg"), distinct, argument)
	case choice > 2 && k == double && len(stored) > 0:
		return result(double, "%s(%s)", pick(g, "sum", "avg"), pick(g, stored...).name)
	}
	return result(k, "%s(%s)", pick(g, "min", "max"), argument)
}

// input is what FROM or JOIN reads, under an alias.
func (g *generator) input(table relation, depth int, oneOff bool) (clause string, s, keys scope) {
	switch {
	case depth > 0 && g.oneIn(3):
		table = g.query(depth-1, oneOff)
		table.sql = "(" + table.sql + ")"
	case len(g.views) > 0 && g.oneIn(4):
		table = pick(g, g.views...)
	}
	g.aliases++
	alias := fmt.Sprint("r", g.aliases)
	for _, c := range table.columns {
		s = append(s, column{alias + "." + c.name, c.columnType})
	}
	return table.sql + " " + alias, s, s[:table.keys]
}

// from returns FROM with its joins.
func (g *generator) from(depth int, oneOff bool) (clause string, s, keys scope) {
	order := g.Perm(len(g.tables))
	clause, s, keys = g.input(g.tables[order[0]], depth, oneOff)
	for _, table := range order[1:pick(g, 1, 1, 1, 2, 2, 2, 3)] {
		source, right, rightKeys := g.input(g.tables[table], depth, oneOff)
		k := pick(g, integer, integer, integer, integer, text)
		if len(s.of(k)) == 0 || len(right.of(k)) == 0 {
			continue
		}
		side := func(s, keys scope) string { return pick(g, slices.Concat(s.of(k), keys.of(k), keys.of(k))...).name }
		on := side(s, keys) + " = " + side(right, rightKeys)
		if g.oneIn(4) {
			on += " AND " + g.expression(pick(g, s, right), boolean, 1)
		}
		on = " ON " + on
		if table == order[1] && clause[0] == 't' && source[0] == 't' && g.oneIn(4) {
			on = pick(g, " USING (ref)", " USING (id)", " USING (id, ref)")
		}
		clause += pick(g, "", "", " LEFT", " LEFT", " RIGHT", " FULL") + " JOIN " + source + on
		s, keys = slices.Concat(s, right), slices.Concat(keys, rightKeys)
	}
	if g.oneIn(2) {
		clause += " WHERE " + g.expression(s, boolean, 1+g.IntN(2))
	}
	return " FROM " + clause, s, keys
}

// query returns a SELECT with the given levels of subqueries. Unless it is oneOff, a persistent query can have it.
func (g *generator) query(depth int, oneOff bool) relation {
	from, s, keys := g.from(depth, oneOff)
	items, distinct := slices.Clone(keys), ""
	switch choice := g.IntN(10); {
	case choice < 5:
		items, keys, from = g.grouped(s, from)
	case choice == 5 && oneOff:
		items, keys, distinct = scope{g.sortable(s), g.sortable(s)}, nil, "DISTINCT "
	case choice == 6 && oneOff:
		other, otherScope, _ := g.from(0, oneOff)
		k := pick(g, integer, decimal, text, boolean)
		items, keys = scope{{g.expression(s, k, 1), columnType{kind: k}}}, nil
		from += " UNION ALL SELECT " + g.expression(otherScope, k, 1) + other
	default:
		for range 1 + g.IntN(3) {
			items = append(items, g.selected(s, 1+g.IntN(2)))
		}
	}
	result := relation{keys: len(keys)}
	for i, item := range items {
		result.columns = append(result.columns, column{fmt.Sprint("c", i), item.columnType})
		items[i].name += fmt.Sprint(" AS c", i)
	}
	result.sql = "SELECT " + distinct + joined(items, func(c column) string { return c.name }) + from
	return result
}

// grouped returns the SELECT list, the keys and the further clauses of a query with aggregates.
func (g *generator) grouped(s scope, from string) (items, keys scope, clauses string) {
	var groupBy []string
	for i := range pick(g, 0, 1, 1, 1, 2) {
		if key := g.sortable(s); !slices.ContainsFunc(keys, func(c column) bool { return c.name == key.name }) {
			keys, groupBy = append(keys, key), append(groupBy, pick(g, key.name, fmt.Sprint(i+1)))
		}
	}
	if keys != nil {
		from += " GROUP BY " + strings.Join(groupBy, ", ")
	}
	results := scope{g.aggregate(s), g.aggregate(s)}
	items = slices.Concat(keys, results)
	if g.oneIn(3) {
		items = append(items, g.selected(results, 1))
	}
	if g.oneIn(4) {
		from += " HAVING " + g.expression(results, boolean, 1)
	}
	return items, keys, from
}

// oneOff returns a query for a client. If it is sorted, only equal rows can be in either order.
func (g *generator) oneOff() (query string, sorted bool) {
	r := g.query(2, true)
	if g.oneIn(8) {
		r.sql = "WITH named AS (" + r.sql + ") SELECT * FROM named"
	}
	if len(scope(r.columns).of(special)) > 0 && !g.oneIn(10) || g.oneIn(2) {
		return r.sql, false
	}
	directions := literals("| DESC| NULLS FIRST| DESC NULLS FIRST| ASC| DESC NULLS LAST")
	order := joined(g.Perm(len(r.columns)), func(i int) string { return r.columns[i].name + pick(g, directions...) })
	return r.sql + " ORDER BY " + order + pick(g, "", " LIMIT 3"), true
}
