package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// item is an entry of the SELECT list, after stars have been expanded.
type item struct {
	syntax.Pos
	form
	name             string
	aliased, starred bool
}

// output is a selected column.
type output struct {
	syntax.Pos
	name string
	id   int
	// key is the position among the flow's keys of the key that the column selects, or -1.
	key              int
	aliased, starred bool
}

func (s *selection) outputIDs() (ids []int) {
	for _, o := range s.outputs {
		ids = append(ids, o.id)
	}
	return ids
}

// find returns the selected column that an expression names, or whose position it is.
func (s *selection) find(e syntax.Expr) (id int, found bool) {
	i := -1
	switch e := e.(type) {
	case *syntax.Column:
		i = slices.IndexFunc(s.outputs, func(o output) bool { return e.Source == "" && o.name == e.Name })
	case *syntax.Literal:
		if n, err := strconv.Atoi(e.Text); err == nil && e.Kind == types.Int && n <= len(s.outputs) {
			i = n - 1
		}
	}
	if i < 0 {
		return 0, false
	}
	return s.outputs[i].id, true
}

// checkNames refuses two columns with one name.
func (s *selection) checkNames() error {
	seen := map[string]bool{}
	for _, o := range s.outputs {
		if seen[o.name] {
			return syntax.Errorf(o, "two columns are named %s: rename one with AS", syntax.FormatName(o.name))
		}
		seen[o.name] = true
	}
	return nil
}

// items checks the SELECT list and names its columns.
func (b *builder) items() (items []item, _ error) {
	s, names := b.above("SELECT", true), b.scope.namer()
	for _, written := range b.q.Items {
		it := item{Pos: written.Pos, form: form{written: written.Expr}, name: written.Alias.Text, aliased: written.Alias.Text != ""}
		var err error
		if written.Expr != nil {
			if it.node, err = s.check(written.Expr); err != nil {
				return nil, err
			}
		}
		switch {
		case written.Star && written.Expr == nil:
			if items, err = b.star(items, written, names); err != nil {
				return nil, err
			}
		case written.Star && it.node.Type.Kind != types.Struct:
			return nil, syntax.Errorf(written, "->* selects the fields of a STRUCT, but this is %s", it.node.Type)
		case written.Star:
			for i, f := range it.node.Type.Fields {
				field := form{node: expr.FieldOf(it.node, i), written: &syntax.Field{Pos: it.Pos, X: written.Expr, Name: f.Name}}
				items = append(items, item{Pos: it.Pos, form: field, name: f.Name})
			}
		case it.aliased && isPseudo(it.name) && (b.p.mode == Persistent || names.name(written.Expr) != it.name):
			return nil, syntax.Errorf(written.Alias, "%s is the name of a pseudo-column: choose another alias", it.name)
		case it.aliased:
			items = append(items, it)
		default:
			it.name = names.name(written.Expr)
			items = append(items, it)
		}
		if len(items) > maxColumns {
			return nil, syntax.Errorf(written, "a query can select at most %d columns", maxColumns)
		}
	}
	return items, nil
}

