package membership

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// This file has the form of a report between nodes (docs/format/member.md).

// encode returns the message that carries the report.
func (r *report) encode() []byte { return codec.AppendFields([]byte{sayReport}, r.fields) }

func decodeReport(body []byte) (*report, error) {
	r, in := &report{}, codec.NewReader(body)
	in.Fields(r.fields)
	if err := in.Close(); err != nil {
		return nil, fmt.Errorf("reading a report: %w", err)
	}
	return r, nil
}

func (r *report) fields(f *codec.Fields) {
	f.String(&r.Version)
	for _, flag := range [...]*bool{
		&r.Draining, &r.Starting, &r.Full, &r.Damaged, &r.Unreadable, &r.Partial, &r.NoBucket, &r.Loopback, &r.Steady, &r.Manual,
	} {
		f.Bool(flag)
	}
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
	f.Bool(&r.Starved)
	f.Bool(&r.Slow)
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
