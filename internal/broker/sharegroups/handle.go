package sharegroups

import (
	"cmp"
	"iter"
	"slices"
	"sync"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// handle is the leader's in-memory state for a share.
type handle struct {
	c     *component
	id    lease.ShareID
	group string
	part  *shard.Partition
	// reader identifies the share's reads to the cache of recent records.
	reader shard.ReaderID
	// queue is nil before the first request.
	queue atomicptr.Pointer[queueSettings]

	// reading is held while a fetch chooses, reads and reserves records, so that only one fetch
	// does so at a time.
	reading sync.Mutex
	waiting waitList

	// The rest is guarded by c.mu.

	share *lease.Share // nil once it is dropped, or this node no longer leads
	rules rules        // from the latest request
	// reserved holds the ranges that commands in flight acquire or skip, in ascending order.
	// h.taking counts the records that those commands acquire.
	reserved []lease.Range
	taking   int64
	// appends is the long poll that wakes the first waiting fetch when the log grows.
	appends *shard.Waiter
	// h.sending is set during a dead-letter transfer. h.stuck is set if the last transfer
	// failed.
	sending, stuck bool
}

// queueSettings caches the partition's queue settings for one version of the routes.
type queueSettings struct {
	*lease.Settings
	version uint64
}

func newHandle(c *component, x *lease.Share) *handle {
	h := &handle{c: c, id: x.ID(), group: x.Key().Group, part: c.shard.Partition(x.Key().Partition), share: x, reader: shard.NewReaderID()}
	h.appends = c.Node.NewWaiter(func() { h.waiting.wakeFirst() })
	return h
}

// room returns how many more records may be locked. c.mu is held.
func (h *handle) room() int64 { return h.rules.maxLocks - h.share.Locked() - h.taking }

// free yields the records below limit that are available and not reserved. c.mu is held.
func (h *handle) free(limit record.Offset) iter.Seq[lease.Acquired] {
	return func(yield func(lease.Acquired) bool) {
		from := h.part.LastReplica().LogStartOffset()
		for i := 0; i <= len(h.reserved); i++ {
			next := lease.Range{First: limit, Last: limit}
			if i < len(h.reserved) {
				next = h.reserved[i]
			}
			for a := range h.share.Available(from, min(next.First, limit)) {
				if !yield(a) {
					return
				}
			}
			from = max(from, next.Last+1)
		}
	}
}

// choose returns the first ranges of free records below limit that together hold the wanted
// number of records; the last range may hold more. c.mu is held.
func (h *handle) choose(want int64, limit record.Offset) (chosen []lease.Range) {
	for a := range h.free(limit) {
		switch n := len(chosen); {
		case h.rules.lastChance(a.Delivery) && n == 0:
			return []lease.Range{{First: a.First, Last: a.First}}
		case h.rules.lastChance(a.Delivery):
			return chosen
		}
		chosen = appendRange(chosen, a.Range)
		want -= a.Len()
		if want <= 0 {
			break
		}
	}
	return chosen
}

// reserve hides a command's offsets from other fetches. c.mu is held.
func (h *handle) reserve(cmd *lease.Exchange) {
	h.reserved = append(append(h.reserved, cmd.Skip...), cmd.Take...)
	slices.SortFunc(h.reserved, compareRanges)
	h.taking += count(cmd.Take)
}

// unreserve undoes reserve, once the command is applied or has failed.
func (h *handle) unreserve(cmd *lease.Exchange) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.reserved = slices.DeleteFunc(h.reserved, func(r lease.Range) bool {
		_, taken := slices.BinarySearchFunc(cmd.Take, r, compareRanges)
		_, skipped := slices.BinarySearchFunc(cmd.Skip, r, compareRanges)
		return taken || skipped
	})
	h.taking -= count(cmd.Take)
	h.offer()
}

func compareRanges(a, b lease.Range) int { return cmp.Compare(a.First, b.First) }

func count(ranges []lease.Range) (n int64) {
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}

// appendRange appends r unless it is empty, merging it with the last range if they are
// adjacent.
func appendRange(ranges []lease.Range, r lease.Range) []lease.Range {
	switch n := len(ranges); {
	case r.Len() <= 0:
		return ranges
	case n > 0 && ranges[n-1].Last+1 == r.First:
		ranges[n-1].Last = r.Last
		return ranges
	}
	return append(ranges, r)
}
