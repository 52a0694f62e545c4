package exec

import "hash/crc32"

// keyTimeSlots is the number of slots in keyTimes, which then takes 32 KiB.
const keyTimeSlots = 1 << 12

// keyTimes holds, by the hash of a key, the time up to which an operator has emitted results that it cannot correct.
// It serves only to report incidents. Keys that share a slot can cause a false report, but cannot hide one. A new
// owner of the task starts without times. The zero value is ready, and allocates at its first use.
type keyTimes struct{ latest *[keyTimeSlots]int64 }

// The exchange's hash has the same remainder for all keys of a task, so this is another one.
func keyTimeSlot(key []byte) uint32 { return crc32.ChecksumIEEE(key) % keyTimeSlots }

func (k *keyTimes) note(key []byte, time int64) {
	if k.latest == nil {
		k.latest = new([keyTimeSlots]int64)
	}
	slot := &k.latest[keyTimeSlot(key)]
	*slot = max(*slot, time)
}

func (k *keyTimes) hasPassed(key []byte, time int64) bool {
	return k.latest != nil && time < k.latest[keyTimeSlot(key)]
}
