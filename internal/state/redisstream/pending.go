package redisstream

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// PendingEntry is an entry that was delivered and not acknowledged.
type PendingEntry struct {
	ID        record.EntryID
	Offset    record.Offset
	Delivered record.LogTime // time of the last delivery; 0 once released
	Count     int64          // of deliveries
	turn      int64          // sequence number among the group's deliveries and releases
	Consumer  uint32         // the consumer's number in the group; 0 once released
}

// age is the order in which Reclaim takes pending entries: by delivery time, then by
// PendingEntry.turn.
type age struct {
	delivered record.LogTime
	turn      int64
}

func (l *PendingEntry) age() age { return age{l.Delivered, l.turn} }

func (a age) compare(b age) int {
	if a.delivered != b.delivered {
		return cmp.Compare(a.delivered, b.delivered)
	}
	return cmp.Compare(a.turn, b.turn)
}

// pendingEntries holds a group's pending entries in pages, ordered by id and therefore by
// offset.
type pendingEntries struct {
	group    *Group
	pages    []*pendingEntryPage
	byNumber map[uint64]*pendingEntryPage
	n        int
	last     uint64 // number of the newest page
}

// open returns the entries of the page at an index, unpacking it if needed.
func (l *pendingEntries) open(at int) []PendingEntry { return l.group.state.unpacked.open(l.pages[at]) }

// touch must be called before a page changes.
func (l *pendingEntries) touch(number uint64) {
	l.group.state.touch(pageKey{pagePendingEntries, l.group.number, number})
}

// count adds the given number to the group's and the shard's totals of pending entries.
func (l *pendingEntries) count(more int) {
	l.n += more
	l.group.state.pendingEntries += more
}

// pageOf returns the index of the page in which an id belongs.
func (l *pendingEntries) pageOf(id record.EntryID) int {
	return max(sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstID.Compare(id) > 0 })-1, 0)
}

// find returns the index at which an id is, or belongs, in a non-empty list.
func find(list []PendingEntry, id record.EntryID) (i int, found bool) {
	switch { // deliveries add to the end, and most acknowledgements take from the front
	case list[0].ID == id:
		return 0, true
	case list[len(list)-1].ID.Compare(id) < 0:
		return len(list), false
	}
	i = sort.Search(len(list), func(i int) bool { return list[i].ID.Compare(id) >= 0 })
	return i, list[i].ID == id
}

// get returns the pending entry with an id.
func (l *pendingEntries) get(id record.EntryID) (PendingEntry, bool) {
	if len(l.pages) > 0 {
		list := l.open(l.pageOf(id))
		if i, ok := find(list, id); ok {
			return list[i], true
		}
	}
	return PendingEntry{}, false
}

// put adds a pending entry, or replaces and returns the one with the same id.
func (l *pendingEntries) put(x PendingEntry) (was PendingEntry, replaced bool) {
	if len(l.pages) == 0 {
		l.insertPage(0, []PendingEntry{x})
		l.count(1)
		return was, false
	}
	at := l.pageOf(x.ID)
	p, list := l.pages[at], l.open(at)
	i, found := find(list, x.ID)
	l.touch(p.number)
	switch {
	case found:
		was, list[i] = list[i], x
		p.set(list)
		return was, true
	case len(list) < pendingEntriesPerPage:
		p.set(slices.Insert(list, i, x))
	case i == pendingEntriesPerPage && at == len(l.pages)-1:
		l.insertPage(at+1, append(make([]PendingEntry, 0, pendingEntriesPerPage), x))
	default:
		list = slices.Insert(list, i, x)
		p.set(slices.Clone(list[:pendingEntriesPerPage/2]))
		l.insertPage(at+1, slices.Clone(list[pendingEntriesPerPage/2:]))
	}
	l.count(1)
	return was, false
}

func (l *pendingEntries) insertPage(at int, list []PendingEntry) {
	l.group.touch()
	l.last++
	l.touch(l.last)
	p := &pendingEntryPage{number: l.last}
	p.set(list)
	l.group.state.unpacked.admit(p)
	l.byNumber[p.number] = p
	l.pages = slices.Insert(l.pages, at, p)
}

