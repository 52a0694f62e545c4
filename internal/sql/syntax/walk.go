package syntax

import "slices"

// Operands returns the expressions directly inside e, in the order in which they were written.
// The caller must not change the result.
func Operands(e Expr) []Expr {
	switch e := e.(type) {
	case *Unary:
		return []Expr{e.X}
	case *Binary:
		return []Expr{e.Left, e.Right}
	case *Logical:
		return e.Operands
	case *IsNull:
		return []Expr{e.X}
	case *IsBoolean:
		return []Expr{e.X}
	case *JSONText:
		return []Expr{e.X}
	case *Filtered:
		return []Expr{e.Call, e.Where}
	case *Between:
		return []Expr{e.X, e.Low, e.High}
	case *In:
		return append([]Expr{e.X}, e.List...)
	case *Like:
		return []Expr{e.X, e.Pattern}
	case *Case:
		all := []Expr{e.Operand}
		for _, w := range e.Whens {
			all = append(all, w.If, w.Then)
		}
		return slices.DeleteFunc(append(all, e.Else), func(x Expr) bool { return x == nil })
	case *Cast:
		return []Expr{e.X}
	case *Call:
		if e.Over == nil {
			return e.Args
		}
		all := slices.Concat(e.Args, e.Over.PartitionBy)
		for _, o := range e.Over.OrderBy {
			all = append(all, o.Expr)
		}
		return all
	case *Lambda:
		return []Expr{e.Body}
	case *Subscript:
		return []Expr{e.X, e.Index}
	case *Field:
		return []Expr{e.X}
	case *Array:
		return e.Elements
	case *Map:
		var all []Expr
		for i, key := range e.Keys {
			all = append(all, key, e.Values[i])
		}
		return all
	case *Struct:
		return e.Values
	default:
		return nil
	}
}

// Walk calls visit for e and, if that returns true, walks the operands of e. A nil e is skipped.
func Walk(e Expr, visit func(Expr) bool) {
	if e != nil && visit(e) {
		for _, operand := range Operands(e) {
			Walk(operand, visit)
		}
	}
}
