package exec

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/store"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// versionsSpace is the first key space of the versions of a stream's table: see docs/format/sql-state.md.
const versionsSpace = 2

// rowVersions keeps the rows that recent changes of a table have replaced, so that a stream's row
// that arrives after such a change still finds the row of its own time.
//
// The versions of all keys form one queue, numbered in the order in which the changes were read. Each
// version links to the one before it with the same key, in the order of their claims, except that the
// changes from one partition keep their order:
//
//	queue    first --> 7: a=1 until 9s    8: b=5 until 9s    9: a=2 until 12s <-- end - 1
//	                   ^-------------------------------------'
//	latest   a --> 9, b --> 8
//
// A version also has a shortcut over 2^n - 1 earlier ones, as in a skew binary list, so that a search takes
// logarithmic time.
type rowVersions struct {
	queue, latest *store.Space
	// The queue holds the numbers from first up to end. Numbers start at 1, so that 0 means none.
	first, end uint64
	// forgotten is the latest end of a version that was removed.
	forgotten int64
	// The versions from the number held on are not removed. The others are kept for maxVersionAge before
	// heldTime, at least. Only a join that reads ahead lowers the two.
	held     uint64
	heldTime int64
	c        *taskContext
	// onForgotten, if set, is called with each key whose last version is removed.
	onForgotten func(key []byte)

	number, value []byte // buffers
}

// rowVersion is what a key held before a change.
type rowVersion struct {
	// until is the timestamp of the change, and claim its claim, or zero without plan.Join.Superseded.
	until int64
	claim Claim
	// outOfOrder means that an earlier version from another partition may have a higher claim.
	outOfOrder bool
	// earlier is the number of the key's version before this one, which may have been forgotten.
	earlier uint64
	// shortcut is the number of the version that was span versions back when this one was appended. No version
	// up to that one ends before lowest. span is 0 in a version that was inserted.
	shortcut, span uint64
	lowest         int64
	// row is empty if the key had been deleted.
	key, row []byte
}

// newRowVersions uses a key space and the one after it. It returns the rest of the position too.
func newRowVersions(c *taskContext, space int, position []byte) (_ rowVersions, rest []byte) {
	var numbers [3]uint64
	rest = readNumbers(numbers[:], position)
	return rowVersions{
		c: c, queue: c.state.Space(space), latest: c.state.Space(space + 1),
		first: max(numbers[0], 1), end: max(numbers[1], 1), forgotten: int64(numbers[2]), held: math.MaxUint64, heldTime: math.MaxInt64,
	}, rest
}

func (v *rowVersions) appendPosition(dst []byte) []byte {
	return appendNumbers(dst, v.first, v.end, uint64(v.forgotten))
}

