package pubsub

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Sink is where a subscriber's messages go. Its methods are called from any goroutine, with the
// hub locked: they must neither block nor call the hub.
type Sink interface {
	// Deliver queues a copy of a message, which matches the subscription of the given kind and
	// name. It returns false if there is no room, and the subscriber is then dropped.
	Deliver(m *Message, kind Kind, name string) bool
	// Drop disconnects the client, which learns in this way that it has missed messages. No call
	// follows. node is the other node whose messages are missing, or 0.
	Drop(why Reason, node record.NodeID)
}

// Reason is why a subscriber is dropped.
type Reason uint8

// The reasons. The values of NodeSlow and NodeDisconnected are sent to other nodes.
const (
	TooSlow          Reason = iota // its Sink was full
	Revoked                        // its user was deleted, or may no longer consume one of its channels
	NodeSlow                       // another node had no room for a message to this node
	NodeDisconnected               // another node had no connection for a message to this node
	NodeAbsent                     // another node has had no connection for absenceTimeout, and has not left
	NodeRestarted                  // another node has started again without having left
	NumReasons
)

// String returns the reason as a metric's label.
func (r Reason) String() string {
	return [...]string{"slow_client", "revoked", "slow_node", "node_disconnected", "node_absent", "node_restarted"}[r]
}

// Counts holds a number for each Kind.
type Counts [numKinds]int

// Total returns the sum.
func (c Counts) Total() int { return c[Channel] + c[Pattern] + c[ShardChannel] }

// Subscriber is one client's subscriptions. It is safe for concurrent use.
type Subscriber struct {
	hub    *Hub
	tenant string
	sink   Sink

	// hub.mu guards the remaining fields.
	who           access.Principal
	subscriptions [numKinds]map[string]*subscription
	dropped       bool
	// since is the monotonic time from which the subscriber has had subscriptions.
	since time.Duration
	// latest spares a message that matches many of the subscriber's patterns a check for each.
	latest permission
}

// permission is the outcome of checking whether a subscriber may consume a channel.
type permission struct {
	channel string
	at      uint64 // 1 + the AccessVersion, 0 for never
	allowed bool
}

// subscription links a subscriber to an entry.
type subscription struct {
	subscriber *Subscriber
	entry      *entry
	index      int    // in entry.local
	charged    *share // of the user that subscribed, even if the client has logged in again since
	// allowedAt is 1 + the AccessVersion at which the channel was last allowed, 0 for never.
	allowedAt uint64
}

// mayReceive reports whether the subscriber may consume a channel that the subscription matches.
func (x *subscription) mayReceive(channel string, version uint64) bool {
	if x.allowedAt == version+1 {
		return true
	}
	s := x.subscriber
	if s.latest.at != version+1 || s.latest.channel != channel {
		s.latest = permission{channel, version + 1, s.hub.o.Authorize(s.who, access.Consume, Resource(s.tenant, channel)) == nil}
	}
	if s.latest.allowed && x.entry.kind != Pattern { // a pattern's next message may be of another channel
		x.allowedAt = version + 1
	}
	return s.latest.allowed
}

// NewSubscriber returns a subscriber without subscriptions. The caller must close it.
func (h *Hub) NewSubscriber(tenant string, who access.Principal, sink Sink) *Subscriber {
	return &Subscriber{hub: h, tenant: tenant, who: who, sink: sink}
}

// Counts returns the number of subscriptions of each kind.
func (s *Subscriber) Counts() Counts {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.counts()
}

func (s *Subscriber) counts() (c Counts) {
	for kind, all := range s.subscriptions {
		c[kind] = len(all)
	}
	return c
}

// Change is the outcome of subscribing to one name, or of unsubscribing from it.
type Change struct {
	Name string
	// Counts is the subscriber's subscriptions afterwards.
	Counts Counts
}

// Subscribe adds subscriptions: all of them or, with an error, none. Messages may arrive before it
// returns, but other nodes are sure to send theirs only after Hub.Sync. The caller has checked the
// permission to consume each channel; a pattern needs none.
func (s *Subscriber) Subscribe(kind Kind, names []string) ([]Change, error) {
	if len(names) > maxSubscriptions {
		return nil, errTooMany
	}
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.admit(); err != nil {
		return nil, err
	}
	defer h.flushAll()
	changes := make([]Change, len(names))
	var added []*subscription
	for i, name := range names {
		if s.subscriptions[kind][name] == nil {
			x, err := s.tryAdd(key{s.tenant, kind, name})
			if err != nil {
				for _, x := range added {
					s.remove(x)
				}
				return nil, err
			}
			added = append(added, x)
		}
		changes[i] = Change{name, s.counts()}
	}
	return changes, nil
}

