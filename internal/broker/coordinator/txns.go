package coordinator

import (
	"errors"
	"fmt"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// txns is the shard component for transactions. It holds their state and, on the leader, sends
// their decisions (commit or abort) to partitions and groups. The shard's loop owns it.
type txns struct {
	all   *Coordinator
	id    record.ShardID
	s     Shard
	state *txn.State
	fx    txn.Effects

	// sending holds the transactional ids whose decision is being sent.
	sending map[string]bool
	// waiting holds the EndTransaction calls that wait for a decision to be applied
	// everywhere.
	waiting map[string][]*endWait
	// leadership counts leader changes, so that work from an earlier leadership can be
	// abandoned.
	leadership int
	// following is set while an attempt of followRecoveries is under way.
	following bool
}

// endWait is an EndTransaction under way.
type endWait struct {
	reply txn.Reply
	done  func(txn.Reply, error)
	timer clock.Timer
	over  bool
}

func (w *endWait) finish(r txn.Reply, err error) {
	if w.over {
		return
	}
	w.over = true
	if w.timer != nil {
		w.timer.Stop()
	}
	w.done(r, err)
}

func newTxns(all *Coordinator, id record.ShardID, s Shard) *txns {
	t := &txns{all: all, id: id, s: s, waiting: map[string][]*endWait{}}
	t.Reset()
	return t
}

// Kinds implements shard.Component.
func (*txns) Kinds() []shard.Kind { return []shard.Kind{shard.KindTxn} }

// Apply implements shard.Component. If this node proposed a txn.End, the request is parked
// until the transaction's partitions and groups have applied the decision. All other commands
// are answered by the reply in local.Result.
func (t *txns) Apply(e *replica.Entry, _ shard.Kind, payload []byte, _ int, local *shard.Command) error {
	c, err := txn.Decode(payload)
	if err != nil {
		return fmt.Errorf("a command of a transaction: %w", err)
	}
	r := t.state.Apply(e.Now, c, &t.fx)
	if local == nil {
		return nil
	}
	if w, ok := local.Result.(*endWait); ok && r.Waiting {
		t.park(c.(*txn.End).ID, w, r)
	}
	local.Result, local.Err = r, r.Err
	return nil
}

// park holds an EndTransaction until its decision is applied, so that the committed
// records are readable when it is answered. The decision is already final, so the wait
// may be cut short.
func (t *txns) park(id string, w *endWait, r txn.Reply) {
	w.reply = r
	t.waiting[id] = append(t.waiting[id], w)
	w.timer = t.all.node.Clock.AfterFunc(endTimeout, func() {
		t.s.Post(func() { w.finish(w.reply, nil) })
	})
}

// Tick implements shard.Component.
func (t *txns) Tick(e *replica.Entry) {
	if at, ok := t.state.NextDeadline(); ok && at <= e.Now {
		t.state.Tick(e.Now, e.Hold, &t.fx)
	}
	for _, id := range t.fx.Completed {
		waiting := t.waiting[id]
		delete(t.waiting, id)
		for _, w := range waiting {
			w.finish(w.reply, nil)
		}
	}
	for _, id := range t.fx.Decided {
		t.send(id)
	}
	t.fx.Reset()
}

// RewindTime implements shard.Component.
func (t *txns) RewindTime(e *replica.Entry) { t.state.RewindTime(e.Now) }

// NextDeadline implements shard.Component.
func (t *txns) NextDeadline() (record.LogTime, bool) { return t.state.NextDeadline() }

// LeaderChanged implements shard.Component. A new leader sends every decision that is
// not known to be applied.
func (t *txns) LeaderChanged(self bool, _ record.NodeID, _ record.Term) {
	t.leadership++
	t.failWaiters(replica.ErrNotLeader)
	t.sending = map[string]bool{}
	if self && !fault.On(fault.LoseDecision) {
		for _, id := range t.state.Deciding() {
			t.send(id)
		}
	}
	if self {
		t.followRecoveries()
	}
}

// failWaiters fails all waiting EndTransaction calls.
func (t *txns) failWaiters(err error) {
	for _, id := range shard.SortedKeys(t.waiting) {
		for _, w := range t.waiting[id] {
			w.finish(txn.Reply{}, err)
		}
	}
	clear(t.waiting)
}

// Reset implements shard.Component.
func (t *txns) Reset() {
	t.failWaiters(replica.ErrNotLeader)
	t.state = txn.New()
	t.sending = map[string]bool{}
	t.fx.Reset()
}

// Sections implements shard.Component.
func (t *txns) Sections(add func(shard.Kind, shard.Section)) { add(shard.KindTxn, t.state) }

// decisionSender sends a decision to its partitions and groups. It resends the whole
// decision until all have applied it.
type decisionSender struct {
	t          *txns
	d          txn.Decision
	leadership int
	left       int // answers that have yet to come
	err        error
}

// send sends the decision of a transactional id, unless it is already being sent.
func (t *txns) send(id string) {
	d, ok := t.state.Decision(id)
	if !ok || !t.s.Leads() || t.sending[id] {
		return
	}
	t.sending[id] = true
	x := &decisionSender{t: t, d: d, leadership: t.leadership, left: 1}
	x.toPartitions()
	for _, g := range d.Groups {
		c := &group.Resolve{Group: g, Producer: d.Producer, Epoch: d.Epoch, Number: d.Number, Commit: d.Commit}
		x.left++
		t.all.node.Proposer(t.all.node.Home(g)).ProposeOwn(shard.KindGroup, c.AppendTo(nil), func(_ any, err error) { x.answered(err) })
	}
	x.answered(nil)
}

// toPartitions sends a transaction marker to each shard that has partitions of the transaction.
func (x *decisionSender) toPartitions() {
	n := x.t.all.node
	byShard := map[record.ShardID][]record.PartitionID{}
	var missing []record.TopicID
	for i := range x.d.Partitions {
		p := &x.d.Partitions[i]
		if s := n.ShardOf(p.ID); s != nil {
			byShard[s.ID()] = append(byShard[s.ID()], p.ID)
		} else {
			missing = append(missing, p.Topic)
		}
	}
	if len(missing) > 0 {
		x.left++
		x.t.all.checkAllDeleted(missing, x.answered)
	}
	for _, id := range shard.SortedKeys(byShard) {
		m := &shard.Mark{
			Ends: true, Commit: x.d.Commit, Producer: x.d.Producer, Epoch: x.d.Epoch, Number: x.d.Number,
			Partitions: byShard[id],
		}
		x.left++
		var err error
		if m.Batch, err = shard.ControlBatch(m, x.t.s.Term(), n.Clock.Now().UnixMilli()); err != nil {
			x.answered(err)
			continue
		}
		n.Proposer(id).ProposeOwn(shard.KindMark, m.AppendTo(nil), func(_ any, err error) { x.answered(err) })
	}
}

// answered records one shard's answer. Any goroutine may call it.
func (x *decisionSender) answered(err error) {
	x.t.s.Post(func() {
		if x.leadership != x.t.leadership {
			return
		}
		x.err = errors.Join(x.err, err)
		x.left--
		if x.left > 0 {
			return
		}
		if x.err != nil {
			x.retry(x.err)
			return
		}
		c := &txn.Complete{ID: x.d.ID, Number: x.d.Number}
		x.t.s.ProposeOwn(shard.KindTxn, c.AppendTo(nil), func(_ any, err error) {
			switch {
			case x.leadership != x.t.leadership:
			case err != nil:
				x.retry(err)
			default:
				delete(x.t.sending, x.d.ID)
				x.t.send(x.d.ID)
			}
		})
	})
}

// retry sends the decision once more, after a while.
func (x *decisionSender) retry(err error) {
	n := x.t.all.node
	if errors.Is(err, replica.ErrStopped) || errors.Is(err, shard.ErrStorage) {
		return
	}
	n.Log.Debug("a transaction's decision will be sent again", "transactional id", x.d.ID, "reason", err)
	n.Clock.AfterFunc(shard.ResendDelay, func() {
		x.t.s.Post(func() {
			if x.leadership == x.t.leadership {
				delete(x.t.sending, x.d.ID)
				x.t.send(x.d.ID)
			}
		})
	})
}

// errPartitionPending means that a partition is not known yet.
var errPartitionPending = errors.New("a partition is not known on this node yet")

// checkAllDeleted answers nil if all the given topics were deleted. The check is needed because
// a partition that this node cannot find may be either deleted or too new for this node to
// know. Any goroutine may call it.
func (co *Coordinator) checkAllDeleted(topics []record.TopicID, done func(error)) {
	co.catalog.Gone(topics, func(gone []record.TopicID) {
		if len(gone) < len(topics) {
			done(errPartitionPending)
			return
		}
		done(nil)
	})
}
