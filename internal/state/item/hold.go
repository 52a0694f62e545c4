package item

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// A hold keeps the members that a client has removed from a sorted set, until the client confirms that it has stored
// them elsewhere. If the client stays silent, they return to the set (ADR 29).
//
// A hold is stored as a sorted set with the same name, in the table "holds/ID/TABLE". Its value is the expiry time of
// the original set.

const (
	holdPrefix = "holds/"
	// holdLifetime is how long a hold lasts after its latest removal, in ms.
	holdLifetime = 30_000
)

func (k Key) holdKey(id uint64) Key {
	return Key{k.Tenant, holdPrefix + strconv.FormatUint(id, 10) + "/" + k.Table, k.Name}
}

// heldSet returns the key of the sorted set whose members a hold keeps, or false if k is not the key of a hold.
func (k Key) heldSet() (Key, bool) {
	rest, isHold := strings.CutPrefix(k.Table, holdPrefix)
	_, k.Table, _ = strings.Cut(rest, "/")
	return k, isHold
}

// EndHold is the command that deletes a hold, if it exists.
type EndHold struct {
	// Key and Hold are those of the SetCommand.
	Key
	Hold uint64
	// Restore returns the members to their set.
	Restore bool
}

// IsEndHold reports whether a logged command is an EndHold.
func IsEndHold(b []byte) bool { return len(b) > 0 && b[0] == kindEndHold }

// AppendTo appends the logged form (docs/format/item.md).
func (c *EndHold) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendUvarint(appendKey(append(dst, kindEndHold), c.Key), c.Hold), c.Restore)
}

// DecodeEndHold decodes a command written by AppendTo. It does not retain b.
func DecodeEndHold(b []byte) (*EndHold, error) {
	r := codec.NewReader(b)
	if kind := r.Byte(); kind != kindEndHold {
		r.Fail("a command of kind %d", kind)
	}
	c := &EndHold{Key: readKey(&r), Hold: r.Uvarint(math.MaxUint64), Restore: r.Bool()}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding the end of a hold: %w", err)
	}
	return c, nil
}

// ApplyEndHold applies a command.
func (s *State) ApplyEndHold(now record.LogTime, c *EndHold) {
	if e := s.find(c.holdKey(c.Hold)); e != nil && c.Restore {
		s.expire(now, e)
	} else {
		s.remove(e)
	}
}

// hold adds the members that a command has removed to the command's hold. ends is the expiry time of their set.
func (s *State) hold(now record.LogTime, c *SetCommand, d *draft, ends record.LogTime) {
	k := c.holdKey(c.Hold)
	held := draft{Members: s.Members(k)}
	held.addMissing(slices.DeleteFunc(d.removed, func(e *stored) bool { return d.find(e.digest) != nil }))
	if len(held.changed) > 0 {
		s.storeSet(k, Item{Ends: now + holdLifetime, Value: binary.AppendVarint(nil, int64(ends))}, &held)
	}
}

// expire deletes an item. The members of a hold return to their set, beyond its size limit if necessary. A member that
// is in the set again keeps its new score, and none returns if a string or a mirror's copy has replaced the set.
func (s *State) expire(now record.LogTime, e *entry) {
	held := s.Members(e.key)
	s.remove(e)
	k, isHold := e.key.heldSet()
	if !isHold {
		return
	}
	ends, _ := binary.Varint(e.Value)
	d, next := draft{}, Item{Ends: record.LogTime(ends)}
	switch old := s.find(k); {
	case old == nil || !old.Live(now):
		s.remove(old)
	case !old.IsSet() || old.Mirror != 0:
		return
	default:
		d.Members, next = s.Members(k), *old.Item
	}
	d.addMissing(held.slice(0, held.len()))
	if len(d.changed) > 0 && next.Live(now) {
		s.storeSet(k, next, &d)
	}
}

// addMissing adds the members whose names are not in the set. Of several with one name, it adds the first.
func (d *draft) addMissing(list []*stored) {
	d.add(&Operation{Kind: Add, Flags: OnlyNew, Members: membersOf(list)})
}