var errTooMany = fmt.Errorf("%w: a connection may have %d subscriptions, %d of them to patterns",
	ErrLimit, maxSubscriptions, maxOwnPatterns)

// tryAdd adds a subscription if the limits allow it.
func (s *Subscriber) tryAdd(k key) (*subscription, error) {
	if err := checkName(k.kind, k.name); err != nil {
		return nil, err
	}
	if counts := s.counts(); counts.Total() >= maxSubscriptions || k.kind == Pattern && counts[Pattern] >= maxOwnPatterns {
		return nil, errTooMany
	}
	h := s.hub
	e := h.entry(k)
	defer h.prune(e)
	if k.kind == Pattern && e.pattern.LongestInner() > maxInner {
		return nil, fmt.Errorf("%w: a pattern may have %d characters between two stars", ErrLimit, maxInner)
	}
	charged, err := h.charge(user{s.tenant, s.who.Name}, e)
	if err != nil {
		return nil, err
	}
	return s.add(e, charged), nil
}

func (s *Subscriber) add(e *entry, charged *share) *subscription {
	h, k := s.hub, e.key
	if s.counts().Total() == 0 {
		h.stats.Subscribers++
		s.since = h.o.Clock.Mono()
	}
	if len(e.local) == 0 {
		h.stats.Names[k.kind]++
	}
	x := &subscription{subscriber: s, entry: e, charged: charged, index: len(e.local)}
	if s.subscriptions[k.kind] == nil {
		s.subscriptions[k.kind] = map[string]*subscription{}
	}
	s.subscriptions[k.kind][e.name], e.local = x, append(e.local, x)
	h.countChanged(k)
	return x
}

func (s *Subscriber) remove(x *subscription) {
	h, e := s.hub, x.entry
	last := len(e.local) - 1
	e.local[last].index = x.index
	e.local[x.index] = e.local[last]
	e.local[last] = nil
	e.local = e.local[:last]
	if last == 0 {
		h.stats.Names[e.kind]--
	}
	delete(s.subscriptions[e.kind], e.name)
	if s.counts().Total() == 0 {
		h.stats.Subscribers--
	}
	h.refund(x.charged, e)
	h.prune(e)
	h.countChanged(e.key)
}

// Unsubscribe ends the named subscriptions or, without names, all of that kind. None of their
// messages is delivered after it has returned.
func (s *Subscriber) Unsubscribe(kind Kind, names []string) []Change {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.flushAll()
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(s.subscriptions[kind]))
	}
	changes := make([]Change, len(names))
	for i, name := range names {
		if x := s.subscriptions[kind][name]; x != nil {
			s.remove(x)
		}
		changes[i] = Change{name, s.counts()}
	}
	return changes
}

// Close ends all subscriptions. The subscriber may subscribe again.
func (s *Subscriber) Close() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, all := range s.subscriptions {
		for _, x := range all {
			s.remove(x)
		}
	}
	h.flushAll()
}

// SetPrincipal makes the subscriber another user's, and calls Recheck.
func (s *Subscriber) SetPrincipal(who access.Principal) {
	s.hub.mu.Lock()
	s.who, s.latest = who, permission{}
	for _, all := range s.subscriptions {
		for _, x := range all {
			x.allowedAt = 0
		}
	}
	s.hub.mu.Unlock()
	s.Recheck()
}

// Recheck drops the subscriber if its user was deleted or may not consume one of its channels.
// Each delivery checks the same, so calling Recheck when rights change only matters to a subscriber
// whose channels are idle.
func (s *Subscriber) Recheck() {
	h := s.hub
	h.mu.Lock()
	who, subscribed := s.who, s.counts().Total() > 0
	channels := slices.AppendSeq(slices.Collect(maps.Keys(s.subscriptions[Channel])), maps.Keys(s.subscriptions[ShardChannel]))
	h.mu.Unlock()
	denied := func(channel string) bool {
		return h.o.Authorize(who, access.Consume, Resource(s.tenant, channel)) != nil
	}
	if subscribed && !h.o.IsCurrent(who) || slices.ContainsFunc(channels, denied) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if s.who == who {
			s.drop(Revoked, 0)
		}
	}
}

// drop stops all deliveries. The subscriptions stay until the client's connection closes them, so
// that the caller may be iterating over an entry.
func (s *Subscriber) drop(why Reason, node record.NodeID) {
	if !s.dropped {
		s.dropped = true
		s.hub.stats.Dropped[why]++
		s.hub.stats.LatestNode[why] = node
		s.sink.Drop(why, node)
	}
}
