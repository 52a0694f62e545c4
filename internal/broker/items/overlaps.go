package items

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/item"
)

// Two nodes without a connection do not isolate their Redis transactions from each other's clients. Items record when
// both have used keys meanwhile (ADR 29; docs/format/key-locks.md).

// Both tables are spread over the shards.
const (
	overlapsTable = "redis overlaps"
	overlapName   = "%d %d %d"
	absencesTable = "redis absences"
)

// Overlap says that a Redis transaction at one of two nodes may not have excluded the clients of the other.
type Overlap struct {
	// First is the lower id.
	First, Second record.NodeID
	// Minute is the start of the minute in which it was noticed.
	Minute record.LogTime
}

// MarkOverlap stores and logs an overlap between this node and another. It does not block, and retries while the report
// is current.
func (x *Items) MarkOverlap(node record.NodeID) {
	now := x.now()
	name := fmt.Sprintf(overlapName, uint64(min(node, x.node.ID)), uint64(max(node, x.node.ID)), int64(now-now%60_000))
	x.putOverlap(node, item.Put{Key: item.Key{Table: overlapsTable, Name: name}, Ends: now + markLifetime})
}

func (x *Items) putOverlap(node record.NodeID, c item.Put) {
	x.ForceItem(shard.NoClient, new(c), true, func(_ *item.Item, err error) {
		switch {
		case err == nil:
			x.node.Log.Warn("Redis transactions were not isolated between this node and another, which had no connection; "+
				"writes to keys that their clients share may be lost or repeated", "node", uint64(node))
		case !errors.Is(err, item.ErrChanged) && !errors.Is(err, replica.ErrStopped) && x.now() < c.Ends:
			x.node.Clock.AfterFunc(overlapRetry, func() { x.putOverlap(node, c) })
		}
	})
}

// Overlaps passes done the overlaps of the last hour, in no order. done and the errors are as for shard.Node.Query.
func (x *Items) Overlaps(done func([]Overlap, error)) {
	create := func() *tableQuery { return &tableQuery{items: x, table: tableID{name: overlapsTable}, list: true} }
	shard.QueryAll(x.node, shard.Recent, create, func(replies []*tableQuery, err error) {
		var found []Overlap
		for _, q := range replies {
			for _, mark := range q.found {
				var o Overlap
				if _, malformed := fmt.Sscanf(mark.Name, overlapName, &o.First, &o.Second, &o.Minute); malformed == nil {
					found = append(found, o)
				}
			}
		}
		done(found, err)
	})
}

// absence is when a node lost its connection to another, and last used any lock and an exclusive one. 0 means never.
type absence struct{ since, anyUse, exclusiveUse record.LogTime }

func absenceKey(node, absent record.NodeID) item.Key {
	return item.Key{Table: absencesTable, Name: fmt.Sprintf("%d %d", uint64(node), uint64(absent))}
}

func (a absence) overlaps(b absence) bool {
	return min(a.anyUse, b.anyUse, max(a.exclusiveUse, b.exclusiveUse)) >= max(a.since, b.since)
}

// MarkAbsence stores that this node uses Redis keys without a connection to another. If that node has stored the same,
// and either has run a transaction, it calls MarkOverlap. The durations are those of keylocks.Absence. It does not
// block, and calls done in the end, also after a failure.
func (x *Items) MarkAbsence(node record.NodeID, disconnected, anyIdle, exclusiveIdle time.Duration, done func()) {
	now := x.now()
	ago := func(d time.Duration) record.LogTime { return max(now-record.LogTime(d.Milliseconds()), 0) }
	own := absence{ago(disconnected), ago(anyIdle), ago(exclusiveIdle)}
	put := &item.Put{Key: absenceKey(x.node.ID, node), Ends: now + markLifetime}
	for _, t := range []record.LogTime{own.since, own.anyUse, own.exclusiveUse} {
		put.Value = codec.AppendUvarint(put.Value, uint64(t))
	}
	x.FreshItem(put.Key, true, func(was *item.Item, err error) {
		if err != nil {
			done()
			return
		}
		if was != nil {
			put.Was = was.Version
		}
		x.ForceItem(shard.NoClient, put, true, func(*item.Item, error) { x.compareAbsences(node, own, done) })
	})
}

func (x *Items) compareAbsences(node record.NodeID, own absence, done func()) {
	x.FreshItem(absenceKey(node, x.node.ID), true, func(i *item.Item, _ error) {
		defer done()
		if i == nil {
			return
		}
		r := codec.NewReader(i.Value)
		read := func() record.LogTime { return record.LogTime(r.Uvarint(math.MaxInt64)) }
		if other := (absence{read(), read(), read()}); r.Close() == nil && own.overlaps(other) {
			x.MarkOverlap(node)
		}
	})
}
