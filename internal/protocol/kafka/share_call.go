package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/guard"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/lib/budget"
	"github.com/polylog-mq/polylog/internal/protocol/kafka/wire"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// shareCall is a ShareFetch or ShareAcknowledge in progress. Each step runs on the connection's
// writer, and schedules the next step to run once the broker is ready.
type shareCall struct {
	*call
	who    shareMember
	epoch  int32
	renews bool // the request says that it renews locks
	// s.named lists the partitions of the request, and later those of the response. s.resolve
	// sorts them.
	named []sharePart
	// answer is the final step, which writes the response.
	answer step

	config   dynamic.GroupConfig
	locks    *sharegroups.Session
	req      sharegroups.Request
	maxBytes int
	records  budget.Reservation
	awaited  budget.Reservation // memory reserved for the next call to the broker; see awaitMemory
	deadline time.Duration      // end of the long poll, on the monotonic clock
	rounds   int                // number of calls to the broker so far

	guard *guard.Guard // see revoke.go
}

// sharePart is one partition of a shareCall.
type sharePart struct {
	topicPartition
	fetch  bool
	acks   []lease.Ack
	ackErr error // if set, the acks are rejected without reaching the broker
	// p.refused is the error code for an unknown or unauthorized partition. For every other
	// partition, p.part is its entry in the request to the broker.
	refused int16
	part    *sharegroups.Part
}

// beginShare returns the state of a call, or the code that refuses it.
func (c *call) beginShare(group, member *string, epoch int32) (*shareCall, int16) {
	if group == nil || member == nil {
		return nil, errInvalidRequest
	}
	meta := c.server.opts.Broker.Metadata
	s := &shareCall{call: c, who: shareMember{*group, *member}, epoch: epoch, config: meta.GroupConfig(*group)}
	s.guard = guard.New(meta, s.refuseRevoked)
	s.guard.Begin()
	if !c.allows(access.Consume, access.Group, *group) {
		return nil, errGroupAuthorizationFailed
	}
	return s, errNone
}

func (p *sharePart) acknowledges() bool { return len(p.acks) > 0 || p.ackErr != nil }

// addAcks takes a batch of acknowledgements, with one type for all offsets or one for each.
func (s *shareCall) addAcks(p *sharePart, first, last int64, types []int8) {
	renews := slices.Contains(types, int8(lease.AckRenew))
	switch {
	case first < 0 || last < first || len(types) != 1 && int64(len(types))-1 != last-first:
		p.ackErr = fmt.Errorf("%w: %d types for the offsets %d to %d", lease.ErrInvalidAcks, len(types), first, last)
	case renews && !s.renews:
		p.ackErr = fmt.Errorf("%w: a renewal in a request without IsRenewAck", lease.ErrInvalidAcks)
	case renews && !s.config.Bool("share.renew.acknowledge.enable"):
		p.ackErr = errNoRenewals
	}
	// Stop just above MaxAcks: lease.CheckAcks refuses the list then anyway.
	for i := 0; i < len(types) && p.ackErr == nil && len(p.acks) <= lease.MaxAcks; i++ {
		o := record.Offset(first) + record.Offset(i)
		a := lease.Ack{Range: lease.Range{First: o, Last: o}, Type: lease.AckType(types[i])}
		if len(types) == 1 {
			a.Last = record.Offset(last)
		}
		if n := len(p.acks) - 1; n >= 0 && p.acks[n].Type == a.Type && p.acks[n].Last == o-1 {
			p.acks[n].Last = a.Last
			continue
		}
		p.acks = append(p.acks, a)
	}
}

var errNoRenewals = errors.New("the group has share.renew.acknowledge.enable=false")

// run executes the request, which its session has accepted.
func (s *shareCall) run() {
	s.resolve()
	s.release, s.session.sharing = s.free, s
	s.prepare(nil, nil)
}

// resolve merges entries for the same partition and builds the broker's request. The starting
// partition rotates, so that a busy one does not starve the rest.
func (s *shareCall) resolve() {
	slices.SortStableFunc(s.named, func(a, b sharePart) int { return a.compare(b.topicPartition) })
	joined := s.named[:0]
	for _, p := range s.named {
		if n := len(joined) - 1; n >= 0 && joined[n].topicPartition == p.topicPartition {
			j := &joined[n]
			j.fetch, j.acks, j.ackErr = j.fetch || p.fetch, append(j.acks, p.acks...), cmp.Or(j.ackErr, p.ackErr)
			continue
		}
		joined = append(joined, p)
	}
	s.named, s.req.Parts = joined, make([]sharegroups.Part, 0, len(joined))
	if s.req.MaxRecords > 0 {
		s.shareFetches++
	}
	var t *shard.Topic
	var allowed bool
	for i := range joined {
		p := &joined[(s.shareFetches+uint(i))%uint(len(joined))]
		if t == nil || t.UUID != p.topic {
			t = s.server.opts.Broker.Metadata.TopicByID(p.topic)
			allowed = t != nil && s.allows(access.Consume, access.Topic, t.Name)
		}
		switch {
		case t == nil:
			p.refused = errUnknownTopicID
		case !allowed:
			p.refused = errTopicAuthorizationFailed
		case p.number < 0 || int(p.number) >= len(t.Partitions):
			p.refused = errUnknownTopicOrPartition
		default:
			s.req.Parts = append(s.req.Parts, sharegroups.Part{Partition: t.Partitions[p.number], Fetch: p.fetch})
			p.part = &s.req.Parts[len(s.req.Parts)-1]
			if p.ackErr == nil {
				p.part.Acks = p.acks
			}
		}
	}
}

