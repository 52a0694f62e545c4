package subject

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// Command is a change of one name in one tenant's registry.
type Command struct {
	// Tenant is "" for the default tenant.
	Tenant string
	Name   Name
	// Reads lists the subjects on which the proposer based the command.
	Reads  []Read
	Change Change
}

// Read is the revision that a subject had when the proposer read it.
type Read struct {
	Name     Name
	Revision uint64
}

// Change is *Register, *Delete, *SetConfig, *SetMode or *SetResource.
type Change interface {
	appendTo(dst []byte) []byte
	apply(e *edit, name Name) (Result, error)
}

// Register adds a version to a subject.
type Register struct {
	Content *Content
	// ID must be positive in mode Import, and 0 in other modes.
	ID int32
	// Version is 0 for the next number. It may be positive only in mode Import.
	Version int32
	// Copied applies the rules of mode Import, whatever the mode is. It is for a mirror.
	Copied bool
}

// Delete deletes one version, or all versions of a subject.
type Delete struct {
	// Version is a number, Latest or AllVersions.
	Version   int32
	Permanent bool
}

// AllVersions makes Delete delete the subject, with its configuration and mode.
const AllVersions = 0

// SetConfig replaces the configuration. An empty one removes it.
type SetConfig struct{ Config string }

// SetMode replaces the mode. An empty one removes it.
type SetMode struct {
	Mode Mode
	// Force allows mode Import although there are live subjects.
	Force bool
}

// Result is the outcome of a command.
type Result struct {
	// Schema is the schema that Register has stored or found.
	Schema *Schema
	// Versions holds the number that was registered, or the numbers that were deleted.
	Versions []int32
}

// The first byte of a logged command. They are part of the log's format: never change one, and
// give a new form a new number.
const (
	kindRegister    = 1
	kindDelete      = 2
	kindSetConfig   = 3
	kindSetMode     = 4
	kindSetResource = 5
	kindCopy        = 6 // Register with Copied
)

// AppendTo appends the logged form, to be read by DecodeCommand.
func (c *Command) AppendTo(dst []byte) []byte {
	dst = c.Name.appendTo(codec.AppendBytes(c.Change.appendTo(dst), c.Tenant))
	dst = codec.AppendUvarint(dst, uint(len(c.Reads)))
	for _, read := range c.Reads {
		dst = codec.AppendUvarint(read.Name.appendTo(dst), read.Revision)
	}
	return dst
}

func (c *Register) appendTo(dst []byte) []byte {
	kind := byte(kindRegister)
	if c.Copied {
		kind = kindCopy
	}
	dst = c.Content.appendTo(append(dst, kind))
	return codec.AppendVarint(codec.AppendVarint(dst, c.ID), c.Version)
}

func (c *Delete) appendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendVarint(append(dst, kindDelete), c.Version), c.Permanent)
}

func (c *SetConfig) appendTo(dst []byte) []byte {
	return codec.AppendBytes(append(dst, kindSetConfig), c.Config)
}

func (c *SetMode) appendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendBytes(append(dst, kindSetMode), c.Mode), c.Force)
}

// DecodeCommand decodes a command without validating its fields: Apply refuses invalid client
// input identically on every replica, and it must not look like log damage. b is not retained.
func DecodeCommand(b []byte) (*Command, error) {
	r := codec.NewReader(b)
	c := &Command{}
	switch kind := r.Byte(); kind {
	case kindRegister, kindCopy:
		c.Change = &Register{readContent(&r), readNumber(&r), readNumber(&r), kind == kindCopy}
	case kindDelete:
		c.Change = &Delete{readNumber(&r), r.Bool()}
	case kindSetConfig:
		c.Change = &SetConfig{readText(&r)}
	case kindSetMode:
		c.Change = &SetMode{Mode(readText(&r)), r.Bool()}
	case kindSetResource:
		c.Change = readSetResource(&r)
	default:
		r.Fail("command kind %d", kind)
	}
	c.Tenant, c.Name = readText(&r), readName(&r)
	for range r.Count(math.MaxInt32, 3) {
		c.Reads = append(c.Reads, Read{readName(&r), r.Uvarint(math.MaxUint64)})
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command of the schema registry: %w", err)
	}
	return c, nil
}

func readText(r *codec.Reader) string { return r.String(math.MaxInt32) }

func readNumber(r *codec.Reader) int32 { return int32(r.Varint(math.MinInt32, math.MaxInt32)) }

func (n Name) appendTo(dst []byte) []byte {
	return codec.AppendBytes(codec.AppendBytes(dst, n.Context), n.Subject)
}

func readName(r *codec.Reader) Name { return Name{readText(r), readText(r)} }

func (c *Content) appendTo(dst []byte) []byte {
	for _, field := range [...]string{c.Format, c.Compressed, c.Metadata, c.RuleSet} {
		dst = codec.AppendBytes(dst, field)
	}
	for _, digest := range [...][]byte{c.Hash[:], c.NormalHash[:], c.GUID[:]} {
		dst = codec.AppendBytes(dst, digest)
	}
	dst = codec.AppendUvarint(dst, uint(len(c.References)))
	for _, ref := range c.References {
		dst = codec.AppendVarint(codec.AppendBytes(codec.AppendBytes(dst, ref.Name), ref.Subject), ref.Version)
	}
	return dst
}

func readContent(r *codec.Reader) *Content {
	c := &Content{Format: readText(r), Compressed: readText(r), Metadata: readText(r), RuleSet: readText(r)}
	for _, digest := range [...][]byte{c.Hash[:], c.NormalHash[:], c.GUID[:]} {
		readDigest(r, digest)
	}
	for range r.Count(math.MaxInt32, 3) {
		c.References = append(c.References, Reference{readText(r), readText(r), readNumber(r)})
	}
	return c
}

func readDigest(r *codec.Reader, digest []byte) {
	if n := copy(digest, r.Bytes(len(digest))); n != len(digest) {
		r.Fail("a digest of %d bytes instead of %d", n, len(digest))
	}
}
