package backup

import (
	"fmt"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Command is a command of the metadata group about the backup.
type Command interface {
	// AppendTo appends the logged form, to be read by DecodeCommand.
	AppendTo(dst []byte) []byte
	command()
}

type (
	// Begin starts the backup anew, with new bases. If Timeline is not the present one, the
	// cluster leaves that timeline to another cluster, and owes it stop markers. Generation and
	// Sequence are those of the state that the decision was based on. Error: ErrStale.
	Begin struct {
		Generation, Sequence uint64
		URL                  string
		Timeline             uint64
	}

	// AddCut records a cut whose bases and log objects are in the bucket. Error: ErrStale.
	AddCut struct {
		Generation uint64
		Cut
	}

	// SetKept records what the leader has found in the bucket. Error: ErrStale.
	SetKept struct {
		Generation uint64
		Kept
	}

	// Request asks for a cut now, and if NewBases is set, for one that uses no existing object.
	Request struct{ NewBases bool }

	// Restore is the first command of a restored cluster. It starts a timeline, and pauses the
	// cluster.
	Restore struct {
		URL      string
		Timeline uint64
	}

	// Resume ends the pause after a restore. Error: ErrNotPaused.
	Resume struct{}
)

func (*Begin) command()   {}
func (*AddCut) command()  {}
func (*SetKept) command() {}
func (*Request) command() {}
func (*Restore) command() {}
func (*Resume) command()  {}

// The first byte of a logged command. They are part of the log's format.
const (
	kindBegin   = 1
	kindAddCut  = 2
	kindSetKept = 3
	kindRequest = 4
	kindRestore = 5
	kindResume  = 6
)

// AppendTo implements Command.
func (c *Begin) AppendTo(dst []byte) []byte {
	dst = appendNumbers(append(dst, kindBegin), c.Generation, c.Sequence)
	return appendNumbers(codec.AppendBytes(dst, c.URL), c.Timeline)
}

// AppendTo implements Command.
func (c *AddCut) AppendTo(dst []byte) []byte {
	return c.Cut.AppendTo(appendNumbers(append(dst, kindAddCut), c.Generation))
}

// AppendTo implements Command.
func (c *SetKept) AppendTo(dst []byte) []byte {
	return c.Kept.appendTo(appendNumbers(append(dst, kindSetKept), c.Generation))
}

// AppendTo implements Command.
func (c *Request) AppendTo(dst []byte) []byte {
	return codec.AppendBool(append(dst, kindRequest), c.NewBases)
}

// AppendTo implements Command.
func (c *Restore) AppendTo(dst []byte) []byte {
	return appendNumbers(codec.AppendBytes(append(dst, kindRestore), c.URL), c.Timeline)
}

// AppendTo implements Command.
func (*Resume) AppendTo(dst []byte) []byte { return append(dst, kindResume) }

// DecodeCommand decodes a command. It does not retain b.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var cmd Command
	switch kind := r.Byte(); kind {
	case kindBegin:
		cmd = &Begin{readNumber(&r), readNumber(&r), r.String(maxURL), readNumber(&r)}
	case kindAddCut:
		cmd = &AddCut{readNumber(&r), ReadCut(&r)}
	case kindSetKept:
		cmd = &SetKept{readNumber(&r), readKept(&r)}
	case kindRequest:
		cmd = &Request{r.Bool()}
	case kindRestore:
		cmd = &Restore{r.String(maxURL), readNumber(&r)}
	case kindResume:
		cmd = &Resume{}
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about the backup: %w", err)
	}
	return cmd, nil
}
