package syntax

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// statements lists text, and how Format writes it if that differs.
var statements = [][2]string{
	{"select a, b c, s.*, t->*, * from s;", "SELECT A, B AS C, S.*, T->*, * FROM S"},
	{"SELECT DISTINCT A FROM 'orders.eu' AS O WHERE A > 1 ORDER BY A DESC, B NULLS FIRST, C DESC NULLS FIRST LIMIT 5"},
	{"SELECT order, qualify, union, flush, emit FROM s order", "SELECT ORDER, QUALIFY, UNION, FLUSH, EMIT FROM S AS ORDER"},
	{"SELECT a order, b qualify, 1st FROM s qualify EMIT CHANGES", "SELECT A AS ORDER, B AS QUALIFY, `1ST` FROM S AS QUALIFY EMIT CHANGES"},
	{"SELECT `from`, \"x y\", s.end, `a``b`, größe FROM s", "SELECT `from`, \"x y\", S.`END`, `a``b`, `GRÖßE` FROM S"},
	{"SELECT COUNT(*), COUNT(DISTINCT A), COUNT() FROM S GROUP BY A + 1, (B IS NULL) HAVING SUM(A) > 0 EMIT FINAL"},
	{"SELECT a FROM s GROUP BY (a, b)", "SELECT A FROM S GROUP BY A, B"},
	{"SELECT A FROM S PARTITION BY (A + 1) * 2, B"},
	{"SELECT A FROM (SELECT A FROM S) AS T UNION ALL SELECT B FROM U EMIT CHANGES LIMIT 0"},
	{
		"SELECT * FROM s QUALIFY ROW_NUMBER() OVER (PARTITION BY a ORDER BY b DESC) <= 3",
		"SELECT * FROM S QUALIFY (ROW_NUMBER() OVER (PARTITION BY A ORDER BY B DESC) <= 3)",
	},
	{"SELECT * FROM s WINDOW w TUMBLING (SIZE 60 SECOND)", "SELECT * FROM S WINDOW TUMBLING (SIZE 1 MINUTE)"},
	{"SELECT * FROM S WINDOW HOPPING (SIZE 1 HOUR, ADVANCE BY 90 SECONDS, RETENTION 2 DAYS, GRACE PERIOD 0 MILLISECONDS)"},
	{"SELECT * FROM S WINDOW SESSION (5 MINUTES)"},
	{"SELECT * FROM a JOIN b ON x = y LEFT JOIN c ON x = z", "SELECT * FROM A INNER JOIN B ON X = Y LEFT OUTER JOIN C ON X = Z"},
	{"SELECT * FROM A FULL OUTER JOIN B WITHIN (1 SECOND, 2 HOURS) GRACE PERIOD 1 DAY ON X = Y RIGHT OUTER JOIN C WITHIN 1 DAY ON X = Z"},
	{"SELECT ((a + (b * c))) - (d - e), -(5), - 5, - -a, a != b FROM s", "SELECT A + B * C - (D - E), -(5), -5, -(-A), A <> B FROM S"},
	{"SELECT (NOT (a = 1)) OR (b AND c), (a OR b) AND c, (a || b) LIKE c FROM s", "SELECT NOT A = 1 OR B AND C, (A OR B) AND C, A || B LIKE C FROM S"},
	{"SELECT A NOT BETWEEN 1 AND 2 AND B NOT IN (1, 'it''s'), A NOT LIKE 'x!%' ESCAPE '!', A IS NOT DISTINCT FROM B FROM S"},
	{"SELECT CASE A WHEN 1 THEN 2.50 ELSE 1e3 END, CASE WHEN A THEN NULL END, CAST(A AS ARRAY<DECIMAL(4, 2)>) FROM S"},
	{"SELECT ARRAY[1][1], `ARRAY`[1], MAP('a' := 1)['a'], STRUCT(A := STRUCT())->A FROM S"},
	{"SELECT filter(a, x => x > 1), reduce(a, (0), (s, x) => s) FROM s", "SELECT FILTER(A, (X) => X > 1), REDUCE(A, 0, (S, X) => S) FROM S"},
	{"SELECT -a::numeric(4), b::double precision, c::timestamp with time zone FROM s", "SELECT -(CAST(A AS DECIMAL(4, 0))), CAST(B AS DOUBLE), CAST(C AS TIMESTAMP) FROM S"},
	{"SELECT A NOT ILIKE 'x' ESCAPE '!', A = B IS NOT TRUE, A IS FALSE, A->'b'->0->>'c', SUM(A) FILTER (WHERE B) FROM S INNER JOIN T USING (A, B)"},
	{"SELECT extract(year FROM t) + INTERVAL '1' day - '2 h'::interval FROM s", "SELECT EXTRACT('YEAR', T) + INTERVAL '1 DAY' - INTERVAL '2 h' FROM S"},
	{"SELECT ilike ilike, f() filter, interval - 1, a ilike FROM s using", "SELECT ILIKE AS ILIKE, F() AS FILTER, INTERVAL - 1, A AS ILIKE FROM S AS USING"},
	{"SELECT a offset, b except FROM s cross JOIN t ON a = b", "SELECT A AS OFFSET, B AS EXCEPT FROM S AS CROSS INNER JOIN T ON A = B"},
	{
		"WITH s AS (SELECT a FROM s), recursive AS MATERIALIZED (SELECT a FROM s x) SELECT a FROM recursive JOIN 'S' ON a = b",
		"SELECT A FROM (SELECT A FROM (SELECT A FROM S) AS X) AS RECURSIVE INNER JOIN 'S' ON A = B",
	},
	{
		"INSERT INTO o WITH x AS (SELECT a FROM (WITH t AS (SELECT a FROM s) SELECT a FROM t)) SELECT a FROM x UNION ALL SELECT a FROM t",
		"INSERT INTO O SELECT A FROM (SELECT A FROM (SELECT A FROM (SELECT A FROM S) AS T)) AS X UNION ALL SELECT A FROM T",
	},
	{"/* a */ SELECT DATE '2030-01-01' -- b\r\nFROM s", "SELECT CAST('2030-01-01' AS DATE) FROM S"},
	{"CREATE OR REPLACE SOURCE TABLE IF NOT EXISTS T (K INTEGER PRIMARY KEY, H BYTES HEADER('h'), M MAP<STRING, STRUCT<A MONEY>>) WITH (A='b', N=-1)"},
	{"create stream s (k varchar(string) key, e struct<>) with ('format'='json')", "CREATE STREAM S (K STRING KEY, E STRUCT<>) WITH (FORMAT='json')"},
	{"CREATE TABLE T WITH (IDLE_TIMEOUT='10 SECONDS') AS SELECT A FROM S"},
	{"INSERT INTO S WITH (QUERY_ID='q') SELECT * FROM T"},
	{"INSERT INTO S (A, B) VALUES (1, TRUE)"},
	{"DROP TABLE IF EXISTS T DELETE TOPIC"},
	{"ALTER STREAM S ADD COLUMN A BIGINT, ADD COLUMN B DOUBLE"},
	{"alter query q_1 owner to Ann", "ALTER QUERY Q_1 OWNER TO 'Ann'"},
	{"CREATE TYPE IF NOT EXISTS MONEY AS DECIMAL(10, 2)"},
	{"DROP TYPE IF EXISTS MONEY"},
	{"TERMINATE ALL"},
	{"PAUSE CSAS_S_1"},
	{"list all topics extended", "SHOW ALL TOPICS EXTENDED"},
	{"SHOW SINK CONNECTORS"},
	{"DESCRIBE TABLES EXTENDED"},
	{"describe extended s", "DESCRIBE S EXTENDED"},
	{"describe function", "DESCRIBE `FUNCTION`"},
	{"DESCRIBE FUNCTION ABS"},
	{"DESCRIBE CONNECTOR C"},
	{"EXPLAIN SELECT A FROM S"},
	{"EXPLAIN CSAS_S_1"},
	{"print Orders.eu-1 from beginning interval 2 limit 3", "PRINT 'Orders.eu-1' FROM BEGINNING INTERVAL 2 LIMIT 3"},
	{"REFRESH REFRESH"},
	{"REFRESH T WITH (ACCEPT_LOSS=TRUE)"},
	{"SET 'a.b' = 'c'"},
	{"UNSET 'a.b'"},
	{"DEFINE env = 'prod'"},
	{"UNDEFINE env"},
	{"RUN SCRIPT 'a.sql'"},
	{"FLUSH"},
	{"FLUSH trips", "FLUSH TRIPS"},
	{"CREATE TABLE T FROM CONNECTOR `shop` TABLE 'public.t'"},
	{"CREATE TABLE t (id INT) FROM CONNECTOR c TABLE 's.t' WITH (PARTITIONS=2)", "CREATE TABLE T (ID INTEGER) WITH (PARTITIONS=2) FROM CONNECTOR C TABLE 's.t'"},
	{"CREATE SOURCE CONNECTOR IF NOT EXISTS C WITH ('connector.class'='x')"},
	{"DROP CONNECTOR IF EXISTS C"},
	{"ASSERT NOT EXISTS TOPIC 't' WITH (PARTITIONS=1) TIMEOUT 1 SECOND"},
	{"ASSERT SCHEMA SUBJECT 't-value' ID 3"},
	{"ASSERT VALUES S (A) VALUES (1)"},
	{"ASSERT NULL VALUES T (K) KEY (1)"},
	{"ASSERT TABLE T (K STRING PRIMARY KEY) WITH (KAFKA_TOPIC='t')"},
}

