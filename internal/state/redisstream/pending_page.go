package redisstream

import (
	"bytes"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// pendingEntryPage holds up to pendingEntriesPerPage pending entries with adjacent ids. Only
// recently used pages keep them as a list. The others stay in the packed checkpoint encoding,
// in which entries that were appended and delivered together take a few bytes in total.
type pendingEntryPage struct {
	number uint64
	n      int
	// firstID and firstOffset identify the page's first entry.
	firstID     record.EntryID
	firstOffset record.Offset

	list   []PendingEntry // nil while it is packed
	packed []byte         // nil if p.list has changed since the last pack

	// A summary that lets searches skip the page without unpacking it; see summarize.
	summarized bool
	owners     uint64
	oldest     age
	lastOffset record.Offset
}

// ownerBit returns a consumer's bit in pendingEntryPage.owners. Several consumers may share a
// bit.
func ownerBit(consumer uint32) uint64 { return 1 << (consumer % 64) }

// set replaces the page's entries with a non-empty list.
func (p *pendingEntryPage) set(list []PendingEntry) {
	p.list, p.packed, p.summarized = list, nil, false
	p.n, p.firstID, p.firstOffset = len(list), list[0].ID, list[0].Offset
}

// summarize updates p.owners, p.oldest and p.lastOffset.
func (p *pendingEntryPage) summarize() {
	if p.summarized {
		return
	}
	p.summarized, p.owners, p.oldest, p.lastOffset = true, 0, p.list[0].age(), 0
	for i := range p.list {
		l := &p.list[i]
		p.owners |= ownerBit(l.Consumer)
		p.lastOffset = max(p.lastOffset, l.Offset)
		if l.age().compare(p.oldest) < 0 {
			p.oldest = l.age()
		}
	}
}

// pack replaces the list with its packed form. Slices of the list that callers hold stay
// readable.
func (p *pendingEntryPage) pack() {
	if p.list == nil {
		return
	}
	p.summarize()
	if p.packed == nil {
		p.packed = bytes.Clone(appendPendingEntries(nil, p.list))
	}
	p.list = nil
}

// unpacked is a FIFO cache of a shard's unpacked pages. Its contents never affect the result of
// a command.
type unpacked struct {
	ring [maxUnpacked]*pendingEntryPage
	next int
}

// admit adds a newly unpacked page, and packs the oldest one.
func (u *unpacked) admit(p *pendingEntryPage) {
	if old := u.ring[u.next]; old != nil {
		old.pack()
	}
	u.ring[u.next], u.next = p, (u.next+1)%maxUnpacked
}

// open returns a page's entries, unpacking it if needed.
func (u *unpacked) open(p *pendingEntryPage) []PendingEntry {
	if p.list == nil {
		u.admit(p)
		r := codec.NewReader(p.packed)
		p.list = readPendingEntries(&r)
	}
	return p.list
}

// successor returns the pending entry that would follow l if the two had been appended and
// delivered together.
func (l *PendingEntry) successor() PendingEntry {
	next := *l
	next.ID.Seq++
	next.Offset++
	next.turn++
	return next
}

// appendPendingEntries encodes entries as runs of successors, each run as a delta from the
// entry before it.
func appendPendingEntries(dst []byte, list []PendingEntry) []byte {
	dst = codec.AppendUvarint(dst, uint64(len(list)))
	var was PendingEntry
	for len(list) > 0 {
		l, n := list[0], 1
		for n < len(list) && list[n] == list[n-1].successor() {
			n++
		}
		dst = codec.AppendUvarint(codec.AppendVarint(dst, l.ID.Time-was.ID.Time), l.ID.Seq)
		dst = codec.AppendVarint(dst, l.Offset-was.Offset)
		dst = codec.AppendVarint(codec.AppendVarint(dst, l.Delivered-was.Delivered), l.turn-was.turn)
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, l.Consumer), uint64(l.Count))
		dst = append(dst, byte(n-1))
		was, list = list[n-1], list[n:]
	}
	return dst
}

func readPendingEntries(r *codec.Reader) []PendingEntry {
	n := int(r.Uvarint(pendingEntriesPerPage))
	list := make([]PendingEntry, 0, n)
	delta := func() int64 { return r.Varint(math.MinInt64, math.MaxInt64) }
	var l PendingEntry
	for len(list) < n && r.Err() == nil {
		l.ID.Time += record.LogTime(delta())
		l.ID.Seq = r.Uvarint(math.MaxUint64)
		l.Offset += record.Offset(delta())
		l.Delivered += record.LogTime(delta())
		l.turn += delta()
		l.Consumer, l.Count = uint32(r.Uvarint(math.MaxUint32)), int64(r.Uvarint(math.MaxInt64))
		list = append(list, l)
		for range r.Byte() {
			l = l.successor()
			list = append(list, l)
		}
	}
	if len(list) != n || n == 0 {
		r.Fail("a page of %d pending entries has %d", n, len(list))
	}
	return list
}
