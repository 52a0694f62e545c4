package item

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Limits of sorted sets, in bytes as Member.Size counts them.
const (
	// MaxSetBytes bounds a sorted set.
	MaxSetBytes = 64 << 20
	// putBackBytes is the room beyond MaxSetBytes for members with the flag PutBack.
	putBackBytes = 16 << 20
	// MaxResultBytes bounds the results of one command, so that they fit into a message between nodes.
	MaxResultBytes = MaxSetBytes + putBackBytes
	// smallSetBytes is the size up to which Scan returns a whole set.
	smallSetBytes = 128 * (Overhead + 64)
)

// Errors of sorted sets. After each of them the set is unchanged.
var (
	// ErrSetFull refuses members that would take a set over MaxSetBytes.
	ErrSetFull = errors.New("the sorted set is full")
	// ErrResultTooLarge refuses operations whose results would exceed their limit.
	ErrResultTooLarge = errors.New("the result is too large")
)

// SetInfo describes a sorted set. It is zero in any other item.
type SetInfo struct {
	// Revision changes whenever the members do. Item.Version does not, so that a Put that deletes or replaces a
	// busy set cannot starve.
	Revision uint64
	// Len is the number of members, at least 1, and Bytes the sum of their sizes.
	Len, Bytes int64
}

// IsSet reports whether the item is a sorted set. x may be nil.
func (x *Item) IsSet() bool { return x != nil && x.Set.Revision != 0 }

// SetCommand runs operations on a sorted set, all of them or none. A missing set counts as empty, and an empty
// one is deleted.
type SetCommand struct {
	Key
	// Mirror becomes Item.Mirror. An existing set must have that mirror, or the one named by Promoted.
	Mirror, Promoted uint64
	// MaxResult bounds the sum of Member.Size over the results. It is at most MaxResultBytes.
	MaxResult  int64
	Operations []Operation
	// Hold, unless it is 0, names a hold that receives the removed members; see EndHold. The caller chooses it, and
	// shares it with no other caller.
	Hold uint64
}

// Members returns, in constant time, the content of a sorted set, which may have expired. It is empty if the
// item is missing or no set.
func (s *State) Members(k Key) Members {
	if m := s.sets[k]; m != nil {
		return *m
	}
	return Members{}
}

// EachSet calls visit for each sorted set, in all tenants and in no order, including expired sets but no holds.
func (s *State) EachSet(visit func(Key, *Item)) {
	for k := range s.sets {
		if _, isHold := k.heldSet(); !isHold {
			visit(k, s.Get(k))
		}
	}
}

// ApplySet applies a command, and returns a result for each operation. Errors: ErrWrongType, ErrSetFull,
// ErrResultTooLarge, ErrClaimed, ErrTooMany, and ErrChanged if the set has another mirror than the command expects.
func (s *State) ApplySet(now record.LogTime, c *SetCommand) ([]Result, error) {
	old, d, next := s.find(c.Key), draft{room: c.MaxResult, copied: c.Mirror != 0}, Item{Mirror: c.Mirror}
	live := old != nil && old.Live(now)
	if live {
		switch {
		case !old.IsSet():
			return nil, ErrWrongType
		case old.Mirror == c.Mirror:
			next.Version = old.Version
		case old.Mirror != c.Promoted || c.Promoted == 0:
			return nil, ErrChanged
		}
		d.Members, next.Ends = s.Members(c.Key), old.Ends
	}
	results, err := d.runAll(c.Operations)
	switch {
	case err != nil || len(d.changed) == 0:
		return results, err
	case c.Hold != 0 && s.count >= MaxItems-1: // the set and the hold may both be new
		return nil, ErrTooMany
	case d.len() == 0:
	case !live && s.isClaimed(now, c.Key, c.Mirror):
		return nil, ErrClaimed
	case old == nil && s.count == MaxItems:
		return nil, ErrTooMany
	}
	if c.Hold != 0 {
		s.hold(now, c, &d, next.Ends)
	}
	if !live || d.len() == 0 {
		s.remove(old)
	} else if d.emptied && !d.copied { // the key was deleted in between, with its expiry time
		next.Version, next.Ends = 0, 0
	}
	if d.len() > 0 {
		s.storeSet(c.Key, next, &d)
	}
	return results, nil
}

// storeSet stores an item with the members of a draft, which is not empty. If next has no version, it gets one.
func (s *State) storeSet(k Key, next Item, d *draft) {
	for _, digest := range d.changed {
		page.Touch(s.memberPages, memberKey{k, digest})
	}
	next.Set = SetInfo{Revision: s.nextVersion(k, 0), Len: d.len(), Bytes: d.bytes}
	if next.Version == 0 {
		next.Version = s.nextVersion(k, next.Mirror)
	}
	s.add(&entry{Item: &next, key: k})
	s.sets[k] = new(d.Members)
}

// dropMembers deletes the members of an item, if it has any.
func (s *State) dropMembers(k Key) {
	if m := s.sets[k]; m != nil {
		for digest := range m.All() {
			page.Touch(s.memberPages, memberKey{k, digest})
		}
		delete(s.sets, k)
	}
}
