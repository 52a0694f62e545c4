package shard

import (
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Accountant is a component that counts why messages leave it (ADR 77).
type Accountant interface {
	Component
	// StartAccounting is called when the shard applies topic.StartAccounting, perhaps repeatedly.
	StartAccounting()
	// AddAccounts sets the component's fields for a partition of the shard. now is the log time.
	AddAccounts(now record.LogTime, id record.PartitionID, a *Accounts)
}

// Accounts says where the messages of one partition are. It is empty if the partition's shard does not
// count yet, or lacks the partition.
type Accounts struct {
	// Log is the account of a topic's or stream's offsets, nil for a declared queue.
	Log *removal.Account
	// Queue is nil unless the partition is a queue or is consumed as one.
	Queue *removal.Account
	// Shares has the share groups that read the partition.
	Shares []ShareAccount
}

// ShareAccount is the account of a share group in one partition.
type ShareAccount struct {
	Group string
	removal.Account
}

// Detail says how much of an account a caller wants.
type Detail bool

// The levels of detail.
const (
	// CountsOnly leaves History.Ranges empty.
	CountsOnly  Detail = false
	WithHistory Detail = true
)

// accountsPerQuery bounds the partitions of one query, and with that the time that it takes on a shard's loop.
const accountsPerQuery = 1024

// accounting is a shard's progress in logging topic.StartAccounting.
type accounting struct {
	started  atomic.Bool // any goroutine may read it
	proposed bool
}

// wantsAccounting reports whether the shard's leader is to log topic.StartAccounting.
func (s *Shard) wantsAccounting() bool { return !s.accounting.started.Load() }

// startAccounting proposes topic.StartAccounting if it is due. It is called on the shard's loop.
func (s *Shard) startAccounting() {
	if s.accounting.proposed || !s.wantsAccounting() || !s.Leads() || s.Closed() {
		return
	}
	s.accounting.proposed = true
	again := func() {
		s.Post(func() {
			s.accounting.proposed = false
			s.startAccounting()
		})
	}
	s.ProposeOwn(KindTopic, new(topic.StartAccounting).AppendTo(nil), func(_ any, err error) {
		if err != nil {
			s.node.Clock.AfterFunc(ResendDelay, again)
			return
		}
		again()
	})
}

// accountingStarted is called when topic.StartAccounting has been applied.
func (s *Shard) accountingStarted() {
	s.accounting.started.Store(true)
	for _, c := range s.components {
		if a, ok := c.(Accountant); ok {
			a.StartAccounting()
		}
	}
}

// AccountsOf returns the accounts of a partition in this replica. It must be called on the shard's loop, and
// the result shares no memory with the state.
func (s *Shard) AccountsOf(id record.PartitionID) (a Accounts) {
	p := s.topics.Lookup(id)
	if p == nil {
		return a
	}
	if log, ok := s.topics.Account(p); ok {
		a.Log = &log
	}
	for _, c := range s.components {
		if x, ok := c.(Accountant); ok {
			x.AddAccounts(s.entry.Now, id, &a)
		}
	}
	return a
}

// Accounts calls done with the accounts of partitions, in their order. It works on any node. A queue's leader logs
// acknowledgements a moment after it gets them, and they count from then on. done and the errors are as for Query;
// after an error, the accounts of the shards that did answer are set.
func (n *Node) Accounts(parts []*Partition, d Detail, f Freshness, done func([]Accounts, error)) {
	all := make([]Accounts, len(parts))
	byShard := map[record.ShardID][]int{}
	for i, p := range parts {
		byShard[p.Shard()] = append(byShard[p.Shard()], i)
	}
	var groups [][]int
	for _, id := range SortedKeys(byShard) {
		groups = slices.AppendSeq(groups, slices.Chunk(byShard[id], accountsPerQuery))
	}
	answered := Gather(len(groups), func(err error) { done(all, err) })
	for _, group := range groups {
		q := &accountsQuery{history: bool(d)}
		for _, i := range group {
			q.ids = append(q.ids, parts[i].ID())
		}
		n.Query(parts[group[0]].Shard(), q, f, func(err error) {
			for j := 0; err == nil && j < len(group); j++ {
				all[group[j]] = q.found[j]
			}
			answered(err)
		})
	}
}

// accountsQuery is one shard's part of Node.Accounts.
type accountsQuery struct {
	ids     []record.PartitionID
	history bool
	found   []Accounts
}

func (*accountsQuery) Kind() QueryKind { return queryAccounts }

func (q *accountsQuery) Request(f *codec.Fields) {
	codec.List(f, &q.ids, accountsPerQuery, codec.Uint[record.PartitionID])
	f.Bool(&q.history)
}

func (q *accountsQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, accountsPerQuery, func(f *codec.Fields, a *Accounts) {
		codec.Optional(f, &a.Log, removal.AccountFields)
		codec.Optional(f, &a.Queue, removal.AccountFields)
		codec.List(f, &a.Shares, AnyLength, func(f *codec.Fields, s *ShareAccount) {
			f.String(&s.Group)
			removal.AccountFields(f, &s.Account)
		})
	})
	f.Require(len(q.found) == len(q.ids), "number of accounts")
}

func (q *accountsQuery) Answer(s *Shard, done func(error)) {
	s.AnswerOnLoop(done, func() error {
		q.found = make([]Accounts, len(q.ids))
		for i, id := range q.ids {
			q.found[i] = s.AccountsOf(id)
			if !q.history {
				q.found[i].dropHistory()
			}
		}
		return nil
	})
}

func (a *Accounts) dropHistory() {
	for _, x := range [...]*removal.Account{a.Log, a.Queue} {
		if x != nil {
			x.History.Ranges = nil
		}
	}
	for i := range a.Shares {
		a.Shares[i].History.Ranges = nil
	}
}