// clearPositions sets every Pos in a tree to zero.
func clearPositions(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		clearPositions(v.Elem())
	case kind == reflect.Slice:
		for i := range v.Len() {
			clearPositions(v.Index(i))
		}
	case kind == reflect.Struct && v.Type() == reflect.TypeFor[Pos]():
		v.SetZero()
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			clearPositions(field)
		}
	}
}

func checkRoundTrip(t *testing.T, s Statement) {
	t.Helper()
	text := Format(s)
	again, err := Parse(text)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	clearPositions(reflect.ValueOf([]Statement{s, again}))
	if !reflect.DeepEqual(s, again) {
		t.Fatalf("%.200s parses to another tree", text)
	}
}

func TestStatements(t *testing.T) {
	for _, c := range statements {
		s, err := Parse(c[0])
		if err != nil {
			t.Errorf("%s: %v", c[0], err)
			continue
		}
		if c[1] == "" {
			c[1] = c[0]
		}
		if got := Format(s); got != c[1] {
			t.Errorf("got  %s\nwant %s", got, c[1])
		}
		checkRoundTrip(t, s)
	}
}

var mistakes = [][2]string{
	{"SELEC a FROM s", "line 1, column 1: expected a statement such as SELECT, CREATE, INSERT or SHOW but found SELEC; did you mean SELECT?"},
	{"SELECT a FORM s", "did you mean FROM"},
	{"SELECT a FROM s WERE a > 1", "did you mean WHERE in place of WERE?"},
	{"SELECT a FROM s EMIT CHANGE", "did you mean CHANGES?"},
	{"SELECT a,\n  'é', FROM s", "line 2, column 8: expected an expression but found FROM; remove the comma"},
	{"SHOW STREAMS\nSHOW TABLES", "line 2, column 1: expected the end of the statement but found SHOW; is a semicolon missing"},
	{"SELECT a FROM s GROUP BY ()", "the list of keys is empty"},
	{"SELECT a FROM s GROUP BY a WHERE b", "the order of clauses is"},
	{"CREATE STREAM s (end INT)", "to use it as a name, write `END`"},
	{`CREATE STREAM s WITH (format="json")`, "a string is written in single quotes"},
	{"CREATE STREAM s WITH (a=1, A=2)", "A is set twice"},
	{"CREATE STREAM s (a DECIMAL(2, 3))", "the scale must be a whole number from 0 to 2"},
	{"CREATE STREAM s FROM CONNECTOR c TABLE 's.t'", "only a table can be captured"},
	{"CREATE TABLE t FROM CONNECTOR c TABLE s.t", "schema and name in single quotes"},
	{"CREATE STREAM s (a INT) AS SELECT a FROM t", "remove the list of columns"},
	{"SELECT a FROM my-topic", "back quotes"},
	{"SELECT s.a.b FROM s", "column->field"},
	{"SELECT 'a FROM s", "column 8: the quote ' is never closed"},
	{"SELECT a /* FROM s", "the comment is never closed"},
	{"SELECT a == 1 FROM s", "write ="},
	{"SELECT a::varchar(3) FROM s", "write SUBSTRING(value::text, 1, length)"},
	{"SELECT a->>b FROM s", "column 9: ->> takes a name in single quotes"},
	{"SELECT a->>-1 FROM s", "a position from 0"},
	{"SELECT a->'b' FROM s", "the last step must be ->>"},
	{"SELECT a->>'b'::int FROM s", "write (value->>'name')::type"},
	{"SELECT t + INTERVAL 1 HOUR FROM s", "write it like INTERVAL '1 hour'"},
	{"SELECT t + INTERVAL '1.5 hours' FROM s", "whole numbers with units"},
	{"SELECT t + INTERVAL '1' FROM s", "whole numbers with units"},
	{"SELECT t + INTERVAL '90 minutes' hour FROM s", "whole numbers with units"},
	{"SELECT t + INTERVAL '999999999 weeks' FROM s", "longer than 10000 years"},
	{"WITH a AS (SELECT x FROM s), a AS (SELECT x FROM s) SELECT x FROM a", "two queries named A"},
	{"WITH a (y) AS (SELECT x FROM s) SELECT y FROM a", "name them with AS"},
	{"SELECT a FROM s JOIN t", "expected ON or USING"},
	{"SELECT ${x} FROM s", "the variable x is not defined; set it with DEFINE x = 'value'"},
	{"SELECT 99999999999999999999 FROM s", "too large for a BIGINT"},
	{"SELECT a FROM s WHERE a IN (SELECT b FROM t)", "only in FROM"},
	{"SELECT a FROM s WINDOW SESSION (999999 DAYS)", "the duration is too long"},
	{"SELECT '\xff' FROM s", "UTF-8"},
}

