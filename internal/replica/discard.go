package replica

import (
	"hash/crc32"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// A starved member cannot reach the entry that deletes its records, because Raft skips no entries. So it
// asks the leader which records the group retains, and discards the others ahead of its log:
//
//  1. The leader answers from its applied state, which is committed.
//  2. The member checkpoints that state's index as its mark.
//  3. It raises the store's log start offsets, and a second checkpoint frees the files.
//  4. It catches up as usual, by the log or a snapshot.
//
// The member's log, term and vote do not change. It cannot lead with missing records, because a leader
// has applied every committed entry, including the one at the mark.

// Retained says which records of a partition a member must have on its disk.
type Retained struct {
	Partition record.PartitionID
	// The records below LogStart are deleted, and those below TieredEnd are in object storage.
	LogStart, TieredEnd record.Offset
}

// Discarder is a StateMachine whose followers can free records ahead of their logs. Its Apply must not
// depend on stored records. The methods run on the group's loop.
type Discarder interface {
	// Retained lists every partition of the applied state, in a deterministic order.
	Retained() []Retained
	// MayEvict reports whether this node may remove its copy of a partition's tiered records.
	MayEvict(p record.PartitionID) bool
}

// retainedList is the body of a SendRetained (docs/format/replica.md).
type retainedList []Retained

func (l *retainedList) fields(f *codec.Fields) {
	codec.List(f, (*[]Retained)(l), math.MaxInt32, func(f *codec.Fields, r *Retained) {
		codec.Uint(f, &r.Partition)
		codec.Int(f, &r.LogStart)
		codec.Int(f, &r.TieredEnd)
	})
}

// retention is a leader's retainedList by partition.
type retention map[record.PartitionID]Retained

func parseRetention(body []byte) (retention, error) {
	var list retainedList
	in := codec.NewReader(body)
	in.Fields(list.fields)
	all := make(retention, len(list))
	for _, r := range list {
		all[r.Partition] = r
	}
	return all, in.Close()
}

// of returns what is retained of a partition that an earlier state had. Ids are never reused, so a
// partition that is not listed was deleted.
func (all retention) of(p record.PartitionID) Retained {
	if r, ok := all[p]; ok {
		return r
	}
	return Retained{Partition: p, LogStart: math.MaxInt64}
}

// serveRetained answers a WantRetained.
func (g *Group) serveRetained(to record.NodeID) {
	sm, ok := g.sm.(Discarder)
	if !ok || !g.isReady {
		return
	}
	list := retainedList(sm.Retained())
	m := &SnapshotMessage{Kind: SendRetained, At: g.Applied(), Term: g.appliedTerm, Body: codec.AppendFields(nil, list.fields)}
	m.Sum = crc32.Checksum(m.Body, castagnoli)
	g.host.send(to, Message{Group: g.id, Snapshot: m})
}

// takeRetained handles a SendRetained.
func (g *Group) takeRetained(from record.NodeID, m *SnapshotMessage) {
	sm, ok := g.sm.(Discarder)
	if !ok || !g.Starved() || from != g.lead || m.Term != g.term {
		return
	}
	f := &g.full
	f.target = max(f.target, m.At)
	// An answer that is not ahead of the log may lack partitions that were created since.
	if m.At <= g.Applied() || g.logHolds(m.At, m.Term) || f.surplus != nil || g.host.store.TakesEntries() {
		return
	}
	retained, err := parseRetention(m.Body)
	if err == nil && crc32.Checksum(m.Body, castagnoli) != m.Sum {
		err = errSum
	}
	if err != nil {
		g.host.logger.Error("the leader's list of retained records is refused", "group", uint32(g.id), "from", uint64(from), "err", err)
		return
	}
	if g.fetch != nil && m.At >= g.fetch.gotAt && g.fetch.holdsSurplus(retained) {
		g.refetchAsOf(m.At)
	}
	f.surplus = g.findSurplus(sm, retained)
	if f.surplus != nil {
		f.mark = max(f.mark, m.At)
	}
}

// holdsSurplus reports whether a snapshot's staged files have records that are no longer needed.
func (f *fetch) holdsSurplus(retained retention) bool {
	for p, got := range f.got {
		r := retained.of(p)
		if max(r.LogStart, r.TieredEnd) > got.From {
			return true
		}
	}
	return false
}

// refetchAsOf frees the staged files of a snapshot, and asks for a checkpoint at or after an index. An
// older one would refer to the same records again.
func (g *Group) refetchAsOf(i record.Index) {
	g.refetch()
	if g.fetch != nil {
		g.fetch.least = max(g.fetch.least, i)
	}
}

// findSurplus returns the offsets below which this member has records that it need not keep. They
// never exceed a partition's end, so that later entries and snapshots continue where they would have.
func (g *Group) findSurplus(sm Discarder, retained retention) (surplus []Retained) {
	for _, own := range sm.Retained() {
		first, next, err := g.host.store.Bounds(own.Partition)
		if err != nil { // the store has no records of it
			continue
		}
		r := retained.of(own.Partition)
		r.LogStart, r.TieredEnd = min(r.LogStart, next), min(r.TieredEnd, next)
		if r.TieredEnd <= max(r.LogStart, first) || !sm.MayEvict(r.Partition) {
			r.TieredEnd = 0
		}
		if max(r.LogStart, r.TieredEnd) > first {
			surplus = append(surplus, r)
		}
	}
	return surplus
}

// discardSurplus discards the surplus if the mark is durable. It starts a checkpoint in either case,
// which stores the mark or frees the files.
func (g *Group) discardSurplus() {
	defer g.host.startCut()
	st, f := g.host.store, &g.full
	applied, _, conf, _ := st.Applied(g.id)
	if meta, err := parseCutMeta(conf); err != nil || max(applied, meta.mark) < f.mark && !fault.On(fault.DiscardBeforeMark) {
		return
	}
	for _, r := range f.surplus { // with index 0, the store waits for no entry
		st.SetLogStart(g.id, 0, r.Partition, store.AllPriorities, r.LogStart)
		if r.TieredEnd > 0 {
			st.SetLocalStart(g.id, 0, r.Partition, r.TieredEnd)
		}
	}
	g.host.logger.Info("the disk is full: records that the leader has deleted or tiered are discarded",
		"shard", uint32(g.id), "partitions", len(f.surplus))
	f.surplus = nil
}
