package redisgroups

import (
	"sync"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

// Group is the handle of a group. It stays valid after the group is deleted; its operations
// then fail with redisstream.ErrUnknown. All methods may be called from any goroutine.
type Group struct {
	in        redisstream.In
	component *component
	part      *shard.Partition
	position  atomicptr.Pointer[redisstream.Position] // nil once the group is deleted
	// drained is an offset below which no entry is left to deliver.
	drained     atomic.Int64
	distributor distributor
	waiters     waitList

	mu sync.Mutex
	// polls holds the poll times of this node's consumers, by name.
	polls map[string]poll
}

// poll is when a consumer last asked for entries, and when that was last logged.
type poll struct{ at, logged record.LogTime }

// pollLogInterval is how often, in ms, a consumer's empty polls are logged. Clients delete
// consumers that seem idle, so other nodes must learn of polls, but a sync for every poll would
// cost too much.
const pollLogInterval = 5000

// recordPoll records a consumer's poll, and reports whether it must be logged. A poll that
// found entries is always logged.
func (g *Group) recordPoll(consumer string, found bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.polls == nil {
		g.polls = map[string]poll{}
	}
	p := g.polls[consumer]
	p.at = record.LogTime(g.component.x.node.Clock.Now().UnixMilli())
	log := found || p.at-p.logged >= pollLogInterval || p.at < p.logged // the clock has gone back
	if log {
		p.logged = p.at
	}
	g.polls[consumer] = p
	return log
}

// LastPoll returns when a consumer last asked for entries at this node, 0 if it has not. That
// may be later than the time in the replicated state.
func (g *Group) LastPoll(consumer string) record.LogTime {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.polls[consumer].at
}

// forgetPolls drops this node's poll times for a consumer, so that the consumer's next poll is
// logged. It is called when the consumer may be missing from the group's replicated state.
func (g *Group) forgetPolls(consumer string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.polls, consumer)
}

func newGroup(c *component, p *shard.Partition, name string) *Group {
	g := &Group{in: redisstream.In{Partition: p.ID(), Group: name}, component: c, part: p}
	g.waiters.init(c.x.node, p)
	g.distributor.result.Reader = shard.NewReaderID()
	return g
}

// Partition returns the partition that the group reads.
func (g *Group) Partition() *shard.Partition { return g.part }

// end marks the group as deleted and wakes its waiters.
func (g *Group) end() {
	atomicptr.Store(&g.position, nil)
	g.waiters.wakeAll()
}

// Propose proposes a command, as part of the given bundle unless the bundle is nil, and calls
// done with the result of applying it; see the commands of package redisstream and
// redisstream.Encode for results and errors. done is called as by shard.Proposer.
func (x *Groups) Propose(
	client shard.Client,
	p *shard.Partition,
	with *shard.Bundle,
	c redisstream.Command,
	done func(result any, err error),
) {
	switch body, err := redisstream.Encode(c); {
	case err != nil:
		done(nil, err)
	case with != nil:
		with.Propose(shard.KindRedisStream, body, done)
	default:
		x.node.Proposer(p.Shard()).Propose(client, shard.KindRedisStream, body, done)
	}
}
