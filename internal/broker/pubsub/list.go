package pubsub

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/record"
)

// Stats describes the hub of one node. Counters start at 0 with the process.
type Stats struct {
	// Names counts the channels and patterns that this node's clients subscribe to.
	Names Counts
	// Subscribers counts this node's clients that have a subscription.
	Subscribers int
	// Published counts the messages that this node's clients have published.
	Published int64
	// Dropped counts the subscribers that this node has dropped, by Reason.
	Dropped [NumReasons]int64
	// LatestNode is the other node that the latest drop for each Reason concerned, or 0.
	LatestNode [NumReasons]record.NodeID
}

// Stats returns the present numbers.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stats
}

// Info describes a channel or pattern.
type Info struct {
	Tenant string
	Kind   Kind
	Name   string
	// Subscribers counts those of all connected nodes.
	Subscribers int
}

// List returns the channels and patterns that have subscribers on any connected node, sorted by
// tenant, name and kind. The caller must leave out those that its client may not see.
func (h *Hub) List() []Info {
	h.mu.Lock()
	all := make([]Info, 0, len(h.entries))
	for _, e := range h.entries {
		all = append(all, Info{e.tenant, e.kind, e.name, e.subscribers()})
	}
	h.mu.Unlock()
	slices.SortFunc(all, func(a, b Info) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind))
	})
	return all
}

// Subscribers counts the subscribers of a channel on all connected nodes, without patterns.
func (h *Hub) Subscribers(tenant string, kind Kind, name string) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.entries[key{tenant, kind, name}]; e != nil {
		return e.subscribers()
	}
	return 0
}

// Patterns counts a tenant's different patterns on all connected nodes.
func (h *Hub) Patterns(tenant string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.patterns {
		if e.tenant == tenant {
			n++
		}
	}
	return n
}
