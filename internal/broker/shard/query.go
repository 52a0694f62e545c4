package shard

import (
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// Query is a question about the state of one data shard, together with its reply (ADR 53). A node
// that has a replica answers its own queries. Any other node sends the request to the shard's
// leader, which runs the same Answer. A query changes nothing, because it may be repeated.
type Query interface {
	// Kind identifies the query's type in messages.
	Kind() QueryKind
	// Request describes the fields of the question, and Reply those that Answer sets. Reading a
	// request must check every field that Answer relies on.
	Request(*codec.Fields)
	Reply(*codec.Fields)
	// Answer sets the reply from a shard that has a replica, and calls done once. It is called on
	// any goroutine, must not block, and must end in bounded time.
	Answer(s *Shard, done func(error))
}

// QueryKind identifies a type of Query. The numbers and the fields are a part of the protocol
// between nodes (docs/format/queries.md); a change needs a new kind and a new feature level.
type QueryKind uint8

// The kinds of queries. Each part of the broker registers its own. The unnamed numbers were those of
// earlier releases, and must not be used again.
const (
	queryViews QueryKind = iota + 1
	queryRecords
	querySearch
	queryWatch
	_
	queryExtent
	_
	QueryRedisStreams
	QueryItem
	QueryTable
	QueryItemOrder
	QueryItemRoom
	QueryTenantItems
	_
	QueryGroupSummary
	QueryShares
	QueryShareRefusals
	QueryAppendTime
	QueryDeadLetterRefusal
	QueryTasks
	QueryWriters
	QueryTiered
	QueryTierUsage
	QueryTierObjects
	QueryTransactionOutcomes
	QueryMirrorPositions
	QueryMirrorRecords
	QueryMirrorState
	QueryMirrorItems
	QueryRecoveredEnds
	QueryMirrorLog
	QuerySortedSet
	QuerySortedSets
	QuerySortedSetSize
	QueryItemHistory
	queryAccounts
	QueryGroups
	QueryRedisGroups
	QueryLogStarts
	queryCount
	QueryOpenTransactions
	QueryIntents
	QueryMQTT
	numQueryKinds
)

// Freshness says how current the answer to a query must be.
type Freshness uint8

const (
	// Recent includes everything that this node has seen of the shard: its clients' acknowledged
	// writes, its earlier answers, and whatever was committed before a ReadBarrier that it has passed.
	Recent Freshness = iota
	// Fresh includes everything that was committed before the call.
	Fresh
	// Cached is for lists and monitoring. Views then reuses a remote partition's view for
	// viewCacheTime, and for as long as its shard is unavailable. To Query it means Recent.
	Cached
)

// AnyLength is the limit of a list in a reply that only the size of the message bounds.
const AnyLength = math.MaxInt32

// RegisterQuery lets other nodes ask the type of query that create returns. It must be called
// before Connect.
func (n *Node) RegisterQuery(create func() Query) { n.queries.kinds[create().Kind()] = create }

// Query answers q from a data shard, local or remote, and waits out elections. done runs on any
// goroutine, possibly before Query returns, and must not block. The reply is valid only without
// an error. Errors: those of q.Answer, ErrUnavailable, ErrStopped, ErrReplyTooLarge.
func (n *Node) Query(id record.ShardID, q Query, f Freshness, done func(error)) {
	s := n.Shard(id)
	if s == nil { // Home, on a node that has no catalog yet
		done(UnavailableError(false))
		return
	}
	g := s.localGroup()
	if g == nil {
		n.askLeader(s, q, f, done)
		return
	}
	s.answer(g, q, f == Fresh, func(err error) {
		if errors.Is(err, errMoved) {
			n.askLeader(s, q, f, done)
			return
		}
		done(err)
	})
}

// errMoved means that a shard became remote while its replica was answering a query.
var errMoved = fmt.Errorf("%w: the shard has moved", replica.ErrNotLeader)

// answer answers a query from the replica g, or fails with errMoved.
func (s *Shard) answer(g *replica.Group, q Query, fresh bool, done func(error)) {
	answered := func(err error) {
		if s.localGroup() != g { // the answer may come from an emptied state
			err = errMoved
		}
		done(err)
	}
	if !fresh {
		q.Answer(s, answered)
		return
	}
	s.node.ReadBarrier(s.id, func(err error) {
		if err != nil || s.localGroup() != g {
			answered(err)
			return
		}
		q.Answer(s, answered)
	})
}

// AwaitQuery is Query for a caller that may block, and so not for a shard's loop.
func (n *Node) AwaitQuery(id record.ShardID, q Query, f Freshness) error {
	answered := make(chan error, 1)
	n.Query(id, q, f, func(err error) { answered <- err })
	return clock.Receive(n.Clock, answered)
}

// QueryAll asks every data shard a query from create, and passes done the queries in the order of
// the shards, or the first error.
func QueryAll[Q Query](n *Node, f Freshness, create func() Q, done func([]Q, error)) {
	QueryEach(n, n.Shards(), f, create, done)
}

// QueryEach is QueryAll for some shards.
func QueryEach[Q Query](n *Node, ids []record.ShardID, f Freshness, create func() Q, done func([]Q, error)) {
	all := make([]Q, len(ids))
	answered := Gather(len(ids), func(err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(all, nil)
	})
	for i, id := range ids {
		all[i] = create()
		n.Query(id, all[i], f, answered)
	}
}

// AnswerOnLoop answers a query with a function that runs on the shard's loop. Closing the node waits for it.
func (s *Shard) AnswerOnLoop(done func(error), answer func() error) {
	if s.Closed() {
		done(replica.ErrStopped)
		return
	}
	s.FinishWith(func() { done(answer()) })
}

// ErrorField describes a field of a reply that holds an error or nil.
func ErrorField(f *codec.Fields, err *error) { codec.Value(f, err, AppendError, ReadError) }

// EntryIDField describes a field that holds an entry id.
func EntryIDField(f *codec.Fields, id *record.EntryID) {
	codec.Int(f, &id.Time)
	codec.Uint(f, &id.Seq)
}
