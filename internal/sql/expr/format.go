package expr

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Format returns the expression as text for people, given the names of the input columns.
// A column without a name is shown as #index, and variables as x1, x2 and so on.
func (n *Node) Format(columns []string) string {
	switch n.Op {
	case OpConstant:
		if n.Name != "" {
			return n.Name
		}
		return FormatValue(n.Type, n.Value())
	case OpColumn:
		if n.Index < len(columns) && columns[n.Index] != "" {
			return syntax.FormatName(columns[n.Index])
		}
		return "#" + strconv.Itoa(n.Index)
	case OpVariable:
		return variableName(n.Index)
	default:
		args := make([]string, len(n.Args))
		for i, arg := range n.Args {
			args[i] = arg.Format(columns)
			if arg.isOperator() && (n.isOperator() || i == 0 && (n.Op == OpField || n.Op == OpSubscript)) {
				args[i] = "(" + args[i] + ")"
			}
		}
		return n.formatOperation(args)
	}
}

func variableName(index int) string { return "x" + strconv.Itoa(index+1) }

func (n *Node) isOperator() bool {
	if n.Op == OpCall {
		return strings.ContainsAny(n.Name, "+-*/%|=<> ") || n.Name == "LIKE" && len(n.Args) == 2
	}
	return n.Op == OpAnd || n.Op == OpOr || n.Op == OpNot || n.Op == OpIsNull || n.Op == OpIn || n.Op == OpLet
}

func (n *Node) formatOperation(args []string) string {
	word := strings.ToUpper(string(n.Op))
	switch n.Op {
	case OpCall:
		word = n.Name
		if n.isOperator() && len(args) == 1 {
			return word + args[0]
		} else if n.isOperator() {
			return strings.Join(args, " "+word+" ")
		}
	case OpAnd, OpOr:
		return strings.Join(args, " "+word+" ")
	case OpCast:
		return "CAST(" + args[0] + " AS " + n.Type.String() + ")"
	case OpNot:
		return "NOT " + args[0]
	case OpIsNull:
		return args[0] + " IS NULL"
	case OpIn:
		return args[0] + " IN (" + strings.Join(args[1:], ", ") + ")"
	case OpCase:
		last := len(args) - 1
		return "CASE WHEN " + joinPairs(args[:last], " THEN ", " WHEN ") + " ELSE " + args[last] + " END"
	case OpField:
		return args[0] + "->" + syntax.FormatName(n.Args[0].Type.Fields[n.Index].Name)
	case OpSubscript:
		return args[0] + "[" + args[1] + "]"
	case OpBuild:
		return formatConstructor(n.Type, args)
	case OpLet:
		return args[1] + " WITH " + variableName(n.Index) + " = " + args[0]
	case OpTransform, OpFilter, OpReduce:
		n.addParameters(args)
	default:
	}
	return word + "(" + strings.Join(args, ", ") + ")"
}

// addParameters turns the bodies among args into lambdas.
func (n *Node) addParameters(args []string) {
	firstBody, params := 1, []string{variableName(n.Index)}
	if n.Op == OpReduce {
		firstBody, params = 2, append(params, variableName(n.Index+1))
	}
	if n.Args[0].Type.Kind == types.Map {
		params = append(params, variableName(n.Index+len(params)))
	}
	for i := firstBody; i < len(args); i++ {
		args[i] = "(" + strings.Join(params, ", ") + ") => " + args[i]
	}
}

func joinPairs(parts []string, within, between string) string {
	var pairs []string
	for i := 0; i+1 < len(parts); i += 2 {
		pairs = append(pairs, parts[i]+within+parts[i+1])
	}
	return strings.Join(pairs, between)
}

func formatConstructor(t *types.Type, parts []string) string {
	if t.Kind == types.Array {
		return "ARRAY[" + strings.Join(parts, ", ") + "]"
	}
	if t.Kind == types.Map {
		return "MAP(" + joinPairs(parts, " := ", ", ") + ")"
	}
	for i := range parts {
		parts[i] = syntax.FormatName(t.Fields[i].Name) + " := " + parts[i]
	}
	return "STRUCT(" + strings.Join(parts, ", ") + ")"
}

// FormatValue returns a value of type t in the style of an SQL literal.
func FormatValue(t *types.Type, v types.Value) string {
	if v.Null {
		return "NULL"
	}
	switch t.Kind {
	case types.Boolean:
		return strings.ToUpper(strconv.FormatBool(v.Int != 0))
	case types.Decimal:
		return string(types.AppendDecimal(nil, t, v))
	case types.Double:
		return string(types.AppendDouble(nil, v.Double()))
	case types.String:
		return syntax.QuoteString(string(v.Bytes))
	case types.Bytes:
		return fmt.Sprintf("TO_BYTES('%X', 'hex')", v.Bytes)
	case types.Date:
		return time.Unix(0, 0).UTC().AddDate(0, 0, int(v.Int)).Format("DATE '2006-01-02'")
	case types.Time:
		return time.UnixMilli(v.Int).UTC().Format("TIME '15:04:05.999'")
	case types.Timestamp:
		return time.UnixMilli(v.Int).UTC().Format("TIMESTAMP '2006-01-02T15:04:05.999'")
	case types.Array, types.Map, types.Struct:
		var parts []string
		for part := range v.Elements() {
			parts = append(parts, FormatValue(partType(t, len(parts)), part))
		}
		return formatConstructor(t, parts)
	default:
		return strconv.FormatInt(v.Int, 10)
	}
}

// partType returns the type of the value at position i in the encoding of a nested value.
func partType(t *types.Type, i int) *types.Type {
	switch {
	case t.Kind == types.Struct:
		return t.Fields[i].Type
	case t.Kind == types.Map && i%2 == 0:
		return t.Key
	}
	return t.Elem
}
