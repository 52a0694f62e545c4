package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// The kinds of pages, which are the first byte of their keys.
const (
	pageShard   byte = 1  // one per shard
	pageGroup   byte = 2  // one per group
	pageMember  byte = 3  // one per member
	pageOffsets byte = 4  // one per pageEntries offsets of a group
	pageTxn     byte = 5  // one per producer with a transaction
	pageTarget  byte = 6  // one per Consumer or Share group
	pageCopied  byte = 7  // one per group whose offsets all come from a Copy
	pageRewound byte = 8  // one per recovered shard
	pageMissed  byte = 9  // one per group and topic that is tracked or has missed records
	pageHold    byte = 10 // one per share group with a Hold
)

// pageVersion begins the value of every page.
const pageVersion = 1

type pageKey struct {
	kind   byte
	group  string
	member string // pageMember
	number uint64 // the page number for pageOffsets, the producer id for pageTxn, the shard for pageRewound, the topic for pageMissed
}

func (k pageKey) append(dst []byte) []byte {
	dst = append(dst, k.kind)
	switch k.kind {
	case pageGroup, pageTarget, pageCopied, pageHold:
		dst = codec.AppendBytes(dst, k.group)
	case pageMember:
		dst = codec.AppendBytes(dst, k.group)
		dst = codec.AppendBytes(dst, k.member)
	case pageOffsets, pageTxn, pageMissed:
		dst = codec.AppendBytes(dst, k.group)
		dst = codec.AppendUvarint(dst, k.number)
	case pageRewound:
		dst = codec.AppendUvarint(dst, k.number)
	}
	return dst
}

func decodePageKey(b []byte) (pageKey, error) {
	r := newReader(b)
	k := pageKey{kind: r.Byte()}
	switch k.kind {
	case pageShard:
	case pageGroup, pageTarget, pageCopied, pageHold:
		k.group = r.name()
	case pageMember:
		k.group, k.member = r.name(), r.name()
	case pageOffsets, pageTxn, pageMissed:
		k.group, k.number = r.name(), r.uint64()
	case pageRewound:
		k.number = uint64(r.uint32())
	default:
		r.Fail("a page of kind %d", k.kind)
	}
	return k, r.Close()
}

// Freeze begins a checkpoint: see internal/lib/page.
func (s *State) Freeze() { page.Freeze(s.pages) }

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted. emit owns the
// slices that it receives.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) (done bool) {
	for more() {
		if !page.Next(s.pages, func(k pageKey, value []byte) { emit(k.append(nil), value) }) {
			return true
		}
	}
	return false
}

// encodePage appends the present content of a page.
func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	dst = append(dst, pageVersion)
	if k.kind == pageShard {
		return appendSettings(codec.AppendUvarint(dst, s.term), s.settings), true
	}
	if k.kind == pageRewound {
		count := s.rewound[record.ShardID(k.number)]
		return codec.AppendUvarint(dst, count), count > 0
	}
	g := s.groups[k.group]
	if g == nil {
		return dst, false
	}
	switch k.kind {
	case pageGroup:
		return g.append(dst), true
	case pageCopied:
		return dst, g.copied
	case pageHold:
		return codec.AppendVarint(codec.AppendUvarint(dst, g.hold.token), g.hold.until), g.hold.token != 0
	case pageMissed:
		t, counts := g.tracked[record.TopicID(k.number)], g.missed[record.TopicID(k.number)]
		return appendMissedPage(t.appendTo(dst), counts), t != nil || len(counts) > 0
	case pageTarget:
		if g.kind == Classic {
			return dst, false
		}
		return g.appendTarget(dst), true
	case pageMember:
		m := g.byID[k.member]
		if m == nil {
			return dst, false
		}
		return g.appendProgress(m.append(dst), m), true
	case pageTxn:
		t := g.txns[int64(k.number)]
		if t == nil {
			return dst, false
		}
		return t.append(dst), true
	default:
		if k.number >= uint64(len(g.pages)) || len(g.pages[k.number].entries) == 0 {
			return dst, false
		}
		return g.pages[k.number].append(dst), true
	}
}

