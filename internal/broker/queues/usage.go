package queues

import (
	"sync/atomic"
	"time"
)

// Usage is what a node has seen of a queue's clients. It is not logged.
type Usage struct {
	// Subscribed is set if the queue has had a consumer since this node started.
	Subscribed bool
	// Polled is the time of the latest Receive or Get that this node has served as the leader, or zero.
	Polled time.Time
	// MessageTTLs is set if the queue's latest messages have a TTL, their own or the queue's. A node without
	// a replica learns it with the counts.
	MessageTTLs bool
}

// useMarks is Usage as the shard's loop publishes it.
type useMarks struct {
	subscribed, ttls atomic.Bool
	reportedTTLs     atomic.Bool  // the leader's ttls
	polled           atomic.Int64 // in ms since the Unix epoch
}

// Usage returns what this node has seen of the queue's clients. It takes no lock.
func (q *Queue) Usage() Usage {
	u := Usage{Subscribed: q.use.subscribed.Load() || q.stats.consumers.Load() > 0, MessageTTLs: q.use.ttls.Load()}
	if q.owner.shard.Remote() {
		u.MessageTTLs = q.use.reportedTTLs.Load()
	}
	if ms := q.use.polled.Load(); ms != 0 {
		u.Polled = time.UnixMilli(ms)
	}
	return u
}

func (q *Queue) notePoll() { q.use.polled.Store(q.owner.clock.Now().UnixMilli()) }

// noteTTLs follows each append, so it writes only a change.
func (q *Queue) noteTTLs() {
	if has := q.set.Expires(); has != q.use.ttls.Load() {
		q.use.ttls.Store(has)
	}
}
