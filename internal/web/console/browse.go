package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/browse"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
)

// cursor holds the offset at which to continue in each partition. In URLs it is "0:123,1:456".
type cursor map[int32]record.Offset

func (c cursor) String() string {
	var all []string
	for _, n := range slices.Sorted(keysOf(c)) {
		all = append(all, fmt.Sprintf("%d:%d", n, c[n]))
	}
	return strings.Join(all, ",")
}

func keysOf(c cursor) func(func(int32) bool) {
	return func(yield func(int32) bool) {
		for n := range c {
			if !yield(n) {
				return
			}
		}
	}
}

func parseCursor(text string) (cursor, error) {
	c := cursor{}
	for part := range strings.SplitSeq(text, ",") {
		if part == "" {
			continue
		}
		n, o, _ := strings.Cut(part, ":")
		number, errN := strconv.ParseInt(n, 10, 32)
		offset, errO := strconv.ParseInt(o, 10, 64)
		if errN != nil || errO != nil {
			return nil, wrong("%q is not a position in a topic", part)
		}
		c[int32(number)] = record.Offset(offset)
	}
	return c, nil
}

// browsing is a scan of a topic or queue from a cursor. It runs oldest first, or newest first
// if b.back is set.
type browsing struct {
	parts   []*browse.Log
	back    bool
	from    cursor // the start offset in each partition
	match   inspect.Filter
	decoder decoder
	// b.next is the cursor of the next page, and b.more is set if records remain.
	next cursor
	more bool
}

// rows returns up to pageRows matching records from all partitions, ordered by time.
func (b *browsing) rows(ctx context.Context) ([]*message, error) {
	var all []*message
	b.next = cursor{}
	most := max(maxScan/len(b.parts), pageRows)
	for _, q := range b.parts {
		some, at, err := b.read(ctx, q, most)
		if err != nil {
			return nil, err
		}
		offsets := make([]record.Offset, len(some))
		for i, m := range some {
			offsets[i] = record.Offset(m.Offset)
		}
		inFlight, err := q.InFlight(ctx, offsets)
		if err != nil {
			return nil, err
		}
		for i, m := range some {
			m.InFlight = inFlight[i]
		}
		all = append(all, some...)
		b.next[q.Number()] = at
	}
	order := func(x, y *message) int {
		c := cmp.Or(cmp.Compare(x.Time, y.Time), cmp.Compare(x.Partition, y.Partition), cmp.Compare(x.Offset, y.Offset))
		if b.back {
			return -c
		}
		return c
	}
	slices.SortStableFunc(all, order)
	for i := len(all) - 1; i >= pageRows; i-- { // these belong to the next page
		m := all[i]
		b.next[m.Partition] = record.Offset(m.Offset)
		if b.back {
			b.next[m.Partition]++
		}
	}
	for _, q := range b.parts {
		bounds := q.LastBounds() // the reads have renewed them
		if at := b.next[q.Number()]; b.back && at > bounds.Start || !b.back && at < bounds.Stable {
			b.more = true
		}
	}
	return all[:min(len(all), pageRows)], nil
}

// read returns up to pageRows records of a partition, and the offset at which to continue.
func (b *browsing) read(ctx context.Context, q *browse.Log, most int) (some []*message, next record.Offset, err error) {
	end, err := q.End()
	if err != nil {
		return nil, 0, err
	}
	from, ok := b.from[q.Number()]
	take := func(rec *record.Record, _ int64) bool {
		if b.match(rec) {
			some = append(some, b.decoder.apply(newMessage(q, rec, false), rec))
		}
		return len(some) < pageRows
	}
	if b.back {
		if !ok {
			from = end
		}
		next, err = q.NewestFirst(ctx, min(from, end), most, take)
		return some, next, err
	}
	next = end
	err = q.Forward(ctx, from, next, func(rec *record.Record, at int64) bool {
		most--
		if take(rec, at) && most > 0 {
			return true
		}
		next = rec.Offset + 1
		return false
	})
	return some, next, err
}
