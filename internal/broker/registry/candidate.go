package registry

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Request is a schema as a client sends it.
type Request struct {
	// Format is Avro if empty.
	Format schema.Format
	// Text may be empty in a request that only changes the latest version's Metadata or RuleSet.
	Text string
	// References may have the version subject.Latest.
	References []subject.Reference
	// Metadata and RuleSet are JSON. If absent, they are those of the subject's latest version.
	Metadata, RuleSet json.RawMessage
	// Normalize makes the order of keys, imports and options irrelevant.
	Normalize bool

	// ID, Version and GUID are chosen by an import. In other modes, a positive ID or Version must
	// be the one that the schema has or gets, and GUID is ignored.
	ID, Version int32
	GUID        subject.GUID
}

// candidate is a Request that was parsed for one subject in one snapshot.
type candidate struct {
	view     *subject.Registry
	subject  subject.Subject
	config   Config
	compiled *schema.Compiled
	content  subject.Content
	// text is the text to store.
	text string
	// normalize and importing follow from the request, the configuration and the mode.
	normalize, importing bool
	// anyMetadata and anyRules are set for the parts of a contract that the request leaves out.
	anyMetadata, anyRules bool
}

// withCandidate compiles a request and calls use, which must not keep the candidate or wait for
// the cluster: the candidate's memory is reserved only until use returns. If lenient is set, it
// accepts what an import would accept.
func (t Tenant) withCandidate(
	ctx context.Context,
	view *subject.Registry,
	name subject.Name,
	req Request,
	lenient bool,
	use func(*candidate) error,
) error {
	if err := t.registry.parsers.enter(ctx); err != nil {
		return err
	}
	defer t.registry.parsers.leave()
	c := &candidate{
		view: view, subject: view.Subject(name), config: EffectiveConfig(view, name),
		importing: t.mirror || view.Mode(name) == subject.Import, anyMetadata: absent(req.Metadata), anyRules: absent(req.RuleSet),
	}
	c.normalize = req.Normalize || c.config.Normalize != nil && *c.config.Normalize && !c.importing
	lenient = lenient || c.importing
	if err := c.complete(&req); err != nil {
		return err
	}
	if err := c.setReferences(req.References, lenient); err != nil {
		return err
	}
	if len(req.Text) > schema.MaxText {
		return fmt.Errorf("%w: it has %d bytes, the limit is %d", ErrSchemaTooLarge, len(req.Text), schema.MaxText)
	}
	r := resolver{view: view}
	references, err := r.references(name.Context, c.content.References)
	if err != nil {
		return err
	}
	release, err := t.registry.parsers.reserve(ctx, len(req.Text)+r.bytes)
	if err != nil {
		return err
	}
	defer release()
	if err := c.compile(schema.Source{Format: cmp.Or(req.Format, schema.Avro), Text: req.Text, References: references}, lenient); err != nil {
		return err
	}
	if len(r.sources) > schema.MaxReferences || r.bytes+len(c.text) > maxReferencedBytes {
		return errTooManyReferences
	}
	return use(c)
}

// complete fills in what a request inherits from the latest version, and merges its contract
// with that of the configuration. An import takes the contract as it is.
func (c *candidate) complete(req *Request) (err error) {
	config := c.config
	if c.importing {
		config = Config{}
	} else if _, latest, missing := c.view.Version(c.subject.Name, subject.Latest, false); missing == nil {
		if req.Text == "" && (!c.anyMetadata || !c.anyRules) {
			if req.Text, err = Text(latest.Content); err != nil {
				return err
			}
			req.Format, req.References = schema.Format(latest.Format), latest.References
		}
		if absent(req.Metadata) {
			req.Metadata = json.RawMessage(latest.Metadata)
		}
		if absent(req.RuleSet) {
			req.RuleSet = json.RawMessage(latest.RuleSet)
		}
	}
	var rulesErr error
	c.content.Metadata, err = mergeMetadata(config.DefaultMetadata, req.Metadata, config.OverrideMetadata)
	c.content.RuleSet, rulesErr = mergeRuleSets(config.DefaultRuleSet, req.RuleSet, config.OverrideRuleSet)
	if err = cmp.Or(err, rulesErr); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidSchema, err)
	}
	return nil
}

