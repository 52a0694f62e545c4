package shard

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// This file carries queries to the leaders of remote shards. The asking node repeats a query until
// it has a reply, so the leader keeps nothing but the ids of the queries that it is working on.

// ErrReplyTooLarge refuses a query whose reply would not fit into a message between nodes.
var ErrReplyTooLarge = errors.New("the answer is too large to pass between nodes: ask a node that holds the data")

// The kinds of messages about queries.
const (
	msgQuery        byte = 24 + iota
	msgQueryReply        // the reply to msgQuery, or an error
	msgQueryWorking      // the reply to a repeated msgQuery that is still being answered
)

// queries is a node's state for the queries that it asks and answers.
type queries struct {
	kinds [numQueryKinds]func() Query // fixed once the node is connected

	lastID atomic.Uint64

	mu      sync.Mutex
	asked   map[uint64]*askedQuery
	ticking bool // a call of checkQueries is scheduled
	serving map[record.NodeID]map[queryHeader]bool
}

// queryHeader begins every message about a query, and identifies the query within the asking node.
type queryHeader struct {
	shard           record.ShardID
	incarnation, id uint64
}

func (h *queryHeader) fields(f *codec.Fields) {
	codec.Uint(f, &h.shard)
	codec.Uint(f, &h.incarnation)
	codec.Uint(f, &h.id)
}

func (h queryHeader) message(typ byte) []byte { return codec.AppendFields([]byte{typ}, h.fields) }

// queryTerms follows the header of msgQuery.
type queryTerms struct {
	kind  QueryKind
	fresh bool
	// seen is the highest index of the shard that the asking node has seen.
	seen record.Index
}

func (t *queryTerms) fields(f *codec.Fields) {
	codec.Uint(f, &t.kind)
	f.Bool(&t.fresh)
	codec.Uint(f, &t.seen)
}

// askedQuery is a query that waits for its reply. queries.mu guards the fields after done.
type askedQuery struct {
	shard     *Shard
	query     Query
	freshness Freshness
	message   []byte
	done      func(error)

	// to is the node that has the query, 0 if it must be sent again. connection is when this node
	// connected to it, sentAt when the query was sent, and heardAt when it was asked or a leader
	// last said that it is working on it. All times are monotonic.
	to                          record.NodeID
	connection, sentAt, heardAt time.Duration
}

// askLeader is Query for a remote shard.
func (n *Node) askLeader(s *Shard, q Query, f Freshness, done func(error)) {
	if err := s.queryRefusal(); err != nil {
		done(err)
		return
	}
	terms := queryTerms{kind: q.Kind(), fresh: f == Fresh, seen: s.Seen()}
	x := &n.queries
	h := queryHeader{s.id, n.incarnation.Load(), x.lastID.Add(1)}
	a := &askedQuery{shard: s, query: q, freshness: f, done: done, heardAt: n.Clock.Mono()}
	a.message = codec.AppendFields(codec.AppendFields(h.message(msgQuery), terms.fields), q.Request)
	x.mu.Lock()
	if !s.Remote() { // see makeLocal
		x.mu.Unlock()
		n.Query(s.id, q, f, done)
		return
	}
	if x.asked == nil {
		x.asked = map[uint64]*askedQuery{}
	}
	x.asked[h.id] = a
	to := a.nextRecipient()
	if !x.ticking {
		x.ticking = true
		n.Clock.AfterFunc(ResendDelay, n.checkQueries)
	}
	x.mu.Unlock()
	if to != 0 {
		n.sendQueryMessage(to, s.id, a.message)
	}
}

// makeLocal clears a shard's Remote flag, unless a reply has shown the node more than the index that its
// replica has applied. It returns the shard's unanswered queries, which the caller must ask again. The
// lock ensures that no reply is accepted afterwards, so reads at this node never go back.
func (x *queries) makeLocal(s *Shard, applied record.Index) (unanswered []*askedQuery, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if applied < s.Seen() {
		return nil, false
	}
	s.remote.Store(false)
	for _, id := range SortedKeys(x.asked) {
		if a := x.asked[id]; a.shard == s {
			unanswered = append(unanswered, a)
			delete(x.asked, id)
		}
	}
	return unanswered, true
}

// queryRefusal returns why no query to a remote shard can succeed now, or nil.
func (s *Shard) queryRefusal() error {
	if s.Closed() {
		return replica.ErrStopped
	}
	return s.CheckAvailable()
}

// nextRecipient returns the leader to which the caller must now send the query. It returns 0 if no
// leader can be reached, or if it has recently got the query over the present connection.
func (a *askedQuery) nextRecipient() record.NodeID {
	n, leader := a.shard.node, a.shard.Leader()
	connection, connected := n.connected.Load(leader)
	now := n.Clock.Mono()
	if !connected || a.to == leader && a.connection == connection && now-a.sentAt < queryRepeatInterval {
		return 0
	}
	a.to, a.connection, a.sentAt = leader, connection.(time.Duration), now
	return leader
}

// sendQueryMessage ignores a refusal of the transport: if a message is lost, the query is repeated.
func (n *Node) sendQueryMessage(to record.NodeID, id record.ShardID, body []byte) {
	if l := atomicptr.Load(&n.links); l != nil {
		(*l).Work(to, 0, uint32(id), body)
	}
}

