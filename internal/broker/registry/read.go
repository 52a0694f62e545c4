package registry

import (
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Version is a version of a subject together with its schema.
type Version struct {
	Subject subject.Name
	Number  int32
	// Deleted is set by a soft delete.
	Deleted bool
	Schema  *subject.Schema
}

// VersionOf returns a version that exists in the snapshot.
func VersionOf(view *subject.Registry, name subject.Name, v subject.Version) Version {
	return Version{name, v.Number, v.Deleted, view.SchemaOf(name, v)}
}

// Text returns a schema's text as it was stored.
func Text(c *subject.Content) (string, error) {
	text, err := s2.Decode(nil, []byte(c.Compressed))
	if err != nil {
		return "", fmt.Errorf("decompressing schema %s: %w", c.GUID, err)
	}
	return string(text), nil
}

// Version returns a version by its number, or subject.Latest. It finds soft-deleted versions
// only if the argument deleted is true. Errors: ErrUnknownSubject, ErrUnknownVersion.
func (t Tenant) Version(name subject.Name, number int32, deleted bool) (Version, error) {
	return Read(t, func(view *subject.Registry) (Version, error) {
		v, err := view.Subject(name).Version(number, deleted)
		return VersionOf(view, name, v), err
	})
}

// Versions returns a subject's versions in order, including the soft-deleted ones if the
// argument deleted is true. Error: ErrUnknownSubject.
func (t Tenant) Versions(name subject.Name, deleted bool) ([]Version, error) {
	return Read(t, func(view *subject.Registry) (list []Version, err error) {
		s := view.Subject(name)
		for _, v := range s.Versions {
			if deleted || !v.Deleted {
				list = append(list, VersionOf(view, name, v))
			}
		}
		_, err = s.Version(subject.Latest, deleted)
		return list, err
	})
}

// SchemaByID returns the schema with an id in the context of hint. If hint names a subject but no
// context, and the default context does not have the id in that subject, the same subject is
// tried in the other contexts. Error: ErrUnknownSchema.
func (t Tenant) SchemaByID(id int32, hint subject.Name) (*subject.Schema, error) {
	s, err := t.schemaByID(id, hint)
	if errors.Is(err, subject.ErrUnknownSchema) && t.askMirror(id) {
		return t.schemaByID(id, hint)
	}
	return s, err
}

func (t Tenant) schemaByID(id int32, hint subject.Name) (*subject.Schema, error) {
	return Read(t, func(view *subject.Registry) (*subject.Schema, error) {
		found := view.Schema(subject.SchemaID{Context: hint.Context, ID: id})
		if hint.Context == "" && hint.Subject != "" && !usedBy(found, hint.Subject) {
			for _, context := range view.Contexts() {
				if s := view.Schema(subject.SchemaID{Context: context, ID: id}); usedBy(s, hint.Subject) {
					return s, nil
				}
			}
		}
		if found == nil {
			return nil, fmt.Errorf("%w: id %d", subject.ErrUnknownSchema, id)
		}
		return found, nil
	})
}

// usedBy reports whether s, which may be nil, is a version of the named subject.
func usedBy(s *subject.Schema, name string) bool {
	return s != nil && slices.ContainsFunc(s.Uses, func(use subject.VersionName) bool { return use.Name.Subject == name })
}

// SchemasByGUID returns the schemas with a GUID, at least one, ordered by context and id. They
// all have the same content. Error: ErrUnknownSchema.
func (t Tenant) SchemasByGUID(guid subject.GUID) ([]*subject.Schema, error) {
	return Read(t, func(view *subject.Registry) (list []*subject.Schema, err error) {
		for _, id := range view.IDs(guid) {
			list = append(list, view.Schema(id))
		}
		if list == nil {
			err = fmt.Errorf("%w: GUID %s", subject.ErrUnknownSchema, guid)
		}
		return list, err
	})
}
