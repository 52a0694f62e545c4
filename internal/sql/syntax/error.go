package syntax

import "fmt"

// Pos is a position in SQL text. Lines and columns count from 1, and columns count characters.
// The zero Pos marks a node that was not parsed from text.
type Pos struct {
	Line, Column int
}

// Position returns p. Every node embeds the Pos that an error about the node should name.
func (p Pos) Position() Pos { return p }

// Error is a mistake in a statement.
type Error struct {
	Pos
	// Message says what is wrong and, if that is known, what to write instead.
	Message string
	// Syntax is set if the text does not follow the grammar.
	Syntax bool
	// NotFound is set if the statement names a stream, table or topic that does not exist, or drops such a type.
	NotFound bool
}

// Error returns the message, preceded by the position if there is one.
func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// Errorf returns an *Error at the position of a node, or at a Pos.
func Errorf(at Node, format string, args ...any) error {
	return &Error{Pos: at.Position(), Message: fmt.Sprintf(format, args...)}
}

// NotFoundf is like Errorf, and sets Error.NotFound.
func NotFoundf(at Node, format string, args ...any) error {
	return &Error{Pos: at.Position(), Message: fmt.Sprintf(format, args...), NotFound: true}
}
