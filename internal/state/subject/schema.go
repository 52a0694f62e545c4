package subject

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// Hash is a SHA-256 of a schema's format and text.
type Hash [32]byte

func (h Hash) hash() uint64 { return immutable.Hash(h[:8]) }

// GUID identifies a schema's content in all contexts.
type GUID [16]byte

func (g GUID) hash() uint64 { return immutable.Hash(g[:]) }

// String returns the GUID in the form of a UUID.
func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// ParseGUID parses the result of GUID.String.
func ParseGUID(text string) (g GUID, ok bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != len(g) {
		return g, false
	}
	return GUID(b), true
}

// Reference names a version that a schema imports.
type Reference struct {
	// Name is what the schema's text calls the import.
	Name string `json:"name"`
	// Subject is in the context of the referring schema, unless it names another one.
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Target returns the version that is referenced from a schema in the given context.
func (r Reference) Target(context string) VersionName {
	return VersionName{ParseName(r.Subject, context), r.Version}
}

// Content is what an id stands for. The proposer computes all fields.
type Content struct {
	// Format is AVRO, PROTOBUF or JSON.
	Format string
	// Compressed is the text as a Snappy block.
	Compressed string
	References []Reference
	// Metadata and RuleSet are JSON in a canonical form, or empty.
	Metadata, RuleSet string
	// Hash covers the printed text and the references. NormalHash covers the normalized text, in
	// which Avro's references are inlined.
	Hash, NormalHash Hash
	GUID             GUID
}

// Equal reports whether two contents are the same schema.
func (c *Content) Equal(other *Content) bool {
	return c.Hash == other.Hash && c.Metadata == other.Metadata && c.RuleSet == other.RuleSet
}

// size returns the bytes that count towards MaxBytes.
func (c *Content) size() int {
	n := len(c.Compressed) + len(c.Metadata) + len(c.RuleSet)
	for _, r := range c.References {
		n += referenceOverhead + len(r.Name) + len(r.Subject)
	}
	return n
}

// referenceOverhead is roughly the memory of a reference and its index entry, in bytes.
const referenceOverhead = 64

// Schema is a registered schema. Its Content pointer stays the same while its Uses change.
type Schema struct {
	SchemaID
	*Content
	// Uses lists the versions that name the schema, soft-deleted ones included, in order.
	Uses []VersionName
}

// Version is one version of a subject.
type Version struct {
	Number int32
	// ID is the schema's id in the subject's context.
	ID int32
	// Deleted is set by a soft delete.
	Deleted bool
}

// Latest stands for a subject's highest version number.
const Latest = -1

// Subject holds the versions and settings of a Name.
type Subject struct {
	Name Name
	// Versions is sorted by number.
	Versions []Version
	// Config is JSON that this package does not interpret, or empty.
	Config string
	// Mode is empty if the subject has none of its own.
	Mode Mode
	// Revision increases with every change. It is 0 for a name without versions and settings.
	Revision uint64
}

// Live reports whether the subject has a version that is not soft-deleted.
func (s Subject) Live() bool {
	return slices.ContainsFunc(s.Versions, func(v Version) bool { return !v.Deleted })
}

// Version finds a version by its number, which may be Latest. It finds soft-deleted versions
// only if the second argument is true. Errors: ErrUnknownSubject, ErrUnknownVersion.
func (s Subject) Version(number int32, deleted bool) (Version, error) {
	if number == Latest {
		for _, v := range slices.Backward(s.Versions) {
			if deleted || !v.Deleted {
				return v, nil
			}
		}
	} else if i, ok := s.search(number); ok && (deleted || !s.Versions[i].Deleted) {
		return s.Versions[i], nil
	}
	if len(s.Versions) == 0 || !deleted && !s.Live() {
		return Version{}, fmt.Errorf("%w: '%s'", ErrUnknownSubject, s.Name)
	}
	return Version{}, fmt.Errorf("%w: %s", ErrUnknownVersion, VersionName{s.Name, number})
}

// NextVersion returns the number that the next registration gets.
func (s Subject) NextVersion() int64 {
	if len(s.Versions) == 0 {
		return 1
	}
	return int64(s.Versions[len(s.Versions)-1].Number) + 1
}

func (s Subject) search(number int32) (i int, found bool) {
	return slices.BinarySearchFunc(s.Versions, number, func(v Version, n int32) int { return cmp.Compare(v.Number, n) })
}

// Mode says which changes a subject accepts.
type Mode string

// The modes.
const (
	ReadWrite Mode = "READWRITE"
	ReadOnly  Mode = "READONLY"
	// ReadOnlyOverride on a context, or globally, takes precedence over the subjects' modes.
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	// Import accepts only registrations that choose their id.
	Import Mode = "IMPORT"
)
