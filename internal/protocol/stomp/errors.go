package stomp

import (
	"errors"
	"fmt"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// frameError is the content of an ERROR frame. The messages are RabbitMQ's, since clients compare them.
type frameError struct {
	message, detail string
	fatal           bool   // it ends the connection
	subscription    []byte // the id of the subscription that has failed, or nil
}

func (e *frameError) Error() string { return e.message + ": " + e.detail }

// invalid refuses one frame.
func invalid(message, format string, args ...any) *frameError {
	return &frameError{message: message, detail: fmt.Sprintf(format, args...)}
}

func fatal(message, format string, args ...any) *frameError {
	return &frameError{message: message, detail: fmt.Sprintf(format, args...), fatal: true}
}

func malformed(format string, args ...any) error { return fatal("Malformed frame", format, args...) }

func badHeader(name, expected string) error {
	return invalid("Invalid header", "the header '%s' must be %s", name, expected)
}

func errorOf(err error) *frameError {
	if e, ok := errors.AsType[*frameError](err); ok {
		return e
	}
	if errors.Is(err, broker.ErrRejected) {
		err = refusal.New(refusal.PreconditionFailed, "%v", err)
	}
	text := refusal.Of(err).Error()
	code, _, _ := strings.Cut(text, " ")
	return fatal(strings.ToLower(code), "%s", text)
}

// sendError sends an ERROR. receipt is that of the frame that has failed, or nil.
func (c *connection) sendError(e *frameError, receipt []byte) {
	c.Send(func(b []byte) []byte {
		b = append(appendHeader(append(b, "ERROR\n"...), "message", e.message), "content-type:text/plain\nversion:"+versions+"\n"...)
		if receipt != nil {
			b = appendHeader(b, "receipt-id", receipt)
		}
		if e.subscription != nil {
			b = appendHeader(b, "subscription", e.subscription)
		}
		return appendBody(b, e.detail)
	})
}

// refuse answers a frame that has failed, after the receipts of earlier frames.
func (c *connection) refuse(command string, receipt []byte, err error) {
	e := errorOf(err)
	if c.Phase() == rabbit.Running && c.catchUp() == nil && !e.fatal {
		c.sendError(e, receipt)
		return
	}
	c.close(command, receipt, err)
}

// close ends the connection with an ERROR.
func (c *connection) close(operation string, receipt []byte, err error) {
	if c.Phase() == rabbit.Closing {
		return
	}
	if errors.Is(err, rabbit.ErrClosed) { // the client has gone
		c.BeginClose()
		return
	}
	e := errorOf(err)
	c.LogRefusal(operation, e.detail, err)
	c.BeginClose()
	c.sendLastError(e, receipt)
}

func (c *connection) sendLastError(e *frameError, receipt []byte) {
	c.sendError(e, receipt)
	c.Post(func() {}) // wakes the reader, so that Feed ends the connection
}

// Disconnect implements rabbit.Protocol.
func (c *connection) Disconnect(reason string) {
	c.sendLastError(errorOf(refusal.New(refusal.ConnectionForced, "%s", reason)), nil)
}
