package rabbit

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/declare"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/stats"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// DeclareQueue creates a queue or checks an existing one, and returns its name.
func (s *Client) DeclareQueue(m *declare.Queue) (name string, created bool, err error) {
	name = m.Name
	if name == "" {
		name = RandomName("amq.gen-")
	} else if err := declare.CheckQueueName(s.server.opts.Broker, s.tenant, name); err != nil {
		return "", false, err
	}
	spec, err := declare.QueueSpecOf(s.server.opts.Broker, s.tenant, name, m)
	if err != nil {
		return "", false, err
	}
	if err := access.Require(spec.Needs(), s.allowsRight); err != nil {
		return "", false, err
	}
	if m.Exclusive {
		spec.Exclusive = s.exclusive()
	}
	s.AwaitPending()
	var q *queues.Queue
	s.await(func(done func()) {
		s.server.opts.Broker.DeclareQueue(s, spec, func(x *queues.Queue, made bool, e error) { q, created, err = x, made, e; done() })
	})
	switch {
	case errors.Is(err, broker.ErrLocked):
		return "", false, refusal.Locked(name, s.tenant)
	case err != nil:
		return "", false, err
	case created:
		s.auditChange("queue.declare", "queue", name)
	}
	return q.Name(), created, nil
}

// FindQueue returns nil if a queue exists, and brings its counts up to date.
func (s *Client) FindQueue(name string) error {
	if err := s.allows(access.Describe, access.Topic, name); err != nil {
		return err
	}
	s.AwaitPending()
	queues, err := s.queues(name)
	if err != nil {
		return err
	}
	queues[0].Use()
	for _, q := range queues {
		s.await(func(done func()) { q.CatchUpLive(func(e error) { err = e; done() }) })
		if errors.Is(err, broker.ErrUnknownQueue) { // after another error, CountQueue decides
			return refusal.NoQueue(name, s.tenant)
		}
	}
	return nil
}

// DeleteQueue deletes a queue and returns how many messages it had. Deleting a missing queue succeeds.
func (s *Client) DeleteQueue(name string, ifUnused, ifEmpty bool) (n int64, err error) {
	if err := s.allows(access.Delete, access.Topic, name); err != nil {
		return 0, err
	}
	s.AwaitPending()
	if queues := s.server.opts.Broker.QueuesOf(s.tenant, name); len(queues) > 0 {
		q := queues[0]
		if q.CheckLock(s.owner) != nil {
			return 0, refusal.Locked(name, s.tenant)
		}
		s.await(func(done func()) {
			s.server.opts.Broker.DeleteQueue(s, q, ifUnused, ifEmpty, func(had int64, e error) { n, err = had, e; done() })
		})
	}
	switch {
	case errors.Is(err, broker.ErrInUse):
		return 0, refusal.New(refusal.PreconditionFailed, "queue '%s' in vhost '%s' in use", name, s.tenant)
	case errors.Is(err, broker.ErrNotEmpty):
		return 0, refusal.New(refusal.PreconditionFailed, "queue '%s' in vhost '%s' not empty", name, s.tenant)
	case errors.Is(err, broker.ErrUnknownQueue):
	case err != nil:
		return 0, err
	}
	s.auditChange("queue.delete", "queue", name)
	return max(n, 0), nil
}

// PurgeQueue drops the messages that are ready, and returns their number.
func (s *Client) PurgeQueue(name string) (n int64, err error) {
	if err := s.allows(access.Consume, access.Topic, name); err != nil {
		return 0, err
	}
	s.AwaitPending()
	queues, err := s.queues(name)
	if err != nil {
		return 0, err
	}
	if queues[0].IsStream() {
		return 0, unsupportedForStreams("queue.purge", queues[0])
	}
	s.catchUp(queues)
	for i := 0; i < len(queues) && err == nil; i++ {
		if err := s.admitChange(queues[i].Partition().Shard()); err != nil {
			return 0, err
		}
		s.await(func(done func()) {
			queues[i].Purge(s, func(had int64, e error) { n, err = n+had, e; done() })
		})
	}
	switch {
	case errors.Is(err, broker.ErrUnknownQueue):
		return 0, refusal.NoQueue(name, s.tenant)
	case err != nil:
		return 0, err
	}
	s.auditChange("queue.purge", "queue", name)
	return max(n, 0), nil
}

// queues resolves a name to a queue that this connection may use, or to the partitions of a
// topic.
func (s *Client) queues(name string) ([]*queues.Queue, error) {
	queues := s.server.opts.Broker.QueuesOf(s.tenant, name)
	if len(queues) == 0 {
		return nil, refusal.NoQueue(name, s.tenant)
	}
	if err := queues[0].CheckLock(s.owner); err != nil {
		return nil, refusal.Locked(name, s.tenant)
	}
	return queues, nil
}

// catchUp waits until other connections' pending publishes to the queues are committed. A
// publisher may have told this client about a message by other means, and the client then
// expects to find the message, as it would in RabbitMQ.
func (s *Client) catchUp(queues []*queues.Queue) {
	for _, q := range queues {
		s.await(q.CatchUp)
	}
}

// CountDeclaration counts a successful declaration of a queue.
func (ch *Channel) CountDeclaration() { ch.counts.Count(stats.Declared) }

// CountQueue returns the counts of a queue that the client has declared or found. It fails rather
// than report the last counts of an unavailable shard.
func (s *Client) CountQueue(name string) (ready, consumers int64, err error) {
	queues := s.Broker().QueuesOf(s.tenant, name)
	for _, q := range queues {
		if err := q.Partition().CheckAvailable(); err != nil {
			return 0, 0, err
		}
		consumers = max(consumers, q.Stats().Consumers) // a topic's consumer is attached to every partition
	}
	return readyIn(queues...), consumers, nil
}

// DropExclusive deletes one of the connection's exclusive queues before the connection ends, which
// would delete it anyway. It therefore needs no permission, and reports no failure.
func (s *Client) DropExclusive(name string) {
	if all, err := s.queues(name); err == nil && all[0].Definition() != nil && all[0].Definition().Exclusive {
		s.await(func(done func()) {
			s.Broker().DeleteQueue(shard.NoClient, all[0], false, false, func(int64, error) { done() })
		})
	}
}
