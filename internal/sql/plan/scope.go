package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// named is a column that a query can refer to.
type named struct {
	name string
	id   int
}

// input is what FROM or JOIN names.
type input struct {
	flow
	// alias qualifies the columns. name is that of the relation, and "" for a subquery.
	alias, name string
	// columns are those that * selects.
	columns, pseudo []named
	source          *sourceOp // nil for a subquery
	// using are the columns of USING, if the input is joined so.
	using []mergedColumn
}

func findNamed(name string, lists ...[]named) (id int, found bool) {
	for _, list := range lists {
		if i := slices.IndexFunc(list, func(c named) bool { return c.name == name }); i >= 0 {
			return list[i].id, true
		}
	}
	return 0, false
}

// scope resolves the names in one clause of a query. It implements expr.Scope.
type scope struct {
	p      *planner
	inputs []*input
	// own are columns that the query itself creates, which have no qualifier: a join's ROWKEY, and
	// the bounds of its window.
	own []named
	// items are the query's SELECT list, for messages.
	items []syntax.Item
	// clause names the place of the expression in messages.
	clause string
	// special, if set, handles the calls of table functions, of aggregates and with OVER. It returns
	// nil for those that the clause does not allow.
	special func(call *syntax.Call, kind function.Kind) (*expr.Node, error)
	// aliases are the expressions of the SELECT list, for the clauses that may name them.
	aliases map[string]*expr.Node
}

// in returns the scope for a clause that allows only scalar expressions.
func (s *scope) in(clause string) *scope {
	return &scope{p: s.p, inputs: s.inputs, own: s.own, items: s.items, clause: clause}
}

func (s *scope) check(e syntax.Expr) (*expr.Node, error) { return expr.Check(e, s) }

func (s *scope) checkAll(list []syntax.Expr) ([]*expr.Node, error) {
	nodes := make([]*expr.Node, len(list))
	for i, e := range list {
		var err error
		if nodes[i], err = s.check(e); err != nil {
			return nil, err
		}
	}
	return nodes, nil
}

// condition checks an expression that must be a BOOLEAN.
func (s *scope) condition(e syntax.Expr) (*expr.Node, error) {
	return expr.CheckCondition(e, s, s.clause)
}

// Type implements expr.Scope.
func (s *scope) Type(name string) *types.Type {
	t, result := s.p.catalog.Type(name), &s.p.result
	if t != nil {
		if result.Types == nil {
			result.Types = map[string]string{}
		}
		result.Types[name] = t.String()
	}
	return t
}

// Replace implements expr.Scope.
func (s *scope) Replace(e syntax.Expr) (*expr.Node, error) {
	call, _ := e.(*syntax.Call)
	if call == nil {
		return nil, nil
	}
	kind := kindOf(call)
	if kind == function.ScalarKind && call.Over == nil {
		return nil, s.checkRandomOnce(call)
	}
	if s.special != nil {
		if n, err := s.special(call, kind); n != nil || err != nil {
			return n, err
		}
	}
	switch {
	case call.Over != nil:
		return nil, syntax.Errorf(call, "OVER is only for ROW_NUMBER(), in SELECT and QUALIFY: write QUALIFY ROW_NUMBER() OVER (...) <= n; "+
			"for an aggregate of each partition, GROUP BY in a subquery, and JOIN that; an aggregate of all rows needs a query of its own")
	case kind == function.TableKind:
		return nil, syntax.Errorf(call, "the table function %s cannot be used in %s: select it in a subquery", call.Name, s.clause)
	}
	return nil, syntax.Errorf(call, "the aggregate function %s cannot be used in %s: use it in SELECT or HAVING", call.Name, s.clause)
}

// kindOf returns the kind of the called function. An unknown one counts as scalar.
func kindOf(call *syntax.Call) function.Kind {
	if f := function.Lookup(call.Name); f != nil {
		return f.Kind
	}
	return function.ScalarKind
}

