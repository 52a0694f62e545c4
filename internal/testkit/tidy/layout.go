package tidy

import (
	"go/ast"
	"go/token"
	"strings"
	"unicode/utf8"
)

// layout checks the rules that keep each line simple.
func (in *inspector) layout(f *file) {
	in.initialisers(f)
	in.columns(f)
}

// initialisers checks that no if or switch hides a statement in its header.
func (in *inspector) initialisers(f *file) {
	for n := range ast.Preorder(f.ast) {
		var init ast.Stmt
		switch n := n.(type) {
		case *ast.IfStmt:
			if !isErrorCheck(n) {
				init = n.Init
			}
		case *ast.SwitchStmt:
			init = n.Init
		case *ast.TypeSwitchStmt:
			init = n.Init
		}
		if init != nil && !isDeclaration(init) {
			in.report(f, init.Pos(), "a statement in the header of an if or switch: move it to a line of its own")
		}
	}
}

func isDeclaration(s ast.Stmt) bool {
	assignment, ok := s.(*ast.AssignStmt)
	return ok && assignment.Tok == token.DEFINE
}

// isErrorCheck reports whether s has the form "if err = f(); err != nil" or "if x, err = f(); err != nil".
func isErrorCheck(s *ast.IfStmt) bool {
	assignment, ok := s.Init.(*ast.AssignStmt)
	if !ok || assignment.Tok != token.ASSIGN || len(assignment.Rhs) != 1 {
		return false
	}
	if _, ok := assignment.Rhs[0].(*ast.CallExpr); !ok || !isName(assignment.Lhs[len(assignment.Lhs)-1], "err") {
		return false
	}
	condition, ok := s.Cond.(*ast.BinaryExpr)
	return ok && condition.Op == token.NEQ && isName(condition.X, "err") && isName(condition.Y, "nil")
}

func isName(x ast.Expr, name string) bool {
	ident, ok := x.(*ast.Ident)
	return ok && ident.Name == name
}

// columns checks the width of lines. A string is easier to search for in one piece, and a table is easier
// to compare with one row on each line, so these two may be wider.
func (in *inspector) columns(f *file) {
	positions := f.fset.File(f.ast.FileStart)
	number := 0
	for line := range strings.Lines(f.text) {
		number++
		line = strings.TrimSuffix(line, "\n")
		width := utf8.RuneCountInString(line)
		if width <= maxColumns {
			continue
		}
		start := positions.LineStart(number)
		if !f.isMostlyOneString(start, line) && !f.startsTableRow(number) {
			in.report(f, start, "the line has %d columns; the limit is %d: wrap it", width, maxColumns)
		}
	}
}

// isMostlyOneString reports whether a line, which begins at start, is short without its longest string.
func (f *file) isMostlyOneString(start token.Pos, line string) bool {
	var from, to int // the longest string is line[from:to]
	for n := range ast.Preorder(f.ast) {
		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}
		// A raw string can begin on an earlier line, and end on a later one.
		first, last := max(int(literal.Pos()-start), 0), min(int(literal.End()-start), len(line))
		if last-first > to-from {
			from, to = first, last
		}
	}
	// Indentation and alignment do not count, because wrapping would not remove them.
	rest := strings.Join(strings.Fields(line[:from]+line[to:]), " ")
	return to > from && utf8.RuneCountInString(rest) <= maxColumnsBesideString
}

// startsTableRow reports whether a row of a table starts on a line, and shares the line with no other row.
func (f *file) startsTableRow(line int) bool {
	for n := range ast.Preorder(f.ast) {
		table, ok := n.(*ast.CompositeLit)
		if !ok || len(table.Elts) < 2 {
			continue
		}
		for i, element := range table.Elts {
			previous, next := table.Lbrace, table.Rbrace
			if i > 0 {
				previous = table.Elts[i-1].End()
			}
			if i+1 < len(table.Elts) {
				next = table.Elts[i+1].Pos()
			}
			if f.line(element.Pos()) == line && f.line(previous) < line && line < f.line(next) && isRow(table, element) {
				return true
			}
		}
	}
	return false
}

// isRow reports whether an element belongs to a slice, array or map, as opposed to a struct.
func isRow(literal *ast.CompositeLit, element ast.Expr) bool {
	switch literal.Type.(type) {
	case *ast.ArrayType, *ast.MapType:
		return true
	}
	// The type is named or omitted, so only the element's form can tell.
	switch element := element.(type) {
	case *ast.CompositeLit:
		return element.Type == nil
	case *ast.KeyValueExpr:
		_, isField := element.Key.(*ast.Ident)
		return !isField
	}
	return false
}
