package queues

import (
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/store"
)

// msgType is the type of a message between the queues of two nodes. Every message
// begins with the type, the incarnation (start count) of the node whose clients it
// concerns, its round (see forwarder) and a number.
type msgType byte

// Requests from a client's node to the queue's leader. The header's number identifies the
// consumer or the call; a reply repeats it.
const (
	reqConsume msgType = iota + 1
	reqGrant
	reqLimit
	reqCancel
	reqDelivered // acknowledges deliveries that reached the consumer
	reqGet
	reqSettle
	reqCloseSession // closes a session
	reqPurge
	reqReceive
	reqCancelReceive
	reqSettleTimedLease
	reqExtend
	_ // reserved: no release sends this type
	reqDiscard
	reqWaiting
	reqStats
	reqUse
	reqReturn   // releases deliveries that did not reach their consumer
	reqClock    // a reading of the node's clock; see clock_stamp.go
	reqAttach   // starts a round: lists the consumers and the sessions' leases
	reqAttached // all consumers of the round have been sent
	reqInFlight
	reqReserve

	// Only a node without a replica sends the remaining requests.
	reqRefresh // asks again for the counts and settings of all queues
	reqScheduled
	reqAttempts

	reqStatuses // any node sends it

	reqSeal
	reqLiveStats // reqStats that fails for a sealed queue

	reqDrain
)

// Responses from the leader to the client's node.
const (
	respReply msgType = iota + 64
	respDelivery
	respCancelled
	respTimeout
	respClock    // echoes a reqClock
	respReattach // a message may have been lost: reattach
	respRevoked  // leases that the sessions have lost
	respCounts   // the counts of some queues
	respRead     // a read of a queue's tiered or malformed records has failed, or works again
	respSettings // the settings of a topic that is consumed as a queue, for a node without a replica
	respDrained  // answers a reqDrain, behind the consumer's last delivery
)

// newMessage returns a message's header.
func newMessage(typ msgType, incarnation, round, number uint64) []byte {
	dst := codec.AppendUvarint([]byte{byte(typ)}, incarnation)
	return codec.AppendUvarint(codec.AppendUvarint(dst, round), number)
}

// readHeader reads what newMessage wrote.
func readHeader(b []byte) (typ msgType, incarnation, round, number uint64, r codec.Reader) {
	r = codec.NewReader(b)
	typ = msgType(r.Byte())
	incarnation, round, number = r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	return typ, incarnation, round, number, r
}

// wireErrors lists the errors that keep their identity on the wire, numbered from 1.
var wireErrors = [...]error{
	replica.ErrNotLeader, replica.ErrUnknown, replica.ErrBusy, replica.ErrStopped, route.ErrUnknownQueue,
	route.ErrInvalidArgument, shard.ErrNotQueue, ErrExclusive, ErrConsumerTimeout, ErrSettled, ErrLeaseOver,
	ErrLeaseLost, ErrTooLong, shard.ErrStorage, errStalled,
	route.ErrInUse, ErrNotEmpty, // only for a reqSeal
	ErrAnnotationsFull, // only for a reqSettle with annotations
}

// These errors keep their identity and their text.
const (
	wireMalformed = 252
	wireBucket    = 253
	wireDamaged   = 254
)

// remoteError is an error of the leader.
type remoteError struct {
	kind error
	text string
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.kind }

func appendError(dst []byte, err error) []byte {
	if err == nil {
		return append(dst, 0)
	}
	for i, known := range wireErrors {
		if errors.Is(err, known) {
			return codec.AppendBytes(append(dst, byte(i+1)), "")
		}
	}
	n := byte(255)
	switch {
	case errors.Is(err, shard.ErrMalformed):
		n = wireMalformed
	case errors.Is(err, store.ErrBucket):
		n = wireBucket
	case errors.Is(err, store.ErrDamaged):
		n = wireDamaged
	}
	return codec.AppendBytes(append(dst, n), err.Error())
}

func readError(r *codec.Reader) error {
	n := r.Byte()
	if n == 0 {
		return nil
	}
	text := r.String(math.MaxUint16)
	switch {
	case int(n) <= len(wireErrors):
		return wireErrors[n-1]
	case n == wireMalformed:
		return &remoteError{shard.ErrMalformed, text}
	case n == wireBucket:
		return &remoteError{store.ErrBucket, text}
	case n == wireDamaged:
		return &remoteError{store.ErrDamaged, text}
	}
	return fmt.Errorf("%w: on another node: %s", shard.ErrStorage, text)
}

