package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Register adds a schema to a subject and returns its version, once that is durable. If the
// subject already has the schema, Register returns that version without checking compatibility,
// and needs no majority. Errors: ErrInvalidSchema, ErrSchemaTooLarge, ErrIncompatible,
// ErrIDMismatch, ErrInvalidSubject, ErrNotPermitted, ErrFull.
func (t Tenant) Register(ctx context.Context, name subject.Name, req Request) (Version, error) {
	if err := name.Check(); err != nil {
		return Version{}, err
	}
	var known Version
	// Look for the schema without the barrier. If it is new, the command that results is proposed
	// first, so that it is compiled only once: its revisions reveal a snapshot that was stale.
	var planned *subject.Command
	if view := t.Local(); view.Subject(name).Live() && view.Mode(name) != subject.Import && !t.mirror {
		v, cmd, err := t.planVersion(ctx, view, name, req)
		if errors.Is(err, ErrInvalidSchema) { // a client may register again what an import has stored
			v, err = t.knownLeniently(ctx, view, name, req)
		}
		if err == nil && v.Schema != nil {
			return v, nil
		}
		if err == nil {
			planned = cmd
		}
	}
	result, err := t.change(ctx, func(view *subject.Registry) (cmd *subject.Command, err error) {
		cmd, planned = planned, nil
		if cmd == nil {
			known, cmd, err = t.planVersion(ctx, view, name, req)
		}
		return cmd, err
	})
	if err != nil || result.Schema == nil {
		return known, err
	}
	return Version{Subject: name, Number: result.Versions[0], Schema: result.Schema}, nil
}

// knownLeniently returns the version that has a schema which only an import would accept, or the
// zero Version.
func (t Tenant) knownLeniently(ctx context.Context, view *subject.Registry, name subject.Name, req Request) (known Version, err error) {
	err = t.withCandidate(ctx, view, name, req, true, func(c *candidate) error {
		v, ok, err := c.known(req)
		if ok {
			known = v
		}
		return err
	})
	return known, err
}

// planVersion returns the command that registers a schema, or else the version that has it.
func (t Tenant) planVersion(
	ctx context.Context, view *subject.Registry, name subject.Name, req Request,
) (known Version, cmd *subject.Command, err error) {
	err = t.withCandidate(ctx, view, name, req, false, func(c *candidate) error {
		v, ok, err := c.known(req)
		if ok {
			known = v
		} else {
			cmd, err = t.planRegister(ctx, c, req)
		}
		return err
	})
	return known, cmd, err
}

// known reports whether a registration would change nothing, and returns the existing version.
func (c *candidate) known(req Request) (v Version, ok bool, err error) {
	v, ok = c.find(false)
	switch {
	case !ok || req.Version > 0 && req.Version != v.Number:
		return v, false, nil
	case c.importing:
		return v, req.ID == v.Schema.ID && v.Schema.Equal(&c.content), nil
	case req.ID > 0 && req.ID != v.Schema.ID:
		return v, true, fmt.Errorf("%w: '%s' has this schema with id %d, not %d", ErrIDMismatch, v.Subject, v.Schema.ID, req.ID)
	}
	return v, true, nil
}

// planRegister checks a schema that its subject does not have yet, and returns the command.
func (t Tenant) planRegister(ctx context.Context, c *candidate, req Request) (*subject.Command, error) {
	name := c.subject.Name
	change := &subject.Register{Content: c.stored(req.GUID), ID: max(req.ID, 0), Copied: t.mirror}
	cmd := &subject.Command{Name: name, Reads: c.reads(), Change: change}
	if c.importing {
		change.Version = max(req.Version, 0)
		return cmd, nil
	}
	if err := c.view.CheckWritable(name); err != nil {
		return nil, err
	}
	if next := c.subject.NextVersion(); change.ID == 0 && req.Version > 0 && int64(req.Version) != next {
		return nil, fmt.Errorf("%w: the next version of '%s' is %d, not %d", ErrInvalidSchema, name, next, req.Version)
	}
	messages, err := t.compare(ctx, c, c.versionsToCompare())
	if err == nil && len(messages) > 0 {
		err = fmt.Errorf("%w of '%s' (level %s): %s", ErrIncompatible, name, c.config.Level, strings.Join(messages, "; "))
	}
	return cmd, err
}

