package syntax

// What to write in place of the parts of PostgreSQL's grammar that do not exist here. The script
// local/testdata/postgres_advice.txt follows each piece of advice.
const (
	subqueryAdvice = "a subquery is allowed only in FROM and WITH; " +
		"for IN or EXISTS, write JOIN (SELECT k FROM t GROUP BY k HAVING COUNT(*) > 0) AS s ON ... = s.k; " +
		"for NOT EXISTS, write LEFT JOIN t ON ... = t.k WHERE t.k IS NULL"
	unionAdvice      = "there is only UNION ALL; to drop repeated rows, write SELECT DISTINCT * FROM (SELECT ... UNION ALL SELECT ...)"
	distinctOnAdvice = "there is no DISTINCT ON; write QUALIFY ROW_NUMBER() OVER (PARTITION BY a ORDER BY b) = 1 after WHERE"
	joinAdvice       = "; there is no CROSS or NATURAL JOIN: name the columns, as in JOIN b ON a.id = b.id or JOIN b USING (id)"
)

// missingClauseHint returns advice if an unexpected token starts a clause that only PostgreSQL has, or follows the
// first word of such a clause, which was then read as an alias.
func missingClauseHint(t, before token) string {
	starts := func(word string) bool { return t.is(word) || before.is(word) }
	switch {
	case starts("EXCEPT"):
		return "; there is no EXCEPT: write SELECT DISTINCT a.k FROM a LEFT JOIN b ON a.k = b.k WHERE b.k IS NULL, if k is never NULL"
	case starts("INTERSECT"):
		return "; there is no INTERSECT: write SELECT DISTINCT a.k FROM a JOIN b ON a.k = b.k, if k is never NULL"
	case t.is("OFFSET") && before.kind != symbolToken, before.is("OFFSET") && t.kind == numberToken:
		return "; there is no OFFSET: continue after the last row, as in WHERE id > 20 ORDER BY id LIMIT 10"
	case t.is("CROSS") || t.is("NATURAL"):
		return joinAdvice
	}
	return ""
}
