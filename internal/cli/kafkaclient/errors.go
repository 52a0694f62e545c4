package kafkaclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ErrUnreachable matches every connection error: the connection was refused, broke or
// timed out, or the host name does not resolve.
var ErrUnreachable = errors.New("cannot reach the server")

// ErrLoginRequired means that the server speaks Kafka, but disconnects a client without a login.
var ErrLoginRequired = errors.New("the server closes connections that have not logged in")

// connectionError is a failure to get a response.
type connectionError struct {
	address    string // "" if unknown
	advertised bool   // the address comes from metadata, not from the user
	err        error
}

func (e *connectionError) Unwrap() error        { return e.err }
func (e *connectionError) Is(target error) bool { return target == ErrUnreachable }

func (e *connectionError) Error() string {
	text := ErrUnreachable.Error()
	if e.address != "" {
		text += " at " + e.address
	}
	text += ": " + e.err.Error()
	if e.advertised {
		text += " (the server advertises this address: check its setting kafka.advertise)"
	}
	return text
}

// UnavailableError reports that the cluster has no leaders. Err is the last error received.
type UnavailableError struct{ Err error }

func (e *UnavailableError) Unwrap() error { return e.Err }

func (e *UnavailableError) Error() string {
	return "the cluster is unavailable: the server has no contact with a majority of the nodes"
}

// Error is an error code in a response.
type Error struct {
	Code Code
	// Message is the server's explanation, often empty.
	Message string
}

// Code is one of Kafka's error codes.
type Code int16

// The codes that this package and its callers distinguish.
const (
	OffsetOutOfRange     Code = 1
	UnknownTopic         Code = 3
	LeaderNotAvailable   Code = 5
	NoCoordinator        Code = 15
	IllegalGeneration    Code = 22
	UnknownMemberID      Code = 25
	RebalanceInProgress  Code = 27
	TopicDenied          Code = 29
	GroupDenied          Code = 30
	unsupportedMechanism Code = 33
	illegalSASLState     Code = 34
	UnsupportedVersion   Code = 35
	TopicAlreadyExists   Code = 36
	InvalidConfig        Code = 40
	PolicyViolation      Code = 44
	DuplicateSequence    Code = 46
	StorageError         Code = 56
	authenticationFailed Code = 58
	NonEmptyGroup        Code = 68
	GroupIDNotFound      Code = 69
	GroupSubscribed      Code = 86
	UnknownTopicID       Code = 100
)

// explanations replaces Kafka's descriptions of the common codes with shorter ones.
var explanations = map[Code]string{
	1:   "the offset does not exist, or was deleted",
	3:   "there is no such topic or partition",
	5:   "the partition currently has no leader",
	6:   "another server leads the partition",
	7:   "the server could not finish in time",
	10:  "the record is larger than the topic's max.message.bytes",
	15:  "the group currently has no coordinator",
	16:  "another server coordinates the group",
	17:  "the topic name is not valid",
	24:  "the group name is not valid",
	25:  "the group has members, or does not know this member",
	29:  "not authorised for this topic",
	30:  "not authorised for this group",
	31:  "not authorised for this operation",
	32:  "the record's timestamp is outside the range that the topic allows",
	35:  "the server does not support this request",
	36:  "the topic exists already",
	40:  "a setting does not exist or has an invalid value",
	44:  "a limit of the server or a rule of the topic forbids the request, or the topic is a mirror's copy",
	56:  "the server cannot use its disk or its object storage",
	58:  "wrong user or password",
	68:  "the group still has members",
	69:  "there is no such group",
	86:  "the group still reads the topic",
	100: "the topic was deleted, or deleted and recreated",
}

// Error returns an explanation, followed by Kafka's name for the code.
func (e *Error) Error() string {
	name, text := "error code "+strconv.Itoa(int(e.Code)), ""
	if known := kerr.TypedErrorForCode(int16(e.Code)); known != nil && Code(known.Code) == e.Code {
		name, text = known.Message, strings.TrimSuffix(known.Description, ".")
	}
	text = cmp.Or(e.Message, explanations[e.Code], text)
	if text == "" {
		return name
	}
	return fmt.Sprintf("%s (%s)", text, name)
}

// Is makes errors.Is compare codes and ignore the message:
// errors.Is(err, kafkaclient.UnknownTopic.Err()).
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code && t.Message == ""
}

// Err returns the code as an error, or nil for code 0.
func (c Code) Err() error { return codeError(int16(c), nil) }

func codeError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	e := &Error{Code: Code(code)}
	if message != nil {
		e.Message = *message
	}
	return e
}

// withMessage combines the Err and ErrMessage fields of a kadm result.
func withMessage(err error, message string) error {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return &Error{Code(code.Code), message}
	}
	return err
}

// translate converts an error of franz-go to an *Error or a connection error. Context
// errors and errors that are already translated pass unchanged.
func translate(err error) error { return translateAt("", err) }

// translateAt is translate for a request to a known address.
func translateAt(address string, err error) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		err = shards.Errs[0].Err
	}
	if failed, ok := errors.AsType[*connectionError](err); ok {
		return failed
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		err = Code(code.Code).Err()
		if slices.Contains([]Code{authenticationFailed, unsupportedMechanism, illegalSASLState}, Code(code.Code)) {
			return fmt.Errorf("logging in: %w", err)
		}
	}
	if err == nil || codeOf(err) != 0 || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if closed, ok := errors.AsType[*kgo.ErrFirstReadEOF](err); ok {
		err = closed.Unwrap() // the command line gives its own advice
	}
	switch text := err.Error(); { // kgo does not export these errors
	case strings.Contains(text, "broker is too old"):
		return UnsupportedVersion.Err()
	case strings.Contains(text, "response size"):
		err = errors.New("the response is not in the Kafka protocol: is this a Kafka port?")
	}
	return &connectionError{address: address, err: err}
}

// codeOf returns the Kafka error code in err, or 0 if it has none.
func codeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

// retriable reports whether repeating the request, perhaps at another server, can help.
func retriable(err error) bool {
	return kerr.IsRetriable(kerr.ErrorForCode(int16(codeOf(err)))) || errors.Is(err, ErrUnreachable)
}

// retriableIfExists is like the function retriable, except that a missing topic is not retried.
func retriableIfExists(err error) bool {
	return retriable(err) && codeOf(err) != UnknownTopic && codeOf(err) != UnknownTopicID
}

// timedOut reports whether err means that a server did not respond in time.
func timedOut(err error) bool {
	network, ok := errors.AsType[net.Error](err)
	return ok && network.Timeout()
}

// leaderless reports whether err may mean that there is no leader, coordinator or controller.
// kgo reports a missing controller without a code, which translate turns into ErrUnreachable.
func leaderless(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return slices.Contains([]Code{LeaderNotAvailable, 6, 7, NoCoordinator, 16, 41}, codeOf(err)) || errors.Is(err, ErrUnreachable) && !network
}
