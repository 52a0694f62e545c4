package store

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// MemoryDatabase is a Database for simulations and tests. Like the real one, it loses its latest
// writes in a crash. The zero value is empty and ready for use.
type MemoryDatabase struct {
	mu              sync.Mutex
	current, synced *node
	crashed         bool
}

// Sync makes the writes so far survive a crash.
func (d *MemoryDatabase) Sync() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.synced = d.current
}

// Crash makes all later calls fail, and returns the database as of the last Sync.
func (d *MemoryDatabase) Crash() *MemoryDatabase {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.crashed = true
	return &MemoryDatabase{current: d.synced, synced: d.synced}
}

var errCrashed = fmt.Errorf("%w: it has crashed", ErrLost)

func (d *MemoryDatabase) root() (*node, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.crashed {
		return nil, errCrashed
	}
	return d.current, nil
}

// Get implements Database.
func (d *MemoryDatabase) Get(key []byte) (value []byte, found bool, err error) {
	err = d.Scan(key, successor(nil, key), func(_, v []byte) bool {
		value, found = bytes.Clone(v), true
		return false
	})
	return value, found, err
}

// Scan implements Database.
func (d *MemoryDatabase) Scan(from, to []byte, yield func(key, value []byte) bool) error {
	root, err := d.root()
	root.scan(from, func(key, value []byte) bool { return (to == nil || bytes.Compare(key, to) < 0) && yield(key, value) })
	return err
}

// Write implements Database.
func (d *MemoryDatabase) Write(writes []Write) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.crashed {
		return errCrashed
	}
	for _, w := range writes {
		end := w.End
		if end == nil {
			end = successor(nil, w.Key)
		}
		below, rest := d.current.split(w.Key)
		_, above := rest.split(end)
		if w.End == nil && w.Value != nil {
			below = join(below, &node{key: bytes.Clone(w.Key), value: bytes.Clone(w.Value), rank: immutable.HashNumber(immutable.Hash(w.Key))})
		}
		d.current = join(below, above)
	}
	return nil
}

// node is a node of a treap: a search tree by key, and a heap by rank. A node never changes once
// it is in a tree, so a root is a snapshot.
type node struct {
	key, value  []byte
	rank        uint64
	left, right *node
}

// split returns a tree of the keys below key, and one of the others.
func (n *node) split(key []byte) (below, rest *node) {
	if n == nil {
		return nil, nil
	}
	c := *n
	if bytes.Compare(n.key, key) < 0 {
		c.right, rest = n.right.split(key)
		return &c, rest
	}
	below, c.left = n.left.split(key)
	return below, &c
}

// join returns a tree of the keys of two trees, where all keys of a are below those of b.
func join(a, b *node) *node {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.rank > b.rank:
		c := *a
		c.right = join(a.right, b)
		return &c
	default:
		c := *b
		c.left = join(a, b.left)
		return &c
	}
}

func (n *node) scan(from []byte, yield func(key, value []byte) bool) bool {
	if n == nil {
		return true
	}
	if bytes.Compare(n.key, from) >= 0 && (!n.left.scan(from, yield) || !yield(n.key, n.value)) {
		return false
	}
	return n.right.scan(from, yield)
}