// Column implements expr.Scope.
func (s *scope) Column(ref *syntax.Column) (*expr.Node, error) {
	inputs := s.inputs
	if ref.Source != "" {
		in, err := s.input(ref, ref.Source)
		if err != nil {
			return nil, err
		}
		inputs = []*input{in}
	} else if n := s.aliases[ref.Name]; n != nil {
		return n, nil
	} else if m := merged(inputs, ref.Name); m != nil {
		return m.node, nil
	}
	if id, found := findNamed(ref.Name, s.own); found && (ref.Source == "" || len(s.inputs) == 1) {
		return s.p.ref(id), nil
	}
	var choices, names []string
	var node *expr.Node
	for _, in := range inputs {
		if id, found := findNamed(ref.Name, in.columns, in.pseudo); found {
			node, choices = s.p.ref(id), append(choices, syntax.FormatName(in.alias)+"."+syntax.FormatName(ref.Name))
		}
	}
	if len(choices) > 1 {
		return nil, syntax.Errorf(ref, "the column %s is ambiguous: write %s", syntax.FormatName(ref.Name), strings.Join(choices, " or "))
	}
	if node != nil {
		return node, nil
	}
	for _, in := range inputs {
		for _, c := range slices.Concat(in.columns, in.pseudo) {
			names = append(names, c.name)
		}
	}
	hint := syntax.DidYouMean(ref.Name, names)
	if ref.Name == windowStart || ref.Name == windowEnd {
		hint = "; it exists in a windowed source, and in the result of a WINDOW clause"
	} else if slices.ContainsFunc(s.items, func(it syntax.Item) bool { return ref.Source == "" && it.Alias.Text == ref.Name }) {
		hint = "; that is an alias in SELECT: repeat its expression here"
	} else {
		s.p.assumeField(inputs, ref.Name)
	}
	return nil, syntax.Errorf(ref, "there is no column %s for %s to use%s", syntax.Format(ref), s.clause, hint)
}

// has reports whether a name, without a qualifier, is that of any column.
func (s *scope) has(name string) bool {
	return slices.ContainsFunc(s.inputs, func(in *input) bool {
		_, found := findNamed(name, in.columns, in.pseudo, s.own)
		return found
	})
}

// input returns the input with an alias, or else with a relation's name.
func (s *scope) input(at syntax.Node, name string) (*input, error) {
	var aliases []string
	for _, in := range s.inputs {
		aliases = append(aliases, in.alias)
		if in.alias == name {
			return in, nil
		}
	}
	for _, in := range s.inputs {
		if in.name == name {
			return in, nil
		}
	}
	hint := syntax.DidYouMean(name, aliases)
	if s.has(name) {
		hint = "; for a field of that column write " + syntax.FormatName(name) + "->field"
	}
	return nil, syntax.Errorf(at, "the query reads nothing named %s%s", syntax.FormatName(name), hint)
}

// namer generates the names of columns that have none. They avoid the names of the inputs' columns.
type namer struct {
	scope *scope
	taken map[string]bool
	last  map[string]int // the highest number tried, by stem
}

func (s *scope) namer() *namer {
	n := &namer{scope: s, taken: map[string]bool{}, last: map[string]int{}}
	for _, in := range s.inputs {
		for _, c := range in.columns {
			n.taken[c.name] = true
		}
	}
	return n
}

// name returns the name of a selected expression without an alias.
func (n *namer) name(e syntax.Expr) string {
	switch e := e.(type) {
	case *syntax.Column:
		var having []*input
		for _, in := range n.scope.inputs {
			if _, found := findNamed(e.Name, in.columns, in.pseudo); found {
				having = append(having, in)
			}
		}
		if e.Source != "" && len(having) > 1 {
			if in, err := n.scope.input(e, e.Source); err == nil {
				return in.prefixed(e.Name)
			}
		}
		return e.Name
	case *syntax.Field:
		return n.unused(e.Name, e.Name)
	default:
		return n.unused("KSQL_COL_0", "KSQL_COL")
	}
}

// unused takes the first free name of first, stem_1, stem_2 and so on.
func (n *namer) unused(first, stem string) string {
	name := first
	for n.taken[name] {
		n.last[stem]++
		name = stem + "_" + strconv.Itoa(n.last[stem])
	}
	n.taken[name] = true
	return name
}

// prefixed returns the name of a column in the result of a join.
func (in *input) prefixed(name string) string { return in.alias + "_" + name }
