package exec

import (
	"bytes"
	"slices"
	"sort"

	"github.com/polylog-mq/polylog/internal/sql/store"
)

// sessionList is the sessions of one key as they are stored, in the order of their ends.
type sessionList []byte

const sessionBytes = 24

func (l sessionList) len() int { return len(l) / sessionBytes }

func (l sessionList) at(i int) session {
	l = l[i*sessionBytes:]
	return session{store.ReadTime(l), store.ReadTime(l[8:]), store.ReadTime(l[16:])}
}

// firstEndingFrom returns the position of the first session whose end is not before a time.
func (l sessionList) firstEndingFrom(time int64) int {
	return sort.Search(l.len(), func(i int) bool { return store.ReadTime(l[i*sessionBytes+8:]) >= time })
}

// pageBounds lists the pages of a key: a byte 0, then each page's bound, ascending. A page is a sessionList
// that is not empty, with the sessions for which: the previous bound < end ≤ the page's bound.
type pageBounds []byte

const boundBytes = 8

func (p pageBounds) len() int { return len(p) / boundBytes }

func (p pageBounds) at(i int) int64 { return store.ReadTime(p[1+i*boundBytes:]) }

// pageOf returns the position of the first page whose bound is not before an end.
func (p pageBounds) pageOf(end int64) int {
	return sort.Search(p.len(), func(i int) bool { return p.at(i) >= end })
}

// sessionIndex finds the sessions of a key by their ends, which are distinct. A key's root is its sessionList,
// or its pageBounds once the list has outgrown a page, so that a change does not copy all the sessions.
type sessionIndex struct {
	c     *taskContext
	roots *store.Space
	// key and root are set by open.
	key, root     []byte
	list, pageKey []byte // buffers
}

// open chooses the key for the other methods, up to and including one call of replace.
func (x *sessionIndex) open(key []byte) {
	x.key = key
	x.root, _ = x.roots.Get(key)
}

func (x *sessionIndex) paged() bool { return len(x.root)%2 == 1 }

func (x *sessionIndex) pages() *store.Space { return x.c.state.Space(sessionPagesSpace) }

func (x *sessionIndex) keyOfPage(bound int64) []byte {
	x.pageKey = store.AppendTime(append(x.pageKey[:0], x.key...), bound)
	return x.pageKey
}

func (x *sessionIndex) page(bound int64) sessionList {
	list, _ := x.pages().Get(x.keyOfPage(bound))
	return list
}

// entriesFrom returns the number of sessions that end at a time or later, or of their pages.
func (x *sessionIndex) entriesFrom(end int64) int {
	if bounds := pageBounds(x.root); x.paged() {
		return bounds.len() - bounds.pageOf(end)
	}
	list := sessionList(x.root)
	return list.len() - list.firstEndingFrom(end)
}

// find fills dst, up to its capacity, with the first sessions that overlap the time [from, to].
func (x *sessionIndex) find(dst []session, from, to int64) []session {
	search := func(list sessionList) (more bool) {
		i := list.firstEndingFrom(from)
		for ; i < list.len() && len(dst) < cap(dst) && list.at(i).start <= to; i++ {
			dst = append(dst, list.at(i))
		}
		return i == list.len()
	}
	if !x.paged() {
		search(x.root)
		return dst
	}
	bounds := pageBounds(x.root)
	for i := bounds.pageOf(from); i < bounds.len() && search(x.page(bounds.at(i))); {
		i++
	}
	return dst
}

// replace removes the sessions that find has returned, and adds at most one.
func (x *sessionIndex) replace(old []session, added ...session) {
	if x.paged() {
		for i := range old {
			x.editPage(old[i].end, old[i:i+1], nil)
		}
		for _, s := range added {
			x.editPage(s.end, nil, added)
		}
		return
	}
	switch list := x.edit(x.root, old, added); {
	case len(list) == 0:
		x.roots.Delete(x.key)
	case list.len() > pageSessions:
		x.roots.Put(x.key, x.putPages([]byte{0}, list, endOfTime))
	default:
		x.roots.Put(x.key, list)
	}
}

// edit returns a changed copy of a list, which is valid until the next call.
func (x *sessionIndex) edit(list sessionList, old, added []session) sessionList {
	list = append(x.list[:0], list...)
	if len(old) > 0 {
		at := list.firstEndingFrom(old[0].end) * sessionBytes
		list = slices.Delete(list, at, min(at+len(old)*sessionBytes, len(list))) // it is empty if the store has failed
	}
	for _, s := range added {
		var entry [sessionBytes]byte
		list = slices.Insert(list, list.firstEndingFrom(s.end)*sessionBytes,
			store.AppendTime(store.AppendTime(store.AppendTime(entry[:0], s.start), s.end), s.id)...)
	}
	x.list = list
	return list
}

// editPage changes the page for an end, and splits, creates or deletes it as needed.
func (x *sessionIndex) editPage(end int64, old, added []session) {
	bounds := pageBounds(x.root)
	i, bound := bounds.pageOf(end), int64(endOfTime)
	if i < bounds.len() {
		bound = bounds.at(i)
	}
	list := x.edit(x.page(bound), old, added)
	if i < bounds.len() && len(list) > 0 && list.len() <= pageSessions {
		x.pages().Put(x.keyOfPage(bound), list)
		return
	}
	at := 1 + i*boundBytes
	x.root = append(x.putPages(bytes.Clone(bounds[:at]), list, bound), bounds[min(at+boundBytes, len(bounds)):]...)
	if pageBounds(x.root).len() == 0 {
		x.roots.Delete(x.key)
	} else {
		x.roots.Put(x.key, x.root)
	}
}

// putPages replaces the page with a bound by as many pages as a list needs, and appends their bounds to dst.
func (x *sessionIndex) putPages(dst []byte, list sessionList, bound int64) []byte {
	if len(list) == 0 {
		x.pages().Delete(x.keyOfPage(bound))
		return dst
	}
	const half = pageSessions / 2
	for ; list.len() > pageSessions; list = list[half*sessionBytes:] {
		end := list.at(half - 1).end
		x.pages().Put(x.keyOfPage(end), list[:half*sessionBytes])
		dst = store.AppendTime(dst, end)
	}
	x.pages().Put(x.keyOfPage(bound), list)
	return store.AppendTime(dst, bound)
}

func (x *sessionIndex) bufferBytes(free bool) int {
	if free {
		x.key, x.root = nil, nil
	}
	return release(free, &x.list, &x.pageKey)
}