func (g *group) append(dst []byte) []byte {
	dst = append(dst, byte(g.phase))
	dst = codec.AppendVarint(dst, g.since)
	dst = codec.AppendVarint(dst, g.generation)
	dst = codec.AppendBytes(dst, g.protocolType)
	dst = codec.AppendBytes(dst, g.protocol)
	dst = codec.AppendBytes(dst, g.leader)
	dst = codec.AppendUvarint(dst, g.seen)
	dst = codec.AppendVarint(dst, g.deadline)
	dst = codec.AppendBool(dst, g.initial)
	dst = codec.AppendVarint(dst, g.left)
	dst = codec.AppendBool(dst, g.arrived)
	dst = codec.AppendVarint(dst, g.expires)
	dst = codec.AppendUvarint(dst, uint(len(g.reserved)))
	for _, r := range g.reserved {
		dst = codec.AppendBytes(dst, r.member)
		dst = codec.AppendVarint(dst, r.timeout)
		dst = codec.AppendVarint(dst, r.deadline)
	}
	if c := &g.cause; c.Reason != NoReason {
		dst = codec.AppendBytes(append(dst, byte(c.Reason)), c.Member)
		dst = codec.AppendVarint(codec.AppendBytes(dst, c.ClientHost), c.At)
	}
	return dst
}

func (g *group) load(r *reader) {
	g.phase = Phase(r.Byte())
	g.since = r.time()
	g.generation = r.int32()
	g.protocolType, g.protocol, g.leader = r.name(), r.name(), r.name()
	g.seen = r.uint64()
	g.deadline = r.time()
	g.initial, g.left, g.arrived = r.Bool(), r.int64(), r.Bool()
	g.expires = r.time()
	g.reserved = make([]reservation, r.count(3))
	for i := range g.reserved {
		g.reserved[i] = reservation{member: r.name(), timeout: r.int32(), deadline: r.time()}
	}
	if r.Len() > 0 {
		g.cause = Cause{Reason: Reason(r.Byte()), Member: r.name(), ClientHost: r.name(), At: r.time()}
	}
	g.review = false
	g.loaded = true
}

func (m *member) append(dst []byte) []byte {
	dst = codec.AppendBytes(dst, m.instance)
	dst = codec.AppendBytes(dst, m.clientID)
	dst = codec.AppendBytes(dst, m.clientHost)
	dst = codec.AppendVarint(dst, m.session)
	dst = codec.AppendVarint(dst, m.rebalance)
	dst = codec.AppendUvarint(dst, m.order)
	dst = codec.AppendUvarint(dst, m.seen)
	dst = codec.AppendBool(dst, m.fresh)
	dst = codec.AppendBool(dst, m.joined)
	dst = codec.AppendBool(dst, m.synced)
	dst = appendProtocols(dst, m.protocols)
	return codec.AppendBytes(dst, m.assignment)
}

func loadMember(id string, r *reader) *member {
	return &member{
		id: id, instance: r.name(), clientID: r.name(), clientHost: r.name(),
		session: r.int32(), rebalance: r.int32(), order: r.uint64(), seen: r.uint64(),
		fresh: r.Bool(), joined: r.Bool(), synced: r.Bool(),
		protocols: decodeProtocols(r), assignment: r.blob(MaxAssignment),
	}
}

// append encodes the offsets grouped by topic, so that each topic's name is written once.
func (p *offsetPage) append(dst []byte) []byte {
	sorted := slices.SortedFunc(slices.Values(p.entries), compareOffsets)
	for len(sorted) > 0 {
		t := sorted[0].topic
		n := slices.IndexFunc(sorted, func(o *offset) bool { return o.topic != t })
		if n < 0 {
			n = len(sorted)
		}
		dst = codec.AppendUvarint(dst, t.id)
		dst = codec.AppendBytes(dst, t.name)
		dst = codec.AppendUvarint(dst, uint(n))
		for _, o := range sorted[:n] {
			dst = codec.AppendVarint(dst, o.partition)
			dst = codec.AppendVarint(dst, o.offset)
			dst = codec.AppendVarint(dst, o.epoch)
			dst = codec.AppendBytes(dst, o.metadata)
			dst = codec.AppendVarint(dst, o.at)
			dst = codec.AppendVarint(dst, o.expires)
		}
		sorted = sorted[n:]
	}
	return dst
}

