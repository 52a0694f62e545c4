package item

import (
	"errors"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/lib/tombstone"
	"github.com/polylog-mq/polylog/internal/record"
)

// Limits.
const (
	// MaxItems bounds the items of a shard.
	MaxItems = 1 << 20
	// MaxNameLen bounds each part of a key, MaxValue the value, in bytes.
	MaxNameLen = 4 << 10
	MaxValue   = 512 << 10
	// MaxLargeValue bounds the value of a Put with Large, in bytes.
	MaxLargeValue = 5 << 20

	// Overhead is the memory that an item takes beside its key and value, in bytes.
	Overhead = 256

	// endsPerTick bounds the items that expire in one tick.
	endsPerTick = 1 << 10
)

// Errors that a command can return.
var (
	// ErrChanged means that the item's version differs from Put.Was.
	ErrChanged = errors.New("the item has changed")
	// ErrWrongType means that the key holds something that the command cannot use or replace.
	ErrWrongType = errors.New("the key holds another type")
	// ErrTooMany means that the shard has no room for another item.
	ErrTooMany = errors.New("too many items")
)

// Key names an item. Tenant "" is the default.
type Key struct{ Tenant, Table, Name string }

// Item is a value at one moment. It never changes.
type Item struct {
	// Version is never reused for the same key, and is never 0.
	Version uint64
	// Ends is when the item expires, or 0 for never.
	Ends  record.LogTime
	Value []byte
	// Mirror is the job that has copied the item from another cluster, or 0 if a client has written it.
	Mirror uint64
	// Set describes a sorted set, which has no Value.
	Set SetInfo
}

// Size returns about how many bytes of memory the item takes, with its members.
func (x *Item) Size(k Key) int64 { return SizeOf(k, x.Value) + x.Set.Bytes }

// copyVersion is set in the version of every copied item, so that a write shows whether it replaces one.
const copyVersion = 1 << 63

// Live reports whether the item exists and has not expired.
func (x *Item) Live(now record.LogTime) bool { return x != nil && (x.Ends == 0 || x.Ends > now) }

// entry is an item in the state.
type entry struct {
	*Item
	key Key
	deadline.Place
}

// Before orders items by expiry time.
func (e *entry) Before(o *entry) bool {
	if e.Ends != o.Ends {
		return e.Ends < o.Ends
	}
	return e.Version < o.Version
}

// table names a table.
type table struct{ tenant, name string }

func (k Key) table() table { return table{k.Tenant, k.Table} }

// State is the items of a shard. It belongs to the shard's loop.
type State struct {
	tables map[table]map[string]*entry // empty tables are removed
	sizes  map[table]int               // of each table's values, in bytes
	orders map[table]btree.Set[Position]
	count  int   // number of items in all tables
	bytes  int64 // the sum of Item.Size
	due    deadline.Queue[*entry]
	last   uint64 // the last version assigned
	pages  *page.Set[Key]

	removed tombstone.Set[Key] // for History; neither replicated nor read by any command

	sets        map[Key]*Members // of the items that are sorted sets
	memberPages *page.Set[memberKey]
	restoring   map[Key][]*stored
}

// New returns a state without items.
func New() *State {
	s := &State{tables: map[table]map[string]*entry{}, sizes: map[table]int{}, orders: map[table]btree.Set[Position]{}}
	s.sets, s.restoring = map[Key]*Members{}, map[Key][]*stored{}
	s.pages, s.memberPages = page.New(s.encodePage), page.New(s.encodeMember)
	return s
}

func (s *State) find(k Key) *entry { return s.tables[k.table()][k.Name] }

// Get returns an item, which may have expired, or nil.
func (s *State) Get(k Key) *Item {
	if e := s.find(k); e != nil {
		return e.Item
	}
	return nil
}

// History shows whether a key was written between two moments, even if its item is gone: it was if the later Written
// exceeds the earlier Now. The two may come from different replicas.
type History struct {
	// Now is the last version that the shard has assigned.
	Now uint64
	// Written is at least every version that the key has had. It is too high after a restore, and after thousands
	// of other keys were removed.
	Written uint64
}

// History returns the history of a key.
func (s *State) History(k Key) History {
	h := History{Now: s.last, Written: s.removed.Latest(k)}
	if e := s.find(k); e != nil {
		h.Written = max(h.Written, e.Version&^copyVersion)
	}
	return h
}

