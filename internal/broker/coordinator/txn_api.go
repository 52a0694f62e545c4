package coordinator

import (
	"math"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// InitTransactions starts a new incarnation of a transactional producer. It sets c.Spare
// itself. The reply has the id and epoch that the producer must use. Errors: those of
// state/txn, ErrNotLeader, ErrUnknownFate, ErrBusy, ErrClosed.
func (co *Coordinator) InitTransactions(c *txn.Init, done func(txn.Reply, error)) {
	if err := txn.Check(c); err != nil {
		done(txn.Reply{}, err)
		return
	}
	co.withSpareProducerID(c.ID, done, func(s *shard.Shard, spare int64) {
		c.Spare = spare
		s.Propose(shard.KindTxn, c.AppendTo(nil), txnReply(done))
	})
}

// withSpareProducerID calls fn with a producer id that was never used, or with -1 if the
// transactional id needs none.
func (co *Coordinator) withSpareProducerID(id string, refused func(txn.Reply, error), fn func(s *shard.Shard, spare int64)) {
	home := co.node.Home(id)
	s := co.node.Shard(home)
	if co.node.Closed() {
		refused(txn.Reply{}, replica.ErrStopped)
		return
	}
	s.Post(func() {
		t := co.txnsIn(home)
		switch _, behind := t.unfollowed(); {
		case !s.Leads():
			refused(txn.Reply{}, replica.ErrNotLeader)
		case behind: // the transaction may have lost a part, and is then about to be aborted
			t.followRecoveries()
			refused(txn.Reply{}, txn.ErrConcurrent)
		case !t.state.NeedsProducer(id):
			fn(s, -1)
		default:
			co.AllocateProducerID(func(spare int64, err error) {
				if err != nil {
					refused(txn.Reply{}, err)
					return
				}
				fn(s, spare)
			})
		}
	})
}

func txnReply(done func(txn.Reply, error)) func(any, error) {
	return func(result any, err error) {
		r, _ := result.(txn.Reply)
		done(r, err)
	}
}

// join adds partitions and groups to a transaction, by proposing the command to the shard of
// the transaction's coordinator. done receives the transaction's number, which the caller needs
// to enlist the producer in those partitions and groups.
func (co *Coordinator) join(propose proposeFunc, c *txn.Add, done func(number uint64, err error)) {
	if err := txn.Check(c); err != nil {
		done(0, err)
		return
	}
	propose(shard.KindTxn, c.AppendTo(nil), func(result any, err error) {
		r, _ := result.(txn.Reply)
		done(r.Number, err)
	})
}

// AddToTransaction adds partitions and groups to a producer's transaction, starting one if
// necessary, and allows the producer to write to them. done receives a slice with one error per
// partition, then one per group. Its second argument applies to the whole request, and is
// ErrNotLeader unless this node is the coordinator; see localGroupCommand.
func (co *Coordinator) AddToTransaction(c *txn.Add, done func(each []error, err error)) {
	co.join(co.node.Shard(co.node.Home(c.ID)).Propose, c, func(number uint64, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		e := &targetErrors{each: make([]error, len(c.Partitions)+len(c.Groups)), left: 1, done: done}
		e.enlistPartitions(co, c, number)
		for i, g := range c.Groups {
			e.add()
			enlist := &group.Enlist{Group: g, Producer: c.Producer, Epoch: c.Epoch, Number: number}
			co.groupCommand(shard.NoClient, g, enlist, func(_ group.Reply, err error) {
				e.answered([]int{len(c.Partitions) + i}, []error{err}, nil)
			})
		}
		e.answered(nil, nil, nil)
	})
}

// targetErrors collects one error per partition or group of a transaction from their
// shards.
type targetErrors struct {
	mu   sync.Mutex
	each []error
	left int
	done func([]error, error)
}

// enlistPartitions enlists the producer in the partitions, shard by shard.
func (e *targetErrors) enlistPartitions(b *Coordinator, c *txn.Add, number uint64) {
	byShard := map[record.ShardID][]int{}
	for i := range c.Partitions {
		if s := b.node.ShardOf(c.Partitions[i].ID); s != nil {
			byShard[s.ID()] = append(byShard[s.ID()], i)
		} else {
			e.each[i] = topic.ErrUnknownPartition
		}
	}
	for _, id := range shard.SortedKeys(byShard) {
		at := byShard[id]
		m := shard.Mark{Producer: c.Producer, Epoch: c.Epoch, Number: number}
		for _, i := range at {
			m.Partitions = append(m.Partitions, c.Partitions[i].ID)
		}
		e.add()
		b.node.Proposer(id).Propose(shard.NoClient, shard.KindMark, m.AppendTo(nil), func(result any, err error) {
			each, _ := result.([]error)
			e.answered(at, each, err)
		})
	}
}

func (e *targetErrors) add() {
	e.mu.Lock()
	e.left++
	e.mu.Unlock()
}

// answered records the errors of the partitions or groups at the given indexes. If err is not
// nil, it is recorded for all of them.
func (e *targetErrors) answered(at []int, each []error, err error) {
	e.mu.Lock()
	for i, place := range at {
		e.each[place] = err
		if err == nil {
			e.each[place] = each[i]
		}
	}
	e.left--
	last := e.left == 0
	e.mu.Unlock()
	if last {
		e.done(e.each, nil)
	}
}

// EndTransaction commits or aborts a producer's transaction. It sets c.Spare itself. It answers
// once the decision is applied everywhere, so that readers see the committed records, or after
// endTimeout. The reply has the id and epoch to use next. Errors: those of state/txn,
// ErrNotLeader, ErrUnknownFate, ErrBusy, ErrClosed.
func (co *Coordinator) EndTransaction(c *txn.End, done func(txn.Reply, error)) {
	if err := txn.Check(c); err != nil {
		done(txn.Reply{}, err)
		return
	}
	co.withSpareProducerID(c.ID, done, func(s *shard.Shard, spare int64) {
		c.Spare = spare
		s.ProposeWith(shard.KindTxn, c.AppendTo(nil), &endWait{done: done}, func(result any, err error) {
			r, applied := result.(txn.Reply)
			if !applied || !r.Waiting {
				done(r, err)
			}
		})
	})
}

// EndByHand ends a producer's transactions in the partitions, bypassing the
// coordinator, for administrators. The errors are one per partition.
func (co *Coordinator) EndByHand(
	client shard.Client,
	producer int64,
	epoch int16,
	commit bool,
	parts []*shard.Partition,
	done func(each []error),
) {
	e := &targetErrors{each: make([]error, len(parts)), left: 1, done: func(each []error, _ error) { done(each) }}
	byShard := map[record.ShardID][]int{}
	for i, p := range parts {
		byShard[p.Shard()] = append(byShard[p.Shard()], i)
	}
	for _, id := range shard.SortedKeys(byShard) {
		at := byShard[id]
		m := &shard.Mark{Ends: true, Commit: commit, Producer: producer, Epoch: epoch, Number: math.MaxUint64}
		for _, i := range at {
			m.Partitions = append(m.Partitions, parts[i].ID())
		}
		e.add()
		var err error
		if m.Batch, err = shard.ControlBatch(m, co.node.Shard(id).Term(), co.node.Clock.Now().UnixMilli()); err != nil {
			e.answered(at, nil, err)
			continue
		}
		co.node.Proposer(id).Propose(client, shard.KindMark, m.AppendTo(nil), func(result any, err error) {
			each, _ := result.([]error)
			e.answered(at, each, err)
		})
	}
	e.answered(nil, nil, nil)
}

// CommitInTransaction commits offsets as part of a transaction. If a transactional id is given,
// the group is first added to the transaction (KIP-890); otherwise it must have been added
// already. Errors: those of state/txn and state/group, ErrUnknownFate, ErrBusy, ErrClosed, and
// ErrNotLeader unless this node is the group's coordinator; see localGroupCommand.
func (co *Coordinator) CommitInTransaction(id string, c *group.TxnCommit, done func(error)) {
	propose := co.localGroupCommand
	if fault.On(fault.ForwardCommit) {
		propose = func(id string, c group.Command, done func(group.Reply, error)) {
			co.groupCommand(shard.NoClient, id, c, done)
		}
	}
	commit := func() { propose(c.Group, c, func(_ group.Reply, err error) { done(err) }) }
	if id == "" {
		commit()
		return
	}
	if err := group.Check(c); err != nil {
		done(err)
		return
	}
	home := co.node.Shard(co.node.Home(c.Group))
	term := home.Term()
	if !home.Leads() {
		done(replica.ErrNotLeader)
		return
	}
	add := &txn.Add{ID: id, Producer: c.Producer, Epoch: c.Epoch, Bumps: true, Groups: []string{c.Group}}
	co.join(co.forwardTo(shard.NoClient, id), add, func(number uint64, err error) {
		if err == nil && home.Term() != term { // another coordinator may have accepted later commits
			err = replica.ErrNotLeader
		}
		if err != nil {
			done(err)
			return
		}
		// The result of Enlist can be ignored: the commit follows it in the same log, and fails
		// if Enlist failed.
		enlist := &group.Enlist{Group: c.Group, Producer: c.Producer, Epoch: c.Epoch, Number: number}
		propose(c.Group, enlist, func(group.Reply, error) {})
		commit()
	})
}

// DescribeTransaction answers with the state of a transactional id that this node coordinates.
// The phase is Dead if the id is unknown.
func (co *Coordinator) DescribeTransaction(id string, done func(txn.Description, error)) {
	home := co.node.Home(id)
	onLeader(co.node.Shard(home), func() {
		d, _ := co.txnsIn(home).state.Describe(id)
		d.Partitions = slices.Clone(d.Partitions)
		done(d, nil)
	}, func(err error) { done(txn.Description{}, err) })
}

// ListTransactions answers with the transactional ids that this node coordinates,
// without their partitions, as ListGroups does with groups.
func (co *Coordinator) ListTransactions(done func([]txn.Description, error)) {
	list(co, done, func(id record.ShardID) ([]string, func(string) (txn.Description, bool)) {
		s := co.txnsIn(id).state
		return s.Names(), func(name string) (txn.Description, bool) {
			d, ok := s.Describe(name)
			d.Partitions = nil // the slice belongs to the state
			return d, ok
		}
	})
}
