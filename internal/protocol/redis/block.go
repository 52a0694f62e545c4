package redis

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// waiting collects, during each attempt of a blocking command, the events that it must wait
// for.
type waiting struct {
	parts []shard.Interest
	// missing is set if a key does not exist yet.
	missing bool
	// woken is set after the first attempt.
	woken bool
	// pause is how long to wait at most until the next try.
	pause time.Duration
	// w.groups lists the consumer groups whose next entries the command waits for. w.places
	// holds the client's position among each group's waiters.
	groups []*redisgroups.Group
	places map[*redisgroups.Group]*redisgroups.Place
}

// lineUp adds the client to the waiters of every group, keeping any position that it already
// has.
func (w *waiting) lineUp(rouse func()) {
	for _, g := range w.groups {
		if p := w.places[g]; p != nil {
			p.Stay()
			continue
		}
		if w.places == nil {
			w.places = map[*redisgroups.Group]*redisgroups.Place{}
		}
		w.places[g] = g.Wait(rouse)
	}
}

// leave removes the client from the waiters of all groups.
func (w *waiting) leave() {
	for _, p := range w.places {
		p.Leave()
	}
}

// add makes the command retry when the stream has entries after the given offset, or is
// deleted.
func (w *waiting) add(p *shard.Partition, seen record.Offset) {
	w.parts = append(w.parts, shard.Interest{Partition: p, Seen: seen, Stable: true})
}

// The values of session.unblocked.
const (
	unblockTimeout = iota + 1
	unblockError
)

// block calls the given function until the function reports that it has replied: immediately,
// after each awaited event, and a last time at the timeout. On timeout the reply is null.
// Inside a transaction, or with a negative timeout, there is only one attempt.
func (s *session) block(x *reads, try func(w *waiting) bool) {
	clock, timeout := s.server.opts.Clock, x.timeout
	var w waiting
	if timeout == 0 {
		timeout = forever
	}
	deadline := clock.Mono() + timeout
	defer w.leave()
	for ; ; w.woken = true {
		routes := s.server.opts.Broker.WatchRoutes() // subscribe before the attempt
		rights := s.server.opts.Broker.Metadata.WatchAccess()
		if s.failed(s.guard.Check()) {
			return
		}
		w.parts, w.groups, w.missing, w.pause = w.parts[:0], w.groups[:0], false, forever
		if try(&w) {
			return
		}
		left := deadline - clock.Mono()
		if timeout < 0 || left <= 0 || s.multi.running {
			s.NullArray()
			return
		}
		s.leavePoller()
		if !w.missing {
			routes = rights
		}
		w.lineUp(s.rouse)
		if !w.woken {
			if !s.peer.flush() {
				return
			}
			s.unblocked.Store(0)
			s.about.block(x.keys)
			defer s.about.block(nil)
		}
		if !s.restUntil(&w, routes, min(left, w.pause)) {
			return
		}
	}
}

// restUntil blocks until there may be new entries, or at most for the given duration. It
// returns false if the command has ended; the reply has then been written, unless the client
// has disconnected.
func (s *session) restUntil(w *waiting, routes <-chan struct{}, left time.Duration) bool {
	if s.waiter == nil {
		s.waiter = s.server.opts.Broker.NewWaiter(s.rouse)
	}
	// Watching the socket for a disconnect costs two system calls. A read without a group
	// consumes no entries, so a missed disconnect is harmless, and its first short wait skips
	// the watch.
	watch := w.woken || len(w.groups) > 0
	if !watch {
		left = min(left, leastPause)
	}
	s.waiter.Wait(w.parts, 1, left)
	alive := s.peer.rest(routes, watch)
	s.waiter.Cancel()
	switch {
	case !alive:
		if why := s.shed.Load(); why != nil {
			s.Error("LOADING " + (*why).Error()) // of the codes that clients retry, only this one also makes redis-py reconnect
		}
		s.over = true
		return false
	case s.unblocked.Load() == unblockTimeout:
		s.NullArray()
		return false
	case s.unblocked.Load() == unblockError:
		s.Error("UNBLOCKED client unblocked via CLIENT UNBLOCK")
		return false
	}
	return true
}

// rouse wakes the session from a blocking command. Any goroutine may call it.
func (s *session) rouse() {
	s.roused.Store(true)
	signal(s.wake)
}

// block publishes the keys that the session is blocked on, nil for none.
func (a *about) block(keys [][]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.blockedOn = keys
	a.blocked.Store(keys != nil)
}
