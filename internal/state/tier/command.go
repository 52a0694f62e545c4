package tier

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Command changes a shard's Index.
type Command interface {
	// AppendTo appends the command's logged form.
	AppendTo(dst []byte) []byte
	indexCommand()
}

// Begin announces an upload. It must be committed before the object is written, and must be
// proposed only once for a name.
type Begin struct {
	Timeline, Name uint64
	Partition      record.PartitionID
}

// Add says that the bucket has an object whose upload was begun.
type Add struct{ Object Object }

// Abort releases a name whose upload was begun and will not be added.
type Abort struct{ Name uint64 }

// Deleted forgets released objects.
type Deleted struct{ Names []uint64 }

// The tags are logged, so they never change.
const (
	tagBegin = iota + 1
	tagAdd
	tagAbort
	tagDeleted
)

func (*Begin) indexCommand()   {}
func (*Add) indexCommand()     {}
func (*Abort) indexCommand()   {}
func (*Deleted) indexCommand() {}

func (c *Begin) object() Object {
	return Object{Timeline: c.Timeline, Name: c.Name, Partition: c.Partition}
}

// AppendTo implements Command.
func (c *Begin) AppendTo(dst []byte) []byte {
	o := c.object()
	return o.appendName(append(dst, tagBegin))
}

// AppendTo implements Command.
func (c *Add) AppendTo(dst []byte) []byte { return c.Object.appendTo(append(dst, tagAdd)) }

// AppendTo implements Command.
func (c *Abort) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, tagAbort), c.Name)
}

// AppendTo implements Command.
func (c *Deleted) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, tagDeleted), uint(len(c.Names)))
	for _, name := range c.Names {
		dst = codec.AppendUvarint(dst, name)
	}
	return dst
}

// DecodeCommand decodes a logged Command.
func DecodeCommand(b []byte) (cmd Command, err error) {
	r := codec.NewReader(b)
	switch tag := r.Byte(); tag {
	case tagBegin:
		o := readName(&r)
		cmd = &Begin{o.Timeline, o.Name, o.Partition}
	case tagAdd:
		cmd = &Add{readObject(&r)}
	case tagAbort:
		cmd = &Abort{readUint(&r)}
	case tagDeleted:
		names := make([]uint64, r.Count(MaxDeleted, 1))
		for i := range names {
			names[i] = readUint(&r)
		}
		cmd = &Deleted{names}
	default:
		r.Fail("unknown tag %d", tag)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about tiered objects: %w", err)
	}
	return cmd, nil
}
