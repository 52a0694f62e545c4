package rabbit

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// A burst is the frames of one read. Channels collect its publishes, settlements and
// credit grants, and submit them to the broker when it ends.

// burst is the work that the reader collects until the burst ends.
type burst struct {
	time  int64      // when it began, in ms since the Unix epoch
	dirty []*Channel // channels with work for endBurst
	quiet bool       // the reader runs the broker's loop itself (shouldHelp), so publishes wake no other goroutine
	// behind is a queue with lagging consumers to which the burst has published.
	behind *queues.Queue
	// deadLettering lists the queues in which this connection may have caused dead letters
	// since the last call of AwaitPending.
	deadLettering []record.PartitionID
}

// now returns when the burst began, in ms since the Unix epoch.
func (b *burst) now() int64 { return b.time }

// touch notes that the channel has work for the end of the burst.
func (ch *Channel) touch() {
	if !ch.touched {
		ch.touched = true
		ch.dirty = append(ch.dirty, ch)
	}
}

// endBurst submits the burst's work. Work that would block the poller is left for the
// connection's goroutine.
func (s *Client) endBurst() {
	if s.shouldHelp() {
		s.quiet = true
		s.out.hold()
	}
	done := 0
	for _, ch := range s.dirty {
		if !ch.closing && !ch.flush() {
			break
		}
		ch.touched = false
		done++
	}
	s.dirty = slices.Delete(s.dirty, 0, done)
	s.help()
	s.joinNewPartitions()
	s.grantCredit()
}

// shouldHelp reports whether the reader should run a step of the broker's loop itself, which
// saves a goroutine switch. It does so when the client appears to be waiting for the burst's
// only batch.
func (s *Client) shouldHelp() bool {
	if !s.drained || len(s.dirty) != 1 {
		return false
	}
	p := &s.dirty[0].batches
	return len(p.open) == 1 && s.run.MayHelp(p.open[0].builder.Size()) && s.idle()
}

// help runs a step of the broker's loop and writes the response, if the burst was submitted
// without waking the loop (s.quiet).
func (s *Client) help() {
	if !s.quiet {
		return
	}
	s.run.Help()
	s.endQuiet()
}

// endQuiet clears s.quiet, lets the outbox wake the writer again, and writes any pending
// output.
func (s *Client) endQuiet() {
	if !s.quiet {
		return
	}
	s.quiet = false
	if s.out.unhold() {
		s.flush()
	}
}

// AwaitPending ends the burst and waits for all of the connection's operations in flight, so
// that the next request sees their effects.
func (s *Client) AwaitPending() {
	s.endBurst()
	s.awaitBroker()
	if len(s.deadLettering) > 0 {
		s.begin(0)
		s.server.opts.Broker.Queues.DeadLettersMoved(s.deadLettering, func() { s.finish(0) })
		s.deadLettering = s.deadLettering[:0]
		s.awaitBroker()
	}
}

// mayDeadLetter records that the connection may have caused messages of a queue to be
// dead-lettered. As in RabbitMQ, clients expect to find those messages in the target queue
// immediately, so AwaitPending waits for the dead-lettering of up to maxDeadLettering such
// queues.
func (b *burst) mayDeadLetter(queue record.PartitionID) {
	if len(b.deadLettering) < maxDeadLettering && !slices.Contains(b.deadLettering, queue) {
		b.deadLettering = append(b.deadLettering, queue)
	}
}

// laggingQueue returns a queue that the burst published to and whose consumers lag, or nil.
// It also returns nil if this connection consumes, since pausing it would delay its
// acknowledgements.
func (s *Client) laggingQueue() *queues.Queue {
	q := s.behind
	s.behind = nil
	if q == nil {
		return nil
	}
	for ch := range s.channels {
		ch.mu.Lock()
		consumes := len(ch.consumers) > 0
		ch.mu.Unlock()
		if consumes {
			return nil
		}
	}
	return q
}

// creditRequests are the consumers that are short of credit.
type creditRequests struct {
	mu        sync.Mutex
	consumers []*Subscription
	any       atomic.Bool
}

func (t *creditRequests) add(c *Subscription) {
	t.mu.Lock()
	t.consumers = append(t.consumers, c)
	t.any.Store(true)
	t.mu.Unlock()
}

func (t *creditRequests) take() []*Subscription {
	if !t.any.Load() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.any.Store(false)
	cs := t.consumers
	t.consumers = nil
	return cs
}
