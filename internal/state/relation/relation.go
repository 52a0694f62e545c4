package relation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// The errors of a Change.
var (
	// ErrStale means that the tenant's relations or jobs have changed since the change was
	// prepared. The caller checks its statement again against a new snapshot.
	ErrStale = errors.New("the streams and tables have changed meanwhile")
	// ErrUnknown means that a relation to drop, or one that a job uses, does not exist.
	ErrUnknown = errors.New("the stream, table or type does not exist")
	// ErrInUse refuses to drop a relation that a job reads or writes.
	ErrInUse = errors.New("the stream or table is in use")
	// ErrInvalid refuses a relation that is incomplete or too large.
	ErrInvalid = errors.New("invalid stream, table or type")
	// ErrTooMany refuses a relation beyond MaxRelations.
	ErrTooMany = errors.New("too many streams, tables and types")
)

// Kind says what a relation is.
type Kind uint8

// The kinds. Their numbers are logged.
const (
	Stream Kind = 1 + iota
	Table
	Type
)

// String returns "stream", "table" or "type".
func (k Kind) String() string { return [...]string{"", "stream", "table", "type"}[k] }

// Key names a relation within its tenant. Streams and tables share one namespace, and types have
// another. Names are compared exactly.
type Key struct {
	IsType bool
	Name   string
}

func (k Key) compare(o Key) int {
	switch {
	case k.IsType == o.IsType:
		return cmp.Compare(k.Name, o.Name)
	case k.IsType:
		return 1
	}
	return -1
}

// Relation is a declared stream, table or type. It is immutable.
type Relation struct {
	Name string
	Kind Kind
	// Owner is the name of the user who owns it, "" for an anonymous client.
	Owner string
	// OwnerDeleted is set when that user is deleted. A new user of the same name is not the owner.
	OwnerDeleted bool
	// Topic names a table's topic, which need not exist, if the table may keep its tombstones from compaction.
	Topic string
	// Captured marks a captured table (ADR 93): while a job writes it, Topic refuses other writers.
	Captured bool
	// Definition is not interpreted.
	Definition []byte
	// Revision is the tenant's revision at the relation's last Change, which assigns it. No two
	// changes in a cluster have the same revision, so it can key a cache of decoded definitions
	// together with Key.
	Revision uint64
}

// Key returns the relation's key.
func (r *Relation) Key() Key { return Key{r.Kind == Type, r.Name} }

func (r *Relation) check() error {
	switch {
	case r.Kind < Stream || r.Kind > Type:
		return fmt.Errorf("%w: kind %d", ErrInvalid, r.Kind)
	case r.Name == "" || len(r.Name) > MaxNameLen:
		return fmt.Errorf("%w: a name must have 1 to %d bytes", ErrInvalid, MaxNameLen)
	case len(r.Definition) > MaxDefinitionBytes:
		return fmt.Errorf("%w: the definition of %q is larger than %d bytes", ErrInvalid, r.Name, MaxDefinitionBytes)
	}
	return nil
}

// Snapshot is the relations of all tenants at one moment. It is immutable. The default tenant is "".
type Snapshot struct {
	tenants immutable.Map[string, tenant]
}

type tenant struct {
	revision  uint64
	relations []*Relation // ascending by key
}

func (s *Snapshot) tenant(name string) tenant {
	t, _ := immutable.Get(s.tenants, immutable.Hash(name), name)
	return t
}

func (t *tenant) search(k Key) (int, bool) {
	return slices.BinarySearchFunc(t.relations, k, func(r *Relation, k Key) int { return r.Key().compare(k) })
}

// Revision returns the tenant's revision, which grows with every Change; 0 before the first.
func (s *Snapshot) Revision(tenant string) uint64 { return s.tenant(tenant).revision }

// Get returns a tenant's relation, or nil.
func (s *Snapshot) Get(tenant string, k Key) *Relation {
	t := s.tenant(tenant)
	if i, ok := t.search(k); ok {
		return t.relations[i]
	}
	return nil
}

// All returns a tenant's streams and tables by name, and then its types by name. The slice is
// shared: read only.
func (s *Snapshot) All(tenant string) []*Relation { return s.tenant(tenant).relations }

// Tenants returns the sorted names of the tenants that have had a Change.
func (s *Snapshot) Tenants() []string {
	var names []string
	for name := range immutable.All(s.tenants) {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// Dump describes the relations for `polylog debug jobs`, one on each line.
func (s *Snapshot) Dump() string {
	var b strings.Builder
	for _, tenant := range s.Tenants() {
		for _, r := range s.All(tenant) {
			fmt.Fprintf(&b, "%s %q tenant=%q revision=%d owner=%q definition=%dB", r.Kind, r.Name, tenant, r.Revision, r.Owner, len(r.Definition))
			if r.OwnerDeleted {
				b.WriteString(" owner-deleted")
			}
			if r.Captured {
				b.WriteString(" captured")
			}
			b.WriteByte('\n')
		}
	}
	return b.String()
}
