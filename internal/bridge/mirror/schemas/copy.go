package schemas

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

type versionKey struct {
	subject subject.Name
	number  int32
}

func pathOf(name subject.Name) string { return "/subjects/" + url.PathEscape(name.String()) }

// Subjects returns the source's subjects of all contexts, deleted ones included, sorted.
func (c *Copier) Subjects(ctx context.Context) ([]string, error) {
	listed := map[string]bool{}
	// Older registries know no contexts, and some cut long lists.
	for _, prefix := range []string{"", "&subjectPrefix=:*:"} {
		for offset, seen := 0, map[string]bool{}; len(listed) < maxSubjects; offset = len(seen) {
			var page []string
			if err := c.get(ctx, fmt.Sprint("/subjects?deleted=true&offset=", offset, prefix), &page); err != nil {
				return nil, err
			}
			for _, name := range page {
				seen[name], listed[name] = true, true
			}
			if len(seen) == offset {
				break
			}
		}
	}
	return slices.Sorted(maps.Keys(listed)), nil
}

// CopyAll copies what has changed. A subject that cannot be copied does not hold back the others,
// and the first such error is returned.
func (c *Copier) CopyAll(ctx context.Context) error {
	names, err := c.Subjects(ctx)
	if err != nil {
		return err
	}
	scopes := map[subject.Name]bool{{}: true}
	err = c.copyConfig(ctx, subject.Name{})
	for _, text := range names {
		name := subject.ParseName(text, "")
		if scope := (subject.Name{Context: name.Context}); !scopes[scope] {
			scopes[scope], err = true, cmp.Or(err, c.copyConfig(ctx, scope))
		}
		err = cmp.Or(err, c.copySubject(ctx, name))
		if ctx.Err() != nil {
			break
		}
	}
	return err
}

// CopyIDs copies the versions that have some schemas. It skips the ids that the source does not know.
func (c *Copier) CopyIDs(ctx context.Context, ids map[int32]bool) error {
	for id := range ids {
		var versions []struct {
			Subject string
			Version int32
		}
		if err := c.getOptional(ctx, fmt.Sprint("/schemas/ids/", id, "/versions?deleted=true"), &versions); err != nil {
			return err
		}
		for _, v := range versions {
			if err := c.copyVersion(ctx, versionKey{subject.ParseName(v.Subject, ""), v.Version}, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Copier) copySubject(ctx context.Context, name subject.Name) error {
	// A version that is registered between the two requests must not look deleted.
	var all, live []int32
	if err := c.getOptional(ctx, pathOf(name)+"/versions?deleted=true", &all); err != nil {
		return err
	}
	if err := c.getOptional(ctx, pathOf(name)+"/versions", &live); err != nil {
		return err
	}
	for _, number := range all {
		if err := c.copyVersion(ctx, versionKey{name, number}, 0); err != nil {
			return err
		}
	}
	if len(all) > 0 { // a source that was restored may have fewer versions than the copy
		if err := c.readVersion(ctx, versionKey{name, slices.Max(all)}, 0); err != nil {
			return err
		}
	}
	for _, number := range all {
		if v, err := c.into.Local().Subject(name).Version(number, true); err == nil && !v.Deleted && !slices.Contains(live, number) {
			if _, err := c.into.Delete(ctx, name, number, false); err != nil {
				return fmt.Errorf("deleting version %d of %s, as the source has: %w", number, name, err)
			}
		}
	}
	return c.copyConfig(ctx, name)
}

// copyVersion copies a version after those that it references. A version that exists here is read
// again only if it is its subject's latest, to notice one that means something else at the source.
// depth counts the references that have led to it.
func (c *Copier) copyVersion(ctx context.Context, key versionKey, depth int) error {
	own := c.into.Local().Subject(key.subject)
	if _, missing := own.Version(key.number, true); missing == nil && int64(key.number)+1 < own.NextVersion() {
		return nil
	}
	return c.readVersion(ctx, key, depth)
}

// readVersion is copyVersion that also compares an earlier version.
func (c *Copier) readVersion(ctx context.Context, key versionKey, depth int) error {
	if c.visited[key] {
		return nil
	}
	existing, own, missing := c.into.Local().Version(key.subject, key.number, true)
	if depth > maxReferenceDepth {
		return fmt.Errorf("version %d of %s is at the end of a chain of more than %d references", key.number, key.subject, maxReferenceDepth)
	}
	c.visited[key] = true
	var v struct {
		ID                int32
		GUID              string
		SchemaType        schema.Format
		Schema            string
		References        []subject.Reference
		Metadata, RuleSet json.RawMessage
	}
	if err := c.get(ctx, fmt.Sprint(pathOf(key.subject), "/versions/", key.number, "?deleted=true"), &v); err != nil {
		return err
	}
	if missing == nil && existing.ID != v.ID {
		return fmt.Errorf("version %d of %s has id %d at the source, but %d here", key.number, key.subject, v.ID, existing.ID)
	}
	for _, ref := range v.References {
		if err := c.copyVersion(ctx, versionKey{subject.ParseName(ref.Subject, key.subject.Context), ref.Version}, depth+1); err != nil {
			return err
		}
	}
	request := registry.Request{Format: v.SchemaType, Text: v.Schema, References: v.References, Metadata: v.Metadata, RuleSet: v.RuleSet}
	var err error
	if missing == nil {
		err = c.compare(ctx, key.subject, own, request)
	} else {
		request.ID, request.Version = v.ID, key.number
		request.GUID, _ = subject.ParseGUID(v.GUID) // a missing GUID is computed
		_, err = c.into.Register(ctx, key.subject, request)
	}
	if err != nil {
		return fmt.Errorf("copying version %d of %s, with id %d: %w", key.number, key.subject, v.ID, err)
	}
	return nil
}

var errOtherSchema = errors.New("the source has another schema under this id than the copy, as after a restore of its registry, " +
	"so new records would be decoded wrongly here: fail over, or copy into a new cluster")

// compare returns errOtherSchema unless the source's schema is the one here. The source may print it in another way.
func (c *Copier) compare(ctx context.Context, name subject.Name, own *subject.Schema, theirs registry.Request) error {
	if text, err := registry.Text(own.Content); err != nil || text == theirs.Text && slices.Equal(own.References, theirs.References) {
		return err
	}
	theirs.Normalize = true
	found, err := c.into.Lookup(ctx, name, theirs, true)
	if errors.Is(err, subject.ErrUnknownSchema) || err == nil && found.Schema.NormalHash != own.NormalHash {
		return errOtherSchema
	}
	return err
}

// copyConfig copies the own settings of a subject, a context or the whole registry.
func (c *Copier) copyConfig(ctx context.Context, name subject.Name) error {
	var wanted registry.Config
	path := "/config"
	if name != (subject.Name{}) {
		path += "/" + url.PathEscape(name.String())
	}
	if err := c.getOptional(ctx, path, &wanted); err != nil {
		return err
	}
	own, missing := registry.OwnConfig(c.into.Local(), name)
	var err error
	switch {
	case reflect.DeepEqual(own, wanted):
	case missing == nil && reflect.DeepEqual(wanted, registry.Config{}):
		_, err = c.into.DeleteConfig(ctx, name)
	default:
		err = c.into.UpdateConfig(ctx, name, wanted, wanted.Alias == "")
	}
	if err != nil {
		return fmt.Errorf("copying the registry's settings for %q: %w", name, err)
	}
	return nil
}
