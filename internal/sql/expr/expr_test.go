package expr

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
	"github.com/polylog-mq/polylog/internal/testkit/script"
)

// table is a scope, and the rows that expressions are evaluated for.
type table struct {
	emptyScope
	names   []string
	columns []*types.Vector
	rows    []int
}

// newTable reads lines such as "A INT = 1 | NULL | 3". Without lines there is one row.
func newTable(t testing.TB, lines ...string) *table {
	t.Helper()
	s := &table{rows: []int{0}}
	for _, line := range lines {
		declaration, values, _ := strings.Cut(line, " = ")
		name, typeText, _ := strings.Cut(declaration, " ")
		typ := must(must(syntax.ParseType(typeText)).Resolve(s.Type))
		v := &types.Vector{}
		v.Reset(typ, 0)
		s.rows = nil
		for row, text := range strings.Split(values, " | ") {
			n, err := CheckAs(must(syntax.ParseExpr(text)), nil, typ)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			v.Append(must(Evaluate(newContext(), n)))
			s.rows = append(s.rows, row)
		}
		s.names, s.columns = append(s.names, name), append(s.columns, v)
	}
	return s
}

func newContext() *function.Context {
	return &function.Context{Arena: &types.Arena{}, Random: rand.NewPCG(1, 2)}
}

func (s *table) Column(ref *syntax.Column) (*Node, error) {
	i := slices.Index(s.names, ref.Name)
	if i < 0 {
		return nil, syntax.Errorf(ref, "no column %s", ref.Name)
	}
	return Column(i, s.columns[i].Type), nil
}

func (s *table) check(text string) (*Node, error) {
	e, err := syntax.ParseExpr(text)
	if err != nil {
		return nil, err
	}
	return Check(e, s)
}

// results returns the value of each of the rows, followed by its failure.
func (s *table) results(p *Program, rows []int) (all []string) {
	c, failures := newContext(), map[int]string{}
	c.Fail = func(row int, err error) { failures[row] += " (" + err.Error() + ")" }
	v := p.Eval(c, s.columns, rows)
	for _, row := range rows {
		all = append(all, FormatValue(v.Type, v.At(row))+failures[row])
	}
	return all
}

// eval runs an expression as a stored plan does, for all rows at once and for one at a time.
func (s *table) eval(t *testing.T, n *Node) string {
	t.Helper()
	var stored *Node
	if err := json.Unmarshal(must(json.Marshal(n)), &stored); err != nil || !stored.Equal(n) {
		t.Fatalf("%s does not survive JSON: %v", n.Format(s.names), err)
	}
	p := must(Compile(stored))
	together := s.results(p, s.rows)
	for _, row := range s.rows {
		if alone := s.results(p, []int{row}); len(s.rows) > 1 && alone[0] != together[row] {
			t.Errorf("%s, row %d: %s alone, but %s in a batch", n.Format(s.names), row, alone[0], together[row])
		}
	}
	return n.Type.String() + ": " + strings.Join(together, " | ")
}

// TestScripts runs testdata/*.txt. Any function can be tested there. The commands are:
//
//	columns             declares the input, a column per line: A INT = 1 | NULL | 3
//	eval EXPR           prints the type, and the value for each row
//	explain EXPR        prints the checked expression
//	json EXPR           prints the stored form
//	insert TYPE = EXPR  prints the value that INSERT VALUES stores
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T) func(*script.Command) string {
		s := newTable(t)
		return func(c *script.Command) string {
			if c.Name == "columns" {
				s = newTable(t, c.Body...)
				return ""
			}
			_, text, _ := strings.Cut(c.Text, " ")
			n, err := s.check(text)
			if typeText, value, _ := strings.Cut(text, " = "); c.Name == "insert" {
				n, err = CheckAs(must(syntax.ParseExpr(value)), nil, must(must(syntax.ParseType(typeText)).Resolve(s.Type)))
			}
			switch {
			case err != nil:
				return err.Error()
			case c.Name == "eval":
				return s.eval(t, n)
			case c.Name == "json":
				return string(must(json.Marshal(n)))
			}
			return n.Format(s.names)
		}
	})
}

// grouped replaces A + 1 with a column, as the planner does for GROUP BY.
type grouped struct{ *table }

func (s grouped) Replace(e syntax.Expr) (*Node, error) {
	if syntax.Format(e) == "A + 1" {
		return Column(7, types.IntType), nil
	}
	return s.table.Replace(e)
}

