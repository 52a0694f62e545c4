package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// This file keeps an idempotent producer's batches in order across a refusal (ADR 88). A client has
// several batches in flight, so the cause of one's refusal can end before the next arrives. The
// partition would store that next batch if it does not know the producer, and otherwise report a
// gap in the sequence. librdkafka takes the first as proof that the refused batch is stored, and
// answers the second by sending stored batches again under a new epoch. Therefore:
//
//  1. After a retriable failure, later batches get the same code until the client rewinds.
//  2. A failure can arrive late, from the shard's loop. So until the partition is known to have the
//     producer, a batch waits for the result of its predecessor.
//  3. A batch that was already proposed behind such a failure gets that failure's code instead of
//     OUT_OF_ORDER_SEQUENCE_NUMBER.

var (
	errBehindFailure   = errors.New("an earlier batch of this producer has failed: send that one again first")
	errTooManyFailures = fmt.Errorf("batches for more than %d pairs of producer and partition have failed", maxSequences)
)

// sequenceKey identifies one producer's batches for one partition. The topic is a hash of the name or
// id in the request, because it need not exist.
type sequenceKey struct {
	producer  int64
	topic     uint64
	partition int64
}

// sequence is the state of one producer's batches for one partition, since the client last rewound
// after a failure.
type sequence struct {
	// These describe the latest batch, and belong to the connection's reader.
	epoch   int16
	first   int32         // sequence number of its first record
	arrived time.Duration // on the monotonic clock

	inFlight atomic.Int32  // batches that were appended and have no result yet
	failure  atomic.Int32  // code of the first retriable failure, or errNone
	storedIn atomic.Uint64 // id of the partition that has stored a batch, or 0
	awaited  atomic.Bool   // the reader waits for inFlight to reach 0
}

// sequences is a connection's table of sequences. It belongs to the connection's reader.
type sequences struct {
	byKey map[sequenceKey]*sequence
	// sweepAt is the size of the table at which entries are removed next.
	sweepAt int
	// overflowed stays set, so that no request is appended after one that was dropped.
	overflowed bool
}

// follow notes the arrival of a batch and returns its sequence, or nil if the producer is not idempotent.
func (t *sequences) follow(topic uint64, partition int32, h *record.Header, now time.Duration) *sequence {
	if h.ProducerID < 0 {
		return nil
	}
	key := sequenceKey{h.ProducerID, topic, int64(partition)}
	s := t.byKey[key]
	switch {
	case s == nil || s.failed() != errNone && s.rewoundBy(h):
		// Batches that are still in flight keep the old sequence, and so its failure.
		s = new(sequence)
		if t.byKey == nil {
			t.byKey = map[sequenceKey]*sequence{}
		}
		t.byKey[key] = s
	case now-s.arrived > sequenceIdle:
		s.storedIn.Store(0) // the partition may have forgotten the producer
	}
	s.epoch, s.first, s.arrived = h.ProducerEpoch, h.BaseSequence, now
	return s
}

// sweep keeps the table bounded. After an error the connection must close: it has more recent failures
// than it may remember, and the client starts each partition from its oldest batch on the next one.
func (t *sequences) sweep(now time.Duration) error {
	if !t.overflowed && len(t.byKey) >= max(t.sweepAt, minSequences) {
		full, failures := len(t.byKey) >= maxSequences, 0
		maps.DeleteFunc(t.byKey, func(_ sequenceKey, s *sequence) bool {
			switch {
			case s.inFlight.Load() > 0:
				return false
			case now-s.arrived > sequenceIdle:
				return true
			case s.failed() != errNone:
				failures++
				return false
			}
			return full // forgetting a success costs only one wait
		})
		t.sweepAt, t.overflowed = 2*len(t.byKey), failures > maxSequences
	}
	if t.overflowed {
		return errTooManyFailures
	}
	return nil
}

// rewoundBy reports whether a batch shows that the client has started again. Sequence numbers wrap, so
// the half of their range behind the latest batch counts as earlier.
func (s *sequence) rewoundBy(h *record.Header) bool {
	ahead := (h.BaseSequence - s.first) & math.MaxInt32
	return h.ProducerEpoch != s.epoch || ahead == 0 || ahead > math.MaxInt32/2
}

// failed returns the code of the sequence's first retriable failure, or errNone. s may be nil.
func (s *sequence) failed() int16 {
	if s == nil {
		return errNone
	}
	return int16(s.failure.Load())
}

// fail records that a batch has failed with a code. s may be nil.
func (s *sequence) fail(code int16) {
	if s != nil && retriable(code) {
		s.failure.CompareAndSwap(int32(errNone), int32(code))
	}
}

// mustWait reports whether the partition could store the next batch although one in flight fails. s may
// be nil.
func (s *sequence) mustWait(p record.PartitionID) bool {
	return s != nil && s.storedIn.Load() != uint64(p) && s.inFlight.Load() > 0
}

// await blocks the reader while s.mustWait. It returns false if the connection ends first.
func (s *sequence) await(p record.PartitionID, pipe *pipeline) bool {
	s.awaited.Store(true)
	defer s.awaited.Store(false)
	for s.mustWait(p) {
		if pipe.stopped() {
			return false
		}
		<-pipe.room
	}
	return true
}

// landed records the result of a batch in flight. A failure must be recorded before. Any goroutine may
// call it.
func (s *sequence) landed(p record.PartitionID, stored bool, pipe *pipeline) {
	if stored && s.storedIn.Load() != uint64(p) {
		s.storedIn.Store(uint64(p))
	}
	s.inFlight.Add(-1)
	if s.awaited.Load() {
		signal(pipe.room)
	}
}

// retriable reports whether a client may send a batch again, unchanged, after this code.
func retriable(code int16) bool {
	switch code {
	case errCorruptMessage, errUnknownTopicOrPartition, errUnknownTopicID, errNotLeaderOrFollower, errRequestTimedOut,
		errNotEnoughReplicas, errKafkaStorageError, errConcurrentTransactions:
		return true
	}
	return false
}
