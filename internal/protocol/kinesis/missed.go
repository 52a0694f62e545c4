package kinesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/items"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/item"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// A reader that retention or a trim has passed continues with the oldest record, as at Amazon, and the protocol cannot
// tell it. So the records that it skips are counted for health.
//
// TRIM_HORIZON skips nothing for a new reader, but it is also how a reader continues in a child shard. To tell the two
// apart, a reader that finishes a shard leaves a mark on each child, and each new iterator of that child takes one.
//
// Counts and marks are items, so all nodes have them, also after a restart (docs/format/kinesis.md).
const (
	missedTable   = "kinesis missed"
	expectedTable = "kinesis expected"
)

// missed is the value of an item in missedTable.
type missed struct {
	Tenant  string `json:"tenant"`
	Stream  string `json:"stream"`
	Records int64  `json:"records"`
	// Below is the offset up to which they are counted, so that a repeated request adds nothing.
	Below record.Offset `json:"below"`
}

// add counts the offsets [from, to).
func (m *missed) add(from, to record.Offset) {
	m.Records += int64(max(to-max(from, m.Below), 0))
	m.Records = max(m.Records, int64(to-from)) // a second reader may have been further behind
	m.Below = max(to, m.Below)
}

// MissedRecords returns, for each stream, a lower bound for the deleted records that its readers have skipped. It omits
// a shard in which no reader has done so for an hour. Errors are those of shard.Node.Query.
func MissedRecords(ctx context.Context, b *broker.Broker) (map[StreamName]int64, error) {
	stored, err := broker.AwaitValueContext(ctx, func(done func([]items.Named, error)) { b.Items.ListTable("", missedTable, done) })
	if err != nil {
		return nil, err
	}
	all := map[StreamName]int64{}
	for _, i := range stored {
		var m missed
		if err := json.Unmarshal(i.Value, &m); err != nil {
			return nil, fmt.Errorf("decoding the missed records of Kinesis shard %s: %w", i.Name, err)
		}
		all[StreamName{m.Tenant, m.Stream}] += m.Records
	}
	return all, nil
}

// skipTo moves a cursor up to start, the oldest offset of its shard.
func (r *request) skipTo(c *cursor, start record.Offset) error {
	if c.next >= start {
		return nil
	}
	if c.next > 0 || c.following {
		if err := r.countMissed(c.shard, c.next, start); err != nil {
			return err
		}
	}
	c.next = start
	return nil
}

// countMissed counts a shard's deleted records among the offsets [from, to).
func (r *request) countMissed(s *topic.KinesisShard, from, to record.Offset) error {
	first, err := r.stream.FirstOffset(s)
	from = max(from, first)
	if err != nil || from >= to {
		return err
	}
	end, err := broker.AwaitValue(func(done func(record.Offset, error)) {
		r.Broker.Groups.RemovedEnd(r.stream.Partitions[s.Partition], to, done)
	})
	to = min(to, end)
	if err != nil || from >= to {
		return err
	}
	_, err = r.changeItem(missedTable, s, func(old *item.Item) *item.Put {
		m := missed{Tenant: r.stream.Tenant, Stream: r.stream.Name}
		if old != nil {
			_ = json.Unmarshal(old.Value, &m) // an unreadable count starts again
		}
		m.add(from, to)
		value, _ := json.Marshal(m) // cannot fail: it has only strings and numbers
		return &item.Put{Value: value, Ends: r.endsAfter(missedLife)}
	})
	if err != nil {
		r.Logger.Warn("a Kinesis reader has missed deleted records, and health may not show it",
			"vhost", r.stream.Tenant, "stream", r.stream.Name, "shard", shardID(s.Number), "records", to-from, "error", err)
	}
	return nil
}

// expected is the value of an item in expectedTable: the number of marks from each parent. A reader of a merged shard
// finishes both parents, so it takes one mark of each.
type expected map[int32]int

// marksOf decodes an item, which may be nil.
func marksOf(i *item.Item) expected {
	marks := expected{}
	if i != nil {
		_ = json.Unmarshal(i.Value, &marks) // unreadable marks count as none
	}
	return marks
}

// put returns the write that stores the marks.
func (e expected) put(ends record.LogTime) *item.Put {
	maps.DeleteFunc(e, func(_ int32, n int) bool { return n <= 0 })
	if len(e) == 0 {
		return &item.Put{Delete: true}
	}
	value, _ := json.Marshal(e) // cannot fail: it has only numbers
	return &item.Put{Value: value, Ends: ends}
}

// expectAtChildren marks the children of a shard that a reader has finished.
func (r *request) expectAtChildren(parent *topic.KinesisShard) {
	for _, child := range r.stream.Lineage().Children(parent.Number) {
		// Without the mark the reader counts as a new one, which is better than stopping it.
		_, _ = r.changeItem(expectedTable, child, func(old *item.Item) *item.Put {
			marks := marksOf(old)
			marks[parent.Number]++
			return marks.put(r.endsAfter(expectedLife))
		})
	}
}

// arrive takes a mark of a new cursor's shard. If there was one, a reader that asks for the whole shard comes
// from a parent, and has missed the shard's deleted records.
func (r *request) arrive(c *cursor, p *position) error {
	if len(c.shard.Parents) == 0 {
		return nil
	}
	marked, _ := r.changeItem(expectedTable, c.shard, func(old *item.Item) *item.Put { // after an error it counts as new
		if old == nil {
			return nil
		}
		marks := marksOf(old)
		for parent := range marks {
			marks[parent]--
		}
		return marks.put(old.Ends)
	})
	whole := c.next == 0 && string(p.Type) != latest || string(p.Type) == atTimestamp && record.LogTime(*p.Timestamp) <= c.shard.Opened
	if !marked || !whole {
		return nil
	}
	c.following = true
	x, _, err := r.stream.Extent(c.shard)
	if err != nil || x.From == 0 {
		return err
	}
	return r.countMissed(c.shard, 0, x.From)
}

func (s *service) endsAfter(d time.Duration) record.LogTime {
	return record.LogTime(s.Broker.Now().Add(d).UnixMilli())
}

// changeItem writes the result of edit, unless that is nil, to a shard's item in a table, and reports whether it
// has. It calls edit again after a concurrent write. The item can be in another Raft group than the
// records, so the request waits for at most itemTimeout; the write may still succeed afterwards.
func (r *request) changeItem(table string, s *topic.KinesisShard, edit func(old *item.Item) *item.Put) (written bool, _ error) {
	ctx, cancel := r.Broker.WithTimeout(r.Context, itemTimeout)
	defer cancel()
	key := item.Key{Table: table, Name: fmt.Sprintf("%d/%d", r.stream.ID, s.Number)}
	for {
		old, err := broker.AwaitValueContext(ctx, func(done func(*item.Item, error)) { r.Broker.Items.FreshItem(key, false, done) })
		if err != nil {
			return false, err
		}
		put := edit(old)
		if put == nil {
			return false, nil
		}
		put.Key = key
		if old != nil {
			put.Was = old.Version
		}
		_, err = broker.AwaitValueContext(ctx, func(done func(*item.Item, error)) { r.Broker.Items.ForceItem(shard.NoClient, put, false, done) })
		if !errors.Is(err, item.ErrChanged) {
			return err == nil, err
		}
	}
}
