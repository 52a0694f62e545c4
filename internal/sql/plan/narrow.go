package plan

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/sql/expr"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// narrow returns the records that can satisfy the source's condition.
func (s *sourceOp) narrow() *Range {
	r := &Range{Partition: boundsOf(s.condition, s.id(PartPartition)), Offset: boundsOf(s.condition, s.id(PartOffset))}
	if s.relation.Timestamp == nil {
		r.MinTime = max(0, boundsOf(s.condition, s.id(PartTime)).Min)
	}
	return r
}

// lookup returns the keys and windows that can satisfy the source's condition.
func (s *sourceOp) lookup() *Lookup {
	l := &Lookup{WindowStart: boundsOf(s.condition, s.id(PartWindowStart)), WindowEnd: boundsOf(s.condition, s.id(PartWindowEnd))}
	keys := [][]byte{nil}
	for _, id := range s.keyIDs() {
		values := valuesOf(s.condition, id)
		if len(values) == 0 || len(keys)*len(values) > maxLookupKeys {
			return l
		}
		var longer [][]byte
		for _, prefix := range keys {
			for _, v := range values {
				longer = append(longer, types.AppendValue(slices.Clone(prefix), v))
			}
		}
		keys = longer
	}
	seen := map[string]bool{}
	for _, k := range keys {
		if !seen[string(k)] {
			seen[string(k)], l.Keys = true, append(l.Keys, k)
		}
	}
	return l
}

// valuesOf returns values of which a column has one if the condition holds, or nil if it may have any.
func valuesOf(condition *expr.Node, id int) (values []types.Value) {
	for _, n := range condition.Conjuncts() {
		var candidates []*expr.Node
		switch op, constant := comparison(n, id); {
		case op == "=":
			candidates = []*expr.Node{constant}
		case n.Op == expr.OpIn && isColumn(n.Args[0], id):
			candidates = n.Args[1:]
		case n.Op == expr.OpOr:
			values = valuesOfAny(n.Args, id)
		}
		if !slices.ContainsFunc(candidates, func(c *expr.Node) bool { return c.Op != expr.OpConstant || !equalAsBytes(c.Type) }) {
			for _, c := range candidates {
				values = append(values, c.Value())
			}
		}
		if values != nil {
			break
		}
	}
	return values
}

func valuesOfAny(conditions []*expr.Node, id int) (all []types.Value) {
	for _, n := range conditions {
		values := valuesOf(n, id)
		if values == nil {
			return nil
		}
		all = append(all, values...)
	}
	return all
}

// equalAsBytes reports whether equal values of a type have the same encoding, also if their
// precision differs.
func equalAsBytes(t *types.Type) bool {
	if t.Kind == types.Double || t.Kind == types.Decimal || t.Kind == types.Map || t.Elem != nil && !equalAsBytes(t.Elem) {
		return false
	}
	return !slices.ContainsFunc(t.Fields, func(f types.Field) bool { return !equalAsBytes(f.Type) })
}

// boundsOf returns the range in which an integer column is if the condition holds.
func boundsOf(condition *expr.Node, id int) Bounds {
	b := Bounds{Min: math.MinInt64, Max: math.MaxInt64}
	for _, n := range condition.Conjuncts() {
		op, c := comparison(n, id)
		if values := valuesOf(n, id); values != nil {
			low, high := values[0].Int, values[0].Int
			for _, v := range values {
				low, high = min(low, v.Int), max(high, v.Int)
			}
			b.Min, b.Max = max(b.Min, low), min(b.Max, high)
		}
		if op == "" || !isInteger(c.Type) {
			continue
		}
		switch op {
		case ">=":
			b.Min = max(b.Min, c.Int)
		case ">":
			b.Min = max(b.Min, min(c.Int, math.MaxInt64-1)+1)
		case "<=":
			b.Max = min(b.Max, c.Int)
		case "<":
			b.Max = min(b.Max, max(c.Int, math.MinInt64+1)-1)
		}
	}
	return b
}

// comparison reads n as `column op constant`, in either order. Otherwise op is "".
func comparison(n *expr.Node, id int) (op string, constant *expr.Node) {
	ops := []string{"<", "<=", "=", ">=", ">"}
	i := slices.Index(ops, n.Name)
	if n.Op != expr.OpCall || i < 0 {
		return "", nil
	}
	column, constant := n.Args[0], n.Args[1]
	if column.Op == expr.OpConstant {
		column, constant, i = constant, column, len(ops)-1-i
	}
	sameForm := column.Type.Equal(constant.Type) || isInteger(column.Type) && isInteger(constant.Type)
	if !isColumn(column, id) || constant.Op != expr.OpConstant || !sameForm {
		return "", nil
	}
	return ops[i], constant
}

// isColumn reports whether n is a column, or that column widened from INT to BIGINT.
func isColumn(n *expr.Node, id int) bool {
	if n.Op == expr.OpCast && n.Type.Kind == types.BigInt && n.Args[0].Type.Kind == types.Int {
		n = n.Args[0]
	}
	return n.Op == expr.OpColumn && n.Index == id
}

func isInteger(t *types.Type) bool { return t.Kind == types.Int || t.Kind == types.BigInt }