// Each calls visit for each item of a table, in no order, including expired items.
func (s *State) Each(tenant, name string, visit func(name string, i *Item)) {
	for k, e := range s.tables[table{tenant, name}] {
		visit(k, e.Item)
	}
}

// EachIn calls visit for each item of the tables whose names match, in all tenants and in no order,
// including expired items.
func (s *State) EachIn(match func(table string) bool, visit func(Key, *Item)) {
	for t, entries := range s.tables {
		if match(t.name) {
			for _, e := range entries {
				visit(e.key, e.Item)
			}
		}
	}
}

// Size returns how many items a table has, and the size of their values in bytes.
func (s *State) Size(tenant, name string) (count, bytes int) {
	t := table{tenant, name}
	return len(s.tables[t]), s.sizes[t]
}

// Count returns how many items the tables of a name have in all tenants.
func (s *State) Count(name string) (n int) {
	for t, entries := range s.tables {
		if t.name == name {
			n += len(entries)
		}
	}
	return n
}

// SizeOf returns about how many bytes of memory an item without members takes.
func SizeOf(k Key, value []byte) int64 {
	return int64(Overhead + len(k.Tenant) + len(k.Table) + len(k.Name) + len(value))
}

// Bytes returns the sum of Item.Size over all items, including expired ones.
func (s *State) Bytes() int64 { return s.bytes }

// Deletions returns the commands that delete a tenant's items, in no order.
func (s *State) Deletions(tenant string) (all []Put) {
	for t, entries := range s.tables {
		if t.tenant != tenant {
			continue
		}
		for _, e := range entries {
			all = append(all, Put{Key: e.key, Was: e.Version, Delete: true})
		}
	}
	return all
}

// Put is the command that writes an item, or deletes it. Either removes the members of a sorted set.
type Put struct {
	Key
	// Was is the version that the caller last read, or 0 if the item did not exist then.
	Was    uint64
	Delete bool
	Ends   record.LogTime
	Value  []byte
	// Mirror becomes Item.Mirror.
	Mirror uint64
	// KeepMembers keeps a sorted set, so that only its expiry time changes. Was must name a set.
	KeepMembers bool
	// Overwrite, unless it is nil, is the condition in place of Was. It excludes Mirror and KeepMembers.
	Overwrite *Overwrite
	// Unconditional ignores Was. It excludes the three fields above.
	Unconditional bool
	// Large allows a value of MaxLargeValue bytes. It excludes Overwrite, Mirror and KeepMembers, and needs
	// member.LargeItems.
	Large bool
}

// Overwrite lets a Put apply to a client's string whatever its value is, so that the Put cannot starve on a busy
// counter. The result of such a Put is the item that it has replaced.
type Overwrite struct {
	// Ends is the expiry time that the string must have.
	Ends record.LogTime
	// KeepValue changes only the expiry time.
	KeepValue bool
}

// ReplacesCopy reports whether the command applies only to an item that a mirror has written.
func (c *Put) ReplacesCopy() bool { return c.Was&copyVersion != 0 }

// AppendTo appends the logged form (docs/format/item.md).
func (c *Put) AppendTo(dst []byte) []byte {
	switch {
	case c.Large:
		dst = codec.AppendBool(append(dst, kindLarge), c.Unconditional)
	case c.Overwrite != nil:
		dst = codec.AppendBool(codec.AppendVarint(append(dst, kindOverwrite), int64(c.Overwrite.Ends)), c.Overwrite.KeepValue)
	case c.Unconditional:
		dst = append(dst, kindUnconditional)
	case c.KeepMembers:
		dst = codec.AppendUvarint(append(dst, kindKeep), c.Mirror)
	case c.Mirror == 0:
		dst = append(dst, kindPut)
	default:
		dst = codec.AppendUvarint(append(dst, kindCopy), c.Mirror)
	}
	dst = appendKey(dst, c.Key)
	dst = codec.AppendBool(codec.AppendUvarint(dst, c.Was), c.Delete)
	return codec.AppendBytes(codec.AppendVarint(dst, int64(c.Ends)), c.Value)
}

// The first byte of a command.
const (
	kindPut   = 1
	kindCopy  = 2
	kindKeep  = 3
	kindSet   = 4
	kindClaim = 5

	kindHeldSet   = 6
	kindEndHold   = 7
	kindAddition  = 8
	kindOverwrite = 9

	kindUnconditional = 10
	kindLarge         = 11
)

