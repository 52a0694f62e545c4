package registry

import (
	"context"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Compiled returns a stored schema compiled with its references, from a bounded cache. It never
// waits for the cluster, but on a cache miss it may wait for other calls to finish compiling.
// Error: ErrInvalidSchema, if both the schema and one of its references were deleted after the
// caller found the schema.
func (t Tenant) Compiled(s *subject.Schema) (*schema.Compiled, error) {
	return t.compiled(t.Local(), s)
}

func (t Tenant) compiled(view *subject.Registry, s *subject.Schema) (*schema.Compiled, error) {
	if c := t.registry.cache.get(s.Content); c != nil {
		return c, nil
	}
	ctx, compilers := context.Background(), t.registry.compilers // other requests may wait for the same schema
	if err := compilers.enter(ctx); err != nil {
		return nil, err
	}
	defer compilers.leave()
	r := resolver{view: view}
	src, err := r.source(s)
	if err != nil {
		return nil, err
	}
	release, err := compilers.reserve(ctx, r.bytes)
	if err != nil {
		return nil, err
	}
	defer release()
	if c := t.registry.cache.get(s.Content); c != nil { // compiled by another call during the wait
		return c, nil
	}
	c, err := schema.Compile(src, schema.Options{Lenient: true})
	if err != nil {
		return nil, fmt.Errorf("%w: id %d: %w", ErrInvalidSchema, s.ID, err)
	}
	t.registry.cache.put(s.Content, c)
	return c, nil
}

// resolver collects the texts of a schema's references, each once.
type resolver struct {
	view    *subject.Registry
	sources map[subject.SchemaID]schema.Source
	bytes   int
}

// source returns a stored schema with its references. References cannot form a cycle, because a
// version exists before any schema references it, and outlives that schema.
func (r *resolver) source(s *subject.Schema) (schema.Source, error) {
	if src, ok := r.sources[s.SchemaID]; ok {
		return src, nil
	}
	text, err := Text(s.Content)
	if err != nil {
		return schema.Source{}, err
	}
	if r.sources == nil {
		r.sources = map[subject.SchemaID]schema.Source{}
	}
	src := schema.Source{Format: schema.Format(s.Format), Text: text}
	r.sources[s.SchemaID] = src
	// The limits leave room for the referring schema itself.
	r.bytes += len(text)
	if len(r.sources) > schema.MaxReferences+1 || r.bytes > maxReferencedBytes {
		return src, errTooManyReferences
	}
	src.References, err = r.references(s.Context, s.References)
	r.sources[s.SchemaID] = src
	return src, err
}

var errTooManyReferences = fmt.Errorf("%w: a schema may reference at most %d versions, and have %d bytes together with them",
	ErrInvalidSchema, schema.MaxReferences, maxReferencedBytes)

func (r *resolver) references(context string, refs []subject.Reference) (list []schema.Reference, err error) {
	for _, ref := range refs {
		target := ref.Target(context)
		_, s, err := r.view.Version(target.Name, target.Version, true)
		if err != nil {
			return nil, missingReference(ref, target)
		}
		src, err := r.source(s)
		if err != nil {
			return nil, err
		}
		list = append(list, schema.Reference{Name: ref.Name, Source: src})
	}
	return list, nil
}

// errMissingReference is the kind of ErrInvalidSchema that a newer snapshot may cure.
var errMissingReference = fmt.Errorf("%w: a reference does not resolve", ErrInvalidSchema)

func missingReference(ref subject.Reference, target subject.VersionName) error {
	return fmt.Errorf("%w: '%s' names %s; register that first", errMissingReference, ref.Name, target)
}
