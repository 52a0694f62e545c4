package rabbit

import "github.com/polylog-mq/polylog/internal/broker/queues"

// A subscription to a topic (rather than to a declared queue) consists of one broker consumer
// per partition, called its parts. The parts share a consumer tag, a prefetch count or link, and an
// entry in the channel. Available credit is split equally among them. If there is less than one
// credit per partition, the non-empty partitions take turns and the split is soon recomputed.
// If all partitions are empty, each part gets one credit, and deliveries beyond the prefetch
// count are held back until the client acknowledges others, or another consumer is idle (yield.go).

// topicConsumer is the state shared by the per-partition consumers (parts) of one topic
// consumer. The channel's mu guards the fields that other goroutines than the reader use.
type topicConsumer struct {
	parts     []*Subscription // by partition
	exclusive bool
	priority  int32
	// started is set once SubscriptionSpec.Started has run. No part may get credit before.
	started bool

	unacked int // unacknowledged deliveries of all parts
	holding int // how many of the unacknowledged deliveries are held back

	turn      int  // rotates which parts get credit first
	replanDue bool // a replan is scheduled
}

// primary returns the consumer that the client's tag stands for.
func (c *Subscription) primary() *Subscription {
	if c.topic != nil {
		return c.topic.parts[0]
	}
	return c
}

// each calls fn for every part of the consumer.
func (c *Subscription) each(fn func(*Subscription)) {
	if c.topic == nil {
		fn(c)
		return
	}
	for _, p := range c.topic.parts {
		fn(p)
	}
}

// countLocked adds n to the unacknowledged count.
func (c *Subscription) countLocked(n int) {
	c.unacked += n
	if c.topic != nil {
		c.topic.unacked += n
	}
}

// planLocked sets each part's target credit, and reports whether the plan depends on
// which partitions currently have messages.
func (w *topicConsumer) planLocked() (depends bool) {
	lead, n := w.parts[0], len(w.parts)
	free := lead.freeLocked(w.unacked)
	if free <= 0 || free >= n {
		for _, p := range w.parts {
			p.want = min(max(p.window()/n, minWindow), max(free, 0)/n)
		}
		return false
	}
	w.turn++
	ready := 0
	for i := range w.parts {
		p := w.parts[(w.turn+i)%n]
		p.want = 0
		if ready < free && readyIn(p.queue) > 0 {
			p.want = 1
			ready++
		}
	}
	for i := 0; i < n && ready == 0; i++ {
		w.parts[i].want = 1
	}
	return ready > 0
}

// replanLaterLocked schedules a new credit plan on the reader.
func (c *Subscription) replanLaterLocked() {
	w, s := c.topic, c.ch.Client
	if w.replanDue {
		return
	}
	w.replanDue = true
	s.server.opts.Clock.AfterFunc(replanInterval, func() {
		s.Post(func() {
			c.ch.mu.Lock()
			w.replanDue = false
			c.requestCreditLocked()
			c.ch.mu.Unlock()
		})
	})
}

// fullLocked reports whether a topic consumer has reached its prefetch count.
func (c *Subscription) fullLocked() bool {
	w := c.topic
	return w != nil && c.prefetch > 0 && w.unacked-w.holding >= c.prefetch
}

// creditDeltaLocked returns the credit to grant. The result is negative if credit must be
// withdrawn from one partition of a topic consumer.
func (c *Subscription) creditDeltaLocked() int {
	want := c.want
	if c.topic == nil {
		want = c.wantLocked()
	}
	n := want - c.credit
	switch {
	case c.ended || c.ch.closed || c.broker == nil || c.draining:
		return 0
	case n < 0 && (c.topic == nil || c.credit <= 0 || -n < want/4):
		return 0
	}
	return n
}

// consumeTopic starts a consumer of a topic's partitions. It attaches to them in order, so that
// of two competing exclusive consumers the first wins. Deliveries start only after all are
// attached and SubscriptionSpec.Started has run.
func (ch *Channel) consumeTopic(queues []*queues.Queue, m *SubscriptionSpec, tag string, priority int32) error {
	w := &topicConsumer{exclusive: m.Exclusive, priority: priority}
	for i, q := range queues {
		c := ch.newConsumer(q, m.NoAck, tag)
		c.topic = w
		c.setOptions(m)
		ch.mu.Lock()
		w.parts = append(w.parts, c)
		if i == 0 {
			ch.consumers[tag] = c
		}
		c.link = w.parts[0].link
		ch.mu.Unlock()
		if err := ch.attachConsumer(c, m.Exclusive, priority, nil); err != nil {
			ch.abortConsumer(w.parts[0])
			return err
		}
	}
	ch.topicConsumers = append(ch.topicConsumers, w.parts[0])
	m.Started(w.parts[0])
	ch.mu.Lock()
	w.started = true
	w.parts[0].requestCreditLocked()
	ch.mu.Unlock()
	return nil
}

// abortConsumer ends a consumer that could not begin.
func (ch *Channel) abortConsumer(c *Subscription) {
	ch.mu.Lock()
	if ch.consumers[string(c.tag)] == c {
		delete(ch.consumers, string(c.tag))
	}
	c.each(func(p *Subscription) { p.ended = true })
	ch.mu.Unlock()
	ch.cancelParts(c)
}

// cancelParts cancels the consumer's parts in the broker.
func (ch *Channel) cancelParts(c *Subscription) {
	c.each(func(p *Subscription) {
		if p.broker != nil {
			ch.await(p.broker.Cancel)
		}
	})
}

// joinNewPartitions subscribes topic consumers to newly added partitions.
func (s *Client) joinNewPartitions() {
	if len(s.topicConsumers) == 0 || s.time < s.partitionsCheckedAt+partitionCheckInterval {
		return
	}
	s.partitionsCheckedAt = s.time
	kept := s.topicConsumers[:0]
	for _, c := range s.topicConsumers {
		c.ch.mu.Lock()
		over := c.ended || c.ch.closed
		c.ch.mu.Unlock()
		if over {
			continue
		}
		kept = append(kept, c)
		queues := s.server.opts.Broker.QueuesOf(s.tenant, c.queue.Name())
		for _, q := range queues[min(len(queues), len(c.topic.parts)):] {
			if c.ch.addPartition(c, q) != nil {
				break // retry next time
			}
		}
	}
	clear(s.topicConsumers[len(kept):])
	s.topicConsumers = kept
}

// addPartition attaches the consumer to one more partition.
func (ch *Channel) addPartition(c *Subscription, q *queues.Queue) error {
	p := ch.newConsumer(q, c.noAck, string(c.tag))
	p.topic, p.prefetch, p.link = c.topic, c.prefetch, c.link
	if err := ch.attachConsumer(p, c.topic.exclusive, c.topic.priority, nil); err != nil {
		return err
	}
	ch.mu.Lock()
	c.topic.parts = append(c.topic.parts, p)
	c.requestCreditLocked()
	ch.mu.Unlock()
	return nil
}

// readyIn counts the ready messages in queues. In a partition never consumed as a
// queue, all records are ready.
func readyIn(queues ...*queues.Queue) (n int64) {
	for _, q := range queues {
		n += q.Stats().Ready
	}
	return n
}
