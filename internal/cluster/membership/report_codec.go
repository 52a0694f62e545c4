package membership

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file has the form of a report between nodes (docs/format/member.md).

// These reasons of a verdict have a byte each, in this order. The byte of fitness.Unsettled is inverted.
var (
	earlyFlags = []fitness.Verdict{
		fitness.Draining, fitness.Starting, fitness.FullDisk, fitness.Damaged, fitness.Unreadable, fitness.PartialCut,
		fitness.NoBucket, fitness.Loopback, fitness.Unsettled,
	}
	lateFlags = []fitness.Verdict{fitness.Starved, fitness.SlowDisk}
)

// flaggedReasons are the reasons that a report can carry without member.FitnessReports: those flags, and
// fitness.StalledDisk, which follows from report.Stalled.
const flaggedReasons = fitness.MemoryAlarm - 1

// encode returns the message that carries the report.
func (r *report) encode() []byte {
	message := codec.AppendFields([]byte{sayReport}, r.fields)
	if further := r.Verdict &^ flaggedReasons; further != 0 {
		message = codec.AppendUvarint(message, further)
	}
	return message
}

func decodeReport(body []byte) (*report, error) {
	r, in := &report{}, codec.NewReader(body)
	in.Fields(r.fields)
	if in.Len() > 0 {
		r.Verdict |= fitness.Verdict(in.Uvarint(math.MaxUint32)) &^ flaggedReasons
	}
	if err := in.Close(); err != nil {
		return nil, fmt.Errorf("reading a report: %w", err)
	}
	r.Verdict |= fitness.StalledDisk.If(r.Stalled >= fitness.StallLimit.Milliseconds())
	return r, nil
}

// flagFields is a byte for each of the given reasons.
func (r *report) flagFields(f *codec.Fields, reasons []fitness.Verdict) {
	for _, reason := range reasons {
		inverted := reason == fitness.Unsettled
		set := r.Verdict.Has(reason) != inverted
		f.Bool(&set)
		if f.Reading() {
			r.Verdict |= reason.If(set != inverted)
		}
	}
}

func (r *report) fields(f *codec.Fields) {
	f.String(&r.Version)
	r.flagFields(f, earlyFlags)
	f.Bool(&r.Manual)
	for _, level := range [...]*uint32{&r.Level, &r.Format, &r.Logged, &r.Finishing} {
		codec.Uint(f, level)
	}
	codec.Int(f, &r.Uptime)
	codec.Int(f, &r.Stalled)
	codec.Uint(f, &r.DiskUsed)
	codec.Uint(f, &r.DiskTotal)
	nodeFields(f, &r.Reaches)
	nodeFields(f, &r.Differs)
	nodeFields(f, &r.Diverged)
	codec.List(f, &r.UnreadableGroups, math.MaxInt32, codec.Uint)
	codec.List(f, &r.Outsiders, member.MaxNodes, func(f *codec.Fields, o *transport.Outsider) {
		codec.Uint(f, &o.Node)
		f.String(&o.Address)
	})
	shardFields(f, &r.Copied, codec.Uint)
	shardFields(f, &r.Leads, func(f *codec.Fields, l *led) {
		codec.Uint(f, &l.Term)
		codec.Uint(f, &l.Revision)
		codec.Uint(f, &l.Behind)
		codec.Uint(f, &l.Bytes)
		f.Bool(&l.Joint)
		nodeFields(f, &l.Voters)
		nodeFields(f, &l.Learners)
		nodeFields(f, &l.Holds)
	})
	r.flagFields(f, lateFlags)
	codec.Int(f, &r.WriteTime)
	shardFields(f, &r.Loads, func(f *codec.Fields, l *load) { l.fields(f) })
}

// nodeFields is codec.List for nodes, with one allocation.
func nodeFields(f *codec.Fields, nodes *[]record.NodeID) {
	codec.Value(f, nodes, member.AppendNodes, member.ReadNodes)
}

// shardFields is a list of shards, ascending, each followed by its value.
func shardFields[T any](f *codec.Fields, values *map[record.ShardID]T, value func(*codec.Fields, *T)) {
	var ids []record.ShardID
	if !f.Reading() {
		ids = slices.Sorted(maps.Keys(*values))
	}
	codec.List(f, &ids, math.MaxInt32, func(f *codec.Fields, id *record.ShardID) {
		codec.Uint(f, id)
		v := (*values)[*id]
		value(f, &v)
		if !f.Reading() {
			return
		}
		if *values == nil {
			*values = map[record.ShardID]T{}
		}
		(*values)[*id] = v
	})
}
