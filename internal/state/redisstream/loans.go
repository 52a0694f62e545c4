package redisstream

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/record"
)

// Loan is an entry that was delivered and not acknowledged.
type Loan struct {
	ID        record.EntryID
	Offset    record.Offset
	Delivered record.LogTime // the last time; 0 once it is released
	Count     int64          // of deliveries
	turn      int64          // counts the group's deliveries and releases
	Consumer  uint32         // its number within the group, 0 once it is released
}

// age orders loans as Reclaim takes them: by the time of their delivery, then by its turn.
type age struct {
	delivered record.LogTime
	turn      int64
}

func (l *Loan) age() age { return age{l.Delivered, l.turn} }

func (a age) compare(b age) int {
	if a.delivered != b.delivered {
		return cmp.Compare(a.delivered, b.delivered)
	}
	return cmp.Compare(a.turn, b.turn)
}

// loans are those of a group, in pages, by id and so by offset.
type loans struct {
	group    *Group
	pages    []*loanPage
	byNumber map[uint64]*loanPage
	n        int
	last     uint64 // number of the newest page
}

// open returns the loans of the page at a place.
func (l *loans) open(at int) []Loan { return l.group.state.unpacked.open(l.pages[at]) }

// touch must be called before a page changes.
func (l *loans) touch(number uint64) { l.group.state.touch(pageKey{pageLoans, l.group.number, number}) }

// count notes that there are so many loans more.
func (l *loans) count(more int) {
	l.n += more
	l.group.state.loans += more
}

// pageOf returns which page has, or would have, a loan.
func (l *loans) pageOf(id record.EntryID) int {
	return max(sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstID.Compare(id) > 0 })-1, 0)
}

// find returns where in a list, which is not empty, a loan is or would be.
func find(list []Loan, id record.EntryID) (i int, found bool) {
	switch { // deliveries add to the end, and most acknowledgements take from the front
	case list[0].ID == id:
		return 0, true
	case list[len(list)-1].ID.Compare(id) < 0:
		return len(list), false
	}
	i = sort.Search(len(list), func(i int) bool { return list[i].ID.Compare(id) >= 0 })
	return i, list[i].ID == id
}

// get returns the loan of an entry.
func (l *loans) get(id record.EntryID) (Loan, bool) {
	if len(l.pages) > 0 {
		list := l.open(l.pageOf(id))
		if i, ok := find(list, id); ok {
			return list[i], true
		}
	}
	return Loan{}, false
}

// put adds a loan, or replaces that of the same entry and returns it.
func (l *loans) put(x Loan) (was Loan, replaced bool) {
	if len(l.pages) == 0 {
		l.insertPage(0, []Loan{x})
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
	case len(list) < loansPerPage:
		p.set(slices.Insert(list, i, x))
	case i == loansPerPage && at == len(l.pages)-1:
		l.insertPage(at+1, append(make([]Loan, 0, loansPerPage), x))
	default:
		list = slices.Insert(list, i, x)
		p.set(slices.Clone(list[:loansPerPage/2]))
		l.insertPage(at+1, slices.Clone(list[loansPerPage/2:]))
	}
	l.count(1)
	return was, false
}

func (l *loans) insertPage(at int, list []Loan) {
	l.group.touch()
	l.last++
	l.touch(l.last)
	p := &loanPage{number: l.last}
	p.set(list)
	l.group.state.unpacked.admit(p)
	l.byNumber[p.number] = p
	l.pages = slices.Insert(l.pages, at, p)
}

func (l *loans) dropPage(at int) {
	p := l.pages[at]
	l.touch(p.number)
	delete(l.byNumber, p.number)
	p.list = nil
	l.pages = without(l.pages, at)
}

// without removes an element of a list, moving the shorter side.
func without[T any](list []T, i int) []T {
	if i > len(list)/2 {
		return slices.Delete(list, i, i+1)
	}
	copy(list[1:], list[:i])
	clear(list[:1])
	return list[1:]
}

// remove ends a loan, and returns it; ok is false if there is none.
func (l *loans) remove(id record.EntryID) (was Loan, ok bool) {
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

// merge joins a page with the next if both have few loans.
func (l *loans) merge(at int) {
	if at < 0 || at+1 >= len(l.pages) || l.pages[at].n+l.pages[at+1].n > loansPerPage/2 {
		return
	}
	next := l.open(at + 1)
	l.dropPage(at + 1)
	l.touch(l.pages[at].number)
	l.pages[at].set(append(l.open(at), next...))
}

// Filter selects loans. The zero value selects all.
type Filter struct {
	// From and To, unless that is nil, are the first and the last id.
	From record.EntryID
	To   *record.EntryID
	// Of, if not nil, selects those of one consumer.
	Of *Consumer
	// Before, if not 0, selects those that were last delivered before this time.
	Before record.LogTime
}

// all iterates over the loans that a filter selects, by id. None may change meanwhile.
func (l *loans) all(f Filter) iter.Seq[*Loan] {
	before := cmp.Or(f.Before, math.MaxInt64)
	return func(yield func(*Loan) bool) {
		for at := l.pageOf(f.From); at < len(l.pages); at++ {
			p := l.pages[at]
			if p.summarize(); f.Of != nil && p.owners&ownerBit(f.Of.number) == 0 || p.oldest.delivered >= before {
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

// next returns the first loan from an offset on.
func (l *loans) next(o record.Offset) (Loan, bool) {
	at := max(sort.Search(len(l.pages), func(i int) bool { return l.pages[i].firstOffset > o })-1, 0)
	for ; at < len(l.pages); at++ {
		list := l.open(at)
		if i := sort.Search(len(list), func(i int) bool { return list[i].Offset >= o }); i < len(list) {
			return list[i], true
		}
	}
	return Loan{}, false
}

// oldest returns the loans that were delivered longest ago and no later than until, the
// oldest first: at most n, which is positive, and only those whose entries the log has.
func (l *loans) oldest(log Log, until record.LogTime, n int) (best []Loan) {
	start, limit := log.Ends().Start, age{until, math.MaxInt64}
	byAge := func(a, b Loan) int { return a.age().compare(b.age()) }
	for at, p := range l.pages {
		if p.summarize(); p.lastOffset < start || p.oldest.compare(limit) > 0 {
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
