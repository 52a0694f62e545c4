package redis

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
)

// In Redis time stands still during a transaction. Here a transaction takes several commits, and a key could expire
// between two of them: SET NX with a lifetime would find a counter, and INCR create it again without one. So a
// transaction that would straddle an expiry waits, and runs after it.

// noteDuration adds a transaction to the moving average of their durations. Concurrent updates may be lost.
func (s *Server) noteDuration(took time.Duration) {
	was := s.transactionTime.Load()
	s.transactionTime.Store(was + (int64(min(took, maxExpiryMargin))-was)/8)
}

// awaitExpiries waits until the keys have expired that might do so while a transaction writes.
func (s *session) awaitExpiries(queue []queued) {
	if len(queue) < 2 || lastWrite(queue) < 0 {
		return
	}
	margin := min(minExpiryMargin+2*time.Duration(s.server.transactionTime.Load()), maxExpiryMargin)
	soon := s.now() + margin.Milliseconds()
	values := make([][]byte, 0, 8)
	for at := 0; at < len(queue); at += max(setCommandsAt(queue[at:]), 1) {
		q := queue[at]
		if q.command.locksKeys() {
			values = append(values, q.command.keysOf(q.args)...)
		} else if q.command.changesEntries() {
			if st, is, _ := s.find(q.args[1]); is == isStream { // the command reports an error
				s.awaitStreamExpiry(st.part, soon)
			}
		}
	}
	for _, key := range repeated(values) {
		if i, _ := s.value(key); i != nil && i.Ends != 0 && int64(i.Ends) <= soon {
			s.pause(int64(i.Ends) + 1 - s.now())
		}
	}
}

// repeated returns the keys that occur more than once, and reorders its argument.
func repeated(keys [][]byte) (again [][]byte) {
	slices.SortFunc(keys, slices.Compare)
	for i := 1; i < len(keys); i++ {
		if slices.Equal(keys[i], keys[i-1]) && (len(again) == 0 || !slices.Equal(keys[i], again[len(again)-1])) {
			again = append(again, keys[i])
		}
	}
	return again
}

// awaitStreamExpiry waits for the deletion of a stream that expires by the given time. The deletion takes commits of
// its own, and can be held up.
func (s *session) awaitStreamExpiry(p *shard.Partition, by int64) {
	for !p.Deleted() {
		at, now := int64(s.server.opts.Broker.RedisGroups.Expiry(p)), s.now()
		if at == 0 || at > by || now > at+expiredStreamWait.Milliseconds() {
			return
		}
		s.pause(max(at-now, 1))
	}
}

// pause waits for the given number of ms.
func (s *session) pause(ms int64) {
	if ms > 0 {
		_ = s.await(func(done func(error)) {
			s.server.opts.Clock.AfterFunc(time.Duration(ms)*time.Millisecond, func() { done(nil) })
		})
	}
}
