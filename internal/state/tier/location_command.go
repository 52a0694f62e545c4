package tier

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// LocationCommand changes the Location.
type LocationCommand interface {
	// AppendTo appends the command's logged form.
	AppendTo(dst []byte) []byte
	locationCommand()
}

// Propose starts a change of the URL. Node has written the marker. In a cluster without object
// storage, the marker's timeline becomes the cluster's.
type Propose struct {
	Place Place
	Node  record.NodeID
}

// Confirm says that Node has read the pending change's marker, and has found all its live objects
// in that place.
type Confirm struct {
	Marker uint64
	Node   record.NodeID
}

// Cancel ends the pending change that has this marker.
type Cancel struct{ Marker uint64 }

// SetTimeline replaces the timeline, if it is still From. Existing objects keep their keys.
type SetTimeline struct{ From, To uint64 }

// The tags are logged, so they never change.
const (
	tagPropose = iota + 1
	tagConfirm
	tagCancel
	tagSetTimeline
)

func (*Propose) locationCommand()     {}
func (*Confirm) locationCommand()     {}
func (*Cancel) locationCommand()      {}
func (*SetTimeline) locationCommand() {}

// AppendTo implements LocationCommand.
func (c *Propose) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(appendPlace(append(dst, tagPropose), c.Place), c.Node)
}

// AppendTo implements LocationCommand.
func (c *Confirm) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(append(dst, tagConfirm), c.Marker), c.Node)
}

// AppendTo implements LocationCommand.
func (c *Cancel) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(dst, tagCancel), c.Marker)
}

// AppendTo implements LocationCommand.
func (c *SetTimeline) AppendTo(dst []byte) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(append(dst, tagSetTimeline), c.From), c.To)
}

func appendPlace(dst []byte, p Place) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(codec.AppendBytes(dst, p.URL), p.MarkerTimeline), p.Marker)
}

func readPlace(r *codec.Reader) Place { return Place{r.String(MaxURLLen), readUint(r), readUint(r)} }

// DecodeLocationCommand decodes a logged LocationCommand.
func DecodeLocationCommand(b []byte) (cmd LocationCommand, err error) {
	r := codec.NewReader(b)
	switch tag := r.Byte(); tag {
	case tagPropose:
		cmd = &Propose{readPlace(&r), record.NodeID(readUint(&r))}
	case tagConfirm:
		cmd = &Confirm{readUint(&r), record.NodeID(readUint(&r))}
	case tagCancel:
		cmd = &Cancel{readUint(&r)}
	case tagSetTimeline:
		cmd = &SetTimeline{readUint(&r), readUint(&r)}
	default:
		r.Fail("unknown tag %d", tag)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about object storage: %w", err)
	}
	return cmd, nil
}
