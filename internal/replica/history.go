package replica

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// history summarizes the entries that a member has applied, so that two members can compare
// their logs even after compaction (ADR 40).
//
// Logs can only fork where a term begins, because a restored node never continues a term as its
// leader. The two branches may use the same term number, but not at the same log time. So
// history has a mark for the first entry of each term, and one for the term's first entry that
// carries a log time.
//
// Marks are in ascending order of index. The first mark may lie in the middle of its term;
// every later term has all its marks.
type history []mark

// mark identifies an applied entry.
type mark struct {
	index record.Index
	term  record.Term
	time  record.LogTime // 0 for Raft's own entries
}

// note records the entry that is being applied. The history must already have at least one
// mark.
func (h *history) note(m mark) {
	if last := (*h)[len(*h)-1]; m.term == last.term && (m.time == 0 || last.time != 0) {
		return
	}
	if len(*h) >= maxHistory {
		*h = slices.Delete(*h, 0, 1)
	}
	*h = append(*h, m)
}

// contradicts reports whether two histories prove that their members have applied different
// entries. Both members must have applied the entry at upTo.
func (h history) contradicts(o history, upTo record.Index) bool {
	a, b := h.through(upTo), o.through(upTo)
	if len(a) == 0 || len(b) == 0 {
		return false // they have no range in common
	}
	complete := max(a[0].term, b[0].term)
	return a[len(a)-1].term != b[len(b)-1].term || !slices.Equal(a.after(complete), b.after(complete))
}

// through returns the marks up to and including index i.
func (h history) through(i record.Index) history {
	for len(h) > 0 && h[len(h)-1].index > i {
		h = h[:len(h)-1]
	}
	return h
}

// after returns the marks of terms above t.
func (h history) after(t record.Term) history {
	for len(h) > 0 && h[0].term <= t {
		h = h[1:]
	}
	return h
}

// appendTo encodes the history; docs/format/replica.md describes it.
func (h history) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, uint(len(h)))
	for _, m := range h {
		dst = codec.AppendVarint(codec.AppendUvarint(codec.AppendUvarint(dst, m.index), m.term), m.time)
	}
	return dst
}

// readHistory decodes a history. Errors are left in r.
func readHistory(r *codec.Reader) history {
	const leastMarkSize = 3
	h := make(history, r.Count(maxHistory, leastMarkSize))
	for i := range h {
		h[i] = mark{
			record.Index(r.Uvarint(math.MaxUint64)), record.Term(r.Uvarint(math.MaxUint64)),
			record.LogTime(r.Varint(math.MinInt64, math.MaxInt64)),
		}
	}
	if len(h) == 0 {
		r.Fail("a history without marks")
	}
	return h
}

// encodeHistory returns the value for Message.History: the applied index and the history.
func (g *Group) encodeHistory() []byte {
	return g.history.appendTo(codec.AppendUvarint(nil, g.Applied()))
}

// contradictedBy reports whether another member's Message.History contradicts this member's.
func (g *Group) contradictedBy(encoded []byte) (bool, error) {
	r := codec.NewReader(encoded)
	applied, theirs := record.Index(r.Uvarint(math.MaxUint64)), readHistory(&r)
	if err := r.Close(); err != nil {
		return false, fmt.Errorf("decoding a member's history: %w", err)
	}
	return g.history.contradicts(theirs, min(applied, g.Applied())), nil
}

// sharesHistory reports whether the history goes into checkpoints and messages.
func (g *Group) sharesHistory() bool {
	return g.historyStored || !g.host.AwaitsUpgrade()
}