// DecodePut decodes a command written by AppendTo. It does not retain b.
func DecodePut(b []byte) (*Put, error) {
	r := codec.NewReader(b)
	c, limit := new(Put), MaxValue
	switch kind := r.Byte(); kind {
	case kindPut:
	case kindLarge:
		c.Large, c.Unconditional, limit = true, r.Bool(), MaxLargeValue
	case kindUnconditional:
		c.Unconditional = true
	case kindCopy:
		c.Mirror = readMirror(&r)
	case kindKeep:
		c.Mirror, c.KeepMembers = r.Uvarint(math.MaxUint64), true
	case kindOverwrite:
		c.Overwrite = &Overwrite{Ends: record.LogTime(r.Varint(0, math.MaxInt64)), KeepValue: r.Bool()}
	default:
		r.Fail("a command of kind %d", kind)
	}
	c.Key, c.Was, c.Delete = readKey(&r), r.Uvarint(math.MaxUint64), r.Bool()
	c.Ends = record.LogTime(r.Varint(0, math.MaxInt64))
	c.Value = append([]byte{}, r.Bytes(limit)...)
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about items: %w", err)
	}
	return c, nil
}

func readMirror(r *codec.Reader) uint64 {
	job := r.Uvarint(math.MaxUint64)
	if job == 0 {
		r.Fail("a copy without its mirror")
	}
	return job
}

func appendKey(dst []byte, k Key) []byte {
	return codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, k.Tenant), k.Table), k.Name)
}

func readKey(r *codec.Reader) Key {
	return Key{r.String(MaxNameLen), r.String(MaxNameLen), r.String(MaxNameLen)}
}

// Apply applies a command and returns the resulting item, or nil if it was deleted; but see Overwrite. Errors:
// ErrChanged, ErrClaimed, ErrTooMany.
func (s *State) Apply(now record.LogTime, c *Put) (*Item, error) {
	if c.Overwrite != nil {
		return s.overwrite(now, c)
	}
	e := s.find(c.Key)
	was := uint64(0)
	if e != nil && e.Live(now) {
		was = e.Version
	}
	switch {
	case was != c.Was && !c.Unconditional:
		return nil, ErrChanged
	case c.Delete:
		s.remove(e)
		return nil, nil
	case was == 0 && s.isClaimed(now, c.Key, c.Mirror):
		return nil, ErrClaimed
	case e == nil && s.count == MaxItems:
		return nil, ErrTooMany
	}
	next := &Item{Version: s.nextVersion(c.Key, c.Mirror), Ends: c.Ends, Value: c.Value, Mirror: c.Mirror}
	if c.KeepMembers && was != 0 {
		next.Set = e.Set
	} else {
		s.dropMembers(c.Key)
	}
	s.add(&entry{Item: next, key: c.Key})
	return next, nil
}

// overwrite is Apply for a Put with Overwrite.
func (s *State) overwrite(now record.LogTime, c *Put) (*Item, error) {
	old := s.Get(c.Key)
	if !old.Live(now) || old.IsSet() || old.Mirror != 0 || old.Ends != c.Overwrite.Ends {
		return nil, ErrChanged
	}
	put := &Put{Key: c.Key, Was: old.Version, Delete: c.Delete, Ends: c.Ends, Value: c.Value}
	if c.Overwrite.KeepValue {
		put.Value = old.Value
	}
	_, err := s.Apply(now, put)
	return old, err
}

// nextVersion assigns a version to an item that is about to be written, by a mirror's job or by a client (0).
func (s *State) nextVersion(k Key, mirror uint64) uint64 {
	page.Touch(s.pages, k)
	page.Touch(s.pages, Key{})
	s.last++
	if mirror != 0 {
		return s.last | copyVersion
	}
	return s.last
}

// add stores an entry, in place of the one with the same key.
func (s *State) add(e *entry) {
	t := e.key.table()
	if s.tables[t] == nil {
		s.tables[t] = map[string]*entry{}
	}
	if old := s.tables[t][e.key.Name]; old != nil {
		e.key = old.key // share the name's memory with the ordered set
		s.uncount(old)
	} else {
		s.orders[t] = btree.With(s.orders[t], e.key.position())
	}
	s.tables[t][e.key.Name] = e
	s.sizes[t] += len(e.Value)
	s.count++
	s.bytes += e.Size(e.key)
	if e.Ends > 0 {
		deadline.Set(&s.due, e)
	}
}