// setReferences replaces subject.Latest in the references by a version number. A reference may
// name a soft-deleted version only if the argument deleted is true.
func (c *candidate) setReferences(refs []subject.Reference, deleted bool) error {
	if len(refs) > schema.MaxReferences {
		return errTooManyReferences
	}
	for _, ref := range refs {
		if ref.Name == "" || len(ref.Name) > subject.MaxNameLen {
			return fmt.Errorf("%w: the name of a reference has 1 to %d bytes", ErrInvalidSchema, subject.MaxNameLen)
		}
		target := ref.Target(c.subject.Name.Context)
		v, _, err := c.view.Version(target.Name, target.Version, deleted && target.Version != subject.Latest)
		if err != nil {
			return missingReference(ref, target)
		}
		ref.Version = v.Number
		c.content.References = append(c.content.References, ref)
	}
	if c.normalize {
		c.content.References = sortedReferences(c.content.References)
	}
	return nil
}

func sortedReferences(refs []subject.Reference) []subject.Reference {
	return slices.SortedStableFunc(slices.Values(refs), func(a, b subject.Reference) int { return strings.Compare(a.Name, b.Name) })
}

// compile parses the text and computes the hashes.
func (c *candidate) compile(src schema.Source, lenient bool) (err error) {
	if c.compiled, err = schema.Compile(src, schema.Options{Lenient: lenient}); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidSchema, err)
	}
	c.text = c.compiled.Text()
	if c.normalize {
		c.text = c.compiled.Normalized()
	}
	c.content.Format = string(src.Format)
	c.content.Hash = c.hash(c.text, c.content.References)
	c.content.NormalHash = c.hash(c.compiled.Inlined(), nil)
	if c.importing && !c.normalize && (src.Format != schema.Protobuf || strings.ContainsAny(src.Text, ";{")) {
		c.text = src.Text // keep the text as sent, unless it is a Protobuf descriptor in base64
	}
	// The stored text must compile again under the same limits.
	if len(c.text) > schema.MaxText {
		return fmt.Errorf("%w: it has %d bytes when printed, the limit is %d", ErrSchemaTooLarge, len(c.text), schema.MaxText)
	}
	return nil
}

func (c *candidate) hash(text string, refs []subject.Reference) subject.Hash {
	b := codec.AppendBytes(codec.AppendBytes(nil, c.content.Format), text)
	for _, ref := range refs {
		target := ref.Target(c.subject.Name.Context)
		b = codec.AppendVarint(codec.AppendBytes(codec.AppendBytes(b, ref.Name), target.Name.String()), ref.Version)
	}
	return sha256.Sum256(b)
}

// stored returns the content to propose. During an import, the client may supply the schema's
// GUID.
func (c *candidate) stored(guid subject.GUID) *subject.Content {
	content := c.content
	content.Compressed = string(s2.EncodeSnappyBetter(nil, []byte(c.text)))
	content.GUID = guid
	if !c.importing || guid == (subject.GUID{}) {
		b := []byte(c.text)
		for _, ref := range content.References {
			b = binary.BigEndian.AppendUint32(append(append(b, ref.Name...), ref.Subject...), uint32(ref.Version))
		}
		content.GUID = md5.Sum(append(append(b, content.Metadata...), content.RuleSet...))
	}
	return &content
}

// find returns the subject's highest version that is the candidate's schema. A version with the
// same metadata and rules is preferred; a request that omits either also finds one with others.
func (c *candidate) find(deleted bool) (found Version, ok bool) {
	for _, v := range slices.Backward(c.subject.Versions) {
		s := c.view.SchemaOf(c.subject.Name, v)
		switch {
		case v.Deleted && !deleted || !c.sameText(s):
		case s.Metadata == c.content.Metadata && s.RuleSet == c.content.RuleSet:
			return VersionOf(c.view, c.subject.Name, v), true
		case !ok && (c.anyMetadata || s.Metadata == c.content.Metadata) && (c.anyRules || s.RuleSet == c.content.RuleSet):
			found, ok = VersionOf(c.view, c.subject.Name, v), true
		}
	}
	return found, ok
}

// sameText reports whether a stored schema has the candidate's text and references.
func (c *candidate) sameText(s *subject.Schema) bool {
	switch {
	case s.Hash == c.content.Hash:
		return true
	case s.NormalHash != c.content.NormalHash:
		return false
	case s.Format == string(schema.Avro) && len(s.References) > 0 && len(c.content.References) == 0:
		return true // the client has inlined the references
	}
	return c.normalize && slices.Equal(sortedReferences(s.References), c.content.References)
}

// reads returns the revisions of all subjects and scopes that the candidate depends on.
func (c *candidate) reads() []subject.Read {
	scopes := c.subject.Name.Scopes()
	names := scopes[:]
	for _, ref := range c.content.References {
		names = append(names, ref.Target(c.subject.Name.Context).Name)
	}
	return reads(c.view, names...)
}
