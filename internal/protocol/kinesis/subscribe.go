package kinesis

import (
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
)

// subscriptions holds this node's latest subscription for each shard and consumer.
type subscriptions struct {
	mu      sync.Mutex
	current map[subscriptionKey]*subscription
}

type subscriptionKey struct {
	topic    record.TopicID
	shard    int32
	consumer string
}

// subscription pushes the records of a shard to a client, from the goroutine of its request.
type subscription struct {
	*cursor
	// s.since is when the subscription started, and s.due is when it must send an event even if
	// there are no records. Both are on the monotonic clock.
	since, due time.Duration
	waiter     *shard.Waiter
	woken      chan struct{}
	replaced   chan struct{} // closed when a newer subscription replaces this one
}

// add makes s the current subscription. It returns false if the previous one is too recent to
// be replaced.
func (all *subscriptions) add(k subscriptionKey, s *subscription) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if old := all.current[k]; old != nil {
		if s.since-old.since < takeoverPause {
			return false
		}
		close(old.replaced)
	}
	all.current[k] = s
	return true
}

func (all *subscriptions) remove(k subscriptionKey, s *subscription) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.current[k] == s {
		delete(all.current, k)
	}
}

type subscribeInput struct {
	consumerRef
	ShardID  aws.Text `aws:"ShardId"`
	Position position `aws:"StartingPosition"`
	DryRun   bool     `aws:"DryRun"`
}

type shardEvent struct {
	recordList
	shardEventEnd
}

type shardEventEnd struct {
	progress
	Continuation string `aws:"ContinuationSequenceNumber"`
}

var shardEventEndShape = aws.ShapeOf[shardEventEnd]()

func (in *subscribeInput) check(v *violations) {
	in.consumerRef.check(v)
	v.requiredName("shardId", in.ShardID)
	v.oneOf("startingPosition.type", in.Position.Type, iteratorTypes...)
	v.decimal("startingPosition.sequenceNumber", in.Position.Sequence, sequenceDigits)
}

func (r *request) subscribe(in *subscribeInput, w *aws.Writer) error {
	c, err := r.seek(in.ShardID, &in.Position)
	if err != nil {
		return err
	}
	if in.DryRun {
		return errDryRun
	}
	s := &subscription{cursor: c, since: r.Clock.Mono(), woken: make(chan struct{}, 1), replaced: make(chan struct{})}
	k := subscriptionKey{r.stream.ID, c.shard.Number, r.consumer.name}
	if !r.subscriptions.add(k, s) {
		return r.subscribedTwice(s)
	}
	defer r.subscriptions.remove(k, s)
	if err := r.arrive(c, &in.Position); err != nil {
		return err
	}
	s.waiter = r.Broker.NewWaiter(func() {
		select {
		case s.woken <- struct{}{}:
		default:
		}
	})
	for more := w.BeginEvents(); more && r.Context.Err() == nil && r.Clock.Mono()-s.since < subscriptionLife; {
		if more, err = r.serve(s, w); err != nil {
			return err
		}
	}
	return r.Shed()
}

func (r *request) subscribedTwice(s *subscription) error {
	return errInUse.Say("Another active subscription exists for consumer %s and shard %s.", r.consumer.name, shardID(s.shard.Number))
}

// serve sends an event if one is due, and otherwise waits. It reports whether the subscription
// continues.
func (r *request) serve(s *subscription, w *aws.Writer) (more bool, err error) {
	select {
	case <-s.replaced:
		return false, r.subscribedTwice(s)
	default:
	}
	changed := r.Broker.WatchRoutes()
	if err := r.refresh(); err != nil {
		return false, err
	}
	if s.shard, err = r.shard(s.shard.Number); err != nil {
		return false, err
	}
	if err := r.followRecoveries(s.cursor); err != nil {
		return false, err
	}
	x, _, err := r.stream.Extent(s.shard)
	timeout := s.due - r.Clock.Mono()
	switch {
	case err != nil:
		return false, err
	case x.Final || max(s.next, x.From) < x.To:
		return r.sendEvent(s, w)
	case timeout <= 0:
		// A node that is cut off from the others must not say that there is nothing to read.
		if err := r.fresh(s.shard); err != nil {
			return false, err
		}
		return r.sendEvent(s, w)
	case s.shard.Closed != 0: // poll: applying the shard's closing locally wakes no waiter
		timeout = retryPause
	}
	s.waiter.Wait([]shard.Interest{{Partition: r.stream.Partitions[s.shard.Partition], Seen: x.Stable, Stable: true}}, 1, timeout)
	defer s.waiter.Cancel()
	select {
	case <-s.woken:
	case <-changed:
	case <-s.replaced:
	case <-r.Context.Done():
	}
	return true, nil
}

func (r *request) sendEvent(s *subscription, w *aws.Writer) (more bool, err error) {
	w.BeginEvent("SubscribeToShardEvent")
	var end shardEventEnd
	if end.progress, err = r.read(&page{cursor: s.cursor, w: w, maxCount: maxGetRecords, maxBytes: eventBytes}); err != nil {
		return false, err
	}
	if end.Children == nil {
		// Clients resume with either AT_SEQUENCE_NUMBER or AFTER_SEQUENCE_NUMBER. The
		// continuation number lies between two records, so that both give the same position.
		q := sequenceAt(s.shard, s.next, record.LogTime(r.now()))
		q.behind, q.recoveries = true, s.recoveries
		end.Continuation = q.String()
	}
	w.EndWith(shardEventEndShape, &end)
	s.due = r.Clock.Mono() + heartbeat
	return w.SendEvent() && end.Children == nil, nil
}