func TestMistakes(t *testing.T) {
	for _, c := range mistakes {
		if _, err := Parse(c[0]); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%s: got %v, want %s", c[0], err, c[1])
		}
	}
}

func TestLimits(t *testing.T) {
	const many = maxTokens / 4
	for _, c := range [][2]string{
		{strings.Repeat("(", many), "levels deep"},
		{strings.Repeat("NOT ", many), "levels deep"},
		{strings.Repeat("f(x => ", many), "levels deep"},
		{"a" + strings.Repeat("+a", many), "levels deep"},
		{"a" + strings.Repeat("->a", many), "levels deep"},
		{strings.Repeat("(", 100) + "a" + strings.Repeat(strings.Repeat("+a", 100)+")", 100), "levels deep"},
		{"CAST(a AS " + strings.Repeat("ARRAY<", many), "levels deep"},
		{"* FROM " + strings.Repeat("(SELECT * FROM ", many/2), "sources"},
		{"* FROM (" + strings.Repeat("WITH a AS (", many/2), "sources"},
		{"* FROM " + strings.Repeat("(WITH a AS (SELECT * FROM a JOIN a USING (k)) SELECT * FROM ", 8), "sources"},
		{"* FROM (WITH a AS (SELECT '" + strings.Repeat("a", MaxStatementBytes/2) + "' FROM s) SELECT * FROM a JOIN a USING (k))", "written out"},
		{strings.Repeat("a", maxNameBytes+1), "the name is longer"},
		{"a" + strings.Repeat(" OR a", maxTokens/2), "words, literals and symbols"},
		{strings.Repeat(" ", MaxStatementBytes), "the statement is longer"},
	} {
		if _, err := Parse("SELECT " + c[0] + " FROM s"); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.30s: got %v, want %s", c[0], err, c[1])
		}
	}
	e, err := ParseExpr("a" + strings.Repeat(" AND a", many))
	if err != nil || len(Operands(e)) != many+1 {
		t.Errorf("a chain of AND is not one node: %v", err)
	}
	deepest, err := Parse("SELECT " + strings.Repeat("- ", MaxDepth-1) + "f() FROM s")
	if err != nil {
		t.Fatal(err)
	}
	checkRoundTrip(t, deepest)
}

