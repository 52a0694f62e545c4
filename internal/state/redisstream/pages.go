package redisstream

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// pageKey identifies a checkpoint page (docs/format/redisstream.md): a group, one of its consumers,
// some of its pending entries, a stream, or one of its producers.
type pageKey struct {
	kind   byte
	group  uint64 // the group's number, or the partition id for a stream's page
	number uint64 // of the consumer, the producer or the page of pending entries
}

const (
	pageState          = 's' // shard-wide fields
	pageGroup          = 'g'
	pageConsumer       = 'c'
	pagePendingEntries = 'l'
	pageStream         = 't'
	pageProducer       = 'p'
	pageCounting       = 'a' // exists once CountMissed has been applied
	pageCountingLosses = 'b' // exists once CountLosses has been applied
	pageMissed         = 'm'
)

const keySize = 1 + 8 + 8

func (k pageKey) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, k.kind), k.group)
	return binary.BigEndian.AppendUint64(dst, k.number)
}

// touch must be called before every change to a page. It skips the map lookup if the page is
// the same as in the previous call, which is the usual case.
func (s *State) touch(k pageKey) {
	if k != s.touched {
		page.Touch(s.pages, k)
		s.touched = k
	}
}

// touch must be called before every change to the fields on the group's own page.
func (g *Group) touch() { g.state.touch(pageKey{kind: pageGroup, group: g.number}) }

func (g *Group) touchConsumer(c *Consumer) {
	g.state.touch(pageKey{pageConsumer, g.number, uint64(c.number)})
}

// Freeze begins a checkpoint of the present state.
func (s *State) Freeze() {
	page.Freeze(s.pages)
	s.touched = pageKey{}
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k pageKey, value []byte) { emit(k.append(nil), value) }) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	switch k.kind {
	case pageState:
		return codec.AppendUvarint(dst, s.last), true
	case pageCounting:
		return codec.AppendBool(dst, s.counting), true
	case pageCountingLosses:
		return codec.AppendBool(dst, s.countingLosses), true
	case pageStream:
		if st := s.streams[record.PartitionID(k.group)]; st != nil {
			return st.appendTo(dst), true
		}
	case pageProducer:
		if p := s.producers[k.number]; p != nil && !fault.On(fault.ForgetMessages) {
			return p.appendTo(dst), true
		}
	default:
		if g := s.groups[k.group]; g != nil {
			return g.encodePage(dst, k)
		}
	}
	return nil, false
}

func (g *Group) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	switch k.kind {
	case pageGroup:
		dst = codec.AppendBytes(codec.AppendUvarint(dst, uint64(g.partition)), g.name)
		dst = codec.AppendUvarint(codec.AppendUvarint(appendPosition(dst, g.position), g.last), g.pendingEntries.last)
		dst = codec.AppendVarint(dst, g.turns)
		return dst, true
	case pageMissed:
		return g.appendMissed(dst), true
	case pageConsumer:
		c := g.numbered(uint32(k.number))
		if c == nil {
			return nil, false
		}
		return codec.AppendVarint(codec.AppendVarint(codec.AppendBytes(dst, c.name), int64(c.seen)), int64(c.active)), true
	}
	p := g.pendingEntries.byNumber[k.number]
	switch {
	case p == nil, fault.On(fault.ForgetPending):
		return nil, false
	case p.packed != nil:
		return append(dst, p.packed...), true
	}
	return appendPendingEntries(dst, p.list), true
}

// RestorePage loads a checkpoint page. Pages may come in any order; call Restored after the
// last one.
func (s *State) RestorePage(key, value []byte) error {
	if len(key) != keySize {
		return fmt.Errorf("%w: the key of a page of groups has %d bytes", codec.ErrMalformed, len(key))
	}
	k := pageKey{key[0], binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[9:])}
	r := codec.NewReader(value)
	switch k.kind {
	case pageState:
		s.last = r.Uvarint(math.MaxUint64)
	case pageCounting:
		s.counting = r.Bool()
	case pageCountingLosses:
		s.countingLosses = r.Bool()
	case pageStream:
		s.restoreStream(record.PartitionID(k.group), &r)
	case pageProducer:
		s.restoreProducer(record.PartitionID(k.group), k.number, &r)
	default:
		s.restoreGroup(k, &r)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("restoring page %q of group or stream %d: %w", k.kind, k.group, err)
	}
	return nil
}

func (s *State) restoreGroup(k pageKey, r *codec.Reader) {
	g := s.restoring[k.group]
	if g == nil {
		g = s.newGroup(k.group)
		s.restoring[k.group] = g
	}
	switch k.kind {
	case pageGroup:
		g.partition, g.name = record.PartitionID(r.Uvarint(math.MaxUint64)), r.String(MaxNameLen)
		g.position, g.last, g.pendingEntries.last = readPosition(r), uint32(r.Uvarint(math.MaxUint32)), r.Uvarint(math.MaxUint64)
		g.turns, g.whole = r.Varint(0, math.MaxInt64), true
	case pageMissed:
		g.readMissed(r)
	case pageConsumer:
		c := &Consumer{number: uint32(k.number), name: r.String(MaxNameLen)}
		c.seen, c.active = readTime(r), readTime(r)
		g.consumers = append(g.consumers, c)
	case pagePendingEntries:
		if list := readPendingEntries(r); r.Err() == nil {
			p := &pendingEntryPage{number: k.number}
			p.set(list)
			p.pack()
			g.pendingEntries.pages, g.pendingEntries.byNumber[p.number] = append(g.pendingEntries.pages, p), p
			g.pendingEntries.count(p.n)
		}
	default:
		r.Fail("a page of kind %q", k.kind)
	}
}

// Restored completes a restore and rebuilds the derived state.
func (s *State) Restored() error {
	for _, n := range sortedNumbers(s.restoring) {
		g := s.restoring[n]
		if !g.whole {
			return fmt.Errorf("%w: there are pages of group %d, and not its own", codec.ErrMalformed, n)
		}
		slices.SortFunc(g.consumers, func(a, b *Consumer) int { return int(a.number) - int(b.number) })
		for _, c := range g.consumers {
			g.byName[c.name] = c
		}
		slices.SortFunc(g.pendingEntries.pages, func(a, b *pendingEntryPage) int { return a.firstID.Compare(b.firstID) })
		for l := range g.pendingEntries.all(Filter{}) {
			if c := g.numbered(l.Consumer); c != nil {
				c.pendingEntries++
			} else if l.Consumer != 0 {
				return fmt.Errorf("%w: group %d has a pending entry of the unknown consumer %d", codec.ErrMalformed, n, l.Consumer)
			}
		}
		s.index(g)
	}
	s.restoring = map[uint64]*Group{}
	return nil
}

func sortedNumbers(m map[uint64]*Group) []uint64 { return slices.Sorted(maps.Keys(m)) }
