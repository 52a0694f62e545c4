package exec

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/sql/store"
)

// The key spaces of rowVersions: see docs/format/sql-state.md.
const (
	versionsSpace      = 2
	latestVersionSpace = 3
)

// rowVersions keeps the rows that recent changes of a table have replaced, so that a stream's row
// that arrives after such a change still finds the row of its own time.
//
// The versions of all keys form one queue, numbered in the order of the changes. Each version links
// to the one before it with the same key:
//
//	queue    first --> 7: a=1 until 9s    8: b=5 until 9s    9: a=2 until 12s <-- end - 1
//	                   ^-------------------------------------'
//	latest   a --> 9, b --> 8
type rowVersions struct {
	queue, latest *store.Space
	// The queue holds the numbers from first up to end. Numbers start at 1, so that 0 means none.
	first, end uint64

	number, value []byte // buffers
}

// rowVersion is what a key held before a change.
type rowVersion struct {
	// until is the timestamp of the change.
	until int64
	// earlier is the number of the key's version before this one, which may have been forgotten.
	earlier uint64
	// row is empty if the key had been deleted.
	key, row []byte
}

func newRowVersions(state *store.State, position []byte) rowVersions {
	first, n := binary.Uvarint(position)
	end, _ := binary.Uvarint(position[max(n, 0):])
	return rowVersions{queue: state.Space(versionsSpace), latest: state.Space(latestVersionSpace), first: max(first, 1), end: max(end, 1)}
}

func (v *rowVersions) appendPosition(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, v.first), v.end)
}

// keyOf returns a version's key in the queue, which is valid until the next call.
func (v *rowVersions) keyOf(number uint64) []byte {
	v.number = binary.AppendUvarint(v.number[:0], number)
	return v.number
}

func (v *rowVersions) load(number uint64) rowVersion {
	stored := storedRow(v.queue, v.keyOf(number))
	until, stored := cutTime(stored)
	earlier, n := binary.Uvarint(stored)
	key, row := cutSized(stored[max(n, 0):])
	return rowVersion{until: until, earlier: earlier, key: key, row: row}
}

// latestOf returns the number of a key's latest version, or 0.
func (v *rowVersions) latestOf(key []byte) uint64 {
	if v.first == v.end {
		return 0
	}
	number, _ := binary.Uvarint(storedRow(v.latest, key))
	return number
}

// add records that a change at the given time replaces a key's row, which is nil if it had none.
func (v *rowVersions) add(key, row []byte, time int64) {
	if earlier := v.latestOf(key); row != nil || earlier != 0 {
		v.value = binary.AppendUvarint(binary.AppendUvarint(v.value[:0], uint64(time)), earlier)
		v.value = append(codec.AppendBytes(v.value, key), row...)
		v.queue.Put(v.keyOf(v.end), v.value)
		v.latest.Put(key, v.keyOf(v.end))
		v.end++
	}
	v.forget(time - maxVersionAge.Milliseconds())
}

// forget removes the oldest versions if they ended before a time, or if there are too many. It
// removes at most two: enough to shrink the queue, and few if a timestamp is far in the future.
func (v *rowVersions) forget(before int64) {
	for n := 0; n < 2 && v.first < v.end; n++ {
		oldest := v.load(v.first)
		if oldest.until >= before && v.end-v.first <= maxVersions {
			return
		}
		if v.latestOf(oldest.key) == v.first {
			v.latest.Delete(oldest.key)
		}
		v.queue.Delete(v.keyOf(v.first))
		v.first++
	}
}

// rowAt undoes a key's last changes, as far as they are later than a time and are still kept. It
// returns the resulting row or nil, and the number of changes that it has undone.
func (v *rowVersions) rowAt(key, current []byte, time int64) (row []byte, undone int) {
	row = current
	for number := v.latestOf(key); number >= v.first && undone < maxVersionsOfKey; undone++ {
		version := v.load(number)
		if version.until <= time {
			break
		}
		row, number = version.row, version.earlier
	}
	if len(row) == 0 {
		return nil, undone
	}
	return row, undone
}