func (s *shareCall) prepare(*call, *wire.Output) bool {
	s.locks.Prepare(&s.req, func() { s.then(s.exchange) })
	return false
}

func (s *shareCall) exchange(*call, *wire.Output) bool {
	s.rounds++
	if s.guard.Check() != nil { // acquire nothing, and wait no longer
		s.req.MaxRecords, s.deadline = 0, 0
	}
	if s.pipe.stopped() { // acquire nothing: releasing records at close would raise their delivery count
		s.req.MaxRecords = 0
	}
	s.records.Release()
	s.records, s.awaited = s.awaited, budget.Reservation{}
	if s.records.Size() == 0 {
		s.records = s.memory.Answers.NewReservation()
	}
	s.req.Memory = max(s.records.Offer(maxFetchBytes), 1)
	s.req.MaxBytes = min(s.maxBytes, s.req.Memory)
	s.locks.Exchange(&s.req, func() {
		if s.epoch == finalEpoch {
			s.locks.Close(func() { s.then(s.answer) })
			return
		}
		s.then(s.answerOrWait)
	})
	s.records.Resize(s.size())
	return false
}

// answerOrWait responds once there is a record or an error, or max_wait has passed.
func (s *shareCall) answerOrWait(c *call, out *wire.Output) bool {
	fetches, news := false, false
	for i := range s.req.Parts {
		p := &s.req.Parts[i]
		fetches, news = fetches || p.Fetch, news || len(p.Acquired) > 0 || p.Err != nil || p.AckErr != nil
	}
	if s.req.Oversize > 0 && !news && !s.pipe.stopped() {
		s.awaitMemory()
		return false
	}
	left := s.deadline - s.server.opts.Clock.Mono()
	// Even if max_wait has passed, a second call to the broker picks up the records that the
	// acknowledgements freed.
	if !fetches || news || left <= 0 && s.rounds > 1 || s.pipe.stopped() {
		return s.answer(c, out)
	}
	if s.waiter == nil {
		s.waiter = s.server.opts.Broker.NewWaiter(s.pipe.wake)
	}
	s.write = func(*call, *wire.Output) bool {
		s.waiter.Cancel()
		return s.prepare(nil, nil)
	}
	s.pipe.poll(c)
	s.waiter.Wait(nil, 1, left)
	s.req.Wait(s.pipe.wake)
	return false
}

// awaitMemory reserves memory for the batch that did not fit, and then asks the broker again.
// As in a Fetch, the wait may last beyond max_wait, and runs on a new goroutine because the
// writer must not block.
func (s *shareCall) awaitMemory() {
	size := s.size() + s.req.Oversize
	s.req.Release()
	s.records.Release()
	r := s.memory.Answers.NewReservation()
	go func() {
		if r.Await(size) == nil {
			s.then(func(*call, *wire.Output) bool {
				r.Move(&s.awaited, size)
				return s.prepare(nil, nil)
			})
		}
	}()
}

// size returns how many bytes of records were read.
func (s *shareCall) size() (n int) {
	for i := range s.req.Parts {
		if r := s.req.Parts[i].Records; r != nil {
			n += r.Size
		}
	}
	return n
}

// free releases the call's resources, once its response is written or its connection is gone.
func (s *shareCall) free() {
	s.req.Release()
	s.records.Release()
	s.awaited.Release()
	if s.session.sharing == s {
		s.session.sharing = nil
	}
}

// abandon releases the resources of a call that will not be answered. If the call ended its
// share session, it also releases the session's record locks.
func (s *shareCall) abandon() {
	s.free()
	if s.epoch == finalEpoch {
		s.locks.Close(func() {})
	}
}

// topics yields the named partitions, topic by topic.
func (s *shareCall) topics() iter.Seq[[]sharePart] {
	return func(yield func([]sharePart) bool) {
		for from, to := 0, 1; from < len(s.named); to++ {
			if to < len(s.named) && s.named[to].topic == s.named[from].topic {
				continue
			}
			if !yield(s.named[from:to]) {
				return
			}
			from = to
		}
	}
}

func (s *shareCall) lockMillis() int32 { return int32(s.config.Int("share.record.lock.duration.ms")) }

// outcome returns a partition's response, without its records.
func (p *sharePart) outcome() wire.SharedPartition {
	a := wire.SharedPartition{Partition: p.number, Code: p.refused, Leader: wire.NoLeader}
	if p.part == nil {
		if p.acknowledges() {
			a.AckCode = p.refused
		}
		return a
	}
	if err := p.part.Err; err != nil && p.fetch {
		a.Code, a.Message = shareCode(err), err.Error()
	}
	if err := cmp.Or(p.ackErr, p.part.AckErr); err != nil {
		a.AckCode, a.AckMessage = shareCode(err), err.Error()
	}
	if a.Code == errNotLeaderOrFollower || a.AckCode == errNotLeaderOrFollower {
		a.Leader = leaderOf(p.part.Partition)
	}
	return a
}

// shareCode is like codeOf, for a partition of a share session. It avoids REQUEST_TIMED_OUT,
// which the Java consumer treats as fatal there.
func shareCode(err error) int16 {
	if code := codeOf(err); code != errRequestTimedOut {
		return code
	}
	return errKafkaStorageError
}
