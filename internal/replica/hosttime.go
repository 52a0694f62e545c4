package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
)

// GroupAhead says by how much a group's log time is ahead of the node's clock.
type GroupAhead struct {
	Group record.ShardID
	By    time.Duration
}

// GroupsAhead lists, by id, this node's groups whose log time is so far ahead of the clock that
// nothing expires in them. Any goroutine may call it.
func (h *Host) GroupsAhead() (all []GroupAhead) {
	now := h.clock.Now()
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	for id, g := range h.groupsMu.byID {
		if by := time.UnixMilli(g.latestTime.Load()).Sub(now); by > aheadTolerance {
			all = append(all, GroupAhead{id, by})
		}
	}
	slices.SortFunc(all, func(a, b GroupAhead) int { return cmp.Compare(a.Group, b.Group) })
	return all
}