func (s *State) remove(e *entry) {
	if e == nil {
		return
	}
	page.Touch(s.pages, e.key)
	s.removed.Add(e.key, e.Version&^copyVersion)
	s.dropMembers(e.key)
	s.uncount(e)
	t := e.key.table()
	s.orders[t] = btree.Without(s.orders[t], e.key.position())
	delete(s.tables[t], e.key.Name)
	if len(s.tables[t]) == 0 {
		delete(s.tables, t)
		delete(s.sizes, t)
		delete(s.orders, t)
	}
}

// uncount takes an entry out of the totals and the deadlines.
func (s *State) uncount(e *entry) {
	deadline.Remove(&s.due, e)
	s.sizes[e.key.table()] -= len(e.Value)
	s.count--
	s.bytes -= e.Size(e.key)
}

// NextDeadline returns the log time at which Tick has work to do, or false if no item expires.
func (s *State) NextDeadline() (record.LogTime, bool) {
	if deadline.Len(&s.due) == 0 {
		return 0, false
	}
	return deadline.First(&s.due).Ends, true
}

// Tick deletes a bounded number of expired items, and returns the members of expired holds to their sets.
func (s *State) Tick(now record.LogTime) {
	for range endsPerTick {
		if deadline.Len(&s.due) == 0 || deadline.First(&s.due).Ends > now {
			return
		}
		s.expire(now, deadline.First(&s.due))
	}
}

// Freeze begins a checkpoint of the present state.
func (s *State) Freeze() {
	page.Freeze(s.pages)
	page.Freeze(s.memberPages)
}

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	for more() {
		if !page.Next(s.pages, func(k Key, value []byte) { emit(appendKey(nil, k), value) }) &&
			!page.Next(s.memberPages, func(k memberKey, value []byte) { emit(k.encode(), value) }) {
			return true
		}
	}
	return false
}

// encodePage encodes an item. The page with the empty key holds the last assigned version.
func (s *State) encodePage(dst []byte, k Key) ([]byte, bool) {
	if k == (Key{}) {
		return codec.AppendUvarint(dst, s.last), true
	}
	e := s.find(k)
	if e == nil {
		return dst, false
	}
	dst = codec.AppendBytes(codec.AppendVarint(codec.AppendUvarint(dst, e.Version), int64(e.Ends)), e.Value)
	if e.Version&copyVersion != 0 {
		dst = codec.AppendUvarint(dst, e.Mirror)
	}
	if e.IsSet() {
		dst = codec.AppendVarint(codec.AppendVarint(codec.AppendUvarint(dst, e.Set.Revision), e.Set.Len), e.Set.Bytes)
	}
	return dst, true
}

// RestorePage loads one checkpoint page. Pages may come in any order.
func (s *State) RestorePage(key, value []byte) error {
	kr, r := codec.NewReader(key), codec.NewReader(value)
	k := readKey(&kr)
	if n := len(Digest{}); kr.Err() == nil && kr.Len() == n {
		return s.restoreMember(k, key[len(key)-n:], value)
	}
	if err := kr.Close(); err != nil {
		return fmt.Errorf("the key of an item: %w", err)
	}
	if k == (Key{}) {
		s.last = r.Uvarint(math.MaxUint64)
		s.removed.Forget(s.last)
	} else {
		x := &Item{Version: r.Uvarint(math.MaxUint64), Ends: record.LogTime(r.Varint(0, math.MaxInt64))}
		x.Value = append([]byte{}, r.Bytes(MaxLargeValue)...)
		if x.Version&copyVersion != 0 {
			x.Mirror = readMirror(&r)
		}
		if r.Len() > 0 {
			x.Set = SetInfo{r.Uvarint(math.MaxUint64), readInt(&r), readInt(&r)}
			if _, ok := s.restoring[k]; !ok {
				s.restoring[k] = nil // Restored must also notice a set that has lost all its members
			}
		}
		s.add(&entry{Item: x, key: k})
	}
	if err := r.Close(); err != nil {
		return fmt.Errorf("restoring an item: %w", err)
	}
	return nil
}