func (l *pendingEntries) dropPage(at int) {
	p := l.pages[at]
	l.touch(p.number)
	delete(l.byNumber, p.number)
	p.list = nil
	l.pages = without(l.pages, at)
}

// without removes element i of a list by shifting the elements before it or those after it,
// whichever are fewer.
func without[T any](list []T, i int) []T {
	if i > len(list)/2 {
		return slices.Delete(list, i, i+1)
	}
	copy(list[1:], list[:i])
	clear(list[:1])
	return list[1:]
}

// remove removes and returns a pending entry; ok is false if there is none.
func (l *pendingEntries) remove(id record.EntryID) (was PendingEntry, ok bool) {
	if len(l.pages) == 0 {
		return was, false
	}
	at := l.pageOf(id)
	p, list := l.pages[at], l.open(at)
	i, ok := find(list, id)
	if !ok {
		return was, false
	}
	was = list[i]
	l.count(-1)
	if len(list) == 1 {
		l.dropPage(at)
		return was, true
	}
	l.touch(p.number)
	p.set(without(list, i))
	l.merge(at)
	l.merge(at - 1)
	return was, true
}

// merge joins a page with the next if both have few entries.
func (l *pendingEntries) merge(at int) {
	if at < 0 || at+1 >= len(l.pages) || l.pages[at].n+l.pages[at+1].n > pendingEntriesPerPage/2 {
		return
	}
	next := l.open(at + 1)
	l.dropPage(at + 1)
	l.touch(l.pages[at].number)
	l.pages[at].set(append(l.open(at), next...))
}

// Filter selects pending entries. The zero value selects all.
type Filter struct {
	// From is the first id, and To, if not nil, the last.
	From record.EntryID
	To   *record.EntryID
	// Of, if not nil, selects those of one consumer.
	Of *Consumer
	// Before, if not 0, selects those that were last delivered before this time.
	Before record.LogTime
}

// all iterates in id order over the pending entries that match a filter. The pending entries
// must not change during the iteration.
func (l *pendingEntries) all(f Filter) iter.Seq[*PendingEntry] {
	before := cmp.Or(f.Before, math.MaxInt64)
	return func(yield func(*PendingEntry) bool) {
		for at := l.pageOf(f.From); at < len(l.pages); at++ {
			p := l.pages[at]
			p.summarize()
			if f.Of != nil && p.owners&ownerBit(f.Of.number) == 0 || p.oldest.delivered >= before {
				continue
			}
			list := l.open(at)
			for i, _ := find(list, f.From); i < len(list); i++ {
				x := &list[i]
				if f.To != nil && x.ID.Compare(*f.To) > 0 {
					return
				}
				if (f.Of == nil || x.Consumer == f.Of.number) && x.Delivered < before && !yield(x) {
					return
				}
			}
		}
	}
}

// next returns the first pending entry at or after an offset.
func (l *pendingEntries) next(o record.Offset) (PendingEntry, bool) {
	at := max(sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstOffset > o })-1, 0)
	for ; at < len(l.pages); at++ {
		list := l.open(at)
		if i := sort.Search(len(list), func(i int) bool { return list[i].Offset >= o }); i < len(list) {
			return list[i], true
		}
	}
	return PendingEntry{}, false
}

// oldest returns up to n pending entries that were delivered at or before the given time,
// oldest first. n must be positive. It skips entries that are no longer in the log.
func (l *pendingEntries) oldest(log Log, until record.LogTime, n int) (best []PendingEntry) {
	start, limit := log.Ends().Start, age{until, math.MaxInt64}
	byAge := func(a, b PendingEntry) int { return a.age().compare(b.age()) }
	for at, p := range l.pages {
		p.summarize()
		if p.lastOffset < start || p.oldest.compare(limit) > 0 {
			continue
		}
		for _, x := range l.open(at) {
			if x.age().compare(limit) <= 0 && log.Has(x.Offset) {
				best = append(best, x)
			}
		}
		if len(best) >= 2*n {
			slices.SortFunc(best, byAge)
			best, limit = best[:n], best[n-1].age()
		}
	}
	slices.SortFunc(best, byAge)
	return best[:min(n, len(best))]
}
