package item

import (
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// Operation reads or changes a sorted set.
type Operation struct {
	Kind  OperationKind
	Flags AddFlags
	// Members is the argument of Add, Remove, Scores and Rank. Only Add uses the scores, which must not be NaN.
	Members []Member
	// Range is the argument of the other kinds. Rank uses its Reverse, and Scan its Offset (the cursor) and Count.
	Range Range
}

// OperationKind says what an operation does, and what its Result holds. The numbers are logged.
type OperationKind uint8

// The kinds of operations. The first four write.
const (
	// Add adds members or changes their scores. N counts the added ones. With Increment, Members holds the new
	// score unless a flag has prevented the change; a sum of NaN is returned, but not stored.
	Add OperationKind = iota + 1
	// Remove removes the named members, and RemoveRange those of a range. N counts them.
	Remove
	RemoveRange
	// Pop removes the members of a range, and returns them.
	Pop
	// List returns the members of a range.
	List
	// Count counts the members of a range in N.
	Count
	// Scores returns a score for each name, NaN if the set lacks it.
	Scores
	// Rank returns the first named member's rank in N and its score in Members, or nothing.
	Rank
	// Scan returns a page of members, and the next cursor in N. A member that exists from the cursor 0 until the
	// next cursor is 0 again is returned at least once.
	Scan
)

// Writes reports whether an operation of this kind can change a set.
func (k OperationKind) Writes() bool { return k <= Pop }

// AddFlags are the options of Add. The numbers are logged.
type AddFlags uint8

// The options of Add.
const (
	OnlyNew AddFlags = 1 << iota
	OnlyExisting
	OnlyGreater
	OnlyLess
	Increment
	// CountChanged makes Result.N include the members whose scores have changed.
	CountChanged
	// PutBack marks a member that its client has just popped, or moves here from another key. It may take the set up to
	// putBackBytes over MaxSetBytes, because a refusal would lose it.
	PutBack
)

// By is what the bounds of a range are compared with. The numbers are logged.
type By uint8

// The kinds of ranges. ByName is meaningful only if all scores are equal.
const (
	ByRank By = iota
	ByScore
	ByName
)

// Range selects consecutive members.
type Range struct {
	By       By
	Min, Max Bound
	// Reverse starts at the highest score: for the order of the result, for Offset, and for ranks.
	Reverse bool
	// Offset members are skipped, and at most Count selected. A negative Offset selects nothing, and a negative
	// Count is no limit.
	Offset, Count int64
}

// Bound is one end of a range.
type Bound struct {
	// Rank is inclusive, and counts from the end if it is negative. In a range by name, -1 is below and 1 above
	// all names.
	Rank      int64
	Score     float64
	Name      string
	Exclusive bool
}

// Result is the outcome of an Operation; see OperationKind.
type Result struct {
	N       int64
	Members []Member
}

// ResultSize counts the members in results, and the bytes of their names.
type ResultSize struct{ Members, NameBytes int64 }

// SizeOfResults returns the size of results.
func SizeOfResults(results []Result) (size ResultSize) {
	for _, r := range results {
		size.Members += int64(len(r.Members))
		for _, m := range r.Members {
			size.NameBytes += int64(len(m.Name))
		}
	}
	return size
}

// Bytes returns the sum of Member.Size.
func (s ResultSize) Bytes() int64 { return s.Members*Overhead + s.NameBytes }

// Creates reports whether operations on a missing set leave any member in it.
func Creates(operations []Operation) bool {
	adds := func(op Operation) bool { return op.Kind == Add && op.Flags&OnlyExisting == 0 }
	if n := len(operations); n > 0 && adds(operations[n-1]) {
		return true
	}
	if !slices.ContainsFunc(operations, adds) {
		return false
	}
	d := draft{room: MaxResultBytes}
	_, err := d.runAll(operations)
	return err == nil && d.len() > 0
}

// draft is a set during the operations of one command, which take effect together or not at all.
type draft struct {
	Members
	changed []Digest
	removed []*stored
	room    int64 // for further results, in bytes
	copied  bool  // a mirror is writing, whose source may hold members that were put back
	emptied bool  // an operation has left the set without members
}

// Read returns the results of operations, and discards their writes. maxResult bounds the sum of Member.Size over
// the results. Errors: ErrResultTooLarge, ErrSetFull.
func (m *Members) Read(operations []Operation, maxResult int64) ([]Result, error) {
	d := draft{Members: *m, room: maxResult}
	return d.runAll(operations)
}

func (d *draft) runAll(operations []Operation) ([]Result, error) {
	results := make([]Result, len(operations))
	for i := range operations {
		op, before := &operations[i], d.bytes
		results[i] = d.run(op)
		d.emptied = d.emptied || d.len() == 0
		limit := int64(MaxSetBytes)
		if op.Flags&PutBack != 0 || d.copied {
			limit += putBackBytes
		}
		if d.bytes > before && d.bytes > limit {
			return nil, ErrSetFull
		}
		for _, m := range results[i].Members {
			d.room -= m.Size()
		}
		if d.room < 0 {
			return nil, ErrResultTooLarge
		}
	}
	return results, nil
}

func (d *draft) run(op *Operation) (r Result) {
	switch op.Kind {
	case Add:
		return d.add(op)
	case Remove:
		r.N = d.remove(d.named(op.Members))
	case RemoveRange:
		r.N = d.remove(d.slice(d.ranks(&op.Range)))
	case Pop, List:
		list := d.slice(d.ranks(&op.Range))
		r.Members = membersOf(list)
		if op.Range.Reverse {
			slices.Reverse(r.Members)
		}
		if op.Kind == Pop {
			d.remove(list)
		}
	case Count:
		from, to := d.ranks(&op.Range)
		r.N = to - from
	case Scores:
		r.Members = make([]Member, len(op.Members))
		for i, m := range op.Members {
			r.Members[i].Score = math.NaN()
			if e := d.find(DigestOf(m.Name)); e != nil {
				r.Members[i].Score = e.Score
			}
		}
	case Rank:
		if found := d.named(op.Members); len(found) > 0 {
			r = Result{int64(btree.Rank(d.byScore, inScoreOrder(found[0]))), []Member{{Score: found[0].Score}}}
			if op.Range.Reverse {
				r.N = d.len() - 1 - r.N
			}
		}
	case Scan:
		list, next := d.scan(op.Range.Offset, op.Range.Count)
		r = Result{next, membersOf(list)}
	}
	return r
}

func membersOf(list []*stored) []Member {
	members := make([]Member, len(list))
	for i, e := range list {
		members[i] = e.Member
	}
	return members
}

// named returns the set's members that have one of the given names, each once.
func (d *draft) named(names []Member) (found []*stored) {
	seen := map[*stored]bool{}
	for _, m := range names {
		if e := d.find(DigestOf(m.Name)); e != nil && !seen[e] {
			seen[e], found = true, append(found, e)
		}
	}
	return found
}

func (d *draft) remove(list []*stored) int64 {
	for _, e := range list {
		d.changed = append(d.changed, e.digest)
	}
	d.Members, d.removed = d.without(list), append(d.removed, list...)
	return int64(len(list))
}

// add changes the trees once for all members, since each change copies a path.
func (d *draft) add(op *Operation) (r Result) {
	var replaced, added []*stored
	pending := map[Digest]*stored{}
	for _, m := range op.Members {
		digest := DigestOf(m.Name)
		was := pending[digest]
		if was == nil {
			was = d.find(digest)
		}
		score, ok := op.Flags.score(was, m.Score)
		if ok && op.Flags&Increment != 0 {
			r.Members = append(r.Members, Member{Score: score})
		}
		if !ok || math.IsNaN(score) || was != nil && was.Score == score {
			continue
		}
		if was == nil || op.Flags&CountChanged != 0 {
			r.N++
		}
		if pending[digest] == nil {
			if was != nil {
				replaced = append(replaced, was)
			}
			pending[digest] = &stored{Member{Name: m.Name}, digest}
			added, d.changed = append(added, pending[digest]), append(d.changed, digest)
		}
		if score == 0 {
			score = 0 // not -0
		}
		pending[digest].Score = score
	}
	d.Members = d.without(replaced).with(added)
	return r
}

// score returns a member's new score, or false if the flags leave the member alone. was is nil for a new member.
func (f AddFlags) score(was *stored, given float64) (float64, bool) {
	if was == nil {
		return given, f&OnlyExisting == 0
	}
	if f&Increment != 0 {
		given += was.Score
	}
	return given, f&OnlyNew == 0 && !(f&OnlyGreater != 0 && given <= was.Score || f&OnlyLess != 0 && given >= was.Score)
}
