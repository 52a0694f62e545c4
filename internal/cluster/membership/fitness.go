package membership

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file collects the evidence on this node for package fitness, and publishes the verdict (ADR 96).

// selfJudgement is this node's verdict on itself. Only Run's goroutine uses the fields that are not atomic.
type selfJudgement struct {
	verdict atomic.Uint32
	changed shard.Signal
	window  *fitness.Window
	// unsettle adds fitness.Unsettled to the next sample.
	unsettle bool
	// timedAt is when the disk's write time was last taken.
	timedAt time.Time
}

// Fitness returns this node's verdict on itself. A standalone node is always fit.
func (m *Manager) Fitness() fitness.Verdict { return fitness.Verdict(m.own.verdict.Load()) }

// WatchFitness is Fitness, with a channel that is closed when the verdict changes.
func (m *Manager) WatchFitness() (fitness.Verdict, <-chan struct{}) {
	changed := m.own.changed.Watch()
	return m.Fitness(), changed
}

// NotServing returns why this node cannot answer its clients at the moment, or "". It answers some seconds
// before the node sheds them, so that a load balancer can react in time.
func (m *Manager) NotServing() string {
	if m.metadata.CutOff() {
		return "the node has no contact with a majority of its cluster"
	}
	if v := m.Fitness(); !v.Serves() {
		return "the node " + v.Predicate()
	}
	return ""
}

// NotReady returns why no new client should be sent to this node, or "".
func (m *Manager) NotReady() string {
	if why := m.NotServing(); why != "" {
		return why
	}
	// The latest verdict may be older than the replacement's first look at the metadata.
	s := m.members()
	if v := m.Fitness().Unready() | fitness.Filling.If(m.filling(s)); v != 0 {
		return "the node " + v.Predicate()
	}
	status := m.status(s)
	return status.Lag(m.broker.NodeID())
}

// judge updates the verdict, and returns the reasons that the cluster's feature level lets this node report.
// reaches lists the peers that it hears.
func (m *Manager) judge(s *member.Snapshot, reaches []record.NodeID) (reported fitness.Verdict) {
	sample := m.sample(s, reaches)
	before, v := m.Fitness(), m.own.window.Judge(&sample)
	if v != before {
		m.own.verdict.Store(uint32(v))
		m.own.changed.Notify()
		m.logVerdict(before, v)
	}
	if !s.Has(member.FitnessReports) && !fault.On(fault.IgnoreLevel) {
		// Leadership must follow only what all nodes know, or two of them would hand a shard back and forth.
		v &= flaggedReasons
	}
	m.broker.SetForwarding(v.Forwards(sample.Peers))
	return v
}

// watchVerdicts tells the broker which other nodes have shed their clients, and which have a memory alarm.
func (m *Manager) watchVerdicts() {
	var shedding, alarmed []record.NodeID
	for _, id := range m.peerIDs {
		v := m.reports.lastVerdict(id)
		if !v.Serves() {
			shedding = append(shedding, id)
		}
		if v.Has(fitness.MemoryAlarm) {
			alarmed = append(alarmed, id)
		}
	}
	m.broker.SetSheddingNodes(shedding)
	m.broker.SetAlarmedNodes(alarmed)
}

func (m *Manager) logVerdict(before, now fitness.Verdict) {
	switch {
	case !now.Serves() && before.Serves():
		m.o.Logger.Error("this node is unfit to serve: its clients are disconnected, and new ones refused", "reason", now.Names()[0])
	case now.Serves() && !before.Serves():
		m.o.Logger.Info("this node is fit to serve again")
	}
}

func (m *Manager) sample(s *member.Snapshot, reaches []record.NodeID) fitness.Sample {
	self := m.broker.NodeID()
	sample := fitness.Sample{At: m.env.Now(), Facts: m.ownFacts(s), Missed: m.missedPeers(s, reaches), Stalled: m.host.Stalled()}
	m.own.unsettle = false
	if s.Has(member.FitnessReports) { // this evidence counts only in comparison with the other nodes'
		m.addPace(&sample)
	}
	if m.env.since(m.own.timedAt).Abs() >= reportEvery && !s.IsGateway(self) {
		sample.WriteTime, m.own.timedAt = m.host.TakeWriteTime(), sample.At
	}
	voters, inContact := m.metadataVoters(), 0
	if slices.Contains(voters, self) {
		inContact++
		sample.OnlyVoter = len(voters) == 1
	}
	for _, id := range reaches {
		r := m.reports.get(id)
		if r == nil || s.IsGateway(id) {
			continue
		}
		sample.Peers = append(sample.Peers, fitness.Peer{Verdict: r.Verdict, WriteTime: r.WriteTime})
		if !slices.Contains(voters, id) || !r.reaches(self) {
			continue
		}
		inContact++
		if uptime := r.uptime() + m.env.since(r.at); sample.YoungestVoter == 0 || uptime < sample.YoungestVoter {
			sample.YoungestVoter = uptime
		}
	}
	sample.Majority = inContact > len(voters)/2
	return sample
}

