package mqttstore

import (
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Retained is the retained message of a topic.
type Retained struct {
	Topic, ClientID string
	QoS             byte
	// Properties are in the protocol's encoding.
	Properties, Payload []byte
	// Published and Expires are in Unix ms. Expires is 0 for never.
	Published, Expires int64
}

// fields describes the item's value. Topic is the item's name, and Expires its expiry time.
func (m *Retained) fields(f *codec.Fields) {
	f.String(&m.ClientID)
	codec.Uint(f, &m.QoS)
	codec.Int(f, &m.Published)
	f.Bytes(&m.Properties)
	f.Bytes(&m.Payload)
}

// retainedWrite is a call of Retain. done also has the callbacks of the waiting calls that it has superseded.
type retainedWrite struct {
	client shard.Client
	put    item.Put
	began  time.Duration
	done   []func(error)
}

func retainedKey(tenant, topic string) item.Key {
	return item.Key{Tenant: shard.TenantKey(tenant), Table: retainedTable, Name: topic}
}

// MaxRetained returns the most bytes that a retained message may have.
func (x *Store) MaxRetained() int {
	if x.node.Has(member.LargeItems) {
		return maxRetained
	}
	return MaxBytes
}

// Retain replaces a topic's retained message with a copy of m, or deletes it if the payload is empty. One node's calls
// for a topic take effect in order. Errors: ErrRetainedTooLarge, ErrUnknownTenant, and those of Items.PutItem.
func (x *Store) Retain(client shard.Client, tenant string, m *Retained, done func(error)) {
	k := retainedKey(tenant, strings.Clone(m.Topic))
	err := x.checkWrite(k.Tenant)
	if max(len(m.Topic), len(m.ClientID)) > item.MaxNameLen || len(m.Properties)+len(m.Payload) > x.MaxRetained() {
		err = ErrRetainedTooLarge
	}
	if err != nil {
		done(err)
		return
	}
	w := &retainedWrite{client: client, put: item.Put{Key: k, Unconditional: true, Delete: len(m.Payload) == 0}, began: x.node.Clock.Mono()}
	if !w.put.Delete {
		w.put.Value, w.put.Ends = codec.AppendFields(nil, m.fields), record.LogTime(max(m.Expires, 0))
		w.put.Large = len(w.put.Value) > item.MaxValue
	}
	x.mu.Lock()
	superseded, busy := x.retaining[k]
	if superseded != nil {
		w.done = superseded.done
	}
	w.done = append(w.done, done)
	x.retaining[k] = nil
	if busy {
		x.retaining[k] = w
	}
	x.mu.Unlock()
	if !busy {
		x.writeRetained(w)
	}
}

// writeRetained runs a write, and then the one that waits for it.
func (x *Store) writeRetained(w *retainedWrite) {
	finish := func(_ *item.Item, err error) {
		x.mu.Lock()
		next := x.retaining[w.put.Key]
		x.retaining[w.put.Key] = nil
		if next == nil {
			delete(x.retaining, w.put.Key)
		}
		x.mu.Unlock()
		for _, done := range w.done {
			done(err)
		}
		if next != nil {
			x.writeRetained(next)
		}
	}
	// A write that has waited through a network cut could undo later ones at other nodes (ADR 25).
	if x.node.Abandoned(w.client, w.began) || x.node.Clock.Mono()-w.began > shard.MaxDelay && x.meta.Interrupted() {
		finish(nil, shard.UnavailableError(false))
		return
	}
	x.items.PutItem(w.client, &w.put, false, finish)
}

// FindRetained passes done a page of the retained messages that match a filter, ordered by topic; the filter ""
// matches all. It sees every acknowledged Retain. after is "" or the previous page's next, which is "" after the last
// page. Any page may be empty. The messages' bytes are read only. Errors: those of shard.Node.Query.
func (x *Store) FindRetained(tenant, filter, after string, done func(page []Retained, next string, err error)) {
	q := &pageQuery{store: x, from: retainedKey(tenant, after), filter: filter}
	fail := func(err error) { done(nil, "", err) }
	x.node.Query(x.items.ItemShard(q.from, false), q, shard.Fresh, then(fail, func() {
		page := make([]Retained, len(q.found))
		for i, n := range q.found {
			page[i] = Retained{Topic: n.Name, Expires: int64(n.Ends)}
			if err := decode(n.Value, page[i].fields); err != nil {
				fail(err)
				return
			}
		}
		done(page, q.next, nil)
	}))
}