// checkQueries repeats the queries that may be lost, and fails those that have waited too long.
func (n *Node) checkQueries() {
	x := &n.queries
	var unlocked []func()
	x.mu.Lock()
	for _, id := range SortedKeys(x.asked) {
		a := x.asked[id]
		err := a.shard.queryRefusal()
		if err == nil && n.Clock.Mono()-a.heardAt >= barrierTimeout {
			err = a.shard.UnavailableError(false)
		}
		if err != nil {
			delete(x.asked, id)
			unlocked = append(unlocked, func() { a.done(err) })
		} else if to := a.nextRecipient(); to != 0 {
			unlocked = append(unlocked, func() { n.sendQueryMessage(to, a.shard.id, a.message) })
		}
	}
	x.ticking = len(x.asked) > 0
	if x.ticking {
		n.Clock.AfterFunc(ResendDelay, n.checkQueries)
	}
	x.mu.Unlock()
	for _, step := range unlocked {
		step()
	}
}

func isQueryMessage(body []byte) bool {
	return len(body) > 0 && body[0] >= msgQuery && body[0] <= msgQueryWorking
}

// receivedQueryMessage is Received for the messages of this file.
func (n *Node) receivedQueryMessage(from record.NodeID, body []byte) (err error) {
	r := codec.NewReader(body[1:])
	var h queryHeader
	r.Fields(h.fields)
	if body[0] == msgQuery {
		err = n.serveQuery(from, h, &r)
	} else {
		err = n.receivedReply(h, body[0] == msgQueryWorking, &r)
	}
	if err != nil {
		return fmt.Errorf("message of kind %d from node %d: %w", body[0], from, err)
	}
	return nil
}

// receivedReply handles msgQueryReply and msgQueryWorking.
func (n *Node) receivedReply(h queryHeader, working bool, r *codec.Reader) error {
	var applied record.Index
	var failure error
	if !working {
		r.Fields(func(f *codec.Fields) { replyTerms(f, &applied, &failure) })
	}
	if r.Err() != nil {
		return r.Err()
	}
	a := n.takeAsked(h, working, applied, failure)
	if a == nil {
		return nil
	}
	if failure == nil {
		r.Fields(a.query.Reply)
	}
	if err := r.Close(); err != nil {
		a.done(fmt.Errorf("the leader of shard %d answered a query: %w", h.shard, err))
		return err
	}
	a.done(failure)
	return nil
}

// replyTerms describes what follows the header of msgQueryReply. Without a failure, the query's reply comes next.
func replyTerms(f *codec.Fields, applied *record.Index, failure *error) {
	codec.Uint(f, applied)
	ErrorField(f, failure)
}

// takeAsked returns the query that a reply ends, or nil if it is unknown or must wait on.
func (n *Node) takeAsked(h queryHeader, working bool, applied record.Index, failure error) *askedQuery {
	x := &n.queries
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.asked[h.id]
	switch {
	case a == nil || h.incarnation != n.incarnation.Load() || h.shard != a.shard.id:
	case working:
		a.heardAt = n.Clock.Mono()
	case errors.Is(failure, replica.ErrNotLeader), errors.Is(failure, replica.ErrStopped), errors.Is(failure, replica.ErrBusy):
		a.to = 0
	default:
		delete(x.asked, h.id)
		a.shard.NoteSeen(applied) // under the lock; see makeLocal
		return a
	}
	return nil
}

// serveQuery answers another node's query, if this node leads the shard.
func (n *Node) serveQuery(from record.NodeID, h queryHeader, r *codec.Reader) error {
	var terms queryTerms
	r.Fields(terms.fields)
	if terms.kind >= numQueryKinds || n.queries.kinds[terms.kind] == nil {
		r.Fail("a query of kind %d", terms.kind)
		return r.Err()
	}
	q := n.queries.kinds[terms.kind]()
	r.Fields(q.Request)
	if r.Close() != nil {
		return r.Err()
	}
	s := n.Shard(h.shard)
	var g *replica.Group
	if s != nil {
		g = s.localGroup()
	}
	if g == nil || !s.Leads() || s.Closed() {
		n.replyToQuery(from, h, 0, q, replica.ErrNotLeader)
		return nil
	}
	if repeated, admitted := n.queries.beginServing(from, h); repeated {
		n.sendQueryMessage(from, h.shard, h.message(msgQueryWorking))
		return nil
	} else if !admitted {
		n.replyToQuery(from, h, 0, q, replica.ErrBusy)
		return nil
	}
	// A leader that is behind the asking node may have been replaced without knowing it.
	s.answer(g, q, (terms.fresh || g.Applied() < terms.seen) && !fault.On(fault.StaleQuery), func(err error) {
		n.queries.endServing(from, h)
		n.replyToQuery(from, h, g.Applied(), q, err)
	})
	return nil
}

func (n *Node) replyToQuery(to record.NodeID, h queryHeader, applied record.Index, q Query, failure error) {
	body := codec.AppendFields(h.message(msgQueryReply), func(f *codec.Fields) {
		replyTerms(f, &applied, &failure)
		if failure == nil {
			q.Reply(f)
		}
	})
	if len(body) > maxReplyBytes {
		n.replyToQuery(to, h, applied, q, ErrReplyTooLarge)
		return
	}
	n.sendQueryMessage(to, h.shard, body)
}

// beginServing records that a query is being answered, unless it is already, or its node has too many.
func (x *queries) beginServing(from record.NodeID, h queryHeader) (repeated, admitted bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.serving == nil {
		x.serving = map[record.NodeID]map[queryHeader]bool{}
	}
	if x.serving[from] == nil {
		x.serving[from] = map[queryHeader]bool{}
	}
	if serving := x.serving[from]; serving[h] || len(serving) >= maxServedQueries {
		return serving[h], false
	}
	x.serving[from][h] = true
	return false, true
}

func (x *queries) endServing(from record.NodeID, h queryHeader) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.serving[from], h)
}
