package dedup

import (
	"encoding/binary"

	"github.com/polylog-mq/polylog/internal/record"
)

// A claim deduplicates a message that goes to several partitions, or to none. It is stored as a key of
// claimPartition, with its number in place of an offset.

// claimPartition is not the id of any partition.
const claimPartition record.PartitionID = 0

// Claim is what a key stands for during KeyWindowMs.
type Claim struct {
	// Number is about the log time of the key's first claim, in microseconds. It is above those of all earlier
	// claims in the shard.
	Number int64
	// Fulfilled is set once the message has reached all its targets.
	Fulfilled bool
	// Former is set if this is the claim of the former key in ClaimEither.
	Former bool
}

// Claim returns the claim of a key, and creates it unless there is one from less than KeyWindowMs ago.
func (t *Keys) Claim(now record.LogTime, key Key) Claim {
	if first, ok := t.Find(now, claimPartition, key); ok {
		_, fulfilled := t.Find(now, claimPartition, fulfilledKey(key, int64(first.Base)))
		return Claim{Number: int64(first.Base), Fulfilled: fulfilled}
	}
	// A restored table lacks the numbers of expired claims, but those are far below the present time.
	number := max(t.lastClaim+1, int64(now)*1000)
	t.Add(now, claimPartition, key, record.Offset(number))
	return Claim{Number: number}
}

// ClaimEither is Claim for a message that had another key under earlier settings. A claim of that former key takes
// precedence, but is never created.
func (t *Keys) ClaimEither(now record.LogTime, key, former Key) Claim {
	if _, ok := t.Find(now, claimPartition, former); !ok {
		return t.Claim(now, key)
	}
	c := t.Claim(now, former)
	c.Former = true
	return c
}

// Fulfill marks the claim of a key as fulfilled, if it has the given number.
func (t *Keys) Fulfill(now record.LogTime, key Key, number int64) {
	first, claimed := t.Find(now, claimPartition, key)
	mark := fulfilledKey(key, number)
	if _, marked := t.Find(now, claimPartition, mark); claimed && int64(first.Base) == number && !marked {
		t.Add(now, claimPartition, mark, first.Base)
	}
}

// fulfilledKey includes the number, because the mark outlives its claim.
func fulfilledKey(key Key, number int64) Key {
	binary.LittleEndian.PutUint64(key[:], binary.LittleEndian.Uint64(key[:])^uint64(number))
	return key
}
