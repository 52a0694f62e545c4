package ops

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/tiers"
	"github.com/polylog-mq/polylog/internal/cluster/backup"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// ErrorKind classifies the errors of all operations, so that the API and the console need not
// classify errors themselves.
type ErrorKind int

// The kinds of errors.
const (
	Unavailable     ErrorKind = iota // the node or cluster cannot answer now; the client may retry
	Invalid                          // the request is malformed or out of range
	Unauthenticated                  // the request needs a valid login
	Denied                           // the user lacks a permission
	NotFound                         // the object does not exist
	Conflict                         // the object's state or settings do not allow the operation
	Overloaded                       // the node or the queue is full; the client should slow down and retry
)

// HTTPStatus returns the status with which the API and the console answer this kind of error.
func (k ErrorKind) HTTPStatus() int {
	return [...]int{
		Unavailable: http.StatusServiceUnavailable, Invalid: http.StatusBadRequest, Unauthenticated: http.StatusUnauthorized,
		Denied: http.StatusForbidden, NotFound: http.StatusNotFound, Conflict: http.StatusConflict,
		Overloaded: http.StatusTooManyRequests,
	}[k]
}

// kindError is an error with an explicit kind.
type kindError struct {
	kind ErrorKind
	error
}

func (e kindError) Unwrap() error { return e.error }

// Errorf is like fmt.Errorf, and gives the error a kind.
func Errorf(kind ErrorKind, format string, args ...any) error {
	return kindError{kind, fmt.Errorf(format, args...)}
}

// sentinels lists the errors of the lower layers by kind. The first match wins.
var sentinels = []struct {
	kind ErrorKind
	errs []error
}{
	{NotFound, []error{
		broker.ErrUnknownQueue, broker.ErrUnknownExchange, broker.ErrUnknownTenant, broker.ErrUnknownUser,
		broker.ErrUnknownToken, broker.ErrUnknownKey, broker.ErrUnknownTopic, broker.ErrUnknownPolicy, broker.ErrUnknownSubscription,
		broker.ErrUnknownParameter,
		broker.ErrNotScheduled, member.ErrUnknownNode, broker.ErrUnknownPartition, group.ErrUnknownGroup,
		redisstream.ErrUnknown, backup.ErrNoCut, backup.ErrUnknownTimeline, membership.ErrUnknownRack, membership.ErrUnknownShard,
	}},
	{Conflict, []error{
		member.ErrTooMany, membership.ErrNoSuccessor, membership.ErrNotRetired, membership.ErrNotMoved, member.ErrRetired,
		membership.ErrNotUpgraded, membership.ErrClocksDisagree, broker.ErrUpgradeUnfinished,
		broker.ErrReplyTooLarge, broker.ErrMirrored, broker.ErrPromoting,
		broker.ErrResting, broker.ErrProtected, broker.ErrNotEquivalent, broker.ErrInUse,
		broker.ErrNotEmpty, broker.ErrNotQueue, broker.ErrLocked, broker.ErrExclusive,
		broker.ErrRejected, broker.ErrInvalidRecord, broker.ErrInvalidTimestamp, broker.ErrTooLarge,
		broker.ErrListTooLarge, broker.ErrTopicExists, broker.ErrChanged, topic.ErrNotDeletable,
		group.ErrNotEmpty, group.ErrUnknownMember, group.ErrWrongType, group.ErrSubscribed, lease.ErrLettersWait,
		tiers.ErrNoStorage, tiers.ErrNoMarker, backup.ErrNoBackup, backup.ErrNotPaused, backup.ErrKey, backup.ErrKeysDiffer,
		backup.ErrDamaged, backup.ErrInspecting, backup.ErrNewerFormat, membership.ErrNotRecovered,
	}},
	{Denied, []error{
		broker.ErrReserved, broker.ErrDefaultTenant, access.ErrDenied,
	}},
	{Invalid, []error{
		broker.ErrInvalidArgument, broker.ErrUnknownExchangeType, broker.ErrInvalidName, broker.ErrInvalidTopic,
		broker.ErrInvalidUser, broker.ErrInvalidPattern, broker.ErrInvalidRule, broker.ErrInvalidConfig,
		broker.ErrPolicy, broker.ErrInvalidPartitions, broker.ErrInvalidReplication, broker.ErrOffsetOutOfRange,
		broker.ErrInvalidParameter,
	}},
}

// sqlKinds has the kind of each of the SQL engine's kinds.
var sqlKinds = [...]ErrorKind{
	sql.Invalid: Invalid, sql.Syntax: Invalid, sql.NotFound: NotFound, sql.Denied: Denied,
	sql.Overloaded: Overloaded, sql.Unavailable: Unavailable, sql.Internal: Unavailable,
}

// KindOf returns the kind of an error. An error that it does not know is Unavailable.
func KindOf(err error) ErrorKind {
	if explicit, ok := errors.AsType[kindError](err); ok {
		return explicit.kind
	}
	if failure, ok := errors.AsType[*sql.Error](err); ok {
		return sqlKinds[failure.Kind]
	}
	for _, row := range sentinels {
		for _, sentinel := range row.errs {
			if errors.Is(err, sentinel) {
				return row.kind
			}
		}
	}
	return Unavailable
}
