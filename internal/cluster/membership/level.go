package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// An upgrade is finalized in two steps. First the finalizing node asks all nodes, through its
// status reports, to raise their data format. When all have confirmed that, it logs the new
// feature level. So no folder holds new-format data while an older version could still open it.

// upgrade is the part of a status report that concerns the feature level.
type upgrade struct {
	// Format is the data format of the node's folder, Logged the feature level that the node
	// has applied.
	Format uint32
	Logged uint32
	// Finishing is the feature level that the node is about to log, 0 if none.
	Finishing uint32
}

// DataFormat is the version of a node's data folder; see store.Store.
type DataFormat interface {
	Format() uint32
	RaiseFormat(version uint32) error
}

// ErrNotUpgraded refuses to finish an upgrade while a node is unreachable or runs an older
// version.
var ErrNotUpgraded = errors.New("the upgrade cannot be finished")

// FinishUpgrade raises the feature level to that of this program without waiting for
// Options.UpgradeAfter. It returns once every node has applied the level. After
// ErrNotUpgraded nothing has changed; after other errors some nodes may have raised their
// data format, and the call can be repeated.
func (m *Manager) FinishUpgrade(ctx context.Context) error {
	s := m.members()
	if s.FeatureLevel() >= m.env.Level {
		return nil
	}
	if !s.Founded() {
		err := m.env.await(ctx, func(done func(error)) { m.broker.RequireLevel(m.env.Level, done) })
		if err == nil {
			m.logFinal()
		}
		return err
	}
	if err := m.allUpgraded(s); err != nil {
		return err
	}
	ctx, cancel := m.env.WithTimeout(ctx, commandTime)
	defer cancel()
	if err := m.raise(ctx, m.env.Level, &m.finishing); err != nil {
		return err
	}
	m.logFinal()
	return m.awaitAll(ctx, "applied the new feature level", func(u upgrade) bool { return u.Logged >= m.env.Level })
}

func (m *Manager) logFinal() {
	m.o.Logger.Info("the upgrade is final: older versions are refused from now on", "feature_level", m.env.Level)
}

// raise takes the two steps to the next level. underWay counts the calls for that level, so that the reports name it.
func (m *Manager) raise(ctx context.Context, level uint32, underWay *atomic.Int32) error {
	underWay.Add(1)
	defer underWay.Add(-1)
	m.again()
	if !fault.On(fault.LevelBeforeFormat) {
		if err := m.awaitFormats(ctx, level); err != nil {
			return err
		}
	}
	_, err := m.command(ctx, &member.SetLevel{Level: level})
	return err
}

// upgrading returns the nodes that an upgrade must wait for.
func (m *Manager) upgrading(s *member.Snapshot) []*member.Node {
	return slices.DeleteFunc(s.Nodes(), func(n *member.Node) bool {
		return m.reports.get(n.ID) == nil && (fault.On(fault.LevelWithoutAbsent) || s.BelowOldestLevel() && !m.neededForOldest(s, n))
	})
}

// allUpgraded returns nil if all nodes are reachable and support this program's level.
func (m *Manager) allUpgraded(s *member.Snapshot) error {
	for _, n := range m.upgrading(s) {
		switch r := m.reports.get(n.ID); {
		case r == nil:
			return fmt.Errorf("%w: node %d cannot be reached; start it with the new version, or replace it", ErrNotUpgraded, n.ID)
		case r.Level < m.env.Level:
			return fmt.Errorf("%w: node %d runs version %s; upgrade it first", ErrNotUpgraded, n.ID, r.Version)
		}
	}
	return nil
}

// awaitFormats waits until every node has raised its data format, including those that join meanwhile. A node that
// joins later is admitted by one of them, which passes on its format; see admissionLevel.
func (m *Manager) awaitFormats(ctx context.Context, level uint32) error {
	for {
		last := m.members().LastNode()
		if err := m.awaitAll(ctx, "raised its data format", func(u upgrade) bool { return u.Format >= level }); err != nil {
			return err
		}
		err := m.env.await(ctx, func(done func(error)) { m.broker.ReadBarrier(record.MetadataShard, done) })
		if err != nil || m.members().LastNode() == last {
			return err
		}
	}
}

// admissionLevel returns the data format for a node that supports the given level, and whose joining is logged. While an
// upgrade is being finished, that is above the cluster's feature level.
func (m *Manager) admissionLevel(supported uint32) uint32 {
	return max(m.members().FeatureLevel(), member.OldestLevel, min(m.o.Data.Format(), supported))
}

// awaitAll waits until every node's report meets a condition.
func (m *Manager) awaitAll(ctx context.Context, what string, met func(upgrade) bool) error {
	for _, n := range m.upgrading(m.members()) {
		for r := m.reports.get(n.ID); r == nil || !met(r.upgrade); r = m.reports.get(n.ID) {
			m.env.sleep(ctx, drainLook)
			if ctx.Err() != nil {
				return fmt.Errorf("node %d has not %s; its log may say why: %w", n.ID, what, ctx.Err())
			}
		}
	}
	return nil
}

// finishUpgradeWhenDue finishes the upgrade once all nodes have run a newer program for
// Options.UpgradeAfter. Until then each node can be downgraded. It returns how long a standalone
// node, which takes no periodic steps, may wait before the next call.
func (m *Manager) finishUpgradeWhenDue(ctx context.Context, s *member.Snapshot) (next time.Duration) {
	if s.FeatureLevel() >= m.env.Level || s.BelowOldestLevel() || m.finishing.Load() > 0 {
		return upgradeRetry
	}
	switch uptime, upgraded := m.shortestUptime(s); {
	case !upgraded:
		return upgradeRetry
	case uptime < m.o.UpgradeAfter:
		return m.o.UpgradeAfter - uptime
	}
	m.goServing(func() {
		if err := m.FinishUpgrade(ctx); err != nil && ctx.Err() == nil {
			m.o.Logger.Warn("the upgrade is not final yet", "error", err)
		}
	})
	return upgradeRetry
}

// shortestUptime returns how long all nodes have run this program, or false if one is absent or runs an older
// program. Outside a cluster, only this node counts.
func (m *Manager) shortestUptime(s *member.Snapshot) (uptime time.Duration, upgraded bool) {
	uptime = m.env.since(m.began)
	for _, n := range m.upgrading(s) {
		r := m.reports.get(n.ID)
		if r == nil || r.Level < m.env.Level {
			return 0, false
		}
		uptime = min(uptime, time.Duration(r.Uptime)*time.Millisecond)
	}
	return uptime, true
}

// followUpgrade raises this node's data format if the cluster's feature level is higher, or if
// a node is about to log a higher level.
func (m *Manager) followUpgrade(s *member.Snapshot) {
	level := max(s.FeatureLevel(), m.upgrade(s).Finishing)
	if level < m.env.Level {
		for _, n := range s.Nodes() {
			if r := m.reports.get(n.ID); r != nil && r.Finishing <= m.env.Level {
				level = max(level, r.Finishing)
			}
		}
	}
	err := m.o.Data.RaiseFormat(level)
	if err != nil && !m.formatFailed {
		m.o.Logger.Error("the upgrade waits for this node", "error", err)
	}
	m.formatFailed = err != nil
}

// upgrade returns what this node reports about the feature level.
func (m *Manager) upgrade(s *member.Snapshot) upgrade {
	u := upgrade{Format: m.o.Data.Format(), Logged: s.FeatureLevel()}
	if m.finishing.Load() > 0 {
		u.Finishing = m.env.Level
	} else if m.raisingToOldest.Load() > 0 {
		u.Finishing = member.OldestLevel
	}
	return u
}
