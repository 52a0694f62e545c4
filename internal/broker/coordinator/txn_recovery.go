package coordinator

import (
	"errors"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// A recovered shard may have lost records or offsets of an open transaction, a marker, or a coordinator's
// state (ADR 56). So after each recovery, every shard's leader takes two steps, and logs its progress:
//
//  1. As a coordinator, it aborts the transactions that have a part in the recovered shard (txn.Recovered).
//     Until then it decides no transaction.
//  2. Once all coordinators have done so, it ends the orphans in its own partitions and groups: the parts of
//     transactions that no coordinator will end (txn.Swept).

// ErrRecoveryPending means that some shard has not yet dealt with the transactions of the last recovery.
var ErrRecoveryPending = errors.New("a shard has not yet ended the transactions that the recovery affects")

// ShardRecovered implements shard.RecoveryWatcher.
func (t *txns) ShardRecovered() { t.followRecoveries() }

// unfollowed returns a shard with a recovery that is in this node's metadata, but not in the state.
func (t *txns) unfollowed() (record.ShardID, bool) {
	n := t.all.node
	for _, id := range n.RecoveredShards() {
		if t.state.Followed(id) < n.Recoveries(id) {
			return id, true
		}
	}
	return 0, false
}

// followRecoveries attempts the step that is due, if this node leads. Whatever the outcome, it then looks again.
func (t *txns) followRecoveries() {
	if t.following || !t.s.Leads() || t.s.Closed() {
		return
	}
	n := t.all.node
	ended := func(err error) {
		again := func() {
			t.s.Post(func() {
				t.following = false
				t.followRecoveries()
			})
		}
		if err == nil {
			again()
			return
		}
		n.Clock.AfterFunc(shard.ResendDelay, again)
	}
	if id, due := t.unfollowed(); due {
		t.following = true
		c := &txn.Recovered{Shard: id, Count: n.Recoveries(id), Own: id == t.id}
		if !c.Own {
			c.Affected = t.state.Affected(func(p txn.Partition) bool {
				s := n.ShardOf(p.ID)
				return s == nil || s.ID() == id // a partition that this node does not show may be anywhere
			}, func(name string) bool { return n.Home(name) == id })
		}
		t.s.ProposeOwn(shard.KindTxn, c.AppendTo(nil), func(_ any, err error) { ended(err) })
	} else if recoveries := t.state.Recoveries(); t.state.Swept() < recoveries {
		t.following = true
		t.sweep(recoveries, t.openParts(), ended)
	}
}

// openParts returns the transactions in this shard's partitions and groups. It includes those that have
// written nothing yet, because their producers still could.
func (t *txns) openParts() (parts []txn.Part) {
	for _, p := range t.all.node.Shard(t.id).Partitions() {
		if state := p.LastReplica().State(); state.Refusal() == nil { // a mirror's transactions are its source's
			for _, open := range state.Transactions() {
				parts = append(parts, txn.Part{Producer: open.Producer, Number: open.Number, Partition: p.ID()})
			}
		}
	}
	for _, open := range t.all.groupsIn(t.id).state.OpenTransactions() {
		parts = append(parts, txn.Part{Producer: open.Producer, Number: open.Number, Group: open.Group})
	}
	return parts
}

// sweep asks all coordinators about some parts, a batch at a time, and ends the orphans among them. It asks even
// if there are none, so that shards which were lost together share a report.
//
// A coordinator owns a part from before it is enlisted until after it has ended. So a part that was open before
// the question and has no owner is an orphan, or has ended meanwhile. Its number then makes the marker harmless.
func (t *txns) sweep(recoveries uint64, parts []txn.Part, done func(error)) {
	batch := parts[:min(len(parts), sweepBatch)]
	next := func(err error) {
		switch {
		case err != nil:
			done(err)
		case len(batch) < len(parts):
			t.sweep(recoveries, parts[len(batch):], done)
		default:
			t.s.ProposeOwn(shard.KindTxn, (&txn.Swept{Recoveries: recoveries}).AppendTo(nil), func(_ any, err error) { done(err) })
		}
	}
	shard.QueryAll(t.all.node,
		shard.Fresh, func() *outcomesQuery { return &outcomesQuery{parts: batch} }, func(all []*outcomesQuery, err error) {
			if err != nil {
				done(err)
				return
			}
			outcomes := make([]txn.Outcome, len(batch))
			for _, q := range all {
				if q.followed < recoveries {
					done(ErrRecoveryPending)
					return
				}
				for i, o := range q.outcomes {
					outcomes[i] = max(outcomes[i], o)
				}
			}
			onLeader(t.s, func() { t.endOrphans(batch, outcomes, next) }, done)
		})
}

// endOrphans reports and then ends the parts that have no owner and are still open.
func (t *txns) endOrphans(parts []txn.Part, outcomes []txn.Outcome, done func(error)) {
	var report txn.Swept
	var epochs []int16
	for i, p := range parts {
		if epoch, open := t.epochOf(p); open && outcomes[i] != txn.Owned {
			report.Ended, epochs = append(report.Ended, txn.Ended{Part: p, Outcome: outcomes[i]}), append(epochs, epoch)
		}
	}
	if len(epochs) == 0 {
		done(nil)
		return
	}
	answered := shard.Gather(1+len(epochs), done)
	t.s.ProposeOwn(shard.KindTxn, report.AppendTo(nil), func(_ any, err error) { answered(err) })
	for i, e := range report.Ended {
		t.endOrphan(e, epochs[i], answered)
	}
}

// epochOf returns the epoch that a part's marker needs, and whether the part is open.
func (t *txns) epochOf(p txn.Part) (epoch int16, open bool) {
	if p.Partition == 0 {
		return t.all.groupsIn(t.id).state.TransactionEpoch(p.Group, p.Producer, p.Number)
	}
	return t.all.node.Shard(t.id).TransactionEpoch(p.Partition, p.Producer, p.Number)
}

func (t *txns) endOrphan(e txn.Ended, epoch int16, done func(error)) {
	const message = "a transaction that a recovery has left open is ended"
	n, commit := t.all.node, e.Outcome == txn.Committed
	if e.Partition == 0 {
		n.Log.Warn(message, "group", e.Group, "producer", e.Producer, "outcome", e.Outcome.String())
		c := &group.Resolve{Group: e.Group, Producer: e.Producer, Epoch: epoch, Number: e.Number, Commit: commit}
		t.s.ProposeOwn(shard.KindGroup, c.AppendTo(nil), func(_ any, err error) { done(err) })
		return
	}
	n.Log.Warn(message, "partition", n.Describe(e.Partition), "producer", e.Producer, "outcome", e.Outcome.String())
	m := &shard.Mark{
		Ends:       true,
		Commit:     commit,
		Producer:   e.Producer,
		Epoch:      epoch,
		Number:     e.Number,
		Partitions: []record.PartitionID{e.Partition},
	}
	var err error
	if m.Batch, err = shard.ControlBatch(m, t.s.Term(), n.Clock.Now().UnixMilli()); err != nil {
		done(err)
		return
	}
	t.s.ProposeOwn(shard.KindMark, m.AppendTo(nil), func(result any, err error) {
		each, _ := result.([]error) // another marker may have raised the epoch meanwhile
		done(errors.Join(err, errors.Join(each...)))
	})
}

// RecoveredTransactions passes done the transactions that the last recovery has ended, together with the recoveries
// of shards that were lost at the same time. Errors: ErrRecoveryPending, and those of shard.Node.Query.
func (co *Coordinator) RecoveredTransactions(done func([]txn.Ended, error)) {
	var recoveries uint64
	for _, id := range co.node.RecoveredShards() {
		recoveries += uint64(co.node.Recoveries(id))
	}
	shard.QueryAll(co.node, shard.Fresh, func() *outcomesQuery { return &outcomesQuery{wantReport: true} },
		func(all []*outcomesQuery, err error) {
			if err == nil && slices.ContainsFunc(all, func(q *outcomesQuery) bool { return q.swept < recoveries }) {
				err = ErrRecoveryPending
			}
			if err != nil {
				done(nil, err)
				return
			}
			var report []txn.Ended
			for _, q := range all {
				report = append(report, q.report...)
			}
			done(report, nil)
		})
}

// outcomesQuery asks a coordinator what it knows of some parts, and how far it has followed the recoveries.
type outcomesQuery struct {
	parts      []txn.Part
	wantReport bool

	outcomes        []txn.Outcome // one per part
	followed, swept uint64
	report          []txn.Ended
}

func (*outcomesQuery) Kind() shard.QueryKind { return shard.QueryTransactionOutcomes }

func (q *outcomesQuery) Request(f *codec.Fields) {
	codec.List(f, &q.parts, sweepBatch, txn.PartFields)
	f.Bool(&q.wantReport)
}

func (q *outcomesQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.outcomes, sweepBatch, func(f *codec.Fields, o *txn.Outcome) {
		codec.Uint(f, o)
		f.Require(*o <= txn.Owned, "outcome of a transaction")
	})
	f.Require(len(q.outcomes) == len(q.parts), "number of outcomes")
	codec.Uint(f, &q.followed)
	codec.Uint(f, &q.swept)
	codec.List(f, &q.report, shard.AnyLength, txn.EndedFields)
}

func (q *outcomesQuery) Answer(s *shard.Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		state := s.Component(shard.KindTxn).(*txns).state
		q.outcomes, q.followed, q.swept = state.Outcomes(q.parts), state.Recoveries(), state.Swept()
		if q.wantReport {
			q.report = state.Report()
		}
		return nil
	})
}
