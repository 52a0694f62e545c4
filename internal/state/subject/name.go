package subject

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// Name identifies a subject. With an empty Subject it identifies the settings of a context; the
// zero Name identifies the global settings.
type Name struct {
	// Context has no leading dot. It is "" for the default context.
	Context string
	Subject string
}

// AnyContext is the Context of ":*:", which selects all contexts in a search.
const AnyContext = "*"

// ParseName parses "subject" or ":.context:subject". A name without a context is in the given
// one. The result may be invalid; see Check.
func ParseName(text, context string) Name {
	if rest, ok := strings.CutPrefix(text, ":*:"); ok {
		return Name{AnyContext, rest}
	}
	rest, ok := strings.CutPrefix(text, ":.")
	if !ok {
		return Name{context, text}
	}
	context, rest, _ = strings.Cut(rest, ":")
	return Name{context, rest}
}

// String returns the form that ParseName reads.
func (n Name) String() string {
	if n.Context == "" {
		return n.Subject
	}
	return ":." + n.Context + ":" + n.Subject
}

// Compare orders names by context, then by subject.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Context, other.Context), cmp.Compare(n.Subject, other.Subject))
}

// Check returns ErrInvalidSubject unless the name can be stored.
func (n Name) Check() error {
	control := func(r rune) bool { return r < ' ' || r >= 0x7f && r < 0xa0 }
	switch text := n.String(); {
	case len(n.Subject) > MaxNameLen || len(n.Context) > MaxNameLen:
		return fmt.Errorf("%w: a name has at most %d bytes", ErrInvalidSubject, MaxNameLen)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, control):
		return fmt.Errorf("%w: %q must be UTF-8 without control characters", ErrInvalidSubject, text)
	case n.Context == AnyContext || n.Subject == "*" || strings.Contains(n.Context, ":") ||
		ParseName(n.Subject, "") != Name{Subject: n.Subject}:
		return fmt.Errorf("%w: %q must name one subject in one context", ErrInvalidSubject, text)
	}
	return nil
}

// Scopes returns the names whose settings apply to n, the most specific first: n itself, its
// context, and the global settings. They need not be distinct.
func (n Name) Scopes() [3]Name { return [3]Name{n, {Context: n.Context}, {}} }

// contains reports whether n is the subject other, its context, or the whole registry.
func (n Name) contains(other Name) bool {
	return n == other || n == Name{} || n == Name{Context: other.Context}
}

func (n Name) hash() uint64 { return immutable.Hash(n.Context)*31 + immutable.Hash(n.Subject) }

// VersionName identifies one version of a subject.
type VersionName struct {
	Name    Name
	Version int32
}

func (v VersionName) String() string { return fmt.Sprintf("version %d of '%s'", v.Version, v.Name) }

func (v VersionName) compare(other VersionName) int {
	return cmp.Or(v.Name.Compare(other.Name), cmp.Compare(v.Version, other.Version))
}

func (v VersionName) hash() uint64 { return v.Name.hash() + immutable.HashNumber(uint64(v.Version)) }

// SchemaID identifies a schema. Each context numbers its schemas from 1.
type SchemaID struct {
	Context string
	ID      int32
}

func (id SchemaID) compare(other SchemaID) int {
	return cmp.Or(cmp.Compare(id.Context, other.Context), cmp.Compare(id.ID, other.ID))
}

func (id SchemaID) hash() uint64 {
	return immutable.Hash(id.Context) + immutable.HashNumber(uint64(id.ID))
}
