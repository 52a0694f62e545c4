package sql

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// ErrorKind says what a client can do about an error.
type ErrorKind uint8

// The kinds of errors.
const (
	// Invalid means that the statement is wrong, or does not fit the streams, tables and topics.
	Invalid ErrorKind = iota
	// Syntax means that the text does not follow the grammar.
	Syntax
	// NotFound means that the tenant, or an object to describe or control, does not exist.
	NotFound
	// Denied means that the principal lacks a right.
	Denied
	// Overloaded means that a limit of memory or of queries is reached.
	Overloaded
	// Unavailable means that the node or the cluster cannot answer now, or that the context has
	// ended. The statement may have taken effect.
	Unavailable
	// Internal means a bug, which the server has logged.
	Internal
)

// String returns the kind's name in lower case.
func (k ErrorKind) String() string {
	return [...]string{"invalid", "syntax", "not found", "denied", "overloaded", "unavailable", "internal"}[k]
}

// Error is the failure of a statement or a query.
type Error struct {
	Kind ErrorKind
	// Pos is the position in the script. Its Line is 0 if the error has no position.
	syntax.Pos
	// Message does not include the position.
	Message string
	// Statement is the text of the statement that failed, if there is one.
	Statement string

	cause error
}

// Error returns the message, preceded by the position if there is one.
func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// Unwrap returns the cause, such as access.ErrDenied or the context's error, or nil.
func (e *Error) Unwrap() error { return e.cause }