func TestReplaceSkipsParameters(t *testing.T) {
	s := grouped{newTable(t, "A INT = 1", "L ARRAY<INT> = NULL")}
	n := must(Check(must(syntax.ParseExpr("TRANSFORM(l, a => a + 1)[a + 1]")), s))
	if got := Columns(n); !slices.Equal(got, []int{1, 7}) {
		t.Errorf("columns: %v", got)
	}
	got := n.Remap(func(i int) int { return i + 1 }).Format(nil)
	if want := "TRANSFORM(#2, (x1) => x1 + 1)[CAST(#8 AS BIGINT)]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestLimits(t *testing.T) {
	s := newTable(t, "A INT = 1", "L ARRAY<INT> = ARRAY[1"+strings.Repeat(", 1", 2999)+"]")
	reduce := "a"
	for range 40 {
		reduce = "REDUCE(l, 0, (s, x) => CAST(" + reduce + " AS BIGINT))"
	}
	fields := make([]string, 2000)
	for i := range fields {
		fields[i] = fmt.Sprintf("f%d := a", i)
	}
	for _, c := range [][2]string{
		{"ARRAY[" + strings.Repeat("STRUCT(), ", 30_000) + "STRUCT(" + strings.Join(fields, ", ") + ")]", "more than 10000 parts"},
		{"a = 1" + strings.Repeat(" AND a = 1", 40_000), "more than 10000 parts"},
		{reduce, "more than 10000 parts"},
		{strings.Repeat("ARRAY[", 60) + "a" + strings.Repeat("]", 60), "the type is too large"},
		{"a IN (1" + strings.Repeat(", 2", 50_000) + ")", "BOOLEAN: TRUE"},
		{"a" + strings.Repeat(" + a", syntax.MaxDepth-1), fmt.Sprint("INTEGER: ", syntax.MaxDepth)},
		{"ARRAY_LENGTH(FILTER(l, x => x = a))", "INTEGER: 3000"},
		{"TRANSFORM(l, x => REDUCE(l, 0, (s, y) => REDUCE(l, s, (t, z) => t)))", errTooMuchWork.Error()},
		{"TRANSFORM(l, x => LEN(LPAD('', x * 1000000, 'aaaaaaaaaaaaaaaa')))", errTooMuchMemory.Error()},
		{"REDUCE(l, 'a', (s, x) => s + s)", "8 MiB"},
	} {
		n, err := s.check(c[0])
		got := fmt.Sprint(err)
		if err == nil {
			got = s.eval(t, n)
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%.60s: got %.200s, want %s", c[0], got, c[1])
		}
	}
}

func TestNoAllocation(t *testing.T) {
	s := newTable(t, "A INT = 1 | NULL | 3", "S STRING = 'a' | 'b' | NULL", "L ARRAY<INT> = ARRAY[1, 2] | NULL | ARRAY[3]")
	for _, text := range []string{
		"CASE WHEN a + 1 BETWEEN 1 AND 2 OR s IN ('b', 'c') THEN l[-1] ELSE COALESCE(a, 0) END > 1",
		"STRUCT(m := MAP(s := a, 'z' := 1))->m['a'] IS NULL",
		"REDUCE(TRANSFORM(FILTER(l, x => x >= a), x => x * 2), 0, (t, x) => t + x) > 0",
	} {
		p, c, kept := must(Compile(must(s.check(text)))), newContext(), []int{}
		run := func() {
			c.Arena.Reset()
			kept = p.Filter(c, s.columns, s.rows, kept[:0])
		}
		if allocations := testing.AllocsPerRun(20, run); allocations > 0 || len(kept) != 2 {
			t.Errorf("%s: %v allocations, rows %v", text, allocations, kept)
		}
	}
}

func FuzzExpression(f *testing.F) {
	for _, seed := range []string{
		"CASE a + 1 WHEN 2 THEN s ELSE CAST(d AS STRING) END", "a NOT IN (1, '2e1', d)", "ARRAY[STRUCT(x := a), STRUCT(y := l)][-1]->y",
		"REDUCE(m, 0, (t, k, v) => t + v * l[a])", "TRANSFORM(m, (k, v) => k || s, (k, v) => v / a)", "s LIKE '%a_' OR d BETWEEN a AND 2",
	} {
		f.Add(seed)
	}
	s := newTable(f, "A INT = 0 | NULL", "S STRING = 'a' | NULL", "D DECIMAL(4, 2) = 1.5 | NULL",
		"L ARRAY<INT> = ARRAY[1, NULL] | NULL", "M MAP<STRING, BIGINT> = MAP('a' := 1) | NULL")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := s.check(text)
		if err != nil {
			return
		}
		p, err := Compile(n)
		if err != nil {
			t.Fatalf("%s passes the check, but does not compile: %v", n.Format(s.names), err)
		}
		s.results(p, s.rows)
	})
}
