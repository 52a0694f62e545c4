package membership

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/cluster/transport"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// Every node decodes a report from every other node each second. At feature level 1 reports are
// JSON; from level 2 on they have the cheaper form of this file (docs/format/member.md).

// encode returns the message that carries the report at a feature level.
func (r *report) encode(level uint32) []byte {
	if level >= member.Level3 {
		return codec.AppendFields(codec.AppendFields([]byte{sayReport3}, r.fields), r.fields3)
	}
	if level >= member.Level2 {
		return codec.AppendFields([]byte{sayReport2}, r.fields)
	}
	text, _ := json.Marshal(r) // encoding numbers and text cannot fail
	return append([]byte{sayReport}, text...)
}

func decodeReport(kind byte, body []byte) (r *report, err error) {
	r = &report{}
	if kind == sayReport {
		err = json.Unmarshal(body, r)
	} else {
		in := codec.NewReader(body)
		if in.Fields(r.fields); kind == sayReport3 {
			in.Fields(r.fields3)
		}
		err = in.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("reading a report: %w", err)
	}
	return r, nil
}

func (r *report) fields(f *codec.Fields) {
	f.String(&r.Version)
	for _, flag := range [...]*bool{&r.Draining, &r.Starting, &r.Full, &r.Damaged, &r.Unreadable, &r.Partial, &r.NoBucket, &r.Loopback, &r.Steady, &r.Manual} {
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
}

// fields3 are the fields that follow from feature level 3 on.
func (r *report) fields3(f *codec.Fields) {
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
		if value(f, &v); !f.Reading() {
			return
		}
		if *values == nil {
			*values = map[record.ShardID]T{}
		}
		(*values)[*id] = v
	})
}
