package connect

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// The counters of a task.
const (
	countRecords = iota
	countRejected
	countRetries
	counters
)

// position is what a task commits (docs/format/connectors.md). Times are milliseconds since 1970.
type position struct {
	// reset and topicsReset are the spec's counts that the position reflects.
	reset, topicsReset uint64
	// source is a source's own position, and topics lists the topics that it has written.
	source []byte
	topics []record.TopicID
	// inputs also has the partitions that the sink no longer reads, as long as their topics exist.
	inputs []inputPosition
	// recoveries is the number of the shard's recoveries that the sink's offsets have been checked against.
	recoveries uint32
	// evidence is nil if a release before 1.0.0 has stored the position, or no task has opened it yet.
	evidence *evidence

	// revision and epoch identify the job and the claim under which the rest was committed.
	revision, epoch uint64
	// opened is the time of the claim, and alive that of the commit.
	opened, alive int64
	// waiting is since when records have waited for the task, or 0.
	waiting int64
	// rejection says why the latest record was rejected, at rejectedAt.
	rejection  string
	rejectedAt int64
	// loss describes the latest offsets that were deleted before they were read, or else another lasting warning, under this revision.
	loss string
	report
}

// report is what a connector says about its task.
type report struct {
	// started is set once the connector has reached the outside system or has met a problem.
	started bool
	problem string
	facts   []plugin.Fact
}

// inputPosition is a sink's position in one partition.
type inputPosition struct {
	partitionKey
	offset int64
	state  []byte
	// rejected lists the rejected offsets that are not below offset, in ascending order.
	rejected []int64
}

// advance moves the position, and forgets the rejected offsets below it.
func (p *inputPosition) advance(offset int64) {
	passed, _ := slices.BinarySearch(p.rejected, offset)
	p.offset, p.rejected = offset, p.rejected[passed:]
}

func (p *inputPosition) isRejected(offset int64) bool {
	_, found := slices.BinarySearch(p.rejected, offset)
	return found
}

// reject remembers a rejected offset, and forgets the lowest if there are more than limit.
func (p *inputPosition) reject(offset int64, limit int) {
	if i, found := slices.BinarySearch(p.rejected, offset); !found && offset >= p.offset {
		p.rejected = slices.Insert(p.rejected, i, offset)
		p.rejected = p.rejected[max(len(p.rejected)-limit, 0):]
	}
}

// A position with evidence has evidenceVersion.
const (
	positionVersion = 1
	evidenceVersion = 2
)

func (p *position) fields(f *codec.Fields) {
	version := uint8(positionVersion)
	if p.evidence != nil {
		version = evidenceVersion
	}
	codec.Uint(f, &version)
	f.Require(version == positionVersion || version == evidenceVersion, "version")
	for _, n := range []*uint64{&p.reset, &p.topicsReset, &p.revision, &p.epoch} {
		codec.Uint(f, n)
	}
	f.Bytes(&p.source)
	codec.List(f, &p.topics, math.MaxInt32, codec.Uint)
	codec.List(f, &p.inputs, math.MaxInt32, inputFields)
	for _, n := range []*int64{&p.opened, &p.alive, &p.waiting, &p.rejectedAt} {
		codec.Int(f, n)
	}
	for _, text := range []*string{&p.rejection, &p.loss, &p.problem} {
		f.String(text)
	}
	f.Bool(&p.started)
	codec.List(f, &p.facts, math.MaxInt32, func(f *codec.Fields, fact *plugin.Fact) {
		f.String(&fact.Name)
		f.String(&fact.Text)
		codec.Int(f, &fact.Number)
		f.String(&fact.Warning)
	})
	codec.Uint(f, &p.recoveries)
	if version == evidenceVersion {
		if f.Reading() {
			p.evidence = new(evidence)
		}
		evidenceFields(f, p.evidence)
	}
}

func inputFields(f *codec.Fields, in *inputPosition) {
	codec.Uint(f, &in.Topic)
	codec.Int(f, &in.Number)
	codec.Int(f, &in.offset)
	f.Bytes(&in.state)
	previous := in.offset
	codec.List(f, &in.rejected, maxRejected, func(f *codec.Fields, offset *int64) {
		gap := *offset - previous
		codec.Int(f, &gap)
		previous += gap
		*offset = previous
	})
}

// positionOf decodes what a task has committed, which may be nothing, and applies the changes that users
// have made since. The result aliases committed and the spec.
func positionOf(committed []byte, sp *spec) (*position, error) {
	p := new(position)
	if len(committed) > 0 {
		r := codec.NewReader(committed)
		r.Fields(p.fields)
		if r.Close() != nil {
			return nil, fmt.Errorf("reading the position of a connector: %w", r.Close())
		}
	}
	if p.topicsReset < sp.TopicsReset {
		p.topics = nil
	}
	if p.reset < sp.Cleared {
		p.inputs = nil
	}
	if p.reset < sp.Reset {
		p.source = sp.Position
	}
	p.inputs = slices.DeleteFunc(p.inputs, func(in inputPosition) bool {
		return p.reset < sp.Reset &&
			slices.ContainsFunc(sp.Starts, func(s start) bool { return s.partitionKey == in.partitionKey && s.Reset > p.reset })
	})
	p.reset, p.topicsReset = sp.Reset, sp.TopicsReset
	return p, nil
}

// find returns a sink's position in a partition: the committed one, or else its start in the spec. The
// offset is -1 if there is neither.
func (p *position) find(key partitionKey, sp *spec) inputPosition {
	if i := slices.IndexFunc(p.inputs, func(in inputPosition) bool { return in.partitionKey == key }); i >= 0 {
		return p.inputs[i]
	}
	if i := slices.IndexFunc(sp.Starts, func(s start) bool { return s.partitionKey == key }); i >= 0 {
		return inputPosition{partitionKey: key, offset: sp.Starts[i].Offset}
	}
	return inputPosition{partitionKey: key, offset: -1}
}
