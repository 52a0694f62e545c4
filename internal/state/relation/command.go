package relation

import (
	"bytes"
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Change drops relations and then creates or replaces others, all or none. It raises the tenant's
// revision even if both lists are empty. Errors: ErrStale, ErrUnknown, ErrInvalid, ErrTooMany.
type Change struct {
	// Tenant is "" for the default tenant.
	Tenant string
	// Revision must be the tenant's current revision.
	Revision uint64
	Drop     []Key
	Put      []Relation
}

// tagChange is the first byte of a logged Change. It is part of the log's format.
const tagChange = 1

// AppendChange appends the logged form of a change and of the encoded job command that goes with
// it, which may be empty.
func AppendChange(dst []byte, c *Change, jobCommand []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendBytes(append(dst, tagChange), c.Tenant), c.Revision)
	dst = codec.AppendUvarint(dst, uint(len(c.Drop)))
	for _, k := range c.Drop {
		dst = codec.AppendBytes(codec.AppendBool(dst, k.IsType), k.Name)
	}
	dst = codec.AppendUvarint(dst, uint(len(c.Put)))
	for i := range c.Put {
		dst = c.Put[i].appendTo(dst)
	}
	return codec.AppendBytes(dst, jobCommand)
}

// DecodeChange decodes what AppendChange wrote, without validating its fields. Only jobCommand
// aliases b.
func DecodeChange(b []byte) (c *Change, jobCommand []byte, err error) {
	r := codec.NewReader(b)
	if tag := r.Byte(); tag != tagChange {
		r.Fail("command %d", tag)
	}
	c = &Change{Tenant: r.String(math.MaxInt32), Revision: r.Uvarint(math.MaxUint64)}
	for range r.Count(math.MaxInt32, 2) {
		c.Drop = append(c.Drop, Key{r.Bool(), r.String(math.MaxInt32)})
	}
	for range r.Count(math.MaxInt32, 6) {
		c.Put = append(c.Put, readRelation(&r))
	}
	jobCommand = r.Bytes(math.MaxInt32)
	if err := r.Close(); err != nil {
		return nil, nil, fmt.Errorf("decoding a command about relations: %w", err)
	}
	return c, jobCommand, nil
}

// capturedTable is logged in place of the kind Table for a relation with Captured.
const capturedTable = 0x80 | Table

// appendTo appends all fields but Revision.
func (r *Relation) appendTo(dst []byte) []byte {
	kind := r.Kind
	if r.Captured {
		kind = capturedTable
	}
	dst = codec.AppendBytes(append(codec.AppendBytes(dst, r.Name), byte(kind)), r.Owner)
	return codec.AppendBytes(codec.AppendBytes(codec.AppendBool(dst, r.OwnerDeleted), r.Topic), r.Definition)
}

func readRelation(r *codec.Reader) Relation {
	read := Relation{
		Name: r.String(math.MaxInt32), Kind: Kind(r.Byte()), Owner: r.String(math.MaxInt32), OwnerDeleted: r.Bool(),
		Topic: r.String(math.MaxInt32), Definition: bytes.Clone(r.Bytes(math.MaxInt32)),
	}
	if read.Kind == capturedTable {
		read.Kind, read.Captured = Table, true
	}
	return read
}
