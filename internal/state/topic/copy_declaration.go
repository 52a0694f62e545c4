package topic

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Declaration is what a mirror takes from a topic of another Polylog besides its name, partition count and
// settings. The fields are those of Topic. Kinesis derives sequence numbers from Created and Lineage.
type Declaration struct {
	Created                               record.LogTime
	Lease, Attributes, ProtocolAttributes []byte
	Lineage                               *Lineage
}

// AppendTo appends the form that ReadDeclaration reads.
func (d *Declaration) AppendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendVarint(dst, d.Created), d.Lease), d.Attributes)
	dst, _ = d.Lineage.encode(codec.AppendBool(codec.AppendBytes(dst, d.ProtocolAttributes), d.Lineage != nil))
	return dst
}

// ReadDeclaration reads a declaration, which shares no bytes with the input.
func ReadDeclaration(r *codec.Reader) *Declaration {
	d := &Declaration{
		Created:            record.LogTime(r.Varint(0, math.MaxInt64)),
		Lease:              readSome(r),
		Attributes:         readSome(r),
		ProtocolAttributes: readSome(r),
	}
	if r.Bool() {
		d.Lineage = readLineage(r)
	}
	return d
}

// CopyDeclaration gives a mirror topic its source's declaration. Errors:
// ErrUnknownTopic, ErrInvalidConfig, and ErrStale if the topic no longer copies or lacks partitions of the lineage.
type CopyDeclaration struct {
	UUID UUID
	*Declaration
}

func (*CopyDeclaration) catalog() {}

// AppendTo implements CatalogCommand.
func (c *CopyDeclaration) AppendTo(dst []byte) []byte {
	return c.Declaration.AppendTo(append(append(dst, kindCopyDeclaration), c.UUID[:]...))
}

func (c *Catalog) checkCopyDeclaration(cmd *CopyDeclaration) error {
	t, err := c.existing(cmd.UUID)
	switch {
	case err != nil:
		return err
	case !t.Mirror.Phase.Copies():
		return fmt.Errorf("%w: the mirror of %q is in phase %q", ErrStale, t.Name, t.Mirror.Phase)
	case cmd.Lineage == nil && t.Lineage != nil, cmd.Lineage != nil && len(cmd.Lineage.Generations) != len(t.Partitions):
		return fmt.Errorf("%w: the Kinesis shards do not fit the partitions of %q", ErrStale, t.Name)
	case (cmd.Lease == nil) != (t.Lease == nil), t.Lease == nil && (cmd.Attributes == nil) != (t.Attributes == nil):
		return fmt.Errorf("%w: %q is another kind of object at the source", ErrInvalidConfig, t.Name)
	case len(cmd.Lease) > MaxLeaseLen || len(cmd.Attributes) > MaxAttributesLen:
		return fmt.Errorf("%w: the settings of the queue are too large", ErrInvalidConfig)
	}
	return checkProtocolAttributes(cmd.ProtocolAttributes)
}

func (c *Catalog) copyDeclaration(cmd *CopyDeclaration) *Topic {
	old := c.byUUID[cmd.UUID]
	t := *old
	t.Created, t.Lease, t.ProtocolAttributes, t.Lineage = cmd.Created, cmd.Lease, cmd.ProtocolAttributes, cmd.Lineage
	if cmd.Attributes != nil {
		t.Attributes = cmd.Attributes
	}
	t.Settings, t.Revision = old.Settings.withLease(cmd.Lease), c.change()
	c.touchTopic(t.ID, 0, 0)
	c.touchProtocolAttributes(old)
	c.touchProtocolAttributes(&t)
	c.touchLineage(&t)
	c.put(&t)
	c.announce(&t)
	return &t
}

// grown returns the lineage of a mirror topic that now has this many partitions. The new ones rest until a
// CopyDeclaration names their Kinesis shards.
func (l *Lineage) grown(partitions int) *Lineage {
	if l == nil || partitions == len(l.Generations) {
		return l
	}
	next := *l
	next.Generations = make([]Generation, partitions)
	for i := copy(next.Generations, l.Generations); i < partitions; i++ {
		next.Generations[i] = 1
	}
	return &next
}
