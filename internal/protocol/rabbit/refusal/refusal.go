package refusal

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/amqpdata"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Code is a reply code of AMQP 0-9-1. Other protocols translate it.
type Code uint16

// The reply codes (AMQP 0-9-1 §1.2, constants).
const (
	NoRoute            Code = 312
	ConnectionForced   Code = 320
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	FrameError         Code = 501
	CommandInvalid     Code = 503
	ChannelError       Code = 504
	UnexpectedFrame    Code = 505
	ResourceError      Code = 506
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541
)

// replyCodes gives each code's name, which prefixes the reply text, and whether it closes the
// connection or only the channel.
var replyCodes = map[Code]struct {
	name string
	hard bool
}{
	NoRoute:            {"NO_ROUTE", false},
	ConnectionForced:   {"CONNECTION_FORCED", true},
	AccessRefused:      {"ACCESS_REFUSED", false},
	NotFound:           {"NOT_FOUND", false},
	ResourceLocked:     {"RESOURCE_LOCKED", false},
	PreconditionFailed: {"PRECONDITION_FAILED", false},
	FrameError:         {"FRAME_ERROR", true},
	CommandInvalid:     {"COMMAND_INVALID", true},
	ChannelError:       {"CHANNEL_ERROR", true},
	UnexpectedFrame:    {"UNEXPECTED_FRAME", true},
	ResourceError:      {"RESOURCE_ERROR", true},
	NotAllowed:         {"NOT_ALLOWED", true},
	NotImplemented:     {"NOT_IMPLEMENTED", true},
	InternalError:      {"INTERNAL_ERROR", true},
}

// Error is reported to the client by closing its channel (a soft
// error) or its connection (a hard one).
type Error struct {
	Code Code
	Text string // without the code's name
	Hard bool
}

// Error returns the text as the client reads it.
func (f *Error) Error() string { return replyCodes[f.Code].name + " - " + f.Text }

// New returns an Error with its code's usual scope, channel or connection.
func New(c Code, format string, args ...any) *Error {
	return &Error{Code: c, Text: fmt.Sprintf(format, args...), Hard: replyCodes[c].hard}
}

// codes maps lower layers' errors to reply codes; the first match wins.
var codes = []struct {
	err  error
	code Code
}{
	{amqpdata.ErrMalformed, FrameError},

	{access.ErrDenied, AccessRefused},

	{broker.ErrUnknownQueue, NotFound},
	{broker.ErrUnknownExchange, NotFound},
	{broker.ErrUnknownTenant, NotAllowed},
	{broker.ErrUnknownExchangeType, PreconditionFailed},
	{broker.ErrInternalExchange, AccessRefused},
	{broker.ErrReserved, AccessRefused},
	{broker.ErrExclusive, AccessRefused},
	{broker.ErrLocked, ResourceLocked},
	{broker.ErrInvalidArgument, PreconditionFailed},
	{broker.ErrNotEquivalent, PreconditionFailed},
	{broker.ErrUpgradeUnfinished, PreconditionFailed},
	{broker.ErrInUse, PreconditionFailed},
	{broker.ErrNotEmpty, PreconditionFailed},
	{broker.ErrNotQueue, PreconditionFailed},
	{broker.ErrInvalidTopic, PreconditionFailed},
	{broker.ErrInvalidName, PreconditionFailed},
	{broker.ErrTopicExists, PreconditionFailed},
	{broker.ErrUnknownTopic, NotFound},
	{broker.ErrUnknownPartition, NotFound},
	{broker.ErrInvalidConfig, PreconditionFailed},
	{broker.ErrPolicy, PreconditionFailed},
	{broker.ErrReplyTooLarge, PreconditionFailed},
	{broker.ErrResting, PreconditionFailed},
	{broker.ErrMirrored, PreconditionFailed},
	{broker.ErrPromoting, PreconditionFailed},
	{broker.ErrTooLarge, PreconditionFailed},
	{broker.ErrListTooLarge, PreconditionFailed},
	{broker.ErrInvalidRecord, PreconditionFailed},
	{broker.ErrInvalidTimestamp, PreconditionFailed},
	{broker.ErrOffsetOutOfRange, PreconditionFailed},
	{record.ErrTooLarge, PreconditionFailed},

	{broker.ErrUnavailable, ConnectionForced},
	{broker.ErrClosed, ConnectionForced},
	{broker.ErrAnnotationsFull, ResourceError},
	{broker.ErrBusy, ResourceError},
	{broker.ErrDiskFull, ResourceError},
	{broker.ErrNoRoom, ResourceError},
	{broker.ErrMemoryLow, ResourceError},
	{topic.ErrNotReady, ResourceError},
	{broker.ErrStorage, InternalError},
	{broker.ErrMalformed, InternalError},
}

// Of converts an error to the Error that the client receives.
func Of(err error) *Error {
	if f, ok := errors.AsType[*Error](err); ok {
		return f
	}
	for i := range codes {
		if errors.Is(err, codes[i].err) {
			return New(codes[i].code, "%v", err)
		}
	}
	return New(InternalError, "%v", err)
}

// Explain returns the reply code and text, without the code's name, that an AMQP client receives
// for an error. The parameter queue names the queue that the operation concerns, if any.
func Explain(err error, vhost, queue string) (replyCode int, text string) {
	f := Of(err)
	if errors.Is(err, broker.ErrLocked) {
		f = Locked(queue, vhost)
	}
	return int(f.Code), f.Text
}
