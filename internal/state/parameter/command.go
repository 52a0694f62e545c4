package parameter

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Command is a command of the metadata group: *Put or *Delete.
type Command interface {
	// AppendTo appends the logged form, to be read by DecodeCommand.
	AppendTo(dst []byte) []byte
	command()
}

// Put sets a parameter. Errors: ErrInvalid, ErrTooMany.
type Put struct{ Parameter }

// Delete removes a parameter. Errors: ErrUnknown.
type Delete struct{ Key }

func (*Put) command()    {}
func (*Delete) command() {}

// The first byte of a logged command. They are part of the log's format: never
// change one, and give a new form a new number.
const (
	kindPut         = 1
	kindDelete      = 2
	kindPutAuthored = 3
)

func (k *Key) appendTo(dst []byte) []byte {
	for _, text := range [...]string{k.Component, k.Tenant, k.Name} {
		dst = codec.AppendBytes(dst, text)
	}
	return dst
}

func readAuthor(r *codec.Reader) string {
	author := r.String(math.MaxInt32)
	if author == "" {
		r.Fail("an empty author")
	}
	return author
}

func readKey(r *codec.Reader) Key {
	return Key{r.String(math.MaxInt32), r.String(math.MaxInt32), r.String(math.MaxInt32)}
}

// AppendTo implements Command.
func (c *Put) AppendTo(dst []byte) []byte {
	if c.Author != "" {
		return codec.AppendBytes(codec.AppendBytes(c.appendTo(append(dst, kindPutAuthored)), c.Value), c.Author)
	}
	return codec.AppendBytes(c.appendTo(append(dst, kindPut)), c.Value)
}

// AppendTo implements Command.
func (c *Delete) AppendTo(dst []byte) []byte { return c.appendTo(append(dst, kindDelete)) }

// DecodeCommand decodes a command without validating its fields: Apply refuses invalid
// client input identically on every replica, and it must not look like log damage. b is
// not retained.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	var cmd Command
	switch kind := r.Byte(); kind {
	case kindPut, kindPutAuthored:
		p := Parameter{Key: readKey(&r), Value: append([]byte{}, r.Bytes(math.MaxInt32)...)}
		if kind == kindPutAuthored {
			p.Author = readAuthor(&r)
		}
		cmd = &Put{p}
	case kindDelete:
		cmd = &Delete{readKey(&r)}
	default:
		r.Fail("command kind %d", kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about parameters: %w", err)
	}
	return cmd, nil
}
