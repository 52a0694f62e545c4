package redis

import (
	"errors"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/pubsub"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/intent"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Error replies whose exact text clients and tests depend on.
const (
	errSyntax    = "ERR syntax error"
	errInteger   = "ERR value is not an integer or out of range"
	errWrongType = "WRONGTYPE Operation against a key holding the wrong kind of value"
	errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."
	errNoKey     = "ERR no such key"
	errID        = "ERR Invalid stream ID specified as stream command argument"
)

// errorCodes maps broker errors to error replies. Clients retry on READONLY, LOADING,
// CLUSTERDOWN and TRYAGAIN.
var errorCodes = []struct {
	err  error
	text string // the whole error reply
}{
	{broker.ErrUnknownFate, "ERR it is not known whether this was done: the leader became unavailable meanwhile"},
	{broker.ErrNotLeader, "READONLY another node leads this stream"},
	{broker.ErrMirrored, "READONLY the key is a mirror of another cluster: make the change there, or promote the mirror"},
	{broker.ErrPromoting, "TRYAGAIN the key is a mirror that is being promoted"},
	{broker.ErrClosed, "LOADING the server is stopping"},
	{item.ErrClaimed, "TRYAGAIN a stream is being created under this key, or a node has failed while it did that"},
	{intent.ErrFull, "TRYAGAIN too many transactions are unfinished"},
	{intent.ErrFenced, "TRYAGAIN other nodes have taken this one for failed"},
	{broker.ErrBusy, "TRYAGAIN the server is busy"},
	{broker.ErrDiskFull, "MISCONF the disk is full: nothing is written until it has room"},
	{broker.ErrNoRoom, "MISCONF the disk might have no room for this"},
	{broker.ErrMemoryLow, "OOM command not allowed when used memory > 'maxmemory'."},
	{broker.ErrIDOrder, "ERR The ID specified in XADD is equal or smaller than the target stream top item"},
	{broker.ErrNoMoreIDs, "ERR The stream has exhausted the last possible ID, unable to add more items"},
	{broker.ErrItemsFull, "OOM values take as much memory as they may, together with DynamoDB items and MQTT state: " +
		"delete some, or raise memory.refuse-above"},
	{item.ErrTooMany, "OOM there are as many values as there may be"},
	{item.ErrWrongType, errWrongType},
	{item.ErrNotInteger, errInteger},
	{item.ErrOverflow, "ERR increment or decrement would overflow"},
	{item.ErrNotFloat, "ERR value is not a valid float"},
	{item.ErrNotFinite, "ERR increment would produce NaN or Infinity"},
	{item.ErrSetFull, "OOM a sorted set holds at most " + strconv.Itoa(item.MaxSetBytes>>20) + " MiB, and nothing was changed: remove members, or use several keys"},
	{item.ErrResultTooLarge, "ERR the reply would be too large, and nothing was changed: ask for fewer members"},
	{broker.ErrTooLarge, "ERR Elements are too large to be stored"},
	{broker.ErrListTooLarge, "ERR Elements are too large to be stored"},
	{broker.ErrUnknownPartition, "ERR the stream was deleted meanwhile"},
	{redisstream.ErrUnknown, "NOGROUP the stream or the group was deleted meanwhile"},
	{pubsub.ErrFull, "OOM this user's subscriptions take as much memory as they may on this node: unsubscribe from some, or use another node"},
	{broker.ErrUnknownQueue, errNoKey},
	{broker.ErrUnknownTopic, errNoKey},
}

// errorText converts a broker error to an error reply.
func errorText(err error) string {
	if denied, ok := errors.AsType[deniedError](err); ok {
		return string(denied)
	}
	if errors.Is(err, errDelayed) {
		return "ERR " + strings.ReplaceAll(err.Error(), "\n", " ")
	}
	if errors.Is(err, broker.ErrUnavailable) && !errors.Is(err, broker.ErrUnknownFate) {
		return "CLUSTERDOWN " + strings.ReplaceAll(err.Error(), "\n", " ")
	}
	for _, c := range errorCodes {
		if errors.Is(err, c.err) {
			return c.text
		}
	}
	code := "ERR "
	if errors.Is(err, broker.ErrBucket) {
		code = "TRYAGAIN "
	}
	return code + strings.ReplaceAll(err.Error(), "\n", " ")
}

// refusal returns the error reply for a command that the principal may not run.
func refusal(who access.Principal, command string, keys bool) string {
	switch {
	case who.Name == "":
		return errNoAuth
	case keys:
		return "NOPERM User " + who.Name + " has no permissions to access one of the keys used as arguments"
	}
	return "NOPERM User " + who.Name + " has no permissions to run the '" + command + "' command"
}

const errNoAuth = "NOAUTH Authentication required."