// Lookup finds the version of a subject that has the given schema. It finds soft-deleted
// versions only if the argument deleted is true. Errors: ErrUnknownSubject, ErrUnknownSchema,
// ErrInvalidSchema, ErrSchemaTooLarge.
func (t Tenant) Lookup(ctx context.Context, name subject.Name, req Request, deleted bool) (Version, error) {
	return Read(t, func(view *subject.Registry) (Version, error) {
		if _, err := view.Subject(name).Version(subject.Latest, deleted); err != nil {
			return Version{}, err
		}
		var v Version
		err := t.withCandidate(ctx, view, name, req, true, func(c *candidate) error {
			var ok bool
			v, ok = c.find(deleted)
			if !ok {
				return fmt.Errorf("%w in subject '%s'", subject.ErrUnknownSchema, name)
			}
			return nil
		})
		return v, err
	})
}

// Check returns the reasons why a schema is incompatible with a version of a subject, or with
// subject.Latest. With subject.AllVersions it checks what Register would check. A subject without
// versions accepts every schema. Check changes nothing. Errors: ErrInvalidSchema,
// ErrSchemaTooLarge, and for a version number ErrUnknownSubject and ErrUnknownVersion.
func (t Tenant) Check(ctx context.Context, name subject.Name, req Request, version int32) (messages []string, err error) {
	view, err := t.Current()
	if err != nil {
		return nil, err
	}
	err = t.withCandidate(ctx, view, name, req, false, func(c *candidate) (err error) {
		messages, err = t.check(ctx, c, version)
		return err
	})
	return messages, err
}

func (t Tenant) check(ctx context.Context, c *candidate, version int32) ([]string, error) {
	if version == subject.AllVersions {
		if _, known := c.find(false); known {
			return nil, nil
		}
		return t.compare(ctx, c, c.versionsToCompare())
	}
	v, err := c.subject.Version(version, false)
	switch {
	case err == nil:
		return t.compare(ctx, c, []subject.Version{v})
	case version == subject.Latest:
		return nil, nil
	}
	return nil, err
}

// versionsToCompare returns the versions that the subject's level checks, the latest first.
func (c *candidate) versionsToCompare() (list []subject.Version) {
	group, own := c.config.Group, Properties(c.content.Metadata)
	for _, v := range slices.Backward(c.subject.Versions) {
		if v.Deleted || group != "" && Properties(c.view.SchemaOf(c.subject.Name, v).Metadata)[group] != own[group] {
			continue
		}
		list = append(list, v)
		if !strings.HasSuffix(string(c.config.Level), "_TRANSITIVE") {
			break
		}
	}
	return list
}

// compare returns at most maxMessages differences between the candidate and the given versions,
// in the directions that the subject's level checks.
func (t Tenant) compare(ctx context.Context, c *candidate, versions []subject.Version) (messages []string, err error) {
	if c.config.Level == None {
		return nil, nil
	}
	for _, v := range versions {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("comparing schemas: %w", err)
		}
		old, err := t.compiled(c.view, c.view.SchemaOf(c.subject.Name, v))
		if err == nil {
			messages, err = c.appendDifferences(messages, old, v.Number)
		}
		if err != nil {
			return nil, err
		}
		if len(messages) >= maxMessages {
			return messages[:maxMessages], nil
		}
	}
	return messages, nil
}

func (c *candidate) appendDifferences(messages []string, old *schema.Compiled, number int32) ([]string, error) {
	level := Level(strings.TrimSuffix(string(c.config.Level), "_TRANSITIVE"))
	for _, direction := range [...]struct {
		level          Level
		reader, writer *schema.Compiled
		format         string
	}{
		{Backward, c.compiled, old, "the new schema (reader) cannot read version %d (writer): %s"},
		{Forward, old, c.compiled, "version %d (reader) cannot read the new schema (writer): %s"},
	} {
		if level != direction.level && level != Full {
			continue
		}
		differences, err := schema.Compare(direction.reader, direction.writer, c.config.Policy)
		if err != nil {
			return nil, fmt.Errorf("%w: comparing it with version %d: %w", ErrInvalidSchema, number, err)
		}
		for _, d := range differences {
			messages = append(messages, fmt.Sprintf(direction.format, number, d))
		}
	}
	return messages, nil
}
