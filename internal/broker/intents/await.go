package intents

import (
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Start lets this node finish transactions, and begins with those of its earlier incarnations. The locks of open
// transactions may have ended with a restart, so the protocol's clients must wait for ready. It is called once those
// are finished, or a shard is unavailable, or the wait has become too long. It runs on any goroutine, and must not block.
func (x *Intents) Start(f Finisher, ready func()) {
	x.mu.Lock()
	x.finisher = f
	x.mu.Unlock()
	x.resume(x.withinLongestWait(ready))
}

func (x *Intents) resume(ready func()) {
	x.node.ReadBarrier(record.MetadataShard, func(err error) {
		switch {
		case err != nil:
			ready()
			x.retry(func() { x.resume(ready) })
		case !x.node.Has(member.Intents):
			ready()
		default:
			for _, id := range x.node.Shards() {
				x.adoptOwn(id)
			}
			x.await(func(intent.Open) bool { return true }, ready)
		}
	})
}

func (x *Intents) retry(fn func()) {
	if !x.node.Closed() {
		x.node.Clock.AfterFunc(absence, fn)
	}
}

// adoptOwn finishes the transactions that this node has left in a shard, which may be remote.
func (x *Intents) adoptOwn(id record.ShardID) {
	q := new(listQuery)
	x.node.Query(id, q, shard.Fresh, func(err error) {
		if err != nil {
			x.retry(func() { x.adoptOwn(id) })
			return
		}
		for _, o := range q.found {
			if o.Node == x.node.ID {
				x.adopt(o)
			}
		}
	})
}

// AwaitNode is called when another node's connection has ended. It calls release once the transactions that it had
// begun are finished, or as Start calls ready. It returns false instead if the node cannot have any.
func (x *Intents) AwaitNode(node record.NodeID, release func()) bool {
	if !x.node.Has(member.Intents) {
		return false
	}
	release = x.withinLongestWait(release)
	x.node.Clock.AfterFunc(arrivalTime, func() { x.await(func(o intent.Open) bool { return o.Node == node }, release) })
	return true
}

// withinLongestWait returns a function that calls fn once, and calls it after longestWait itself.
func (x *Intents) withinLongestWait(fn func()) func() {
	once := sync.OnceFunc(fn)
	timer := x.node.Clock.AfterFunc(longestWait, once)
	return func() {
		timer.Stop()
		once()
	}
}

// await calls done once the intents that are open now and that match are gone, in all shards that answer.
func (x *Intents) await(match func(intent.Open) bool, done func()) {
	shards, end := x.node.Shards(), x.node.Clock.Mono()+longestWait
	gone := shard.Gather(len(shards), func(error) { done() })
	var poll func(record.ShardID, func(intent.Open) bool)
	poll = func(id record.ShardID, match func(intent.Open) bool) {
		q := new(listQuery)
		x.node.Query(id, q, shard.Fresh, func(err error) {
			if err != nil {
				gone(err)
				return
			}
			open := slices.DeleteFunc(q.found, func(o intent.Open) bool { return o.Home != id || !match(o) })
			if len(open) == 0 || x.node.Clock.Mono() >= end {
				gone(nil)
				return
			}
			x.node.Clock.AfterFunc(clearDelay, func() {
				poll(id, func(o intent.Open) bool {
					_, found := slices.BinarySearchFunc(open, o.ID, func(e intent.Open, id intent.ID) int { return e.Compare(id) })
					return found
				})
			})
		})
	}
	for _, id := range shards {
		poll(id, match)
	}
}

// List passes done the transactions whose intents are stored, including those that are running. done and the errors are as
// for shard.Node.Query.
func (x *Intents) List(done func([]intent.Open, error)) {
	if !x.node.Has(member.Intents) {
		done(nil, nil)
		return
	}
	shards := x.node.Shards()
	shard.QueryEach(x.node, shards, shard.Recent, func() *listQuery { return new(listQuery) }, func(replies []*listQuery, err error) {
		var all []intent.Open
		for i, q := range replies {
			all = append(all, slices.DeleteFunc(q.found, func(o intent.Open) bool { return o.Home != shards[i] })...)
		}
		done(all, err)
	})
}