// readNumbers fills dst with what appendNumbers wrote, or with zeros if src is empty, and returns the bytes after that.
func readNumbers(dst []uint64, src []byte) (rest []byte) {
	for i := range dst {
		number, n := binary.Uvarint(src)
		dst[i], src = number, src[max(n, 0):]
	}
	return src
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// keyOf returns a version's key in the queue, which is valid until the next call.
func (v *rowVersions) keyOf(number uint64) []byte {
	v.number = binary.AppendUvarint(v.number[:0], number)
	return v.number
}

func (v *rowVersions) load(number uint64) rowVersion {
	stored := storedRow(v.queue, v.keyOf(number))
	until, stored := cutTime(stored)
	claim, stored := cutClaim(stored)
	var numbers [4]uint64
	key, row := cutSized(readNumbers(numbers[:], stored))
	return rowVersion{
		until: until, claim: claim, outOfOrder: numbers[0]&1 != 0, earlier: numbers[0] >> 1,
		shortcut: numbers[1], span: numbers[2], lowest: int64(numbers[3]), key: key, row: row,
	}
}

// cutClaim returns the claim in the first two of some values, and the bytes after them.
func cutClaim(stored []byte) (_ Claim, rest []byte) {
	var values [2]types.Value
	rest = readValues(values[:], stored)
	return Claim{Time: values[0].Int, Partition: values[1].Int}, rest
}

func (v *rowVersions) store(number uint64, version rowVersion) {
	link := version.earlier << 1
	if version.outOfOrder {
		link |= 1
	}
	v.value = appendInts(binary.AppendUvarint(v.value[:0], uint64(version.until)), version.claim.Time, version.claim.Partition)
	v.value = appendNumbers(v.value, link, version.shortcut, version.span, uint64(version.lowest))
	v.value = append(codec.AppendBytes(v.value, version.key), version.row...)
	v.queue.Put(v.keyOf(number), v.value)
}

// push appends a version to the queue, and returns its number.
func (v *rowVersions) push(version rowVersion) uint64 {
	v.store(v.end, version)
	v.end++
	return v.end - 1
}

// pushLatest appends a key's latest version to the queue, and gives it a shortcut.
func (v *rowVersions) pushLatest(version rowVersion) {
	if version.earlier >= v.first {
		before := v.load(version.earlier)
		version.shortcut, version.span, version.lowest = version.earlier, 1, before.until
		if before.shortcut >= v.first {
			if far := v.load(before.shortcut); far.span == before.span {
				version.shortcut, version.span, version.lowest = far.shortcut, 2*far.span+1, min(before.until, before.lowest, far.lowest)
			}
		}
	}
	v.latest.Put(version.key, v.keyOf(v.push(version)))
}

// seek undoes a key's last changes, as far as they are later than a time and are still kept. It returns the
// last version that it has undone and its number, or else the current row as a version with the number 0.
// steps is about how many versions it has read.
func (v *rowVersions) seek(key, current []byte, time int64) (next rowVersion, number uint64, steps int) {
	for next = (rowVersion{key: key, row: current, earlier: v.latestOf(key)}); next.earlier >= v.first; steps++ {
		earlier := next.earlier
		if next.shortcut >= v.first && next.lowest > time {
			earlier = next.shortcut
		}
		version := v.load(earlier)
		if version.until <= time {
			break
		}
		next, number = version, earlier
	}
	return next, number, steps
}

// latestOf returns the number of a key's latest version, or 0.
func (v *rowVersions) latestOf(key []byte) uint64 {
	if v.first == v.end {
		return 0
	}
	number, _ := binary.Uvarint(storedRow(v.latest, key))
	return number
}

// add records a key's latest change. A key's first row needs no version, because the row itself has
// its timestamp and its claim.
func (v *rowVersions) add(change rowVersion, deletes bool) {
	change.earlier = v.latestOf(change.key)
	if change.row != nil || change.earlier != 0 || deletes {
		v.pushLatest(change)
	}
	v.trim(change.until)
}

// insert records a superseded change, which gave the key the row changed, or nil. The key's versions
// become what they would be if the changes had been read in the order of their claims. current is the
// key's row, or nil. insert reports false if the versions of that time are no longer kept.
func (v *rowVersions) insert(change rowVersion, changed, current []byte) bool {
	defer v.trim(change.until)
	// next is the earliest change after the new one, and has the given number. A key's first row has none.
	next, number := rowVersion{key: change.key, row: current, earlier: v.latestOf(change.key)}, uint64(0)
	for searched := 0; next.earlier >= v.first; searched++ {
		if searched == maxVersionsOfKey {
			return false
		}
		version := v.load(next.earlier)
		if change.follows(version.claim) {
			change.outOfOrder = version.outOfOrder || change.claim.Compare(version.claim) < 0
			break
		}
		if version.lowest > change.until { // its shortcut may pass over the new version
			version.lowest = change.until
			v.store(next.earlier, version)
			version = v.load(next.earlier)
		}
		next, number = version, next.earlier
	}
	next.key, next.row = change.key, bytes.Clone(next.row) // the store's bytes do not outlive a write
	if next.earlier < v.first && len(next.row) > 0 {
		since, columns := cutTime(next.row)
		if claim, _ := cutClaim(columns); !change.follows(claim) { // the oldest known row is later too
			first := v.push(rowVersion{until: since, claim: claim, key: change.key})
			next.earlier = first
			if number == 0 {
				v.latest.Put(change.key, v.keyOf(first))
			} else {
				v.store(number, next)
			}
			next, number = rowVersion{until: since, claim: claim, key: change.key}, first
		}
	}
	if number == 0 || len(next.row) == 0 && next.earlier != 0 && next.earlier < v.first {
		return false
	}
	change.row, change.earlier = next.row, next.earlier
	if len(change.row) > 0 || change.earlier != 0 || changed == nil {
		next.earlier = v.push(change)
	}
	next.row = changed
	v.store(number, next)
	return true
}

// follows reports whether a change comes after one with the given claim, which was read before it.
// Within a partition it always does.
func (r *rowVersion) follows(earlier Claim) bool {
	return r.claim.Partition == earlier.Partition || r.claim.Compare(earlier) > 0
}

// trim removes the oldest versions if they ended long before a time, or if there are too many. It
// removes at most two: enough to shrink the queue, and few if a timestamp is far in the future.
func (v *rowVersions) trim(time int64) {
	before := min(time, v.heldTime) - maxVersionAge.Milliseconds()
	for n := 0; n < 2 && v.first < min(v.held, v.end); n++ {
		oldest := v.load(v.first)
		if oldest.until >= before && !v.tooMany() {
			return
		}
		if v.latestOf(oldest.key) == v.first {
			v.latest.Delete(oldest.key)
			if v.onForgotten != nil {
				v.onForgotten(oldest.key)
			}
		}
		v.queue.Delete(v.keyOf(v.first))
		// A timestamp in the future must not make all later rows count as too old.
		v.first, v.forgotten = v.first+1, max(v.forgotten, min(oldest.until, v.c.now))
	}
}

func (v *rowVersions) tooMany() bool { return min(v.held, v.end) > v.first+maxVersions }

// rowAt returns the row that a key had at a time, or the oldest that is kept, or nil. It also returns
// about how many versions it has read.
func (v *rowVersions) rowAt(key, current []byte, time int64) (row []byte, steps int) {
	next, _, steps := v.seek(key, current, time)
	row = next.row
	if next.earlier >= v.first {
		if version := v.load(next.earlier); version.outOfOrder {
			var searched int
			row, searched = v.bestBefore(version, row, time)
			steps += searched
		}
	}
	if len(row) == 0 {
		return nil, steps
	}
	return row, steps
}

// bestBefore applies the rule of Claim to a change, which gave the key the row changed, and to those of
// the key's earlier changes that are not later than a time. It also returns how many versions it has read.
func (v *rowVersions) bestBefore(change rowVersion, changed []byte, time int64) (row []byte, searched int) {
	row, best, partitions := changed, change.claim, []int64{change.claim.Partition}
	compete := func(since int64, claim Claim, candidate []byte) {
		if since > time || slices.Contains(partitions, claim.Partition) {
			return
		}
		partitions = append(partitions, claim.Partition)
		if claim.Compare(best) > 0 {
			row, best = candidate, claim
		}
	}
	for ; change.earlier >= v.first && searched < maxVersionsOfKey; searched++ {
		earlier := v.load(change.earlier)
		compete(earlier.until, earlier.claim, change.row)
		change = earlier
	}
	if len(change.row) > 0 { // the oldest known row
		since, columns := cutTime(change.row)
		claim, _ := cutClaim(columns)
		compete(since, claim, change.row)
	}
	return row, searched
}
