package redis

import (
	"cmp"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// A stream is created in the metadata group, and a string or sorted set in a data shard. This file lets only one of
// them take a free key: by a claim in a cluster, and by a lock on a single node (ADR 29).

// creationLock returns the lock for a key, and prepares the session to block on it.
func (s *session) creationLock(key []byte) *sync.RWMutex {
	s.leavePoller()
	if len(s.flying) > 0 {
		s.help() // the lock's holder may be waiting for the same loop; see session.await
	}
	return &s.server.creations[immutable.Hash(key)%creationLocks]
}

// createStream creates a stream unless it exists. Errors: item.ErrWrongType if the key has become a value, and those
// of Broker.CreateStream.
func (s *session) createStream(key []byte) (created bool, err error) {
	b, client := s.server.opts.Broker, s.client()
	create := func(done func(error)) {
		b.CreateStream(client, s.tenant, string(key), func(_ *shard.Topic, isNew bool, err error) {
			created = isNew
			done(err)
		})
	}
	if s.server.inCluster() {
		err = s.await(func(done func(error)) { b.Items.WithClaim(client, s.itemKey(key), create, done) })
		return created, err
	}
	lock := s.creationLock(key)
	clock.Lock(s.server.opts.Clock, lock)
	defer lock.Unlock()
	if i, err := s.value(key); i != nil || err != nil {
		return false, cmp.Or(err, item.ErrWrongType)
	}
	err = s.await(create)
	return created, err
}

// awaitValue is session.await for an operation on a value. If the operation may create the value, it fails with
// item.ErrWrongType once the key has become a stream.
func (s *session) awaitValue(key []byte, mayCreate bool, do func(done func(error))) error {
	if !mayCreate {
		return s.awaitStep(do)
	}
	if !s.server.inCluster() {
		lock := s.creationLock(key)
		clock.RLock(s.server.opts.Clock, lock)
		defer lock.RUnlock()
	}
	if _, is := s.server.find(s.tenant, key); is != nothing {
		if i, err := s.value(key); i == nil {
			return cmp.Or(err, item.ErrWrongType)
		}
	}
	return s.awaitStep(do)
}