// addPace adds how well the node's groups keep up.
func (m *Manager) addPace(sample *fitness.Sample) {
	lags := m.metadata.CutOff()
	for _, id := range m.groups() {
		if g := m.host.Group(id); g != nil && !m.broker.Remote(id) && !g.Starved() {
			lags = lags || !g.IsLeader() && m.reports.lags(id, m.broker.NodeID())
			sample.CommitDelay = max(sample.CommitDelay, g.CommitDelay())
		}
	}
	sample.Facts |= fitness.Lagging.If(lags)
	sample.FailedTakeover = m.host.TakeFailedTakeover()
	sample.HoldsBack = m.holdsBack()
}

// holdsBack reports whether a follower lags in a group that this node leads, and keeps up with all its other leaders.
func (m *Manager) holdsBack() bool {
	behindSelf, followsOthers, behindOthers := map[record.NodeID]bool{}, map[record.NodeID]bool{}, map[record.NodeID]bool{}
	for _, id := range m.groups() {
		g := m.host.Group(id)
		if g == nil {
			continue
		}
		status := g.Status()
		for _, voter := range status.Voters {
			switch {
			case status.Leader == 0 || voter == status.Leader:
			case status.Leader == m.broker.NodeID():
				behindSelf[voter] = behindSelf[voter] || m.reports.lags(id, voter)
			default:
				followsOthers[voter] = true
				behindOthers[voter] = behindOthers[voter] || m.reports.lags(id, voter)
			}
		}
	}
	for follower, behind := range behindSelf {
		// A follower that is down, starting or short of space lags for reasons of its own.
		r := m.reports.get(follower)
		if behind && followsOthers[follower] && !behindOthers[follower] &&
			r != nil && !r.Verdict.Has(fitness.Starting|fitness.Starved|fitness.StalledDisk|fitness.SlowDisk) {
			return true
		}
	}
	return false
}

// ownFacts returns the reasons that need no history.
func (m *Manager) ownFacts(s *member.Snapshot) fitness.Verdict {
	h := m.broker.Health()
	return fitness.Draining.If(m.draining.Load()) |
		fitness.Starting.If(!m.ready.Load()) |
		fitness.Filling.If(m.filling(s)) |
		fitness.FullDisk.If(m.diskFull()) |
		fitness.Starved.If(slices.ContainsFunc(m.broker.Shards(), m.starved)) |
		fitness.Damaged.If(h.Damaged > 0) |
		fitness.Unreadable.If(len(m.host.Unreadable()) > 0) |
		fitness.MemoryAlarm.If(h.Memory.Exhausted()) |
		fitness.NoBucket.If(m.broker.BucketUnreachable()) |
		fitness.Loopback.If(onlyLoopback(s.Node(m.broker.NodeID()))) |
		fitness.Unsettled.If(m.own.unsettle || m.metadata.CutOff())
}

// filling reports whether this node replaces another, which the planner retires once its replicas are copied.
func (m *Manager) filling(s *member.Snapshot) bool {
	n := s.Node(m.broker.NodeID())
	if n == nil || n.Gateway {
		return false
	}
	old := s.Node(n.Replaces)
	return old != nil && !old.Retired
}

// onlyLoopback reports whether all of a node's Kafka addresses are loopback addresses. n may be nil.
func onlyLoopback(n *member.Node) bool {
	if n == nil {
		return false
	}
	kafka := kafkaAddresses(n.Addresses)
	return len(kafka) > 0 && !slices.ContainsFunc(kafka, func(a member.Address) bool { return !isLoopback(a.Address) })
}

// missedPeers returns the peers that this node does not reach, although a node that could lead in its
// place does. In a larger cluster those are only the voters of this node's groups, so
// a node that has lost most of its connections does not unsettle all leaders. Neither does a node
// whose own link is known to be at fault.
func (m *Manager) missedPeers(s *member.Snapshot, reaches []record.NodeID) []record.NodeID {
	if len(reaches) == len(m.peerIDs) {
		return nil
	}
	others, self := reaches, m.broker.NodeID()
	if s.Size() > member.Replicas {
		others = nil
		for _, id := range m.groups() {
			if voters := s.Placement(id).Voters; slices.Contains(voters, self) {
				others = append(others, voters...)
			}
		}
	}
	own := report{Reaches: reaches}
	var witnesses []*report
	for _, other := range others {
		if r := m.reports.get(other); r != nil && own.reaches(other) && !s.IsGateway(other) && r.Verdict.Unready() == 0 {
			witnesses = append(witnesses, r)
		}
	}
	return slices.DeleteFunc(slices.Clone(m.peerIDs), func(id record.NodeID) bool {
		return own.reaches(id) || !slices.ContainsFunc(witnesses, func(r *report) bool { return r.reaches(id) }) ||
			m.reports.lastVerdict(id).Has(fitness.Flapping|fitness.PoorLink)
	})
}

// Ready records that this node now serves clients, so that it may be chosen to lead groups.
func (m *Manager) Ready() {
	m.ready.Store(true)
	m.again()
}
