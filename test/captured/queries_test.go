package captured

import (
	"fmt"
	"strings"
)

// PostgreSQL's version of a query spells out ksqlDB's documented differences:
//
//   - A comparison with NULL is false, so its negation is true.
//   - A group whose key is NULL has no row.
//   - The sum of only NULLs is 0.
//   - An emptied group stays, with a count of 0, so our side leaves such rows out.

// versions is a query or a part of one, for Polylog and for PostgreSQL.
type versions struct{ ours, theirs string }

func same(text string) versions { return versions{text, text} }

// combine formats both versions of some parts.
func combine(format string, parts ...versions) versions {
	var ours, theirs []any
	for _, p := range parts {
		ours, theirs = append(ours, p.ours), append(theirs, p.theirs)
	}
	return versions{fmt.Sprintf(format, ours...), fmt.Sprintf(format, theirs...)}
}

// table is a SQL table of the shop. A captured one has no query of ours.
type table struct {
	name, columns string
	query         versions
}

// grouped reports whether the table has groups, and so their count as the column n.
func (t *table) grouped() bool { return strings.Contains(t.query.ours, "GROUP BY") }

func (t *table) declaration() string {
	return "CREATE OR REPLACE TABLE " + t.name + " AS " + t.query.ours
}

// The first tables of a shop are captured. The queries of the next two are random, and a sink copies picked.
const (
	capturedTables        = 3
	trips, picked, summed = 2, 3, 4
)

func (s *shop) chooseTables() []table {
	const millis = `'YYYY-MM-DD"T"HH24:MI:SS.MS'`
	return []table{
		{"riders", "id, name", versions{"", "SELECT id, name FROM riders"}},
		{"passes", "zone, rider, rebate", versions{"", "SELECT zone, rider, rebate FROM passes"}},
		trips:  {"trips", "id, rider, zone, fare, began, note", versions{"", "SELECT id, rider, zone, fare::numeric(10, 2), to_char(began, " + millis + "), note FROM trips"}},
		picked: {"picked", "id, amount, label, note", s.pickingQuery()},
		summed: {"summed", "label, n, a, b", s.summingQuery()},
		{"revenue", "zone, n, total, lowest, newest", versions{
			"SELECT zone, COUNT(*) AS n, SUM(fare) AS total, MIN(fare) AS lowest, MAX(began) AS newest FROM trips GROUP BY zone",
			"SELECT zone, count(*), sum(fare::numeric(10, 2)), min(fare::numeric(10, 2)), to_char(max(began), " + millis +
				") FROM trips WHERE zone IS NOT NULL GROUP BY zone",
		}},
		{"ridden", "rider, name, trip", combine("SELECT %s r.id AS rider, r.name AS name, t.id AS trip FROM riders r LEFT JOIN trips t ON r.id = t.rider",
			versions{"ROWKEY,", ""})},
	}
}

// pickingQuery returns a query that joins and filters trips, and keeps their key.
func (s *shop) pickingQuery() versions {
	from, numbers, texts := "trips t", []string{"t.rider", "t.id % 5"}, []string{"t.zone", "SUBSTRING(t.note, 1, 1)"}
	rider := "t.rider"
	if s.IntN(2) == 0 {
		from += s.oneOf("", " LEFT") + " JOIN passes p ON t.rider = p.rider AND t.zone = p.zone"
		numbers, rider = append(numbers, "p.rebate"), s.oneOf(rider, "p.rebate")
	}
	if s.IntN(2) == 0 {
		from += s.oneOf("", " LEFT") + " JOIN riders r ON " + rider + " = r.id"
		texts = append(texts, "r.name", "COALESCE(r.name, t.zone)")
	}
	amount := same(s.oneOf(numbers...))
	switch s.IntN(3) {
	case 0:
		amount = combine("CASE WHEN %s THEN %s END", s.condition(numbers, texts), amount)
	case 1:
		amount = versions{"LEN(t.note)", "length(t.note)"}
	}
	return combine("SELECT t.id AS id, %s AS amount, %s AS label, t.note AS note FROM %s WHERE %s OR %s",
		amount, same(s.oneOf(texts...)), same(from), s.condition(numbers, texts), s.condition(numbers, texts))
}

// condition returns a condition on the fare or on the given expressions.
func (s *shop) condition(numbers, texts []string) versions {
	switch s.IntN(6) {
	case 0:
		return combine("NOT (%s)", s.condition(numbers, texts))
	case 1:
		return combine("(%s AND %s)", s.condition(numbers, texts), s.condition(numbers, texts))
	}
	comparison := s.oneOf(
		fmt.Sprint("t.fare > ", s.IntN(100)),
		fmt.Sprint(s.oneOf(numbers...), s.oneOf(" < ", " >= ", " <> "), s.IntN(riderIDs)),
		s.oneOf(texts...)+s.oneOf(" = 'north'", " <> ''", " IS NULL", " IS NOT NULL"),
	)
	return versions{comparison, "coalesce(" + comparison + ", false)"}
}

// summingQuery returns a query that groups the table picked.
func (s *shop) summingQuery() versions {
	aggregates := []versions{
		{"SUM(amount)", "coalesce(sum(amount), 0)"},
		same("MIN(amount)"),
		same("MAX(amount)"),
		same("COUNT(note)"),
		same("MAX(id)"),
	}
	order := s.Perm(len(aggregates))
	return combine("SELECT label, COUNT(*) AS n, %s AS a, %s AS b FROM picked %s GROUP BY label %s",
		aggregates[order[0]], aggregates[order[1]], versions{"", "WHERE label IS NOT NULL"}, same(s.oneOf("", "", "HAVING COUNT(*) > 1")))
}