func TestSplit(t *testing.T) {
	got := Split("-- a;\nSELECT ';' /* ; */ FROM `;`;;\n  FLUSH; SHOW 'a;")
	want := []Piece{{Pos{2, 1}, "SELECT ';' /* ; */ FROM `;`;", true}, {Pos{3, 3}, "FLUSH;", true}, {Pos{3, 10}, "SHOW 'a;", false}}
	if !slices.Equal(got, want) {
		t.Fatalf("got %v", got)
	}
	if _, err := got[2].Parse(nil); err == nil || !strings.HasPrefix(err.Error(), "line 3, column 15:") {
		t.Errorf("the error is not at its position in the script: %v", err)
	}
	for text, want := range map[string]bool{"": true, "FLUSH; -- a": true, "FLUSH": false, "FLUSH -- ;": false, "FLUSH; /* ;": false} {
		if Complete(text) != want {
			t.Errorf("Complete(%q) is not %v", text, want)
		}
	}
}

func TestSubstitute(t *testing.T) {
	variables := map[string]string{"n": "-1", "Name": "s", "text": "it's; ${n}", "big": strings.Repeat("a", MaxStatementBytes/2)}
	for text, want := range map[string]string{
		"${n} ${NAME} x_${name}":      "-1 s x_s",
		"'${text}' '${none}' -- ${n}": "'it''s; ${n}' '${none}' -- ${n}",
		"'--' ${n} '${'":              "'--' -1 '${'",
		"1-${n}":                      "1- -1",
		"a ${text}":                   "line 1, column 3: the variable text must hold one name or literal",
		"'${big}${big}${big}'":        "line 1, column 1: the statement is longer",
	} {
		got, err := Substitute(text, variables)
		if err != nil && !strings.HasPrefix(err.Error(), want) || err == nil && got != want {
			t.Errorf("%s: got %.80q and %v, want %q", text, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, c := range slices.Concat(statements, mistakes) {
		f.Add(c[0])
	}
	f.Fuzz(func(t *testing.T, script string) {
		for _, piece := range Split(script) {
			s, err := piece.Parse(map[string]string{"x": "1"})
			if err == nil {
				checkRoundTrip(t, s)
			} else if e, ok := errors.AsType[*Error](err); !ok || e.Line == 0 {
				t.Fatalf("an error without a position: %v", err)
			}
		}
	})
}

// A statement with one word missing or doubled is refused, or survives printing.
func TestDamagedStatements(t *testing.T) {
	for _, c := range statements {
		words := strings.Fields(c[0])
		for i := range words {
			for _, damaged := range [][]string{words[:i], slices.Concat(words[:i], words[i+1:]), slices.Concat(words[:i+1], words[i:])} {
				if s, err := Parse(strings.Join(damaged, " ")); err == nil {
					checkRoundTrip(t, s)
				}
			}
		}
	}
}

func TestPositionsAfterVariables(t *testing.T) {
	variables := map[string]string{"long": strings.Repeat("a", 30), "n": "-1", "lines": "a\n'b", "none": ""}
	for text, want := range map[string]Pos{
		"SELECT '${long}', ? FROM s":            {1, 19},
		"SELECT ${n} -${n}, ${long}_x ? FROM s": {1, 30},
		"SELECT '${lines}${none}',\n ${n} ?":    {2, 7},
		"PRINT ${long}.${long} ?":               {1, 23},
		"SELECT a FROM s LIMIT ${long}":         {1, 23},
	} {
		_, err := Split(text)[0].Parse(variables)
		if e, ok := errors.AsType[*Error](err); !ok || e.Pos != want {
			t.Errorf("%q: %v, want an error at %v", text, err, want)
		}
	}
}
