package subject

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/immutable"
)

// Resource is a topic together with its associations. Clients choose all three names, and the
// topic need not exist.
type Resource struct {
	ID string
	// Namespace is usually the id of the topic's Kafka cluster.
	Name, Namespace string
	// Associations has at most one entry per Type.
	Associations []Association
	// Revision increases with every change. It is 0 for a resource without associations.
	Revision uint64
}

// Association tells serializers which subject has the schemas of a topic's keys or values.
// Unless it is frozen, it may precede the subject's first version.
type Association struct {
	// Type is "key" or "value".
	Type    string
	Subject Name
	GUID    GUID
	// Strong is set if the subject belongs to the resource: it has no other association, and can
	// be deleted together with this one.
	Strong bool
	// Frozen is set if the subject accepts no further version. Only a strong association can be
	// frozen, and it cannot be changed afterwards.
	Frozen bool
}

// Association returns the association of a type.
func (r Resource) Association(associationType string) (a Association, found bool) {
	if i := slices.IndexFunc(r.Associations, func(a Association) bool { return a.Type == associationType }); i >= 0 {
		return r.Associations[i], true
	}
	return a, false
}

// Resource returns the resource with an id. If there is none, only the result's ID is set.
func (r *Registry) Resource(id string) Resource {
	if found := getEntry(&r.resources, text(id)); found != nil {
		return *found
	}
	return Resource{ID: id}
}

// ResourcesNamed returns the resources with a name in all namespaces, ordered by id.
func (r *Registry) ResourcesNamed(name string) []Resource {
	return r.resourcesWithIDs(getEntry(&r.byResourceName, text(name)))
}

// ResourcesOf returns the resources that are associated with a subject, ordered by id.
func (r *Registry) ResourcesOf(name Name) []Resource {
	return r.resourcesWithIDs(getEntry(&r.associated, name))
}

// AssociatedSubjects returns the names that have an association, sorted.
func (r *Registry) AssociatedSubjects() (names []Name) {
	for name := range immutable.All(r.associated.Map) {
		names = append(names, name)
	}
	slices.SortFunc(names, Name.Compare)
	return names
}

func (r *Registry) resourcesWithIDs(ids []text) (list []Resource) {
	for _, id := range ids {
		list = append(list, r.Resource(string(id)))
	}
	return list
}

// strongAssociation returns a subject's strong association, which is then its only one.
func (r *Registry) strongAssociation(name Name) (Association, bool) {
	if ids := getEntry(&r.associated, name); len(ids) > 0 {
		for _, a := range r.Resource(string(ids[0])).Associations {
			if a.Subject == name && a.Strong {
				return a, true
			}
		}
	}
	return Association{}, false
}

// SetResource replaces a resource's associations, and registers schemas in the same step. The
// command's Name is not used.
type SetResource struct {
	// Resource is the new state, with the Revision that the proposer has read.
	Resource Resource
	// Schemas are registered first.
	Schemas []NewVersion
	// Cascade permanently deletes the subjects of the strong associations that are removed.
	Cascade bool
}

// NewVersion is a schema to register in a subject.
type NewVersion struct {
	Subject Name
	Content *Content
}

func (c *SetResource) apply(e *edit, _ Name) (Result, error) {
	old, next := e.Resource(c.Resource.ID), c.Resource
	if old.Revision != next.Revision {
		return Result{}, fmt.Errorf("%w: the associations of resource '%s'", ErrConflict, next.ID)
	}
	if err := cmp.Or(next.Check(), c.checkFrozen(e, old)); err != nil {
		return Result{}, err
	}
	for _, v := range c.Schemas {
		if err := v.Subject.Check(); err != nil {
			return Result{}, err
		}
		if _, err := (&Register{Content: v.Content}).apply(e, v.Subject); err != nil {
			return Result{}, err
		}
	}
	e.removeResource(old)
	for _, a := range next.Associations {
		if before, _ := old.Association(a.Type); before != a {
			if err := e.checkAssociation(next, a); err != nil {
				return Result{}, err
			}
		}
	}
	next.Revision = e.revision
	if len(next.Associations) > 0 {
		e.addResource(&next)
	}
	e.touch(resourcePage(next.ID))
	return Result{}, c.removeSubjects(e, old)
}

// Check returns ErrInvalidAssociation or ErrInvalidSubject unless the resource can be stored.
func (r Resource) Check() error {
	for _, name := range [...]string{r.ID, r.Name, r.Namespace} {
		if name == "" || len(name) > MaxNameLen {
			return fmt.Errorf("%w: resourceId, resourceName and resourceNamespace each have 1 to %d bytes", ErrInvalidAssociation, MaxNameLen)
		}
	}
	for i, a := range r.Associations {
		switch {
		case a.Type != "key" && a.Type != "value" ||
			slices.ContainsFunc(r.Associations[:i], func(b Association) bool { return b.Type == a.Type }):
			return fmt.Errorf("%w: a topic has at most one association of type key, and one of type value", ErrInvalidAssociation)
		case a.Subject.Subject == "":
			return fmt.Errorf("%w: it needs a subject", ErrInvalidAssociation)
		case a.Frozen && !a.Strong:
			return fmt.Errorf("%w: only the lifecycle STRONG can be frozen", ErrInvalidAssociation)
		}
		if err := a.Subject.Check(); err != nil {
			return err
		}
	}
	return nil
}

