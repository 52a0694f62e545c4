package plan

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// mergedColumn is the one column that USING makes of a column of each side. A name without a qualifier refers to it.
type mergedColumn struct {
	name string
	form
}

// merged returns the merged column with a name, or nil if there is none or if a later input has that name too.
func merged(inputs []*input, name string) *mergedColumn {
	for _, in := range slices.Backward(inputs) {
		if i := slices.IndexFunc(in.using, func(m mergedColumn) bool { return m.name == name }); i >= 0 {
			return &in.using[i]
		}
		if _, found := findNamed(name, in.columns); found {
			break
		}
	}
	return nil
}

// using returns the equalities that a join's USING stands for, and gives the right input its merged columns.
func (b *builder) using(j *syntax.Join, right *input) (equalities []syntax.Expr, _ error) {
	if len(j.Using) > maxKeys {
		return nil, syntax.Errorf(j, "USING can have at most %d columns", maxKeys)
	}
	for i, name := range j.Using {
		if slices.ContainsFunc(j.Using[:i], func(n syntax.Name) bool { return n.Text == name.Text }) {
			return nil, syntax.Errorf(name, "USING lists %s twice: remove one", syntax.FormatName(name.Text))
		}
		l, err := b.earlierColumn(name)
		if err != nil {
			return nil, err
		}
		r := &syntax.Column{Pos: name.Pos, Source: right.alias, Name: name.Text}
		if _, err := b.scope.in("USING").Column(r); err != nil {
			return nil, err
		}
		equal := &syntax.Binary{Pos: name.Pos, Op: "=", Left: l, Right: r}
		m := mergedColumn{name: name.Text, form: form{written: l}}
		switch j.Kind {
		case syntax.RightJoin:
			m.written = r
		case syntax.FullJoin:
			m.written = &syntax.Call{Pos: name.Pos, Name: "COALESCE", Args: []syntax.Expr{l, r}}
		default:
		}
		if m.node, err = b.scope.in("USING").check(m.written); err != nil {
			return nil, err
		}
		equalities, right.using = append(equalities, equal), append(right.using, m)
	}
	return equalities, nil
}

// earlierColumn returns the left side of the equality for a column of USING.
func (b *builder) earlierColumn(name syntax.Name) (syntax.Expr, error) {
	s := b.scope.in("USING")
	s.inputs, s.own = s.inputs[:len(s.inputs)-1], nil
	if m := merged(s.inputs, name.Text); m != nil {
		return m.written, nil
	}
	ref := &syntax.Column{Pos: name.Pos, Name: name.Text}
	if _, err := s.Column(ref); err != nil {
		return nil, err
	}
	for _, in := range s.inputs {
		if _, found := findNamed(name.Text, in.columns, in.pseudo); found {
			ref.Source = in.alias
		}
	}
	return ref, nil
}

// mergeStarred takes the columns that * has selected up to this input. It puts the input's merged columns first,
// in place of the columns that they were made of.
func (in *input) mergeStarred(at syntax.Pos, items []item) []item {
	var first []item
	for _, m := range in.using {
		items = slices.DeleteFunc(items, func(it item) bool {
			ref, _ := it.written.(*syntax.Column)
			return ref != nil && ref.Name == m.name
		})
		column := form{node: m.node, written: &syntax.Column{Name: m.name}}
		first = append(first, item{Pos: at, form: column, name: m.name, starred: true})
	}
	return append(first, items...)
}
