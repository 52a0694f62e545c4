package intent

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Sender is one incarnation of a node.
type Sender struct {
	Node        record.NodeID
	Incarnation uint64
}

// ID names a transaction. Its sender assigns rising numbers, from 1 or above.
type ID struct {
	Sender
	Number uint64
}

// Compare orders ids by node, then by age.
func (id ID) Compare(other ID) int {
	return cmp.Or(cmp.Compare(id.Node, other.Node), cmp.Compare(id.Incarnation, other.Incarnation), cmp.Compare(id.Number, other.Number))
}

// Fields describes the encoded form.
func (id *ID) Fields(f *codec.Fields) { codec.Value(f, id, appendID, readID) }

func appendID(dst []byte, id ID) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(dst, id.Node), id.Incarnation), id.Number)
}

func readID(r *codec.Reader) ID {
	return ID{Sender{record.NodeID(r.Uvarint(uint64(^record.NodeID(0)))), r.Uvarint(math.MaxUint64)}, r.Uvarint(math.MaxUint64)}
}

// Progress is a set of steps that must not run again.
type Progress struct {
	// Below stands for all lower steps, including those that had nothing to commit.
	Below uint32
	// Steps has the others, ascending.
	Steps []uint32
}

// Has reports whether the set has a step.
func (p *Progress) Has(step uint32) bool {
	_, found := slices.BinarySearch(p.Steps, step)
	return found || step < p.Below
}

// Add adds another set's steps. It changes neither set's slice, but may share one.
func (p *Progress) Add(other Progress) {
	p.Below = max(p.Below, other.Below)
	own, added := stepsFrom(p.Steps, p.Below), stepsFrom(other.Steps, p.Below)
	switch {
	case len(added) == 0:
		p.Steps = own
	case len(own) == 0:
		p.Steps = added
	default:
		all := slices.Concat(own, added)
		slices.Sort(all)
		p.Steps = slices.Compact(all)
	}
}

func stepsFrom(steps []uint32, first uint32) []uint32 {
	i, _ := slices.BinarySearch(steps, first)
	return steps[i:]
}

// Record is what a shard knows of a transaction. Its slices are never changed.
type Record struct {
	Home record.ShardID
	// Epoch is 0 for the transaction's sender, and rises with each finisher.
	Epoch    uint32
	Progress Progress
	// Intent is not empty in the home shard, and empty in the others.
	Intent []byte
}

// Fields describes the encoded form. Reading copies the intent.
func (r *Record) Fields(f *codec.Fields) { codec.Value(f, r, appendRecord, readRecord) }

func appendRecord(dst []byte, r Record) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, r.Home), r.Epoch)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, r.Progress.Below), uint(len(r.Progress.Steps)))
	for _, step := range r.Progress.Steps {
		dst = codec.AppendUvarint(dst, step)
	}
	return codec.AppendBytes(dst, r.Intent)
}

func readRecord(in *codec.Reader) (r Record) {
	r.Home, r.Epoch = record.ShardID(in.Uvarint(uint64(^record.ShardID(0)))), uint32(in.Uvarint(math.MaxUint32))
	r.Progress.Below = uint32(in.Uvarint(math.MaxUint32))
	for range in.Count(math.MaxInt32, 1) {
		r.Progress.Steps = append(r.Progress.Steps, uint32(in.Uvarint(math.MaxUint32)))
	}
	r.Intent = slices.Clone(in.Bytes(math.MaxInt32))
	return r
}

// Command is a logged command.
type Command interface {
	tag() uint8
	fields(*codec.Fields)
}

// Step is the first part of a bundle whose other parts are steps of a transaction. Its Record is added to the shard's.
type Step struct {
	ID
	Record
}

// Take gives a transaction a new epoch in its home shard. Its result is the record, without the intent.
type Take struct{ ID }

// Fence raises a transaction's epoch in a shard other than its home. Its result is the record.
type Fence struct {
	ID
	Home  record.ShardID
	Epoch uint32
}

// Confirm returns the home shard's record with its intent, unless the transaction has been finished or taken over
// again. It follows the fences: a shard that had cleared its record before would look as if it had run no step.
type Confirm struct {
	ID
	Epoch uint32
}

// Clear deletes the records of finished transactions. The home shard's must be deleted before any other.
type Clear struct{ IDs []ID }

// The first byte of a command.
const (
	tagStep = iota + 1
	tagTake
	tagFence
	tagConfirm
	tagClear
)

func (*Step) tag() uint8    { return tagStep }
func (*Take) tag() uint8    { return tagTake }
func (*Fence) tag() uint8   { return tagFence }
func (*Confirm) tag() uint8 { return tagConfirm }
func (*Clear) tag() uint8   { return tagClear }

func (c *Step) fields(f *codec.Fields) {
	c.ID.Fields(f)
	c.Record.Fields(f)
}

func (c *Take) fields(f *codec.Fields) { c.Fields(f) }

func (c *Fence) fields(f *codec.Fields) {
	c.Fields(f)
	codec.Uint(f, &c.Home)
	codec.Uint(f, &c.Epoch)
}

func (c *Confirm) fields(f *codec.Fields) {
	c.Fields(f)
	codec.Uint(f, &c.Epoch)
}

func (c *Clear) fields(f *codec.Fields) {
	codec.List(f, &c.IDs, math.MaxInt32, func(f *codec.Fields, id *ID) { id.Fields(f) })
}

// Encode returns the logged form of a command.
func Encode(c Command) []byte {
	return codec.AppendFields(append(make([]byte, 0, 48), c.tag()), c.fields)
}

// AppendTo appends what Encode returns. Unlike Encode it does not allocate, which matters for every commit of a transaction.
func (c *Step) AppendTo(dst []byte) []byte {
	return appendRecord(appendID(append(dst, tagStep), c.ID), c.Record)
}

// DecodeStep is Decode for a Step, and allocates only the record's slices.
func DecodeStep(b []byte) (Step, error) {
	r := codec.NewReader(b)
	if r.Byte() != tagStep {
		r.Fail("another command")
	}
	c := Step{readID(&r), readRecord(&r)}
	if err := r.Close(); err != nil {
		return Step{}, fmt.Errorf("decoding the step of a transaction: %w", err)
	}
	return c, nil
}

// Decode decodes what Encode has returned. It does not retain b.
func Decode(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var c Command
	switch tag := r.Byte(); tag {
	case tagStep:
		c = new(Step)
	case tagTake:
		c = new(Take)
	case tagFence:
		c = new(Fence)
	case tagConfirm:
		c = new(Confirm)
	case tagClear:
		c = new(Clear)
	default:
		return nil, fmt.Errorf("a command about intents with the tag %d", tag)
	}
	r.Fields(c.fields)
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about intents: %w", err)
	}
	return c, nil
}
