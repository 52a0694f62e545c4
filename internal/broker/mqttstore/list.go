package mqttstore

import (
	"cmp"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// pageQuery asks for a page of one shard's sessions or retained messages, ordered by name.
type pageQuery struct {
	store  *Store
	from   item.Key
	filter string // "" matches all

	found []items.Named
	next  string // the name from which the next page starts, "" after the last page
}

func (*pageQuery) Kind() shard.QueryKind { return shard.QueryMQTT }

func (q *pageQuery) Request(f *codec.Fields) {
	f.String(&q.from.Tenant)
	f.String(&q.from.Table)
	f.String(&q.from.Name)
	f.String(&q.filter)
	f.Require(q.from.Table == sessionTable || q.from.Table == retainedTable, "table")
}

func (q *pageQuery) Reply(f *codec.Fields) {
	codec.List(f, &q.found, pageSteps, func(f *codec.Fields, n *items.Named) {
		f.String(&n.Name)
		if f.Reading() {
			n.Item = new(item.Item)
		}
		codec.Int(f, &n.Ends)
		f.Bytes(&n.Value)
	})
	f.String(&q.next)
}

func (q *pageQuery) Answer(s *shard.Shard, done func(error)) {
	q.found, q.next = q.scan(s.ID())
	done(nil)
}

func (q *pageQuery) scan(id record.ShardID) (page []items.Named, next string) {
	at, size, now := q.from, 0, record.LogTime(q.store.now())
	for range pageSteps {
		n, ok := q.store.items.SeekLocal(id, at)
		switch {
		case !ok:
			return page, ""
		case q.filter != "" && !Matches(q.filter, n.Name):
			at.Name = skip(q.filter, n.Name)
			if at.Name == "" {
				return page, ""
			}
			continue
		case n.Live(now):
			size += len(n.Name) + len(n.Value) + pageOverhead
			if size > PageBytes && len(page) > 0 {
				return page, n.Name
			}
			page = append(page, n)
		}
		at.Name = successor(n.Name)
	}
	return page, at.Name
}

// SessionInfo describes a session.
type SessionInfo struct {
	ClientID, User string
	// Node has the session's connection. It is 0 if there is none.
	Node record.NodeID
	// Since is when the connection began or, without one, ended, in Unix ms.
	Since  int64
	Expiry time.Duration
	// Will is read only, and may be nil.
	Will *Will
}

// ListSessions passes done a page of a tenant's sessions, ordered by client id and starting at from. next is the from
// of the next page, or "" after the last one. Errors: those of shard.Node.Query.
func (x *Store) ListSessions(tenant, from string, done func(page []SessionInfo, next string, err error)) {
	create := func() *pageQuery { return &pageQuery{store: x, from: sessionKey(tenant, from)} }
	shard.QueryAll(x.node, shard.Fresh, create, func(replies []*pageQuery, err error) {
		if err != nil {
			done(nil, "", err)
			return
		}
		done(mergeSessions(replies))
	})
}

// mergeSessions merges the shards' pages, as far as all of them reach.
func mergeSessions(replies []*pageQuery) (page []SessionInfo, next string, err error) {
	for _, q := range replies {
		if q.next != "" && (next == "" || q.next < next) {
			next = q.next
		}
		for _, n := range q.found {
			e, err := decodeEntry(n.Item)
			if err != nil {
				return nil, "", err
			}
			info := SessionInfo{ClientID: n.Name, User: e.who.Name, Since: e.since, Expiry: e.expiry, Will: e.will}
			if e.connected {
				info.Node = e.owner.Node
			}
			page = append(page, info)
		}
	}
	page = slices.DeleteFunc(page, func(s SessionInfo) bool { return next != "" && s.ClientID >= next })
	slices.SortFunc(page, func(a, b SessionInfo) int { return cmp.Compare(a.ClientID, b.ClientID) })
	return page, next, nil
}
