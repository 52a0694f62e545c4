package amqp10

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// The error conditions (§2.8.15 to §2.8.18).
const (
	internalError      = "amqp:internal-error"
	notFound           = "amqp:not-found"
	unauthorizedAccess = "amqp:unauthorized-access"
	decodeError        = "amqp:decode-error"
	limitExceeded      = "amqp:resource-limit-exceeded"
	notAllowed         = "amqp:not-allowed"
	invalidField       = "amqp:invalid-field"
	notImplemented     = "amqp:not-implemented"
	resourceLocked     = "amqp:resource-locked"
	preconditionFailed = "amqp:precondition-failed"
	resourceDeleted    = "amqp:resource-deleted"
	illegalState       = "amqp:illegal-state"
	connectionForced   = "amqp:connection:forced"
	framingError       = "amqp:connection:framing-error"
	handleInUse        = "amqp:session:handle-in-use"
	unattachedHandle   = "amqp:session:unattached-handle"
	detachForced       = "amqp:link:detach-forced"
	tooManyTransfers   = "amqp:link:transfer-limit-exceeded"
	messageTooLarge    = "amqp:link:message-size-exceeded"
)

// conditions translates the codes of refusals. Any other is an internal error.
var conditions = map[refusal.Code]string{
	refusal.ConnectionForced:   connectionForced,
	refusal.AccessRefused:      unauthorizedAccess,
	refusal.NotFound:           notFound,
	refusal.ResourceLocked:     resourceLocked,
	refusal.PreconditionFailed: preconditionFailed,
	refusal.FrameError:         decodeError,
	refusal.ResourceError:      limitExceeded,
	refusal.NotAllowed:         notAllowed,
	refusal.NotImplemented:     notImplemented,
}

// refuse returns an error with a condition.
func refuse(condition, format string, args ...any) *wire.Error {
	text := fmt.Sprintf(format, args...)
	return &wire.Error{Condition: condition, Description: strings.ToValidUTF8(text[:min(len(text), maxDescription)], "?")}
}

// errorOf returns an error as the client receives it.
func errorOf(err error) *wire.Error {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e
	}
	switch {
	case errors.Is(err, wire.ErrMalformed):
		return refuse(decodeError, "%v", err)
	case errors.Is(err, wire.ErrFrameHeader), errors.Is(err, wire.ErrFrameTooLarge):
		return refuse(framingError, "%v", err)
	case errors.Is(err, convert.ErrInvalidField):
		return refuse(invalidField, "%v", err)
	case errors.Is(err, broker.ErrRejected):
		return refuse(limitExceeded, "%v", err)
	}
	f := refusal.Of(err)
	return refuse(cmp.Or(conditions[f.Code], internalError), "%s", f.Text)
}

// endsConnection reports whether an error concerns the node rather than a link. Clients recover
// from a closed connection, perhaps at another node.
func endsConnection(err error) bool {
	c := errorOf(err).Condition
	return c == connectionForced || c == internalError
}

// report logs and audits the error of an operation, and returns it as the client receives it.
func (c *connection) report(operation string, err error) *wire.Error {
	e := errorOf(err)
	c.LogRefusal(operation, e.Error(), err)
	return e
}