// checkFrozen requires that a frozen association is created with its subject, and is removed
// only with it. An import is exempt, because it copies the subject separately.
func (c *SetResource) checkFrozen(e *edit, old Resource) error {
	for _, a := range old.Associations {
		next, kept := c.Resource.Association(a.Type)
		if a.Frozen && next != a && (kept || !c.Cascade) && e.Mode(a.Subject) != Import {
			return fmt.Errorf("%w: that of '%s' is frozen; it can only be deleted, with cascadeLifecycle=true", ErrAssociated, a.Subject)
		}
	}
	for _, a := range c.Resource.Associations {
		if before, _ := old.Association(a.Type); a.Frozen && !before.Frozen && e.Subject(a.Subject).Live() && e.Mode(a.Subject) != Import {
			return fmt.Errorf("%w: '%s' already has a schema; create a frozen association together with a new subject", ErrInvalidAssociation, a.Subject)
		}
	}
	return nil
}

// checkAssociation checks a new or changed association of a resource that is not in the edit.
func (e *edit) checkAssociation(r Resource, a Association) error {
	if a.Frozen && !e.Subject(a.Subject).Live() {
		return fmt.Errorf("%w: '%s' has no version; send a schema with a frozen association", ErrInvalidAssociation, a.Subject)
	}
	_, owned := e.strongAssociation(a.Subject)
	conflicts := func(b Association) bool { return b.Type != a.Type && b.Subject == a.Subject && (a.Strong || b.Strong) }
	if owned || a.Strong && len(getEntry(&e.associated, a.Subject)) > 0 || slices.ContainsFunc(r.Associations, conflicts) {
		return fmt.Errorf("%w: '%s' already has one, and a strong association must be its subject's only one", ErrAssociated, a.Subject)
	}
	return e.CheckWritable(a.Subject)
}

// removeSubjects checks the removal of associations, and cascades it to their subjects.
func (c *SetResource) removeSubjects(e *edit, old Resource) error {
	for _, a := range old.Associations {
		if _, kept := c.Resource.Association(a.Type); kept {
			continue
		}
		if err := e.CheckWritable(a.Subject); err != nil {
			return err
		}
		if !c.Cascade || !a.Strong {
			continue
		}
		for _, permanent := range [...]bool{false, true} {
			if s := e.Subject(a.Subject); len(s.Versions) == 0 || !permanent && !s.Live() {
				continue
			}
			if _, err := (&Delete{AllVersions, permanent}).apply(e, a.Subject); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Registry) addResource(added *Resource) {
	id := text(added.ID)
	putEntry(&r.resources, id, added)
	addID(&r.byResourceName, text(added.Name), id)
	for _, a := range added.Associations {
		addID(&r.associated, a.Subject, id)
	}
	r.usage.Bytes += added.size()
}

func (r *Registry) removeResource(removed Resource) {
	id := text(removed.ID)
	removeEntry(&r.resources, id)
	removeID(&r.byResourceName, text(removed.Name), id)
	for _, a := range removed.Associations {
		removeID(&r.associated, a.Subject, id)
	}
	r.usage.Bytes -= removed.size()
}

// associationOverhead is roughly the memory of an association and its index entries, in bytes.
const associationOverhead = 1024

// size returns the bytes that count towards MaxBytes.
func (r Resource) size() (n int) {
	for _, a := range r.Associations {
		n += associationOverhead + len(r.ID) + len(r.Name) + len(r.Namespace) + len(a.Subject.Context) + len(a.Subject.Subject)
	}
	return n
}

func (r Resource) appendTo(dst []byte) []byte {
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendUvarint(dst, r.Revision), r.Name), r.Namespace)
	dst = codec.AppendUvarint(dst, uint(len(r.Associations)))
	for _, a := range r.Associations {
		dst = codec.AppendBytes(a.Subject.appendTo(codec.AppendBytes(dst, a.Type)), a.GUID[:])
		dst = codec.AppendBool(codec.AppendBool(dst, a.Strong), a.Frozen)
	}
	return dst
}

func readResource(r *codec.Reader, id string) Resource {
	resource := Resource{ID: id, Revision: r.Uvarint(math.MaxUint64), Name: readText(r), Namespace: readText(r)}
	for range r.Count(math.MaxInt32, 6) {
		a := Association{Type: readText(r), Subject: readName(r)}
		readDigest(r, a.GUID[:])
		a.Strong, a.Frozen = r.Bool(), r.Bool()
		resource.Associations = append(resource.Associations, a)
	}
	return resource
}

func (c *SetResource) appendTo(dst []byte) []byte {
	dst = c.Resource.appendTo(codec.AppendBytes(append(dst, kindSetResource), c.Resource.ID))
	dst = codec.AppendUvarint(codec.AppendBool(dst, c.Cascade), uint(len(c.Schemas)))
	for _, v := range c.Schemas {
		dst = v.Content.appendTo(v.Subject.appendTo(dst))
	}
	return dst
}

func readSetResource(r *codec.Reader) *SetResource {
	c := &SetResource{Resource: readResource(r, readText(r)), Cascade: r.Bool()}
	for range r.Count(math.MaxInt32, 10) {
		c.Schemas = append(c.Schemas, NewVersion{readName(r), readContent(r)})
	}
	return c
}
