package syntax

import (
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Format returns a Statement without its semicolon, an Expr or a *Type as one line of SQL text.
// Parsing the text gives the same tree, apart from positions.
func Format(n Node) string {
	var w printer
	switch n := n.(type) {
	case Statement:
		w.statement(n)
	case Expr:
		w.expr(n, orLevel)
	case *Type:
		w.dataType(n)
	}
	return w.String()
}

type printer struct{ strings.Builder }

func (w *printer) write(texts ...string) {
	for _, text := range texts {
		_, _ = w.WriteString(text) // a strings.Builder never fails
	}
}

// when returns text if the condition holds, and otherwise "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// writeList writes items with commas between them, and open and end around them.
func writeList[T any](w *printer, open string, items []T, end string, item func(i int, x T)) {
	w.write(open)
	for i, x := range items {
		w.write(when(i > 0, ", "))
		item(i, x)
	}
	w.write(end)
}

// nameUnlike is FormatName for a place where the listed words would be read as keywords.
func nameUnlike(words, name string) string {
	if listed(words, name) {
		return types.QuoteName(name)
	}
	return FormatName(name)
}

func levelOf(e Expr) precedence {
	switch e := e.(type) {
	case *Logical:
		return operatorLevel(e.Op)
	case *Binary:
		return operatorLevel(e.Op)
	case *IsNull, *IsBoolean, *Between, *In, *Like:
		return compareLevel
	case *Unary:
		if e.Op == "NOT" {
			return notLevel
		}
		return signLevel
	}
	return postfixLevel
}

func (w *printer) exprs(open string, all []Expr, end string, level precedence) {
	writeList(w, open, all, end, func(_ int, e Expr) { w.expr(e, level) })
}

// expr writes e, in parentheses if it binds less tightly than level.
func (w *printer) expr(e Expr, level precedence) {
	own := levelOf(e)
	w.write(when(own < level, "("))
	if own == postfixLevel {
		w.operand(e)
	} else {
		w.operation(e, own)
	}
	w.write(when(own < level, ")"))
}

func (w *printer) operation(e Expr, level precedence) {
	switch e := e.(type) {
	case *Logical:
		for i, operand := range e.Operands {
			w.write(when(i > 0, " "+e.Op+" "))
			w.expr(operand, level+1)
		}
	case *Binary:
		w.expr(e.Left, level)
		w.write(" ", e.Op, " ")
		w.expr(e.Right, level+1)
	case *Unary:
		w.write(e.Op, when(e.Op == "NOT", " "))
		if _, column := e.X.(*Column); !column && e.Op != "NOT" {
			level = postfixLevel + 1 // without parentheses, the sign could join a number or start a comment
		}
		w.expr(e.X, level)
	case *IsNull:
		w.expr(e.X, level)
		w.write(" IS ", when(e.Not, "NOT "), "NULL")
	case *IsBoolean:
		w.expr(e.X, level)
		w.write(" IS ", when(e.Not, "NOT "), when(e.Value, "TRUE"), when(!e.Value, "FALSE"))
	case *Between:
		w.expr(e.X, level)
		w.write(when(e.Not, " NOT"), " BETWEEN ")
		w.expr(e.Low, concatLevel)
		w.write(" AND ")
		w.expr(e.High, concatLevel)
	case *In:
		w.expr(e.X, level)
		w.exprs(when(e.Not, " NOT")+" IN (", e.List, ")", orLevel)
	case *Like:
		w.expr(e.X, level)
		w.write(when(e.Not, " NOT"), " ", when(e.IgnoreCase, "I"), "LIKE ")
		w.expr(e.Pattern, concatLevel)
		w.write(when(e.Escape != "", " ESCAPE "+QuoteString(e.Escape)))
	}
}

func (w *printer) operand(e Expr) {
	switch e := e.(type) {
	case *Literal:
		if e.Kind == types.String {
			w.write(QuoteString(e.Text))
		} else {
			w.write(e.Text)
		}
	case *Column:
		if e.DoubleQuoted {
			w.write(`"`, strings.ReplaceAll(e.Name, `"`, `""`), `"`)
		} else {
			w.write(when(e.Source != "", FormatName(e.Source)+"."), nameUnlike("ARRAY", e.Name))
		}
	case *Case:
		w.write("CASE")
		w.clause(" ", e.Operand)
		for _, branch := range e.Whens {
			w.clause(" WHEN ", branch.If)
			w.clause(" THEN ", branch.Then)
		}
		w.clause(" ELSE ", e.Else)
		w.write(" END")
	case *Cast:
		w.clause("CAST(", e.X)
		w.write(" AS ", Format(e.Type), ")")
	case *Call:
		w.call(e)
	case *Filtered:
		w.call(e.Call)
		w.clause(" FILTER (WHERE ", e.Where)
		w.write(")")
	case *Interval:
		w.write("INTERVAL ", QuoteString(e.Text))
	case *JSONText:
		w.expr(e.X, postfixLevel)
		for i, step := range e.Path {
			w.clause("->"+when(i == len(e.Path)-1, ">"), step)
		}
	case *Lambda:
		writeList(w, "(", e.Params, ")", func(_ int, name string) { w.write(FormatName(name)) })
		w.clause(" => ", e.Body)
	case *Subscript:
		w.expr(e.X, postfixLevel)
		w.clause("[", e.Index)
		w.write("]")
	case *Field:
		w.expr(e.X, postfixLevel)
		w.write("->", FormatName(e.Name))
	case *Array:
		w.exprs("ARRAY[", e.Elements, "]", orLevel)
	case *Map:
		writeList(w, "MAP(", e.Keys, ")", func(i int, key Expr) {
			w.expr(key, orLevel)
			w.clause(" := ", e.Values[i])
		})
	case *Struct:
		writeList(w, "STRUCT(", e.Names, ")", func(i int, name Name) { w.clause(FormatName(name.Text)+" := ", e.Values[i]) })
	}
}

// clause writes a prefix and an expression, unless the expression is nil.
func (w *printer) clause(prefix string, e Expr) {
	if e != nil {
		w.write(prefix)
		w.expr(e, orLevel)
	}
}

func (w *printer) call(e *Call) {
	w.exprs(nameUnlike("MAP STRUCT", e.Name)+"("+when(e.Star, "*")+when(e.Distinct, "DISTINCT "), e.Args, ")", orLevel)
	if e.Over == nil {
		return
	}
	partitioned := len(e.Over.PartitionBy) > 0
	w.exprs(" OVER ("+when(partitioned, "PARTITION BY "), e.Over.PartitionBy, "", orLevel)
	w.orderBy(when(partitioned, " "), e.Over.OrderBy)
	w.write(")")
}

func (w *printer) orderBy(prefix string, all []Order) {
	writeList(w, when(len(all) > 0, prefix+"ORDER BY "), all, "", func(_ int, o Order) {
		w.expr(o.Expr, orLevel)
		w.write(when(o.Descending, " DESC"), when(o.NullsFirst, " NULLS FIRST"), when(o.Descending && o.NullsLast, " NULLS LAST"))
	})
}

func (w *printer) dataType(t *Type) {
	switch {
	case t.Name != "":
		w.write(nameUnlike(otherWords, t.Name))
	case t.Kind == types.Decimal:
		w.write(fmt.Sprintf("DECIMAL(%d, %d)", t.Precision, t.Scale))
	case t.Kind == types.Array:
		w.write("ARRAY<", Format(t.Elem), ">")
	case t.Kind == types.Map:
		w.write("MAP<", Format(t.Key), ", ", Format(t.Elem), ">")
	case t.Kind == types.Struct:
		writeList(w, "STRUCT<", t.Fields, ">", func(_ int, f TypeField) { w.write(FormatName(f.Name.Text), " ", Format(f.Type)) })
	default:
		w.write(t.Kind.String())
	}
}
