package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file has all that a member does while the cluster's feature level is below member.OldestLevel (ADR 34).
// Meanwhile the groups log only changes of membership; see replica.Host.AwaitUpgrade.

// ErrOlderNode ends a process that has met another version in a cluster below member.OldestLevel.
var ErrOlderNode = errors.New("this version upgrades a cluster node by node only from 1.1.0, once that upgrade is final")

// errOnlyReplacement refuses a command that the cluster's level does not have.
var errOnlyReplacement = fmt.Errorf("%w. Until then a lost node can only be replaced, with --cluster-replace, "+
	"and a lost majority needs 'polylog cluster recover --data-dir'", broker.ErrUpgradeUnfinished)

// takeReport stores another node's report. Releases since 1.0.0 send the same form, so the levels in it reveal an
// older program in a cluster below member.OldestLevel.
func (m *Manager) takeReport(from record.NodeID, body []byte) error {
	r, err := decodeReport(body)
	if err != nil {
		return err
	}
	m.reports.put(from, r)
	if !m.Fitness().Serves() {
		m.again() // the report may end the outage
	}
	if r.Level < m.env.Level && r.Logged < member.OldestLevel {
		m.meetOlder(from)
	}
	return nil
}

// meetOlder handles the report of an older program that has not applied member.OldestLevel.
func (m *Manager) meetOlder(node record.NodeID) {
	stop := func() { m.o.Fatal(fmt.Errorf("node %d runs an older version, and %w", node, ErrOlderNode)) }
	if m.o.Data.Format() < member.OldestLevel {
		stop()
		return
	}
	// With this format, the two nodes may merely be replaying an old part of the log.
	m.host.Group(record.MetadataShard).ReadIndex(func(err error) {
		if err == nil && m.members().BelowOldestLevel() {
			stop()
		}
	})
}

// raiseToOldest takes the place of the planner. The metadata's leader raises the level once all nodes run this program.
func (m *Manager) raiseToOldest(ctx context.Context, s *member.Snapshot) {
	if m.waitsToRaise.due(m.upgradeWaitsFor(s), m.env.Now()) {
		m.o.Logger.Warn(m.waitsToRaise.text)
	}
	if m.metadata.Controller() != m.broker.NodeID() || m.allUpgraded(s) != nil || m.planning.Swap(true) {
		return
	}
	m.goServing(func() {
		defer m.planning.Store(false)
		limited, cancel := m.env.WithTimeout(ctx, commandTime)
		defer cancel()
		if err := m.raise(limited, member.OldestLevel, &m.raisingToOldest); err != nil && ctx.Err() == nil {
			m.o.Logger.Warn("cannot raise the feature level yet", "error", err)
		}
	})
}

// neededForOldest reports whether the raise waits for a node that cannot be reached. It does not for one that the
// operator has given up, nor for one without a replica of the metadata, which sends no reports. If such a node comes
// back with an older version, it is refused like any other.
func (m *Manager) neededForOldest(s *member.Snapshot, n *member.Node) bool {
	voters, learners := m.host.Group(record.MetadataShard).Members()
	return !s.Leaving(n) && (slices.Contains(voters, n.ID) || slices.Contains(learners, n.ID))
}

// UpgradeWaitsFor says which nodes keep the cluster below member.OldestLevel, or returns "".
func (m *Manager) UpgradeWaitsFor() string { return m.upgradeWaitsFor(m.members()) }

func (m *Manager) upgradeWaitsFor(s *member.Snapshot) string {
	if !s.Founded() || !s.BelowOldestLevel() {
		return ""
	}
	var missing []record.NodeID
	for _, n := range m.upgrading(s) {
		if n.ID != m.broker.NodeID() && m.reports.get(n.ID) == nil {
			missing = append(missing, n.ID)
		}
	}
	if missing == nil {
		return ""
	}
	remedy := "replace it with --cluster-replace"
	if s.Size() > member.Replicas || slices.ContainsFunc(missing, s.IsGateway) {
		remedy += ", or retire it by its id"
	}
	return fmt.Sprintf("the cluster has the data of an earlier release, and serves no clients until all its nodes run this version. "+
		"It cannot reach node %s: start it or, if it is lost, %s", listed(missing), remedy)
}
