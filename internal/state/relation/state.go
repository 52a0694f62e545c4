package relation

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable"
	"github.com/polylog-mq/polylog/internal/lib/page"
)

// State holds the relations. It belongs to the loop of the metadata group.
type State struct {
	snapshot *Snapshot
	// revision is the last revision that any tenant was given.
	revision uint64
	count    int
	pages    *page.Set[pageKey]
}

// pageKey names a checkpoint page.
type pageKey struct {
	kind   byte
	tenant string // for pageTenant and pageRelation
	key    Key    // for pageRelation
}

// The first byte of a page's key. The numbers are part of the checkpoint's format.
const (
	pageRoot = 1 + iota
	pageTenant
	pageRelation
)

// New returns a state without relations. The pages of a checkpoint may follow.
func New() *State {
	s := &State{snapshot: &Snapshot{}}
	s.pages = page.New(s.encodePage)
	return s
}

// Snapshot returns the relations as of now.
func (s *State) Snapshot() *Snapshot { return s.snapshot }

// Check returns why a change is refused, or nil. It changes nothing.
func (s *State) Check(c *Change) error {
	if now := s.snapshot.Revision(c.Tenant); c.Revision != now {
		return fmt.Errorf("%w: they are at revision %d, not %d", ErrStale, now, c.Revision)
	}
	for _, k := range c.Drop {
		if s.snapshot.Get(c.Tenant, k) == nil {
			return fmt.Errorf("%w: %q", ErrUnknown, k.Name)
		}
	}
	count := s.count
	for i := range c.Put {
		if err := c.Put[i].check(); err != nil {
			return err
		}
		if s.snapshot.Get(c.Tenant, c.Put[i].Key()) == nil {
			count++
		}
	}
	if count > MaxRelations {
		return fmt.Errorf("%w: a cluster has at most %d", ErrTooMany, MaxRelations)
	}
	return nil
}

// ExistsAfter reports whether a stream or table exists once the change is applied.
func (s *State) ExistsAfter(c *Change, name string) bool {
	k := Key{Name: name}
	return slices.ContainsFunc(c.Put, func(r Relation) bool { return r.Key() == k }) ||
		s.snapshot.Get(c.Tenant, k) != nil && !slices.Contains(c.Drop, k)
}

// Apply carries out a change that Check has accepted.
func (s *State) Apply(c *Change) {
	page.Touch(s.pages, pageKey{kind: pageRoot})
	page.Touch(s.pages, pageKey{kind: pageTenant, tenant: c.Tenant})
	s.revision++
	t := tenant{s.revision, slices.Clone(s.snapshot.All(c.Tenant))}
	s.count -= len(t.relations)
	for _, k := range c.Drop {
		page.Touch(s.pages, pageKey{pageRelation, c.Tenant, k})
		if i, ok := t.search(k); ok {
			t.relations = slices.Delete(t.relations, i, i+1)
		}
	}
	for _, r := range c.Put {
		page.Touch(s.pages, pageKey{pageRelation, c.Tenant, r.Key()})
		r.Revision = s.revision
		t.put(&r)
	}
	s.count += len(t.relations)
	s.store(c.Tenant, t)
}

// put changes t.relations in place.
func (t *tenant) put(r *Relation) {
	if i, ok := t.search(r.Key()); ok {
		t.relations[i] = r
	} else {
		t.relations = slices.Insert(t.relations, i, r)
	}
}

func (s *State) store(name string, t tenant) {
	s.snapshot = &Snapshot{immutable.Put(s.snapshot.tenants, immutable.Hash(name), name, t)}
}

// TenantGone deletes the relations of a deleted tenant.
func (s *State) TenantGone(name string) {
	if s.snapshot.Revision(name) == 0 {
		return
	}
	page.Touch(s.pages, pageKey{kind: pageTenant, tenant: name})
	for _, r := range s.snapshot.All(name) {
		page.Touch(s.pages, pageKey{pageRelation, name, r.Key()})
		s.count--
	}
	s.snapshot = &Snapshot{immutable.Delete(s.snapshot.tenants, immutable.Hash(name), name)}
}

// UserGone sets OwnerDeleted in the relations of a deleted user.
func (s *State) UserGone(user string) {
	for _, name := range s.snapshot.Tenants() {
		c := Change{Tenant: name}
		for _, r := range s.snapshot.All(name) {
			if r.Owner == user && !r.OwnerDeleted {
				c.Put = append(c.Put, *r)
				c.Put[len(c.Put)-1].OwnerDeleted = true
			}
		}
		if len(c.Put) > 0 {
			s.Apply(&c)
		}
	}
}

// Freeze captures the current state for a checkpoint.
func (s *State) Freeze() { page.Freeze(s.pages) }

// EncodePages emits the pages captured by Freeze until more returns false or none are left, and
// reports whether all were emitted. A nil value means that the page was deleted.
func (s *State) EncodePages(emit func(key, value []byte), more func() bool) bool {
	encode := func(k pageKey, value []byte) {
		key := codec.AppendBytes([]byte{k.kind}, k.tenant)
		emit(codec.AppendBytes(codec.AppendBool(key, k.key.IsType), k.key.Name), value)
	}
	for more() {
		if !page.Next(s.pages, encode) {
			return true
		}
	}
	return false
}

func (s *State) encodePage(dst []byte, k pageKey) ([]byte, bool) {
	dst = append(dst, pageVersion)
	switch k.kind {
	case pageRoot:
		return codec.AppendUvarint(dst, s.revision), true
	case pageTenant:
		revision := s.snapshot.Revision(k.tenant)
		return codec.AppendUvarint(dst, revision), revision != 0
	}
	r := s.snapshot.Get(k.tenant, k.key)
	if r == nil {
		return dst, false
	}
	return r.appendTo(codec.AppendUvarint(dst, r.Revision)), true
}

// RestorePage takes one page of a checkpoint into a new state, in any order. Key and value are
// not kept.
func (s *State) RestorePage(key, value []byte) error {
	kr, r := codec.NewReader(key), codec.NewReader(value)
	k := pageKey{kr.Byte(), kr.String(math.MaxInt32), Key{kr.Bool(), kr.String(math.MaxInt32)}}
	if v := r.Byte(); v != pageVersion {
		r.Fail("a page of version %d", v)
	}
	revision, t := r.Uvarint(math.MaxUint64), s.snapshot.tenant(k.tenant)
	switch k.kind {
	case pageRoot:
		s.revision = revision
	case pageTenant:
		t.revision = revision
		s.store(k.tenant, t)
	case pageRelation:
		relation := readRelation(&r)
		relation.Revision = revision
		if relation.check() != nil || relation.Key() != k.key {
			r.Fail("an invalid relation")
		}
		t.put(&relation)
		s.count++
		s.store(k.tenant, t)
	default:
		kr.Fail("a page of kind %d", k.kind)
	}
	if err := errors.Join(kr.Close(), r.Close()); err != nil {
		return fmt.Errorf("restoring a page of relations: %w", err)
	}
	return nil
}

// Restored ends a restore.
func (s *State) Restored() error { return nil }
