package redisstream

import (
	"cmp"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/record"
)

// Stream is a partition's Redis state apart from its groups.
type Stream struct {
	Window Window
	// Producers and Messages count the currently remembered producers and messages. Added
	// counts all messages ever remembered, and Duplicates the repeated ones.
	Producers, Messages int
	Added, Duplicates   int64
	// Expires is when the stream will be deleted, or 0 for never. Expired means that this time
	// has passed and can no longer be changed.
	Expires record.LogTime
	Expired bool
}

// stream is a Stream in the state. A partition has one from its first use on.
type stream struct {
	Stream
	deadline.Place
	partition record.PartitionID
	producers map[Key]*producer
}

// Before orders streams by when they expire.
func (x *stream) Before(o *stream) bool {
	return cmp.Or(cmp.Compare(x.Expires, o.Expires), cmp.Compare(x.partition, o.partition)) < 0
}

// Stream returns a partition's stream state.
func (s *State) Stream(p record.PartitionID) Stream {
	if x := s.streams[p]; x != nil {
		return x.Stream
	}
	return Stream{Window: DefaultWindow()}
}

// Configured returns the partitions that have a group, or a window other than the default,
// in no order.
func (s *State) Configured() (all []record.PartitionID) {
	for p, groups := range s.byPartition {
		if len(groups) > 0 {
			all = append(all, p)
		}
	}
	for p, x := range s.streams {
		if len(s.byPartition[p]) == 0 && x.Window != DefaultWindow() {
			all = append(all, p)
		}
	}
	return all
}

// Expiries returns the partitions that have an expiry time, in no order.
func (s *State) Expiries(yield func(record.PartitionID, record.LogTime) bool) {
	for p, x := range s.streams {
		if x.Expires != 0 && !yield(p, x.Expires) {
			return
		}
	}
}

// stream returns the stream of a partition, and creates it if need be.
func (s *State) stream(p record.PartitionID) *stream {
	if s.streams[p] == nil {
		s.streams[p] = &stream{Stream: s.Stream(p), partition: p, producers: map[Key]*producer{}}
	}
	return s.streams[p]
}

// changeStream is like State.stream, but also marks the stream's page dirty, so that the caller
// may modify the stream.
func (s *State) changeStream(p record.PartitionID) *stream {
	s.touch(pageKey{kind: pageStream, group: uint64(p)})
	return s.stream(p)
}

// Condition says when a time to live replaces the present one. The bits are logged; all
// that are set must hold.
type Condition uint8

// The conditions. A stream without an expiry time is treated as expiring later than any time.
const (
	IfNone Condition = 1 << iota
	IfSome
	IfLater
	IfSooner
)

// Holds reports whether the condition allows replacing the old expiry time with the new one. An
// old time of 0 means that the stream does not expire.
func (c Condition) Holds(was, at record.LogTime) bool {
	return (c&IfNone == 0 || was == 0) && (c&IfSome == 0 || was != 0) &&
		(c&IfLater == 0 || was != 0 && at > was) && (c&IfSooner == 0 || was == 0 || at < was)
}

// Expire sets the time at which a stream is deleted, 0 for never; In.Group is unused. The
// result is an int: 1 if the time was set, otherwise 0.
type Expire struct {
	In
	At record.LogTime
	If Condition
}

// AppendTo implements Command.
func (x *Expire) AppendTo(dst []byte) []byte {
	return append(codec.AppendVarint(x.begin(dst, kindExpire), x.At), byte(x.If))
}

func (x *Expire) apply(s *State, _ record.LogTime, _ Log) (any, error) {
	if was := s.Stream(x.Partition); was.Expired || !x.If.Holds(was.Expires, x.At) {
		return 0, nil
	}
	st := s.changeStream(x.Partition)
	st.Expires = x.At
	if x.At == 0 {
		deadline.Remove(&s.expiring, st)
	} else {
		deadline.Set(&s.expiring, st)
	}
	return 1, nil
}

// NextDeadline returns when Tick has work to do, and false if it has none.
func (s *State) NextDeadline() (at record.LogTime, ok bool) {
	at = math.MaxInt64
	if deadline.Len(&s.expiring) > 0 {
		at = deadline.First(&s.expiring).Expires
	}
	if deadline.Len(&s.ageing) > 0 {
		at = min(at, deadline.First(&s.ageing).due)
	}
	return at, at < math.MaxInt64
}

// Expiry is a partition whose TTL has expired. Repeated is set if an earlier Tick has returned it.
type Expiry struct {
	Partition record.PartitionID
	Repeated  bool
}

// Tick forgets the messages that have left their window, and returns the partitions whose TTL
// has expired. The caller must delete those partitions; until they are dropped, Tick returns
// them again every second.
func (s *State) Tick(now record.LogTime) (expired []Expiry) {
	for n := 0; n < duePerTick && deadline.Len(&s.ageing) > 0 && deadline.First(&s.ageing).due <= now; n++ {
		s.prune(now, deadline.First(&s.ageing))
	}
	for len(expired) < duePerTick && deadline.Len(&s.expiring) > 0 && deadline.First(&s.expiring).Expires <= now {
		st := s.changeStream(deadline.First(&s.expiring).partition)
		expired = append(expired, Expiry{st.partition, st.Expired})
		st.Expired, st.Expires = true, now+second
		deadline.Set(&s.expiring, st)
	}
	return expired
}

// second is one second in log time.
const second = 1000

func (x *stream) appendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendVarint(x.Window.appendTo(dst), x.Added), x.Duplicates)
	return codec.AppendBool(codec.AppendVarint(dst, x.Expires), x.Expired)
}

func (s *State) restoreStream(p record.PartitionID, r *codec.Reader) {
	x := s.stream(p)
	x.Window, x.Added, x.Duplicates = readWindow(r), r.Varint(0, math.MaxInt64), r.Varint(0, math.MaxInt64)
	x.Expires, x.Expired = readTime(r), r.Bool()
	if x.Expires > 0 {
		deadline.Set(&s.expiring, x)
	}
}

func readTime(r *codec.Reader) record.LogTime { return record.LogTime(r.Varint(0, math.MaxInt64)) }
