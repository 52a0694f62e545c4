package membership

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// A shard's leader keeps a moving average of the shard's load and reports it. Every
// node remembers the last report, and a new leader continues from there, so the average survives elections
// (ADR 55).

// LoadRules are the scales of balancing by load. Only the simulator needs others than the defaults.
type LoadRules struct {
	// Window is the length of the moving averages.
	Window time.Duration
	// A shard's leader is not changed for its load within LeaderRest of the last change, and the shard is not
	// moved for its load within ReplicaRest of the last such move.
	LeaderRest, ReplicaRest time.Duration
	// Least is member.Facts.LeastLoad.
	Least uint64
}

var defaultLoadRules = LoadRules{loadWindow, leaderRest, replicaRest, leastLoad}

// load is a shard's recent work, as sums in which older work counts for less.
type load struct {
	// span is the time in ms that the sums cover. It grows up to LoadRules.Window; 0 means no measurement.
	span uint64
	// written and read are bytes. commands is in thousandths, because ageing rounds down.
	written, read, commands uint64
	// busiest are the partitions with the most bytes written and read, at most busiestPartitions, descending.
	busiest []partitionSum
}

type partitionSum struct {
	id    record.PartitionID
	bytes uint64
}

func (l *load) fields(f *codec.Fields) {
	for _, sum := range [...]*uint64{&l.span, &l.written, &l.read, &l.commands} {
		codec.Uint(f, sum)
	}
	codec.List(f, &l.busiest, busiestPartitions, func(f *codec.Fields, p *partitionSum) {
		codec.Uint(f, &p.id)
		codec.Uint(f, &p.bytes)
	})
}

// perSecond turns one of the sums into a rate.
func (l *load) perSecond(sum uint64) float64 { return float64(sum) * 1000 / float64(max(l.span, 1)) }

func (l *load) rates(window time.Duration) member.Load {
	return member.Load{
		Known: l.span > 0, Complete: l.span >= uint64(window.Milliseconds()),
		Written: uint64(l.perSecond(l.written)), Read: uint64(l.perSecond(l.read)), Commands: l.perSecond(l.commands) / 1000,
	}
}

// meter measures a shard that this node leads.
type meter struct {
	load
	term record.Term
	// fresh is set until the first sample, of which this node has led only a part.
	fresh      bool
	partitions map[record.PartitionID]uint64
}

// newMeter continues the average that the last leader has reported.
func newMeter(term record.Term, last load) *meter {
	if fault.On(fault.UnknownLoadIsZero) {
		last = load{span: last.span}
	}
	m := &meter{load: last, term: term, fresh: true, partitions: map[record.PartitionID]uint64{}}
	for _, p := range last.busiest {
		m.partitions[p.id] = p.bytes
	}
	return m
}

// add adds the work of the given time, which is at most the window.
func (m *meter) add(w *shard.Work, elapsed, window time.Duration) {
	if m.fresh {
		m.fresh = false
		return
	}
	kept := min(m.span, uint64((window - elapsed.Truncate(time.Millisecond)).Milliseconds()))
	share := float64(kept) / float64(max(m.span, 1))
	aged := func(sum uint64) uint64 { return uint64(float64(sum) * share) }
	m.load = load{
		span:    kept + uint64(elapsed.Milliseconds()),
		written: aged(m.written) + w.Written, read: aged(m.read) + w.Read, commands: aged(m.commands) + 1000*w.Commands,
	}
	for id, sum := range m.partitions {
		m.partitions[id] = aged(sum)
	}
	for id, bytes := range w.Partitions {
		m.partitions[id] += bytes
	}
	maps.DeleteFunc(m.partitions, func(_ record.PartitionID, sum uint64) bool { return m.perSecond(sum) < 1 })
	for id, sum := range m.partitions {
		m.busiest = append(m.busiest, partitionSum{id, sum})
		slices.SortFunc(m.busiest, func(a, b partitionSum) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.id, b.id)) })
		m.busiest = m.busiest[:min(len(m.busiest), busiestPartitions)]
	}
}

