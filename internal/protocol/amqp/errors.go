package amqp

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// code is a reply code of the protocol.
type code uint16

// The reply codes (AMQP 0-9-1 §1.2, constants).
const (
	codeSuccess            code = 200
	codeNoRoute            code = 312
	codeConnectionForced   code = 320
	codeInvalidPath        code = 402
	codeAccessRefused      code = 403
	codeNotFound           code = 404
	codeResourceLocked     code = 405
	codePreconditionFailed code = 406
	codeFrameError         code = 501
	codeSyntaxError        code = 502
	codeCommandInvalid     code = 503
	codeChannelError       code = 504
	codeUnexpectedFrame    code = 505
	codeResourceError      code = 506
	codeNotAllowed         code = 530
	codeNotImplemented     code = 540
	codeInternalError      code = 541
)

// replyCodes gives each code's name, which prefixes the reply text, and whether it closes the
// connection or only the channel.
var replyCodes = map[code]struct {
	name string
	hard bool
}{
	codeNoRoute:            {"NO_ROUTE", false},
	codeConnectionForced:   {"CONNECTION_FORCED", true},
	codeInvalidPath:        {"INVALID_PATH", true},
	codeAccessRefused:      {"ACCESS_REFUSED", false},
	codeNotFound:           {"NOT_FOUND", false},
	codeResourceLocked:     {"RESOURCE_LOCKED", false},
	codePreconditionFailed: {"PRECONDITION_FAILED", false},
	codeFrameError:         {"FRAME_ERROR", true},
	codeSyntaxError:        {"SYNTAX_ERROR", true},
	codeCommandInvalid:     {"COMMAND_INVALID", true},
	codeChannelError:       {"CHANNEL_ERROR", true},
	codeUnexpectedFrame:    {"UNEXPECTED_FRAME", true},
	codeResourceError:      {"RESOURCE_ERROR", true},
	codeNotAllowed:         {"NOT_ALLOWED", true},
	codeNotImplemented:     {"NOT_IMPLEMENTED", true},
	codeInternalError:      {"INTERNAL_ERROR", true},
}

// exception is an error that is reported to the client by closing its channel (a soft
// error) or its connection (a hard one).
type exception struct {
	code code
	text string // without the code's name
	hard bool
}

// Error returns the text as the client reads it.
func (f *exception) Error() string { return replyCodes[f.code].name + " - " + f.text }

// refuse returns an exception with its code's usual scope, channel or connection.
func refuse(c code, format string, args ...any) *exception {
	return &exception{code: c, text: fmt.Sprintf(format, args...), hard: replyCodes[c].hard}
}

// codes maps lower layers' errors to reply codes; the first match wins. RabbitMQ's
// method-specific texts are in the methods' files.
var codes = []struct {
	err  error
	code code
}{
	{wire.ErrFrameTooLarge, codeFrameError},
	{wire.ErrFrameEnd, codeFrameError},
	{wire.ErrMalformed, codeFrameError},

	{access.ErrDenied, codeAccessRefused},

	{broker.ErrUnknownQueue, codeNotFound},
	{broker.ErrUnknownExchange, codeNotFound},
	{broker.ErrUnknownTenant, codeNotAllowed},
	{broker.ErrUnknownExchangeType, codePreconditionFailed},
	{broker.ErrInternalExchange, codeAccessRefused},
	{broker.ErrReserved, codeAccessRefused},
	{broker.ErrExclusive, codeAccessRefused},
	{broker.ErrLocked, codeResourceLocked},
	{broker.ErrInvalidArgument, codePreconditionFailed},
	{broker.ErrNotEquivalent, codePreconditionFailed},
	{broker.ErrUpgradeUnfinished, codePreconditionFailed},
	{broker.ErrInUse, codePreconditionFailed},
	{broker.ErrNotEmpty, codePreconditionFailed},
	{broker.ErrNotQueue, codePreconditionFailed},
	{broker.ErrInvalidTopic, codePreconditionFailed},
	{broker.ErrInvalidName, codePreconditionFailed},
	{broker.ErrTopicExists, codePreconditionFailed},
	{broker.ErrUnknownTopic, codeNotFound},
	{broker.ErrUnknownPartition, codeNotFound},
	{broker.ErrInvalidConfig, codePreconditionFailed},
	{broker.ErrPolicy, codePreconditionFailed},
	{broker.ErrReplyTooLarge, codePreconditionFailed},
	{broker.ErrResting, codePreconditionFailed},
	{broker.ErrMirrored, codePreconditionFailed},
	{broker.ErrPromoting, codePreconditionFailed},
	{broker.ErrTooLarge, codePreconditionFailed},
	{broker.ErrListTooLarge, codePreconditionFailed},
	{broker.ErrInvalidRecord, codePreconditionFailed},
	{broker.ErrInvalidTimestamp, codePreconditionFailed},
	{broker.ErrOffsetOutOfRange, codePreconditionFailed},
	{record.ErrTooLarge, codePreconditionFailed},

	{broker.ErrUnavailable, codeConnectionForced},
	{broker.ErrClosed, codeConnectionForced},
	{broker.ErrBusy, codeResourceError},
	{broker.ErrDiskFull, codeResourceError},
	{broker.ErrNoRoom, codeResourceError},
	{broker.ErrMemoryLow, codeResourceError},
	{topic.ErrNotReady, codeResourceError},
	{broker.ErrStorage, codeInternalError},
	{broker.ErrMalformed, codeInternalError},
}

// exceptionOf converts an error to the exception that the client receives.
func exceptionOf(err error) *exception {
	if f, ok := errors.AsType[*exception](err); ok {
		return f
	}
	for i := range codes {
		if errors.Is(err, codes[i].err) {
			return refuse(codes[i].code, "%v", err)
		}
	}
	return refuse(codeInternalError, "%v", err)
}

// Explain returns the reply code and text, without the code's name, that an AMQP client receives
// for an error. The parameter queue names the queue that the operation concerns, if any.
func Explain(err error, vhost, queue string) (replyCode int, text string) {
	f := exceptionOf(err)
	if errors.Is(err, broker.ErrLocked) {
		f = locked(queue, vhost)
	}
	return int(f.code), f.text
}
