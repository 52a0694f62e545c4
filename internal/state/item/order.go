package item

import (
	"cmp"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable/btree"
)

// HashBits is the width of Position.Hash.
const HashBits = 62

// Position is an item's place in the order of its table: by a hash of its name, then by name.
// It is the same on every node and in every version, so clients may keep a hash as a cursor.
type Position struct {
	Hash uint64
	Name string
}

// SortedPrefix starts the names of the tables that are ordered by name alone: their positions have the hash 0.
const SortedPrefix = "sorted "

func (k Key) position() Position {
	if strings.HasPrefix(k.Table, SortedPrefix) {
		return Position{Name: k.Name}
	}
	return positionOf(k.Name)
}

func positionOf(name string) Position {
	h := uint64(14695981039346656037) // FNV-1a
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	return Position{h >> (64 - HashBits), name}
}

// Compare implements immutable.Ordered.
func (p Position) Compare(o Position) int {
	if p.Hash != o.Hash {
		return cmp.Compare(p.Hash, o.Hash)
	}
	return cmp.Compare(p.Name, o.Name)
}

// Order returns, in constant time, a snapshot of the positions of a table's items, including
// expired ones.
func (s *State) Order(tenant, name string) btree.Set[Position] {
	return s.orders[table{tenant, name}]
}
