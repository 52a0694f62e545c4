package store

import (
	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// commit is a commit that the Copy has not passed yet.
type commit struct {
	number  uint64
	end     int64  // the changelog's end offset after the commit; negative until it is durable
	deleted []byte // the changelog keys that the commit deleted, each after its length
}

// Committed describes the changes that State.Commit yielded.
type Committed struct {
	// Number is what to pass to State.Durable.
	Number uint64
	// Trim, unless it is 0, is an offset before which the changelog holds nothing of value once
	// this commit is durable. The caller should move the log start offset there, with the commit
	// or after it. An offset that is not used is made up for by a later one.
	Trim int64
}

// Changed reports whether Commit would yield any record.
func (s *State) Changed() bool { return s.changedBytes > 0 || s.expiryChanged }

// ChangedBytes returns about how many bytes of keys and values Commit would yield.
func (s *State) ChangedBytes() int { return s.changedBytes }

// Commit calls yield with a changelog record for each key that changed since the last commit. A
// nil value is a tombstone; an empty value is not nil. The slices are valid during the call.
//
// The caller appends the records to the changelog atomically, and in the order of the commits. If
// that fails, it must close the State. If Err is set, Commit returns it and yields nothing.
func (s *State) Commit(yield func(key, value []byte)) (Committed, error) {
	if s.err != nil || !s.Changed() {
		return Committed{Number: s.last}, s.err
	}
	s.last++
	result, c := Committed{Number: s.last}, commit{number: s.last, end: -1}
	if s.expiryChanged {
		result.Trim = s.logExpiry(yield)
	}
	for _, space := range s.changed {
		s.key = append(s.key[:0], space.prefix...)
		for _, r := range space.dirty {
			e := space.entry(r)
			e[0] &^= flagDirty
			e.setStamp(c.number)
			s.key = append(s.key[:len(space.prefix)], e.key()...)
			if e.has(flagDeleted) {
				c.deleted = codec.AppendBytes(c.deleted, s.key)
			}
			yield(s.key, e.logged())
		}
		space.dirty = nil
		space.touch()
	}
	clear(s.changed)
	s.changed, s.changedBytes, s.expiryChanged = s.changed[:0], 0, false
	s.commits = append(s.commits, c)
	s.bytes += cap(c.deleted)
	return result, nil
}

// logExpiry yields the expiry of all Buckets, and returns the offset for Committed.Trim. It marks
// small Spaces as changed, so that their old records do not prevent the trim.
func (s *State) logExpiry(yield func(key, value []byte)) (trim int64) {
	trim = min(s.end, s.copy.Flushed()) // the Copy must not find its next record gone
	for number, b := range s.buckets {
		if b == nil {
			continue
		}
		if b.expiry != noExpiry {
			s.key = AppendTime(append(s.key[:0], byte(kindExpiry+number)), b.expiry)
			yield(s.key[:1], s.key[1:])
		}
		for _, bucket := range b.buckets {
			trim = min(trim, bucket.oldest)
		}
	}
	for _, space := range s.spaces {
		if space != nil && (!space.complete() || space.live > maxRewrittenBytes) {
			trim = min(trim, space.oldest)
		}
	}
	for _, space := range s.spaces {
		if space == nil || space.oldest >= trim {
			continue
		}
		for r, e := range space.all() {
			if !e.has(flagDirty | flagDeleted) {
				space.markDirty(r, e)
			}
		}
		space.oldest = s.end
	}
	return trim
}

// Durable reports that the commits up to a number are in the changelog, whose end offset after
// them is end.
func (s *State) Durable(number uint64, end int64) {
	s.end = max(s.end, end)
	for i := len(s.commits) - 1; i >= 0 && s.commits[i].end < 0; i-- {
		if s.commits[i].number <= number {
			s.commits[i].end = end
		}
	}
}

// followCopy forgets the commits that the Copy has passed, and the keys that they deleted. It
// reports whether it stopped early because it has done enough for one call of Maintain.
func (s *State) followCopy() (more bool) {
	flushed, work := s.copy.Flushed(), 0
	for len(s.commits) > 0 && s.commits[0].end >= 0 && s.commits[0].end <= flushed {
		if work > maintainBytes/4 {
			return true
		}
		c := s.commits[0]
		for r := codec.NewReader(c.deleted); r.Len() > 0; {
			space, key := s.spaceOf(r.Bytes(len(c.deleted)))
			if space == nil {
				continue
			}
			slot, e := space.find(key, space.hash(key))
			if e != nil && e.has(flagDeleted) && !e.has(flagDirty) && e.stamp() == c.number {
				space.touch()
				space.remove(slot, e)
			}
		}
		work += len(c.deleted)
		s.commits[0] = commit{}
		s.commits, s.stored, s.fruitless = s.commits[1:], c.number, 0
		s.bytes -= cap(c.deleted)
	}
	return false
}

// spaceOf returns the Space or bucket of a changelog key, or nil, and the key within it.
func (s *State) spaceOf(logged []byte) (*Space, []byte) {
	switch kind, number, time, key := splitKey(logged); kind {
	case kindSpace:
		return s.spaces[number], key
	case kindBucket:
		return s.Buckets(number).bucket(time), key
	default:
		return nil, nil
	}
}
