package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// ErrClocksDisagree refuses to reset log time while the right time is in dispute.
var ErrClocksDisagree = errors.New("no majority of the nodes agrees on the time: correct their clocks first")

// ClockStatus describes the cluster's time, as one node sees it.
type ClockStatus struct {
	// Now is cluster time. Disputed is set if no majority confirms it at present.
	Now      time.Time
	Trust    replica.Trust
	Disputed bool
	// Offsets has NodeClock.Offset of the nodes whose clocks are wrong.
	Offsets map[record.NodeID]time.Duration
	// Ahead has the groups whose log time is ahead of cluster time, so that nothing expires in them.
	Ahead map[record.ShardID]time.Duration
	// Step and HoldLeft are the results of replica.Host.Stepped.
	Step, HoldLeft time.Duration
}

// ClockStatus does not wait. What it says of other nodes may be a few seconds old.
func (m *Manager) ClockStatus() ClockStatus {
	s := ClockStatus{
		Now:     m.o.Clock.Now(),
		Trust:   m.TimeTrust(),
		Offsets: map[record.NodeID]time.Duration{},
		Ahead:   map[record.ShardID]time.Duration{},
	}
	s.Step, s.HoldLeft = m.host.Stepped()
	c, mono := &m.clocks, m.o.Clock.Mono()
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Disputed = s.Trust != replica.TimeTrusted || c.disputed && mono-c.disputedAt >= disputeAfter
	var relayed, direct []NodeClock
	for _, id := range slices.Sorted(maps.Keys(c.answers)) {
		if a := c.answers[id]; mono-a.sent < aliveFor {
			relayed, direct = append(relayed, a.others...), append(direct, a.from)
		}
	}
	nodes := map[record.NodeID]NodeClock{}
	for _, n := range slices.Concat(relayed, c.wrongAskers(mono), direct, []NodeClock{m.ownClock()}) { // the last word counts
		nodes[n.Node] = n
	}
	for id, n := range nodes {
		if n.Offset != 0 {
			s.Offsets[id] = n.Offset
		}
		for _, g := range n.Ahead {
			s.Ahead[g.Group] = max(s.Ahead[g.Group], g.By)
		}
	}
	return s
}

// clockFinding returns what this node should log about its own time, or "".
func (m *Manager) clockFinding() string {
	switch own := m.ownClock(); {
	case m.TimeTrust() == replica.TimeGuessed:
		return "the nodes' clocks disagree, so nothing expires"
	case len(own.Ahead) > 0:
		return "log time is ahead of the clock, so nothing expires"
	case own.Offset != 0:
		return "this machine's clock is wrong, so the node uses the other nodes' time"
	}
	return ""
}

// ResetClock sets log time back to cluster time in all groups in which it is ahead, and returns when
// that is committed.
// Errors: ErrClocksDisagree and a timeout; the call can be repeated.
func (m *Manager) ResetClock(ctx context.Context) error {
	switch s := m.ClockStatus(); {
	case s.Disputed:
		return ErrClocksDisagree
	case len(s.Ahead) == 0:
		return nil
	}
	ctx, cancel := m.env.WithTimeout(ctx, commandTime)
	defer cancel()
	for {
		m.host.ResetTime()
		for _, n := range m.members().Nodes() {
			m.o.Calls.Tell(n.ID, clockResetService, nil)
		}
		m.env.sleep(ctx, retryDelay)
		switch ahead := m.ClockStatus().Ahead; {
		case len(ahead) == 0:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("log time is still ahead in shards %v; try again when they have leaders: %w",
				slices.Sorted(maps.Keys(ahead)), ctx.Err())
		}
	}
}

// awaitTime returns when the node has compared its clock with other nodes', or ctx is done.
func (m *Manager) awaitTime(ctx context.Context) {
	for ctx.Err() == nil && m.TimeTrust() == replica.TimeUnknown {
		m.env.sleep(ctx, drainLook)
	}
}
