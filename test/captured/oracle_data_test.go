package captured

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// kind is a class of PostgreSQL's types that the generator treats alike.
type kind int

const (
	integer kind = iota
	decimal
	double
	text
	boolean
	date
	timestamp
	plainKinds
	// special is the kind of the types that can only be compared and cast, and often cause a warning.
	special = plainKinds
)

// columnType is a type of PostgreSQL, with literals for its values.
type columnType struct {
	name   string
	kind   kind
	values []string
}

func literals(list string) []string { return strings.Split(list, "|") }

var (
	texts = literals(`'a'|'A'|'ab'|'a b'|''|' a '|'paid'|'50%'|'a_b'|'a\b'|'Öß'|'ö'|'😀x'|'12'|'` + "\tab'")
	times = literals("'2024-02-29 23:59:59.999'|'2024-01-31 00:00:00'|'2023-12-31 12:30:15.5'|'1969-12-31 23:00:01'|'2021-01-03 06:07:08'")
	// Sums of these doubles are exact, so they do not depend on the order of rows.
	doubles = literals("0|'-0'|0.5|-0.5|1.5|2.5|-2.5|3|-7.25|1024.125|0.0009765625")

	columnTypes = []columnType{
		{"int", integer, literals("0|1|2|3|-1|-2|-7|10|1000")},
		{"smallint", integer, literals("0|1|2|-3|5")},
		{"bigint", integer, literals("0|1|-1|3|7|-10000|5000000000")},
		{"numeric(5,2)", decimal, literals("0|1|10.75|-10.75|0.5|-0.5|2.5|999.99|-0.01|3.33")},
		{"numeric(24,4)", decimal, literals("0|-1.5|0.0001|9999.9999|10000|12345678901234.5678|7")},
		{"double precision", double, doubles},
		{"text", text, texts},
		{"varchar(9)", text, texts},
		{"boolean", boolean, literals("true|false")},
		{"date", date, literals("'2024-02-29'|'2024-01-31'|'1969-12-31'|'2021-01-03'")},
		{"timestamp(3)", timestamp, times},
		{"timestamptz(0)", timestamp, times},

		{"double precision", special, literals("'NaN'|'Infinity'|'-Infinity'|0.1|1e15|1e-5|-123456789.125|0")},
		{"real", special, literals("0.1|-2.5|16777216|0")},
		{"char(4)", special, literals("'a'|'a  '|'ab'|''|'abcd'")},
		{"uuid", special, literals("'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'|'00000000-0000-0000-0000-00000000000F'")},
		{"mood", special, literals("'sad'|'ok'|'happy'")},
		{"jsonb", special, literals(`'{"a": "x", "b": {"c": [1, 2.50]}}'|'{"a": null}'|'{"a": 1.0}'|'{"a": 1}'|'[true]'`)},
		{"timestamp", special, literals("'2024-01-31 00:00:00.0004'|'2024-01-31 00:00:00'|'2024-01-31 00:00:00.0007'")},
		{"time(3)", special, literals("'00:00:00'|'12:30:00.25'|'23:59:59'")},
		{"interval", special, literals("'1 day'|'24 hours'|'2 hours'")},
		{"bytea", special, literals(`'\x00ff'|''|'a'`)},
		{"int[]", special, literals("'{1,2}'|'{}'|'{NULL,3}'")},
	}
)

// column is a column that a query can read. Its type has no values unless it is that of a table.
type column struct {
	name string
	columnType
}

// relation is a table, a view, or the result of a query.
type relation struct {
	// sql is the name, or the query.
	sql     string
	columns []column
	// keys is the number of leading columns that a persistent query of the relation must select.
	keys int
}

// generator invents tables, changes and queries.
type generator struct {
	*rand.Rand
	tables, views []relation
	aliases       int
}

const (
	generatedTables = 4
	generatedIDs    = 12
)

func pick[T any](g *generator, list ...T) T { return list[g.IntN(len(list))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// schema returns the statements that create the tables. Each has a key, a column ref with the ids of others, and half of the types.
func (g *generator) schema() string {
	statements := []string{"CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy')"}
	var ids []string
	for id := range generatedIDs {
		ids = append(ids, fmt.Sprint(id))
	}
	sides := g.Perm(len(columnTypes))
	for n := range generatedTables {
		t := relation{sql: fmt.Sprint("t", n), keys: 1, columns: []column{
			{"id", columnType{pick(g, "int", "bigint"), integer, ids}},
			{"ref", columnType{"int", integer, ids[:generatedIDs/2]}},
		}}
		for i, c := range columnTypes {
			if (sides[i]>>(n/2)+n)%2 == 0 {
				t.columns = append(t.columns, column{fmt.Sprint("v", i), c})
			}
		}
		definitions := joined(t.columns, func(c column) string { return c.name + " " + c.columnType.name })
		statements = append(statements, fmt.Sprintf("CREATE TABLE %s (%s, PRIMARY KEY (id))", t.sql, definitions))
		g.tables = append(g.tables, t)
	}
	return strings.Join(statements, "; ")
}

func joined[T any](list []T, text func(T) string) string {
	var parts []string
	for _, e := range list {
		parts = append(parts, text(e))
	}
	return strings.Join(parts, ", ")
}

func (g *generator) value(c column) string {
	if c.name != "id" && g.oneIn(4) {
		return "NULL"
	}
	return pick(g, c.values...)
}

func (g *generator) insert(t relation) string {
	return fmt.Sprintf("INSERT INTO %s VALUES (%s) ON CONFLICT DO NOTHING", t.sql, joined(t.columns, g.value))
}

// changes returns statements that change all tables. Some empty a group, or a whole table.
func (g *generator) changes(inserts, others int) string {
	var statements []string
	for _, t := range g.tables {
		for range inserts {
			statements = append(statements, g.insert(t))
		}
		for range others {
			c, condition := pick(g, t.columns[1:]...), fmt.Sprint(pick(g, " WHERE ref = ", " WHERE id % 4 = "), g.IntN(4))
			statements = append(statements, pick(g,
				"DELETE FROM "+t.sql+condition,
				"UPDATE "+t.sql+" SET ref = "+g.value(t.columns[1])+condition,
				"UPDATE "+t.sql+" SET "+c.name+" = NULL"+condition,
				"UPDATE "+t.sql+" SET "+c.name+" = "+g.value(c)+condition,
			))
		}
		if others > 0 && g.oneIn(10) {
			statements = append(statements, "DELETE FROM "+t.sql)
		}
	}
	return strings.Join(statements, "; ")
}