// addLoads adds the load of the shards that this node leads to its report.
func (m *Manager) addLoads(r *report) {
	var work map[record.ShardID]*shard.Work
	window, elapsed := m.o.Load.Window, m.env.since(m.sampled)
	if elapsed.Abs() >= window/loadSamples {
		work, m.sampled = m.broker.TakeWork(), m.env.Now()
	}
	maps.DeleteFunc(m.meters, func(id record.ShardID, x *meter) bool { return r.Leads[id].Term != x.term })
	r.Loads = map[record.ShardID]load{}
	for id, l := range r.Leads {
		if id == record.MetadataShard {
			continue
		}
		if m.meters[id] == nil {
			m.meters[id] = newMeter(l.Term, m.reports.lastMeasured(id).load)
		}
		// After a step of the clock or a long pause, the length of the sample is not known.
		if w := work[id]; w != nil && elapsed > 0 && elapsed <= window/2 {
			m.meters[id].add(w, elapsed, window)
		}
		r.Loads[id] = m.meters[id].load
	}
}

// measured is what a shard's leaders have last reported of its size and its load.
type measured struct {
	term  record.Term
	bytes uint64
	load
}

// noteMeasured remembers the measurements in a report. The caller holds r.mu.
func (r *reports) noteMeasured(got *report) {
	for id, load := range got.Loads {
		if l := got.Leads[id]; l.Term >= r.measured[id].term {
			if load.span == 0 { // the leader has just started, and has not heard of its predecessor's
				load = r.measured[id].load
			}
			r.measured[id] = measured{l.Term, l.Bytes, load}
		}
	}
}

func (r *reports) lastMeasured(id record.ShardID) measured {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.measured[id]
}

// rest is what the watch remembers of a shard's changes.
type rest struct {
	leader record.NodeID
	// leaderAt is when the preferred leader last changed, and movedAt when a move for load was last under way.
	leaderAt, movedAt time.Time
}

// note records a shard's present placement.
func (r rest) note(id record.ShardID, p *member.Placement, now time.Time) rest {
	if r.leader != 0 && r.leader != p.Preferred(id) {
		r.leaderAt = now
	}
	r.leader = p.Preferred(id)
	if p.Move.Reason == member.ForLoad {
		r.movedAt = now
	}
	return r
}

// addLoadFacts adds the facts about load and topics.
func (m *Manager) addLoadFacts(f *member.Facts) {
	f.Topics, f.LeastLoad = m.broker.WidestTopics(), m.o.Load.Least
	now := m.env.Now()
	for _, id := range f.Shards[1:] {
		g, last, rest := f.Groups[id], m.reports.lastMeasured(id), m.watch.restOf(id)
		g.Load = last.rates(m.o.Load.Window)
		if g.Leaderless { // a shard does not shrink during an election
			g.Bytes = last.bytes
		}
		g.LeaderRests, g.ReplicaRests = now.Sub(rest.leaderAt).Abs() < m.o.Load.LeaderRest, now.Sub(rest.movedAt).Abs() < m.o.Load.ReplicaRest
		f.Groups[id] = g
	}
}

// PartitionLoad is one of a shard's busiest partitions.
type PartitionLoad struct {
	Tenant, Topic string
	Partition     int32
	// Bytes is the bytes written and read per second.
	Bytes uint64
}

// describeLoads adds the loads to a status.
func (m *Manager) describeLoads(s *Status) {
	for i := range s.Shards {
		x := &s.Shards[i]
		last := m.reports.lastMeasured(x.ID)
		x.Load = last.rates(m.o.Load.Window)
		for _, p := range last.busiest {
			if t, number := m.broker.PartitionName(p.id); t != nil {
				x.Busiest = append(x.Busiest, PartitionLoad{t.Tenant, t.Name, number, uint64(last.perSecond(p.bytes))})
			}
		}
	}
}
