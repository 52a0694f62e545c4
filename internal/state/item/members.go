package item

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"sort"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// Member is a member of a sorted set. A stored score is never NaN or -0.
type Member struct {
	Name  string
	Score float64
}

// Size returns how many bytes a member counts against MaxSetBytes and in State.Bytes.
func (m Member) Size() int64 { return int64(Overhead + len(m.Name)) }

// Digest is the SHA-256 of a member's name. Names are whole messages, too long for the keys of pages.
type Digest [sha256.Size]byte

// DigestOf returns the digest of a member's name.
func DigestOf(name string) Digest { return sha256.Sum256([]byte(name)) }

// cursor returns the first HashBits bits of the digest.
func (d *Digest) cursor() int64 { return int64(binary.BigEndian.Uint64(d[:]) >> (64 - HashBits)) }

// stored is a member in a set. It never changes.
type stored struct {
	Member
	digest Digest
}

// The elements of both trees repeat the start of their sort key. Following the pointer for each comparison would miss
// the processor's cache once a set has outgrown it, and so make a large set disproportionately slow.

type scoreOrder struct {
	score float64
	*stored
}

func inScoreOrder(e *stored) scoreOrder { return scoreOrder{e.Score, e} }

// Compare implements immutable.Ordered.
func (a scoreOrder) Compare(b scoreOrder) int {
	if a.score != b.score {
		return cmp.Compare(a.score, b.score)
	}
	return cmp.Compare(a.Name, b.Name)
}

type digestOrder struct {
	cursor int64
	*stored
}

func inDigestOrder(e *stored) digestOrder { return digestOrder{e.digest.cursor(), e} }

// Compare implements immutable.Ordered.
func (a digestOrder) Compare(b digestOrder) int {
	if a.cursor != b.cursor {
		return cmp.Compare(a.cursor, b.cursor)
	}
	return bytes.Compare(a.digest[:], b.digest[:])
}

// Members is the content of a sorted set at one moment. It never changes, so any goroutine may read it.
// The zero value is empty.
type Members struct {
	byScore  btree.Set[scoreOrder]
	byDigest btree.Set[digestOrder]
	bytes    int64 // the sum of Member.Size
}

// All iterates over the members, lowest score first.
func (m *Members) All() iter.Seq2[Digest, Member] {
	return func(yield func(Digest, Member) bool) {
		for e := range btree.All(m.byScore) {
			if !yield(e.digest, e.Member) {
				return
			}
		}
	}
}

func (m *Members) len() int64 { return int64(btree.Len(m.byScore)) }

// find returns the member with a digest, or nil.
func (m *Members) find(d Digest) *stored {
	if e, ok := btree.Seek(m.byDigest, inDigestOrder(&stored{digest: d})); ok && e.cursor == d.cursor() && e.digest == d {
		return e.stored
	}
	return nil
}

// with returns the set with further members, whose names are distinct and not in the set.
func (m Members) with(added []*stored) Members {
	if len(added) == 0 {
		return m
	}
	scores, digests, size := inBothOrders(added)
	return Members{btree.With(m.byScore, scores...), btree.With(m.byDigest, digests...), m.bytes + size}
}

// without returns the set without some of its members, which are distinct.
func (m Members) without(removed []*stored) Members {
	if len(removed) == 0 {
		return m
	}
	scores, digests, size := inBothOrders(removed)
	return Members{btree.Without(m.byScore, scores...), btree.Without(m.byDigest, digests...), m.bytes - size}
}

func inBothOrders(list []*stored) (scores []scoreOrder, digests []digestOrder, size int64) {
	scores, digests = make([]scoreOrder, len(list)), make([]digestOrder, len(list))
	for i, e := range list {
		scores[i], digests[i] = inScoreOrder(e), inDigestOrder(e)
		size += e.Size()
	}
	return scores, digests, size
}

// ranks returns the ranks from <= r < to that a range selects, counted from the lowest score.
func (m *Members) ranks(r *Range) (from, to int64) {
	n := m.len()
	if r.By == ByRank {
		from, to = r.Min.Rank, r.Max.Rank
		if from < 0 {
			from = max(from+n, 0)
		}
		if to < 0 {
			to += n
		}
		to = min(to, n-1) + 1
		if r.Reverse {
			from, to = n-max(to, 0), n-from
		}
	} else {
		from, to = m.countBelow(r.By, &r.Min, r.Min.Exclusive), m.countBelow(r.By, &r.Max, !r.Max.Exclusive)
	}
	if from >= to || r.Offset < 0 || r.Offset >= to-from {
		return 0, 0
	}
	count := to - from - r.Offset
	if r.Count >= 0 {
		count = min(count, r.Count)
	}
	if r.Reverse {
		return to - r.Offset - count, to - r.Offset
	}
	return from + r.Offset, from + r.Offset + count
}

// countBelow returns the number of members below a bound, with or without those that equal it.
func (m *Members) countBelow(by By, b *Bound, withEqual bool) int64 {
	return int64(sort.Search(btree.Len(m.byScore), func(i int) bool {
		var order int
		switch e := btree.At(m.byScore, i); {
		case by == ByScore:
			order = cmp.Compare(e.score, b.Score)
		case b.Rank != 0:
			order = cmp.Compare(0, b.Rank)
		default:
			order = cmp.Compare(e.Name, b.Name)
		}
		return order > 0 || order == 0 && !withEqual
	}))
}

// slice returns the members with the ranks from <= r < to.
func (m *Members) slice(from, to int64) []*stored {
	list := make([]*stored, 0, to-from)
	for e := range btree.From(m.byScore, int(from)) {
		if len(list) == cap(list) {
			break
		}
		list = append(list, e.stored)
	}
	return list
}

// scan returns about count members from a cursor on, and the next cursor, which is 0 at the end.
// Like Redis, it returns a small set at once and in the order of its scores.
func (m *Members) scan(cursor, count int64) (list []*stored, next int64) {
	if m.bytes <= smallSetBytes {
		return m.slice(0, m.len()), 0
	}
	first := sort.Search(btree.Len(m.byDigest), func(i int) bool { return btree.At(m.byDigest, i).cursor >= cursor })
	for e := range btree.From(m.byDigest, first) {
		if n := len(list); n > 0 && int64(n) >= count && e.digest.cursor() != list[n-1].digest.cursor() {
			return list, e.digest.cursor()
		}
		list = append(list, e.stored)
	}
	return list, 0
}
