package intents

import (
	"errors"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/intent"
)

// errNotStarted delays a transaction that was abandoned before Start.
var errNotStarted = errors.New("the node is starting")

// takeover finishes one transaction whose sender has stopped. It is active until it ends.
type takeover struct {
	intents *Intents
	id      intent.ID
	home    record.ShardID
	// progressed and finished may be nil.
	progressed, finished func()
	pause                time.Duration // before the latest attempt
}

// adopt finishes a transaction, unless this node runs or finishes it already.
func (x *Intents) adopt(o intent.Open) {
	x.mu.Lock()
	_, active := x.active[o.ID]
	x.active[o.ID] = struct{}{}
	x.mu.Unlock()
	if !active {
		(&takeover{intents: x, id: o.ID, home: o.Home}).attempt()
	}
}

func (k *takeover) attempt() {
	x := k.intents
	// The barrier shows every shard in which the transaction can have a record, and the topics that it has created.
	x.node.ReadBarrier(record.MetadataShard, func(err error) {
		if err != nil {
			k.end(err)
			return
		}
		x.propose(k.home, &intent.Take{ID: k.id}, func(r *intent.Record, err error) {
			if err != nil {
				k.end(err)
				return
			}
			k.fence(&Transaction{intents: x, id: k.id, epoch: r.Epoch, progressed: k.progressed, phase: Begun, home: k.home, recorded: r.Progress})
		})
	})
}

func (k *takeover) otherShards() []record.ShardID {
	return slices.DeleteFunc(slices.Clone(k.intents.node.Shards()), func(id record.ShardID) bool { return id == k.home })
}

// fence stops earlier senders in all shards, because a stream that the transaction creates can be in any.
func (k *takeover) fence(t *Transaction) {
	others := k.otherShards()
	fenced := shard.Gather(len(others), func(err error) {
		if err != nil {
			k.end(err)
			return
		}
		k.run(t)
	})
	for _, id := range others {
		k.intents.propose(id, &intent.Fence{ID: k.id, Home: k.home, Epoch: t.epoch}, func(r *intent.Record, err error) {
			if err == nil && !fault.On(fault.StepAppliedTwice) {
				t.mu.Lock()
				t.recorded.Add(r.Progress)
				t.mu.Unlock()
			}
			fenced(err)
		})
	}
}

func (k *takeover) run(t *Transaction) {
	x := k.intents
	x.propose(k.home, &intent.Confirm{ID: k.id, Epoch: t.epoch}, func(r *intent.Record, err error) {
		x.mu.Lock()
		finisher := x.finisher
		x.mu.Unlock()
		switch {
		case err != nil:
			k.end(err)
		case finisher == nil:
			k.end(errNotStarted)
		default:
			before := t.recorded
			finisher(t, r.Intent, func(err error) {
				if err == nil && (t.recorded.Below != before.Below || len(t.recorded.Steps) != len(before.Steps)) {
					x.finished.Add(1)
				}
				k.end(err)
			})
		}
	})
}

// end ends an attempt. Of two nodes that finish one transaction, one that is not its sender gives way, so that they do
// not keep fencing each other. It tries again only if the sender is still absent.
func (k *takeover) end(err error) {
	x := k.intents
	switch {
	case err == nil, errors.Is(err, intent.ErrFinished):
		x.clear(&clearing{id: k.id, home: k.home, others: k.otherShards(), cleared: k.finished})
	case x.node.Closed():
	case k.id.Node != x.node.ID && errors.Is(err, intent.ErrFenced):
		x.node.Clock.AfterFunc(absence, func() { x.deactivate(k.id) })
	default:
		was := k.pause
		k.pause = min(max(2*was, firstRetry), lastRetry)
		if k.pause == lastRetry && was < lastRetry {
			x.node.Log.Warn("cannot finish an interrupted transaction yet", "of_node", k.id.Node, "error", err)
		}
		x.node.Clock.AfterFunc(k.pause, k.attempt)
	}
}
