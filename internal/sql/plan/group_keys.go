package plan

import (
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/function"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// In ksqlDB a number in GROUP BY is a constant, and in PostgreSQL it is the position of a selected expression. Here the
// numbers are positions if the query would be invalid with constants. In a query that is valid with constants, the other
// keys already determine each selected expression, so both readings give the same groups.

// groupKeys returns the expressions of GROUP BY, with selected expressions in place of their aliases and positions.
func (b *builder) groupKeys() ([]syntax.Expr, error) {
	keys := slices.Clone(b.q.GroupBy)
	positions, err := b.replaceAliases(keys)
	if err == nil && !positions {
		positions, err = b.needsPositions()
	}
	if err != nil || !positions {
		return keys, err
	}
	for i, e := range b.q.GroupBy {
		selected, isNumber := b.selectedAt(e)
		if isNumber && selected == nil {
			return nil, syntax.Errorf(e, "GROUP BY %s is not the position of a selected expression before any *: write the expression", syntax.Format(e))
		}
		if isNumber {
			keys[i] = selected
		}
	}
	return keys, nil
}

// replaceAliases replaces the keys that are aliases, and reports whether there were any. A column takes precedence over an alias.
func (b *builder) replaceAliases(keys []syntax.Expr) (found bool, _ error) {
	for i, e := range keys {
		ref, _ := e.(*syntax.Column)
		if ref == nil || ref.Source != "" || b.scope.has(ref.Name) {
			continue
		}
		for _, it := range b.q.Items {
			if it.Alias.Text != ref.Name {
				continue
			}
			if keys[i] != e {
				return false, syntax.Errorf(e, "two columns are named %s: rename one with AS", syntax.Format(e))
			}
			keys[i], found = it.Expr, true
		}
	}
	return found, nil
}

// selectedAt returns the selected expression whose position a key is, or nil.
func (b *builder) selectedAt(key syntax.Expr) (_ syntax.Expr, isNumber bool) {
	l, _ := key.(*syntax.Literal)
	if l == nil || l.Kind != types.Int {
		return nil, false
	}
	n, _ := strconv.Atoi(l.Text) // the parser has checked it
	if n < 1 || n > len(b.q.Items) || slices.ContainsFunc(b.q.Items[:n], func(it syntax.Item) bool { return it.Star }) {
		return nil, true
	}
	return b.q.Items[n-1].Expr, true
}

// needsPositions reports whether a number in GROUP BY is the position of an expression that the other keys do not determine.
func (b *builder) needsPositions() (bool, error) {
	groups, err := b.keyForms("GROUP BY", b.q.GroupBy)
	if err != nil {
		return false, err
	}
	for _, key := range b.q.GroupBy {
		selected, _ := b.selectedAt(key)
		if selected == nil || b.followsGrouping(selected) {
			continue
		}
		n, err := b.scope.in("SELECT").check(selected)
		if err != nil {
			return false, err
		}
		ungrouped := false
		n.Walk(func(n *expr.Node) bool {
			isKey := slices.ContainsFunc(groups, func(g form) bool { return g.node.Equal(n) })
			ungrouped = ungrouped || !isKey && n.Op == expr.OpColumn
			return !isKey
		})
		if ungrouped {
			return true, nil
		}
	}
	return false, nil
}

// followsGrouping reports whether an expression can be computed only after the rows have been grouped.
func (b *builder) followsGrouping(e syntax.Expr) (found bool) {
	syntax.Walk(e, func(e syntax.Expr) bool {
		switch e := e.(type) {
		case *syntax.Call:
			found = found || e.Over != nil || kindOf(e) != function.ScalarKind
		case *syntax.Column:
			found = found || b.q.Window != nil && (e.Name == windowStart || e.Name == windowEnd)
		}
		return !found
	})
	return found
}
