package shard

import (
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/intent"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/job"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
	"github.com/polylog-mq/polylog/internal/store"
)

// wireErrors lists the errors that keep their identity between a shard's replicas and the nodes
// without one. An error's number is its position, so new errors go at the end.
var wireErrors = [...]error{
	replica.ErrNotLeader, replica.ErrUnknown, replica.ErrBusy, replica.ErrTooLarge, replica.ErrNoRoom, replica.ErrStopped,

	ErrBody, ErrDiskFull, ErrIDOrder, ErrMemoryLow, ErrNoMoreIDs, ErrNotQueue, ErrNotScheduled, ErrRejected, ErrResharded,
	ErrResting, ErrSchemaUnconfirmed, ErrStorage, ErrUnavailable, ErrUpgradeUnfinished,

	dedup.ErrFenced, dedup.ErrOutOfOrder,

	group.ErrFencedEpoch, group.ErrFencedInstance, group.ErrGroupFull, group.ErrIllegalGeneration, group.ErrInconsistentProtocol,
	group.ErrInvalidGroup, group.ErrInvalidHeartbeat, group.ErrInvalidPattern, group.ErrInvalidSession, group.ErrMemberIDRequired,
	group.ErrNotEmpty, group.ErrNotEnlisted, group.ErrOvertaken, group.ErrProducerEpoch, group.ErrRebalanceInProgress, group.ErrStaleEpoch,
	group.ErrStillOpen, group.ErrSubscribed, group.ErrTooLarge, group.ErrTooManyGroups, group.ErrUnknownAssignor, group.ErrUnknownGroup,
	group.ErrUnknownMember, group.ErrUnreleasedInstance, group.ErrWrongType,

	item.ErrChanged, item.ErrTooMany,

	job.ErrExists, job.ErrFenced, job.ErrInboxFull, job.ErrInvalid, job.ErrNotReady, job.ErrStale, job.ErrTooMany, job.ErrUnknown,

	lease.ErrExclusive, lease.ErrInvalidAcks, lease.ErrInvalidSettings, lease.ErrNotAcquired, lease.ErrTooManyShares, lease.ErrUnknownShare,

	redisstream.ErrExists, redisstream.ErrMoved, redisstream.ErrName, redisstream.ErrTooMany, redisstream.ErrUnknown,

	tier.ErrRefused, tier.ErrStale,

	topic.ErrInvalidConfig, topic.ErrInvalidName, topic.ErrInvalidPartitions, topic.ErrInvalidTimestamp, topic.ErrListTooLarge,
	topic.ErrNotDeletable, topic.ErrNotEnlisted, topic.ErrNotReady, topic.ErrOffsetOutOfRange, topic.ErrStale, topic.ErrStillOpen,
	topic.ErrTooLarge, topic.ErrTooMany, topic.ErrTopicExists, topic.ErrUnknownPartition, topic.ErrUnknownTopic,

	txn.ErrConcurrent, txn.ErrFenced, txn.ErrInvalid, txn.ErrInvalidState, txn.ErrInvalidTimeout, txn.ErrTooMany, txn.ErrUnknownProducer,

	store.ErrBucket, store.ErrCold, store.ErrDamaged,

	ErrReplyTooLarge,

	topic.ErrMirrored, topic.ErrPromoting, group.ErrMoved,

	item.ErrWrongType, item.ErrResultTooLarge, item.ErrSetFull, item.ErrClaimed,
	item.ErrNotInteger, item.ErrOverflow, item.ErrNotFloat, item.ErrNotFinite,

	lease.ErrLettersWait,

	ErrMalformed,

	intent.ErrFenced, intent.ErrFinished, intent.ErrFull,
	group.ErrHeld, group.ErrHoldLost,
}

// peerError is an error that occurred on another node.
type peerError struct {
	text  string
	wraps []error
}

func (e *peerError) Error() string   { return e.text }
func (e *peerError) Unwrap() []error { return e.wraps }

// AppendError encodes an error, which may be nil, for another node: its text, and the numbers of
// all errors in wireErrors that it matches.
func AppendError(dst []byte, err error) []byte {
	dst = codec.AppendBool(dst, err != nil)
	if err == nil {
		return dst
	}
	dst = codec.AppendBytes(dst, err.Error())
	for i, known := range wireErrors {
		if errors.Is(err, known) {
			dst = codec.AppendUvarint(dst, uint(i+1))
		}
	}
	return append(dst, 0)
}

// ReadError decodes what AppendError wrote. It skips the numbers of a newer version.
func ReadError(r *codec.Reader) error {
	if !r.Bool() {
		return nil
	}
	e := &peerError{text: r.String(math.MaxInt32)}
	for n := r.Uvarint(math.MaxUint32); n != 0; n = r.Uvarint(math.MaxUint32) {
		if n <= uint64(len(wireErrors)) {
			e.wraps = append(e.wraps, wireErrors[n-1])
		}
	}
	if len(e.wraps) == 1 && e.wraps[0].Error() == e.text {
		return e.wraps[0]
	}
	return e
}

// AppendErrors encodes a list of errors, each as AppendError does.
func AppendErrors(dst []byte, each []error) []byte { return AppendList(dst, each, AppendError) }

// ReadErrors decodes what AppendErrors wrote.
func ReadErrors(r *codec.Reader) []error { return ReadList(r, ReadError) }