func (s *State) loadOffsets(g *group, number uint64, r *reader) {
	if number >= maxPages {
		r.Fail("page %d of offsets", number)
		return
	}
	for uint64(len(g.pages)) <= number {
		g.pages = append(g.pages, &offsetPage{number: uint64(len(g.pages))})
	}
	for r.Len() > 0 {
		id, name := r.topic(), r.name()
		for range r.count(6) {
			o := &offset{
				partition: r.int32(), offset: record.Offset(r.int64()), epoch: record.Epoch(r.int32()),
				metadata: r.String(MaxOffsetMetadata), at: r.time(), expires: r.time(),
			}
			t := g.topics[id]
			if t == nil {
				t = &topicOffsets{id: id, name: name, parts: map[int32]*offset{}}
				g.topics[id] = t
				s.topics[id]++
			}
			if t.parts[o.partition] != nil {
				r.Fail("topic %d partition %d twice", id, o.partition)
				return
			}
			o.topic, t.parts[o.partition] = t, o
			g.pages[number].put(o)
		}
	}
}

// RestorePage takes a page of a checkpoint, in any order, into a new State. It keeps
// no reference to the slices. Its error wraps codec.ErrMalformed.
func (s *State) RestorePage(key, value []byte) error {
	k, err := decodePageKey(key)
	if err != nil {
		return fmt.Errorf("a key of %d bytes: %w", len(key), err)
	}
	r := newReader(value)
	if v := r.Byte(); v != pageVersion {
		r.Fail("version %d of a page, this program knows %d", v, pageVersion)
	}
	g := s.groups[k.group]
	if g == nil && k.kind != pageShard && k.kind != pageRewound {
		g = newGroup(k.group, 0)
		g.loaded = false
		s.groups[k.group] = g
	}
	switch k.kind {
	case pageShard:
		s.term, s.settings = record.Term(r.uint64()), decodeSettings(r)
	case pageRewound:
		s.rewound[record.ShardID(k.number)] = r.uint32()
	case pageGroup:
		g.load(r)
	case pageCopied:
		g.copied = true
	case pageHold:
		g.hold = hold{r.token(), r.time()}
	case pageMissed:
		s.loadTracked(g, record.TopicID(k.number), r)
		g.loadMissed(record.TopicID(k.number), r)
	case pageTarget:
		g.loadTarget(r)
	case pageMember:
		m := loadMember(k.member, r)
		g.loadProgress(m, r)
		g.members = append(g.members, m)
		g.index(m)
	case pageOffsets:
		s.loadOffsets(g, k.number, r)
	case pageTxn:
		g.loadTxn(k.number, r)
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("page %d of group %q: %w", k.kind, k.group, err)
	}
	return nil
}

// Restored completes a restore and checks that the pages are consistent with each other.
func (s *State) Restored() error {
	for _, g := range s.sorted() {
		slices.SortFunc(g.members, func(a, b *member) int { return cmp.Compare(a.order, b.order) })
		if what := g.fault(); what != "" {
			return fmt.Errorf("group %q: %w: %s", g.id, codec.ErrMalformed, what)
		}
		s.schedule(g)
	}
	return nil
}

// fault describes an inconsistency in a restored group, or returns "".
func (g *group) fault() string {
	static := 0
	for i, m := range g.members {
		if i > 0 && g.members[i-1].order == m.order {
			return "two members at one place"
		}
		if g.kind == Classic && !m.classic() {
			return "a member without a protocol"
		}
		if m.instance != "" {
			static++
		}
	}
	switch {
	case !g.loaded:
		return "members or offsets, but no group"
	case g.phase >= Dead:
		return "no such phase"
	case int(g.cause.Reason) >= len(reasons):
		return "no such reason for a rebalance"
	case g.kind == Classic && g.target != nil:
		return "members with epochs, but no target"
	case len(g.byID) != len(g.members), len(g.static) != static:
		return "two members of one id"
	case len(g.members) > 0 && g.byID[g.leader] == nil, len(g.members) == 0 && g.leader != "":
		return "the leader is not a member"
	case g.phase == Empty && len(g.members) > 0:
		return "an empty group with members"
	case g.hold.token != 0 && (g.kind != Share || g.phase != Empty):
		return "a hold on a group that is no empty share group"
	case g.kind != Classic:
		if g.phase != Empty && g.phase != Stable || g.deadline != never {
			return "a classic rebalance in a group of another type"
		}
	case g.phase > PreparingRebalance && (len(g.members) == 0 || g.protocol == ""):
		return "a generation without members or protocol"
	case g.phase > PreparingRebalance && !g.common(g.protocol):
		return "a member that does not follow the group's protocol"
	}
	return ""
}
