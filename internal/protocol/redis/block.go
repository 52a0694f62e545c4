package redis

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// waiting is what a command that blocks waits for, gathered while it is tried.
type waiting struct {
	parts []shard.Interest
	// missing says that a key holds nothing yet.
	missing bool
	// woken says that the command has been tried before.
	woken bool
	// pause is how long to wait at most until the next try.
	pause time.Duration
	// groups are those whose next entries are waited for, places where the client stands
	// in their lines.
	groups []*redisgroups.Group
	places map[*redisgroups.Group]*redisgroups.Place
}

// lineUp gives the client a place in the line of every group, where it keeps the one that
// it has.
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

// leave gives up all places.
func (w *waiting) leave() {
	for _, p := range w.places {
		p.Leave()
	}
}

// add has the command tried again when a stream has got entries behind those seen, or is
// gone.
func (w *waiting) add(p *shard.Partition, seen record.Offset) {
	w.parts = append(w.parts, shard.Interest{Partition: p, Seen: seen, Stable: true})
}

// The values of session.unblocked.
const (
	unblockTimeout = iota + 1
	unblockError
)

// block runs a command until it has answered, which try reports: at once, whenever what it
// waits for has changed, and a last time when its time is over. Then null is the answer,
// as it is at once within a transaction. A negative time is none at all.
func (s *session) block(x *reads, try func(w *waiting) bool) {
	clock, timeout := s.server.opts.Clock, x.timeout
	var w waiting
	if timeout == 0 {
		timeout = forever
	}
	deadline := clock.Mono() + timeout
	defer w.leave()
	for ; ; w.woken = true {
		routes := s.server.opts.Broker.WatchRoutes() // before the look at what there is
		rights := s.server.opts.Broker.Metadata.WatchAccess()
		if s.accessChanged() && s.refused(s.readDenial(x)) {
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
		if !w.missing {
			routes = rights
		}
		if w.lineUp(s.rouse); !w.woken {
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

// restUntil returns when there may be something new, or so much time has passed. It
// reports false if the command is over, which was answered if there is anybody to answer.
func (s *session) restUntil(w *waiting, routes <-chan struct{}, left time.Duration) bool {
	if s.waiter == nil {
		s.waiter = s.server.opts.Broker.NewWaiter(s.rouse)
	}
	// Watching the socket takes two system calls. A reader without a group takes nothing from
	// others, so on a busy stream it is answered before anybody looks whether it has hung up.
	watch := w.woken || len(w.groups) > 0
	if !watch {
		left = min(left, leastPause)
	}
	s.waiter.Wait(w.parts, 1, left)
	alive := s.peer.rest(routes, watch)
	s.waiter.Cancel()
	switch {
	case !alive:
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

// rouse wakes the session if it rests. Any goroutine.
func (s *session) rouse() {
	s.roused.Store(true)
	signal(s.wake)
}

// block shows others which keys the session waits for, nil for none.
func (a *about) block(keys [][]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.blockedOn = keys
	a.blocked.Store(keys != nil)
}
