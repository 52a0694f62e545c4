package store

import (
	"math"
	"slices"
)

// Buckets is a key space whose keys are grouped by a time, such as the end of their window. A
// bucket can be scanned in the order of its keys, and old buckets expire as a whole, at a cost
// that does not depend on their size. Each bucket takes some hundred bytes that are never
// evicted, so times should be rounded.
//
// What is said about Space holds for Buckets too.
type Buckets struct {
	state   *State
	number  int
	buckets []*Space // sorted by time
	last    *Space   // the bucket that was used last, or nil
	expiry  int64    // buckets before this time have expired
}

// search is a binary search for a bucket. It runs for each window of each row, where the calls of
// slices.BinarySearchFunc would cost more than the comparisons.
func (b *Buckets) search(time int64) (int, bool) {
	low, high := 0, len(b.buckets)
	for low < high {
		if middle := (low + high) / 2; b.buckets[middle].time < time {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low, low < len(b.buckets) && b.buckets[low].time == time
}

// bucket returns a bucket, or nil if it does not exist.
func (b *Buckets) bucket(time int64) *Space {
	if b.last == nil || b.last.time != time {
		i, found := b.search(time)
		if !found {
			return nil
		}
		b.last = b.buckets[i]
	}
	return b.last
}

func (b *Buckets) create(time int64) *Space {
	s := b.state.newSpace(bucketPrefix(b.number, time))
	s.time = time
	i, _ := b.search(time)
	b.buckets = slices.Insert(b.buckets, i, s)
	return s
}

// Get returns the value of a key in a bucket.
func (b *Buckets) Get(time int64, key []byte) (value []byte, found bool) {
	if s := b.bucket(time); s != nil {
		return s.Get(key)
	}
	return nil, false
}

// Put sets the value of a key in a bucket. The time must not be one that Expire has covered; such
// a key may be ignored.
func (b *Buckets) Put(time int64, key, value []byte) {
	if time < b.expiry {
		return
	}
	s := b.bucket(time)
	if s == nil {
		s = b.create(time)
	}
	s.Put(key, value)
}

// Delete removes a key from a bucket, if it exists.
func (b *Buckets) Delete(time int64, key []byte) {
	if s := b.bucket(time); s != nil {
		s.Delete(key)
	}
}

// First returns the earliest bucket at or after a time. It may return a bucket whose keys have
// all been deleted.
func (b *Buckets) First(from int64) (time int64, found bool) {
	if i, _ := b.search(from); i < len(b.buckets) {
		return b.buckets[i].time, true
	}
	return 0, false
}

// Scan calls yield for the keys of a bucket that are not below from, in the order of their bytes,
// and reports whether it reached the end before yield returned false. To resume, also after a
// commit or on another node, pass the first key that is still to be visited.
//
// The key is valid during the call of yield. Yield may get, put and delete keys, and the scan
// sees what it does to later keys. It must not call Scan, Expire, Maintain or Commit.
//
// The first scan of a bucket takes time in proportion to its keys in memory. After that, a scan
// that does not go back over existing keys takes logarithmic time for each key.
func (b *Buckets) Scan(time int64, from []byte, yield func(key, value []byte) bool) (done bool) {
	s := b.bucket(time)
	return s == nil || s.Scan(from, yield)
}

// Expire permanently removes the buckets before a time.
//
// Expired keys get no tombstones: they leave the changelog when it is trimmed (see Committed).
// That works only if all large key spaces of the State are Buckets that expire. An operator that
// also keeps a large Space should delete a bucket's keys before it expires.
func (b *Buckets) Expire(before int64) {
	n, _ := b.search(before)
	if n == 0 {
		return
	}
	for _, s := range b.buckets[:n] {
		for _, r := range s.dirty {
			e := s.entry(r)
			b.state.changedBytes -= len(s.prefix) + e.keyLen() + e.valueLen()
		}
		b.state.filterBytes -= s.evicted.bytes
		*s = Space{state: s.state, counted: s.counted, expired: true}
		s.recount()
	}
	clear(b.buckets[:n])
	b.buckets, b.last, b.expiry = b.buckets[n:], nil, before
	b.state.expiredSpaces += n
	b.state.expiryChanged = b.state.copy != nil
}

// noExpiry is the expiry of Buckets of which none has expired.
const noExpiry = math.MinInt64
