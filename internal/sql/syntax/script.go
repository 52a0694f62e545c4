package syntax

import (
	"iter"
	"slices"
	"sort"
	"strings"
)

// Piece is the text of one statement of a script.
type Piece struct {
	// Pos is where Text starts in the script.
	Pos
	// Text runs from the statement's first word through its semicolon.
	Text string
	// Complete is false for a last piece that no semicolon ends.
	Complete bool
}

// Split cuts a script at the semicolons outside quotes and comments. It leaves out empty
// statements, and the comments between statements. It accepts any text.
func Split(script string) []Piece { return slices.Collect(Pieces(script)) }

// Pieces yields what Split returns, one piece at a time.
func Pieces(script string) iter.Seq[Piece] {
	return func(yield func(Piece) bool) {
		l := lexer{text: script, pos: Pos{Line: 1, Column: 1}}
		for {
			l.take(blankLength(script[l.offset:]))
			rest := script[l.offset:]
			if rest == "" {
				return
			}
			n := 0
			for n < len(rest) && rest[n] != ';' {
				enclosed, _ := enclosedLength(rest[n:])
				n += max(enclosed, 1)
			}
			piece := Piece{Pos: l.pos, Complete: n < len(rest)}
			piece.Text = l.take(min(n+1, len(rest)))
			if n > 0 && !yield(piece) {
				return
			}
		}
	}
}

// CountTokens returns an upper bound on the words, literals and symbols that the parser takes from a
// statement, also after variables are substituted. It allocates nothing, and accepts any text.
func CountTokens(text string) (count int) {
	for ; count < maxTokens; count++ {
		text = text[blankLength(text):]
		if text == "" {
			break
		}
		enclosed, _ := enclosedLength(text)
		text = text[max(enclosed, runLength(text, isWordRune), 1):]
	}
	return count
}

// Complete reports whether text ends outside any statement, so that an interactive client need
// not ask for another line.
func Complete(text string) bool {
	pieces := Split(text)
	return len(pieces) == 0 || pieces[len(pieces)-1].Complete
}

// OpenQuote returns the offset of the quote that text leaves open, or -1.
func OpenQuote(text string) int {
	for i := 0; i < len(text); {
		n, closed := enclosedLength(text[i:])
		if !closed && isQuote(text[i]) {
			return i
		}
		i += max(n, 1)
	}
	return -1
}

// Parse substitutes variables, which may be nil, and parses the statement. Positions refer to
// the script. The error is an *Error.
func (p Piece) Parse(variables map[string]string) (Statement, error) {
	text, values, err := substitute(p.Text, p.Pos, variables)
	if err != nil {
		return nil, err
	}
	statement, err := parseWith(lexer{text: text, pos: p.Pos, original: &original{p.Text, values}}, (*parser).terminatedStatement)
	return statement, p.hideMistake(err)
}

// Substitute replaces each ${name} outside comments with the variable's value. Names match
// regardless of case, and those without a variable stay as they are. A value cannot change the
// structure of the statement: inside quotes it is escaped, and elsewhere it must be one name or
// literal. The error is an *Error.
func Substitute(text string, variables map[string]string) (string, error) {
	text, _, err := substitute(text, Pos{Line: 1, Column: 1}, variables)
	return text, err
}

// substitution says that the bytes [start, end) of a statement are the value of the variable at
// [nameStart, nameEnd) of its original text.
type substitution struct{ start, end, nameStart, nameEnd int }

// original is a statement as the user wrote it, before its variables were substituted.
type original struct {
	text   string
	values []substitution // ascending
}

// offset converts an offset of the substituted text. An offset inside a value becomes that of its variable.
func (o *original) offset(substituted int) int {
	i := sort.Search(len(o.values), func(i int) bool { return o.values[i].start > substituted })
	if i == 0 {
		return substituted
	}
	v := o.values[i-1]
	if substituted < v.end {
		return v.nameStart
	}
	return v.nameEnd + substituted - v.end
}

func substitute(text string, start Pos, variables map[string]string) (_ string, values []substitution, _ error) {
	if len(variables) == 0 || !strings.Contains(text, "${") {
		return text, nil, nil
	}
	folded := foldNames(variables)
	var out strings.Builder
	quote, quoteEnd := "", 0
	for i := 0; i < len(text); {
		if i >= quoteEnd {
			n, _ := enclosedLength(text[i:])
			if n > 0 && !isQuote(text[i]) {
				out.WriteString(text[i : i+n])
				i += n
				continue
			}
			quote, quoteEnd = text[i:i+min(n, 1)], i+n
		}
		name := variableAt(text[i:])
		value, defined := variables[name]
		if !defined {
			value, defined = folded[strings.ToUpper(name)]
		}
		switch {
		case name == "" || !defined:
			out.WriteByte(text[i])
			i++
			continue
		case quote != "":
			value = strings.ReplaceAll(value, quote, quote+quote)
		case !singleToken(value):
			return "", nil, Errorf(start.after(text[:i]), "the variable %s must hold one name or literal; for text, write '${%[1]s}'", name)
		case value[0] == '-' && strings.HasSuffix(out.String(), "-"):
			value = " " + value // two hyphens would start a comment
		}
		if out.Len()+len(value) > MaxStatementBytes {
			return "", nil, tooLong(start)
		}
		if len(values) == maxTokens {
			return "", nil, Errorf(start, "the statement uses variables more than %d times; split it into several", maxTokens)
		}
		nameEnd := i + len("${}") + len(name)
		values = append(values, substitution{out.Len(), out.Len() + len(value), i, nameEnd})
		out.WriteString(value)
		i = nameEnd
	}
	return out.String(), values, nil
}

// foldNames returns the variables by their names in upper case. Of names that differ only in
// case, the lowest value wins, so that the result does not depend on the map's order.
func foldNames(variables map[string]string) map[string]string {
	folded := make(map[string]string, len(variables))
	for name, value := range variables {
		name = strings.ToUpper(name)
		if other, clash := folded[name]; !clash || value < other {
			folded[name] = value
		}
	}
	return folded
}

// variableAt returns the name in the ${name} at the start of s, or "".
func variableAt(s string) string {
	if s, ok := strings.CutPrefix(s, "${"); ok {
		if n := runLength(s, isWordRune); strings.HasPrefix(s[n:], "}") {
			return s[:n]
		}
	}
	return ""
}

func singleToken(value string) bool {
	t, err := parse(value, Pos{Line: 1, Column: 1}, func(p *parser) token {
		if p.is("-") && p.peek().kind == numberToken {
			p.advance()
		}
		return p.advance()
	})
	return err == nil && t.kind != endToken && t.kind != symbolToken && strings.TrimPrefix(value, "-") == t.raw
}