func appendLease(dst []byte, id LeaseID) []byte {
	dst = codec.AppendVarint(codec.AppendUvarint(dst, id.Partition), id.Offset)
	return codec.AppendUvarint(codec.AppendUvarint(dst, id.Term), id.Counter)
}

func readLease(r *codec.Reader) LeaseID {
	return LeaseID{
		Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), Offset: record.Offset(r.Varint(0, math.MaxInt64)),
		Term: record.Term(r.Uvarint(math.MaxUint64)), Counter: r.Uvarint(math.MaxUint64),
	}
}

func appendLeases(dst []byte, ids []LeaseID) []byte {
	dst = codec.AppendUvarint(dst, uint(len(ids)))
	for _, id := range ids {
		dst = appendLease(dst, id)
	}
	return dst
}

func readLeases(r *codec.Reader) []LeaseID {
	ids := make([]LeaseID, r.Count(math.MaxInt32, 4))
	for i := range ids {
		ids[i] = readLease(r)
	}
	return ids
}

func appendErrors(dst []byte, each []error) []byte {
	dst = codec.AppendUvarint(dst, uint(len(each)))
	for _, err := range each {
		dst = appendError(dst, err)
	}
	return dst
}

func readErrors(r *codec.Reader) []error {
	each := make([]error, r.Count(math.MaxInt32, 1))
	for i := range each {
		each[i] = readError(r)
	}
	return each
}

// appendDeliveries appends deliveries, each with its record as a batch. They must end the message, because
// their annotations follow only if there are any.
func appendDeliveries(dst []byte, ds []Delivery) []byte {
	dst = codec.AppendUvarint(dst, uint(len(ds)))
	var b record.Builder
	annotated := false
	for i := range ds {
		d := &ds[i]
		dst = appendLease(dst, d.Lease)
		dst = append(codec.AppendVarint(codec.AppendBool(dst, d.Redelivered), d.Attempts), d.Priority)
		dst = codec.AppendVarint(dst, d.First)
		b.Reset(record.Template(record.None))
		b.Add(d.Record)
		batch, err := b.AppendTo(nil)
		if err != nil { // impossible: the record came from the log, and is not compressed here
			panic(fmt.Sprintf("encoding record %d: %v", d.Record.Offset, err))
		}
		record.SetBaseOffset(batch, d.Record.Offset)
		dst = codec.AppendBytes(dst, batch)
		annotated = annotated || len(d.Annotations) > 0
	}
	for i := 0; annotated && i < len(ds); i++ {
		dst = codec.AppendBytes(dst, ds[i].Annotations)
	}
	return dst
}

// readDeliveries decodes deliveries. The records alias the message's bytes.
func readDeliveries(r *codec.Reader) []Delivery {
	ds := make([]Delivery, r.Count(math.MaxInt32, 8))
	for i := range ds {
		d := &ds[i]
		d.Lease, d.Redelivered = readLease(r), r.Bool()
		d.Attempts, d.Priority = int32(r.Varint(math.MinInt32, math.MaxInt32)), r.Byte()
		d.First = record.LogTime(r.Varint(math.MinInt64, math.MaxInt64))
		batch := r.Bytes(math.MaxInt32)
		if r.Err() != nil {
			return nil
		}
		if err := record.Records(batch, func(x record.Record) error { d.Record = x; return nil }); err != nil {
			r.Fail("a delivery: %v", err)
			return nil
		}
	}
	for i := 0; r.Len() > 0 && i < len(ds); i++ {
		ds[i].Annotations = r.Bytes(MaxAnnotations)
	}
	return ds
}

func appendSpans(dst []byte, list []Span) []byte {
	dst = codec.AppendUvarint(dst, uint(len(list)))
	for _, s := range list {
		dst = codec.AppendVarint(codec.AppendVarint(dst, s.First), s.Last)
	}
	return dst
}

func readSpans(r *codec.Reader) []Span {
	list := make([]Span, r.Count(math.MaxInt32, 2))
	for i := range list {
		list[i].First, list[i].Last = record.Offset(r.Varint(0, math.MaxInt64)), record.Offset(r.Varint(0, math.MaxInt64))
	}
	return list
}
