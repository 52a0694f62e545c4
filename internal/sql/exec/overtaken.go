package exec

import (
	"hash/crc32"

	"github.com/polylog-mq/polylog/internal/sql/plan"
)

// joinedSlots is the number of slots in joinedTimes, which then takes 32 KiB.
const joinedSlots = 1 << 12

// joinedTimes holds the latest timestamp of the stream's rows that a join has emitted, by the hash of their key. A
// subquery's row from before that time comes too late for them, because a stream's result is never corrected.
// Keys that share a slot can cause a false report, but cannot hide one. A new owner of the task starts without times.
// The zero value is ready, and allocates at its first use.
type joinedTimes struct{ latest *[joinedSlots]int64 }

// The exchange's hash has the same remainder for all keys of a task, so this is another one.
func joinedSlot(key []byte) uint32 { return crc32.ChecksumIEEE(key) % joinedSlots }

func (j *joinedTimes) note(key []byte, time int64) {
	if j.latest == nil {
		j.latest = new([joinedSlots]int64)
	}
	slot := &j.latest[joinedSlot(key)]
	*slot = max(*slot, time)
}

func (j *joinedTimes) hasPassed(key []byte, time int64) bool {
	return j.latest != nil && time < j.latest[joinedSlot(key)]
}

// CountsOvertaken reports whether a stage joins a stream with a subquery, and counts the subquery's rows that
// came after later rows of the stream were joined; see Task.TakeBurstRows.
func CountsOvertaken(p *plan.Plan, stage int) bool {
	j := p.Stages[stage].Join
	return j != nil && j.Kind == plan.StreamTable && j.Corrections
}
