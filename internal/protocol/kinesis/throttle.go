package kinesis

import (
	"sync"
	"time"
)

// throttleTag, with the value "on", gives a stream Amazon's limits, so that applications can
// test how they deal with them. It is a tag because every client can set one.
const throttleTag = "polylog.limits"

// throttle tracks the usage of a stream's shards at this node. It is safe for concurrent use.
type throttle struct {
	mu     sync.Mutex
	shards map[int32]*allowance
}

// allowance holds one shard's token buckets.
type allowance struct{ putBytes, putRecords, getBytes, getCalls bucket }

// bucket is a token bucket with one second of capacity, stored as the time at which it is full
// again. It may be overdrawn once, so that a request of any permitted size eventually passes.
type bucket time.Duration

func (b *bucket) empty(now time.Duration) bool { return time.Duration(*b)-now >= time.Second }

func (b *bucket) take(now time.Duration, n, perSecond int) {
	*b = bucket(max(time.Duration(*b), now) + time.Duration(n)*time.Second/time.Duration(perSecond))
}

// of returns the allowance of a shard; mu is held.
func (t *throttle) of(shard int32) *allowance {
	if t.shards[shard] == nil {
		t.shards[shard] = new(allowance)
	}
	return t.shards[shard]
}

// put reports whether a shard takes a record of a size, and counts it if so.
func (t *throttle) put(now time.Duration, shard int32, size int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(shard)
	if a.putBytes.empty(now) || a.putRecords.empty(now) {
		return false
	}
	a.putBytes.take(now, size, putBytesRate)
	a.putRecords.take(now, 1, putRecordsRate)
	return true
}

// get reports whether a shard may return size bytes of records, and counts them if so.
func (t *throttle) get(now time.Duration, shard int32, size int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.of(shard)
	if a.getBytes.empty(now) || a.getCalls.empty(now) {
		return false
	}
	a.getBytes.take(now, size, getBytesRate)
	a.getCalls.take(now, 1, getCallsRate)
	return true
}

func (r *request) rateExceeded(shard int32) error {
	return errThroughput.Say("Rate exceeded for shard %s in stream %s.", shardID(shard), r.under(r.stream.Name))
}
