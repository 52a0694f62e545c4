package queues

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// SNS delivers to the subscriptions of SNS topics. Its methods may be called from any goroutine.
type SNS interface {
	// SubscriptionTarget returns the queue that receives the messages of a subscription that names its queue: that
	// queue, its dead-letter queue, or nil. It takes no lock, and its answer holds for one version of the routes.
	SubscriptionTarget(source *route.Exchange, b *route.Binding) *shard.Topic
	// Unwrapped returns the queues of a selection that receive a dead letter as it is, or why it is refused.
	Unwrapped(*Selection, *record.Record) ([]*Queue, error)
}

// Selection lists the candidates for a message that passes SNS topics. Package sns decides by the message's
// content which of them receive it, and in which form. A Selection is immutable.
type Selection struct {
	// Plain are the queues that receive every message as it is. No subscription leads to one.
	Plain         []*Queue
	Subscriptions []Subscription
	// Repeats is set if several subscriptions lead to one queue. Its first match then decides.
	Repeats bool
	// FIFO is a FIFO topic that the message passes, or nil.
	FIFO *route.Exchange
}

// Subscription is a binding with a filter policy or wrapped delivery, or one that names its queue.
type Subscription struct {
	*route.Binding
	Topic *route.Exchange
	Recipient
}

// Recipient receives a message at most once.
type Recipient struct {
	// Target is nil if neither the subscription's queue nor its dead-letter queue can take messages.
	Target *Queue
	// Missing is the name of the subscription's own queue if Target is its dead-letter queue, and otherwise "".
	Missing string
}

// addSelection adds the subscriptions that a lookup in the snapshot has found.
func (routes *Routes) addSelection(x *Queues, snapshot *route.Snapshot, f *route.Found, key []byte) {
	s := &Selection{Plain: slices.Clip(routes.Queues), FIFO: f.FIFO}
	isPlain := make(map[*Queue]bool, len(s.Plain)+len(f.Subscriptions))
	for _, q := range s.Plain {
		isPlain[q] = true
	}
	for _, b := range f.Subscriptions {
		source, t := snapshot.ExchangeByID(b.Source), x.node.Topics.ByID(b.Dest.Topic)
		if b.Queue != "" {
			t = x.sns.SubscriptionTarget(source, b)
		}
		if t == nil {
			s.Subscriptions = append(s.Subscriptions, Subscription{Binding: b, Topic: source})
			continue
		}
		to := Recipient{Target: x.ofTopic(t, key)}
		if b.Queue != "" && t.Name != b.Queue {
			to.Missing = b.Queue
		}
		plain, known := isPlain[to.Target]
		if plain && to.Missing == "" {
			continue
		}
		s.Repeats = s.Repeats || known
		if !known {
			isPlain[to.Target], routes.Queues = false, append(routes.Queues, to.Target)
		}
		s.Subscriptions = append(s.Subscriptions, Subscription{b, source, to})
	}
	if s.Repeats {
		slices.SortStableFunc(s.Subscriptions, byPrecedence)
	}
	routes.Selection = s
}

// byPrecedence orders subscriptions so that a queue's first match decides: raw ones first, then by
// their topics' names. Age must not count, because imports and mirrors create bindings in any order.
func byPrecedence(a, b Subscription) int {
	switch {
	case a.Wrapped == b.Wrapped:
		return cmp.Compare(a.Topic.Name, b.Topic.Name)
	case a.Wrapped:
		return 1
	}
	return -1
}
