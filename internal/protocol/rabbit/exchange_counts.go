package rabbit

import (
	"sync"
	"sync/atomic"
)

// ExchangeCounts counts the messages that this server's clients published to an exchange (In),
// and their copies routed to queues (Out).
type ExchangeCounts struct{ In, Out int64 }

// exchangeCounters holds the counters of all exchanges. It is safe for concurrent use. Channels
// count locally and add their counts when a burst ends.
type exchangeCounters struct {
	mu     sync.Mutex
	counts map[exchangeKey]*exchangeCount
	// kept is the number of entries in the map after the last pruning of deleted exchanges.
	kept int
}

// exchangeKey identifies an exchange; id distinguishes a recreated one.
type exchangeKey struct {
	vhost, name string
	id          uint64
}

type exchangeCount struct{ in, out atomic.Int64 }

// exchangeKey returns the key of an exchange; ok is false if the exchange does not exist.
func (s *Server) exchangeKey(vhost, name string) (k exchangeKey, ok bool) {
	x := s.opts.Broker.Metadata.Exchange(vhost, name)
	if x == nil {
		return k, false
	}
	return exchangeKey{vhost, name, uint64(x.ID)}, true
}

// ExchangeCounts returns an exchange's counts since it was declared or this server started.
func (s *Server) ExchangeCounts(vhost, name string) ExchangeCounts {
	k, _ := s.exchangeKey(vhost, name)
	t := &s.exchanges
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.counts[k]; c != nil {
		return ExchangeCounts{c.in.Load(), c.out.Load()}
	}
	return ExchangeCounts{}
}

// countOf returns an exchange's counters, or throwaway ones if it was deleted.
func (s *Server) countOf(vhost, name string) *exchangeCount {
	k, ok := s.exchangeKey(vhost, name)
	if !ok {
		return new(exchangeCount)
	}
	t := &s.exchanges
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.counts[k]
	if c == nil {
		if t.counts == nil {
			t.counts = map[exchangeKey]*exchangeCount{}
		}
		if len(t.counts) >= 2*max(t.kept, minExchangeCounts) {
			s.forgetExchangesLocked()
		}
		c = new(exchangeCount)
		t.counts[k] = c
	}
	return c
}

// forgetExchangesLocked drops the counts of exchanges that were deleted.
func (s *Server) forgetExchangesLocked() {
	t := &s.exchanges
	for k := range t.counts {
		if now, ok := s.exchangeKey(k.vhost, k.name); !ok || now != k {
			delete(t.counts, k)
		}
	}
	t.kept = len(t.counts)
}

// routed counts the current message and the queues it was routed to.
func (c *content) routed(queues int) {
	c.in++
	c.out += int64(queues)
}

// countExchange adds the channel's pending counts to the counters of the exchange that the
// channel last published to.
func (ch *Channel) countExchange() {
	c := &ch.content
	if c.in == 0 {
		return
	}
	if c.count == nil {
		c.count = ch.server.countOf(ch.tenant, c.name)
	}
	c.count.in.Add(c.in)
	c.count.out.Add(c.out)
	c.in, c.out = 0, 0
}
