package mqtt

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/mqttstore"
	"github.com/polylog-mq/polylog/internal/protocol/mqtt/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// reasonOf translates an error. ServerUnavailable means that the request may succeed later, or may have
// taken effect.
func reasonOf(err error) wire.Reason {
	if e, ok := errors.AsType[*wire.Error](err); ok {
		return e.Reason
	}
	switch {
	case errors.Is(err, mqttstore.ErrTakenOver):
		return wire.SessionTakenOver
	case errors.Is(err, mqttstore.ErrDeleted):
		return wire.Administrative
	case errors.Is(err, broker.ErrRejected), errors.Is(err, broker.ErrPolicy),
		errors.Is(err, items.ErrFull), errors.Is(err, mqttstore.ErrRetainedTooLarge):
		return wire.QuotaExceeded
	case errors.Is(err, broker.ErrInvalidRecord):
		return wire.InvalidPayload
	}
	switch refusal.Of(err).Code {
	case refusal.AccessRefused, refusal.NotAllowed:
		return wire.NotAuthorized
	case refusal.NotFound, refusal.PreconditionFailed, refusal.ResourceLocked:
		return wire.ImplementationError
	default:
		return wire.ServerUnavailable
	}
}

// isRefusal reports whether an error concerns only one message or filter, so that an acknowledgement can carry it.
func isRefusal(err error) bool {
	switch reasonOf(err) {
	case wire.ImplementationError, wire.NotAuthorized, wire.QuotaExceeded, wire.InvalidPayload, wire.InvalidFilter:
		return true
	default:
		return false
	}
}

// reasonString returns the properties that describe err, unless a packet with that many other bytes
// would then be too large for the client.
func (c *connection) reasonString(err error, other int) wire.Properties {
	const framing = 16 // at most, in any packet that has a reason string
	text := refusal.Of(err).Text
	value := printable(text[:min(len(text), maxReasonString)])
	if uint32(framing+other+len(value)) > c.maxPacket {
		return nil
	}
	return wire.Properties(nil).Append(wire.Property{ID: wire.ReasonString, Value: value})
}

// problem is reasonString for acknowledgements, in which a client can decline it. err may be nil.
func (c *connection) problem(err error, other int) wire.Properties {
	if err == nil || c.declinesProblems {
		return nil
	}
	return c.reasonString(err, other)
}

// logRefusal logs a refusal after which the connection continues.
func (c *connection) logRefusal(t wire.Type, err error) {
	if c.mayLog() {
		c.Post(func() { c.LogRefusal(t.String(), err.Error(), err) })
	}
}

// mayLog counts a refusal, and reports whether it gets a line. A client may repeat it with every message, so the
// lines become ever rarer.
func (c *connection) mayLog() bool {
	n := c.refusals.Add(1)
	return n <= 8 || n&(n-1) == 0
}