// star appends the columns of * or source.*. In a join their names start with their source's alias.
func (b *builder) star(items []item, star syntax.Item, names *namer) ([]item, error) {
	inputs, joined := b.scope.inputs, len(b.scope.inputs) > 1
	if star.Source != "" {
		in, err := b.scope.input(star, star.Source)
		if err != nil {
			return nil, err
		}
		inputs = []*input{in}
	}
	start := len(items)
	add := func(name string, f form) {
		items = append(items, item{Pos: star.Pos, form: f, name: name, starred: true})
	}
	if star.Source == "" && b.partition == nil && joined {
		for _, c := range b.scope.own {
			if !isPseudo(c.name) {
				add(c.name, b.p.columnForm("", c))
			}
		}
	}
	afterOwn := len(items)
	for _, in := range inputs {
		if u := in.undeclared(); u != nil {
			u.AllFields = true
		}
		for _, c := range b.starColumns(in) {
			if joined {
				add(in.prefixed(c.name), b.p.columnForm(in.alias, c))
			} else {
				add(c.name, b.p.columnForm(in.alias, c))
			}
		}
		if star.Source == "" {
			items = append(items[:afterOwn], in.mergeStarred(star.Pos, items[afterOwn:])...)
		}
	}
	if star.Source != "" && joined {
		return items, nil
	}
	// The expressions of PARTITION BY come first, unless the list also has them.
	for _, f := range b.partition {
		same := func(it syntax.Item) bool { return !it.Star && syntax.Format(it.Expr) == syntax.Format(f.written) }
		if i := slices.IndexFunc(items[start:], func(it item) bool { return it.matches(f) }); i >= 0 {
			it := items[start+i]
			items = slices.Insert(slices.Delete(items, start+i, start+i+1), start, it)
			start++
		} else if !slices.ContainsFunc(b.q.Items, same) {
			items = slices.Insert(items, start, item{Pos: star.Pos, form: f, name: names.name(f.written), starred: true})
			start++
		}
	}
	return items, nil
}

// starColumns returns the columns of an input that a star selects, in ksqlDB's order.
func (b *builder) starColumns(in *input) []named {
	if in.source == nil {
		return in.columns
	}
	joined := len(b.scope.inputs) > 1
	keys, values := in.columns[:len(in.keys)], in.columns[len(in.keys):]
	var bounds []named
	if in.bounds != nil && (joined || b.p.mode != Persistent) {
		bounds = []named{{name: windowStart, id: in.bounds[0]}, {name: windowEnd, id: in.bounds[1]}}
	}
	switch {
	case len(b.q.PartitionBy) == 0:
		return slices.Concat(keys, bounds, values)
	case joined:
		return slices.Concat(values, in.pseudo, keys)
	default:
		return slices.Concat(values, keys, bounds)
	}
}

// outputs defines the selected columns in compute, and finds those that select a key.
func (b *builder) outputs(items []item, compute *computeOp) ([]output, error) {
	outputs := make([]output, len(items))
	for i, it := range items {
		outputs[i] = output{Pos: it.Pos, name: it.name, key: -1, aliased: it.aliased, starred: it.starred}
	}
	for k, key := range b.keys {
		for _, f := range key.forms {
			found := false
			for i, it := range items {
				if it.matches(f) || key.id == b.rankColumn() && it.node.Equal(f.node) {
					outputs[i].key, found = k, true
				}
			}
			if found {
				break
			}
		}
	}
	for i, it := range items {
		// After an outer join a column can be NULL although the key is not. Only the key identifies
		// a table's row.
		if k := outputs[i].key; k >= 0 && (it.node.Op != expr.OpColumn || b.aggregate != nil || b.changing() && b.p.mode != History) {
			outputs[i].id = b.keys[k].id
			continue
		}
		n, err := b.grouped(it, it.node)
		if err != nil {
			return nil, err
		}
		if contains(n.Type, types.Null) {
			return nil, syntax.Errorf(it, "the type of this NULL is unknown: write CAST(NULL AS type)")
		}
		outputs[i].id = compute.define(b.p, syntax.Format(it.written), n, false)
	}
	return outputs, nil
}

// rankColumn returns the id of ROW_NUMBER(), or -1.
func (b *builder) rankColumn() int {
	if b.rank == nil {
		return -1
	}
	return b.rank.number
}

// keyText returns the ways to select a key, for a message.
func (p *planner) keyText(k key) string {
	var texts []string
	for _, f := range k.forms {
		if c, _ := f.written.(*syntax.Column); c != nil && c.Source == "" {
			texts = append(texts, c.Name)
		} else {
			texts = append(texts, syntax.Format(f.written))
		}
	}
	if texts == nil {
		return p.columns[k.id].Name + " (in the subquery too)"
	}
	return strings.Join(texts, " or ")
}
