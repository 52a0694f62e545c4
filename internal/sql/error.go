package sql

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/job"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/sql/exec"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/relation"
)

// ErrorKind says what a client can do about an error.
type ErrorKind uint8

// The kinds of errors.
const (
	// Invalid means that the statement is wrong, or does not fit the streams, tables and topics.
	Invalid ErrorKind = iota
	// Syntax means that the text does not follow the grammar.
	Syntax
	// NotFound means that the tenant, or an object that the statement names, does not exist.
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

// errorf returns an *Error at the position of a node, which may be nil.
func errorf(kind ErrorKind, at syntax.Node, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	e := &Error{Kind: kind, Message: cause.Error(), cause: cause}
	if at != nil {
		e.Pos = at.Position()
	}
	return e
}

// asError converts any error to an *Error about a statement, and keeps nil.
func asError(err error, statement string) error {
	if err == nil {
		return nil
	}
	e := Error{Kind: kindOf(err), Message: err.Error(), cause: err}
	if known, ok := errors.AsType[*Error](err); ok {
		e = *known
	} else if mistake, ok := errors.AsType[*syntax.Error](err); ok {
		e.Pos, e.Message = mistake.Pos, mistake.Message
		if mistake.Syntax {
			e.Kind = Syntax
		} else if mistake.NotFound {
			e.Kind = NotFound
		}
	}
	if errors.Is(err, broker.ErrClosed) { // its text is about a replication group
		e.Message = strings.Replace(e.Message, broker.ErrClosed.Error(), "the server is stopping", 1)
	}
	e.Statement = syntax.HideSecrets(statement)
	return &e
}

// kindOf returns the kind of an error of a lower layer.
func kindOf(err error) ErrorKind {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(access.ErrDenied):
		return Denied
	case is(broker.ErrUnknownTenant):
		return NotFound
	case is(store.ErrMemory, exec.ErrStepTooLarge, job.ErrNoMemory, broker.ErrBusy, broker.ErrMemoryLow, broker.ErrRejected):
		return Overloaded
	case is(context.Canceled, context.DeadlineExceeded, budget.ErrClosed, relation.ErrStale, store.ErrLost,
		broker.ErrUnavailable, broker.ErrNotLeader, broker.ErrUnknownFate, broker.ErrClosed, broker.ErrUpgradeUnfinished,
		broker.ErrDiskFull, broker.ErrNoRoom, broker.ErrStorage, broker.ErrDamaged, broker.ErrBucket, broker.ErrResharded):
		return Unavailable
	}
	return Invalid
}

// guard calls f and converts its error with asError. A panic becomes an error of the kind Internal.
func (e *Engine) guard(statement string, f func() error) (err error) {
	defer func() {
		if problem := recover(); problem != nil {
			e.opts.Logger.Error("an SQL statement panicked", "panic", problem, "stack", string(debug.Stack()))
			err = errorf(Internal, nil, "the statement met a bug in the server, whose log has the details: please report it")
		}
		err = asError(err, statement)
	}()
	return f()
}
