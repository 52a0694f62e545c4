package intents

import (
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// Start lets this node finish transactions, and begins with those of its earlier incarnations. The locks of open
// transactions may have ended with a restart, so the protocol's clients must wait for ready. It is called once those
// are finished, or a shard is unavailable, or they have stalled. It runs on any goroutine, and must not block.
func (x *Intents) Start(f Finisher, ready func()) {
	x.mu.Lock()
	x.finisher = f
	x.mu.Unlock()
	x.resume(newWait(x.node.Clock, ready))
}

func (x *Intents) resume(ready *wait) {
	x.node.ReadBarrier(record.MetadataShard, func(err error) {
		if err != nil {
			ready.end()
			x.retry(func() { x.resume(ready) })
			return
		}
		for _, id := range x.node.Shards() {
			x.adoptOwn(id)
		}
		x.await(func(intent.Open) bool { return true }, ready)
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
// begun are finished, or as Start calls ready.
func (x *Intents) AwaitNode(node record.NodeID, release func()) {
	w := newWait(x.node.Clock, release)
	x.node.Clock.AfterFunc(arrivalTime, func() { x.await(func(o intent.Open) bool { return o.Node == node }, w) })
}

// wait is a caller that waits for transactions. It ends by itself after StallTime without progress.
type wait struct {
	done  func()
	ended atomic.Bool
	timer clock.Timer
}

func newWait(c clock.Clock, done func()) *wait {
	w := &wait{done: done}
	w.timer = c.AfterFunc(StallTime, w.expire)
	return w
}

func (w *wait) expire() {
	if !w.ended.Swap(true) {
		w.done()
	}
}

func (w *wait) end() {
	w.timer.Stop()
	w.expire()
}

func (w *wait) progress() {
	if !w.ended.Load() {
		w.timer.Reset(StallTime)
	}
}

// await ends a wait once the intents that are open now and that match are gone, in all shards that answer.
func (x *Intents) await(match func(intent.Open) bool, w *wait) {
	x.list(shard.Fresh, func(all []intent.Open, _ error) {
		open := slices.DeleteFunc(all, func(o intent.Open) bool { return !match(o) })
		if len(open) == 0 || w.ended.Load() {
			w.end()
			return
		}
		x.node.Clock.AfterFunc(clearDelay, func() {
			x.await(func(o intent.Open) bool {
				i, found := slices.BinarySearchFunc(open, o.ID, func(e intent.Open, id intent.ID) int { return e.Compare(id) })
				if found && open[i].Progressed != o.Progressed {
					w.progress()
				}
				return found
			}, w)
		})
	})
}

// List passes done the transactions whose intents are stored, including those that are running, ordered by id. Progressed
// covers all shards. done and the errors are as for shard.Node.Query.
func (x *Intents) List(done func([]intent.Open, error)) {
	x.list(shard.Recent, func(all []intent.Open, err error) {
		if err != nil {
			all = nil
		}
		done(all, err)
	})
}

// list is List, but with an error it also passes on what the other shards have answered.
func (x *Intents) list(f shard.Freshness, done func([]intent.Open, error)) {
	shards := x.node.Shards()
	found := make([][]intent.Open, len(shards))
	answered := shard.Gather(len(shards), func(err error) {
		var open []intent.Open
		latest := map[intent.ID]record.LogTime{}
		for i, records := range found {
			for _, o := range records {
				latest[o.ID] = max(latest[o.ID], o.Progressed)
				if o.Home == shards[i] {
					open = append(open, o)
				}
			}
		}
		for i := range open {
			open[i].Progressed = latest[open[i].ID]
		}
		slices.SortFunc(open, func(a, b intent.Open) int { return a.Compare(b.ID) })
		done(open, err)
	})
	for i, id := range shards {
		q := new(listQuery)
		x.node.Query(id, q, f, func(err error) {
			if err == nil {
				found[i] = q.found
			}
			answered(err)
		})
	}
}
