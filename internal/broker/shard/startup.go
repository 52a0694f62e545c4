package shard

import (
	"sync"
	"sync/atomic"
)

// After a start, each group replays its own log, and groups on different loops do so at the same
// time. A data shard can therefore lead while the node's definitions are still those of its last
// checkpoint. Clients are not admitted yet, but work that the shard starts by itself must wait too
// if it takes a missing definition for a deleted one.

// startup holds the work that waits for the node's definitions.
type startup struct {
	loaded  atomic.Bool
	mu      sync.Mutex
	waiting []func()
}

// DefinitionsLoaded records that the node has applied every definition that was made before its
// start, and resumes the work that has waited for that.
func (n *Node) DefinitionsLoaded() {
	s := &n.startup
	s.mu.Lock()
	s.loaded.Store(true)
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	for _, resume := range waiting {
		resume()
	}
}

// HasDefinitions reports whether DefinitionsLoaded has been called. It takes no lock.
func (n *Node) HasDefinitions() bool { return n.startup.loaded.Load() }

// AfterDefinitions calls resume once the node has its definitions: at once, or later on the
// metadata group's loop. resume must not block.
func (n *Node) AfterDefinitions(resume func()) {
	s := &n.startup
	s.mu.Lock()
	loaded := s.loaded.Load()
	if !loaded {
		s.waiting = append(s.waiting, resume)
	}
	s.mu.Unlock()
	if loaded {
		resume()
	}
}
