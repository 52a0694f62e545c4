package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// Operator performs the operations on schemas. The embedded Operator supplies the principal and the vhost.
type Operator struct {
	*ops.Operator
	broker   *broker.Broker
	registry registry.Tenant
}

// For returns an Operator that acts as o does. It is cheap.
func For(o *ops.Operator) *Operator {
	b := o.Node().Broker()
	return &Operator{o, b, b.Registry.Tenant(o.Tenant)}
}

func (o *Operator) authorize(right registry.Right, name subject.Name) error {
	if o.RequireAdministrator() == nil {
		return nil
	}
	return o.registry.Authorize(o.Who, right, name)
}

// Version is a version of a subject.
type Version struct {
	registry.Version
	// Format is the name of the schema's format for people.
	Format string
}

func versionOf(snapshot *subject.Registry, name subject.Name, v subject.Version) Version {
	version := registry.VersionOf(snapshot, name, v)
	return Version{version, inspect.FormatNames[schema.Format(version.Schema.Format)]}
}

// Text returns the text of a schema.
func Text(s *subject.Schema) (string, error) { return registry.Text(s.Content) }

// latestVersion returns a subject's latest live version, or else its latest deleted one.
func latestVersion(s subject.Subject) (subject.Version, error) {
	return s.Version(subject.Latest, !s.Live())
}

// Summary is a subject in a list.
type Summary struct {
	Name string
	// Latest is the latest live version, or else the latest deleted one. Versions counts both kinds.
	Latest   Version
	Versions int
	// Level is the compatibility level that is in effect.
	Level registry.Level
}

// Subjects lists the subjects of all contexts. It needs the right to read the registry.
func (o *Operator) Subjects() (all []*Summary, _ error) {
	if err := o.authorize(registry.RightRead, subject.Name{}); err != nil {
		return nil, err
	}
	snapshot := o.registry.Local()
	for _, s := range snapshot.Subjects(subject.Name{Context: subject.AnyContext}) {
		if v, err := latestVersion(*s); err == nil { // some names have only settings
			all = append(all, &Summary{
				s.Name.String(),
				versionOf(snapshot, s.Name, v),
				len(s.Versions),
				registry.EffectiveConfig(snapshot, s.Name).Level,
			})
		}
	}
	return all, nil
}

// Subject describes a subject.
type Subject struct {
	Name string
	// Level and Mode are those in effect.
	Level registry.Level
	Mode  subject.Mode
	// Versions is in ascending order. Latest is the number of the one that Summary has, or 0 if the subject was just deleted.
	Versions    []Version
	Latest      int32
	MayRegister bool
}

// Subject describes a subject, which may be named by an alias. It needs the right to read the registry.
func (o *Operator) Subject(text string) (*Subject, error) {
	if err := o.authorize(registry.RightRead, subject.Name{}); err != nil {
		return nil, err
	}
	name := o.registry.Resolve(subject.ParseName(text, ""))
	if _, err := o.registry.Versions(name, true); err != nil { // waits for a subject that was just created elsewhere
		return nil, classify(err)
	}
	snapshot := o.registry.Local()
	s := snapshot.Subject(name)
	latest, _ := latestVersion(s)
	d := &Subject{
		Name: name.String(), Level: registry.EffectiveConfig(snapshot, name).Level, Mode: snapshot.Mode(name),
		Latest: latest.Number, MayRegister: o.authorize(registry.RightWrite, name) == nil,
	}
	for _, v := range s.Versions {
		d.Versions = append(d.Versions, versionOf(snapshot, name, v))
	}
	return d, nil
}

// Register adds a version to a subject, unless it has that schema, and returns it. references is a JSON list, or "".
// It needs the right to write the subject.
func (o *Operator) Register(
	ctx context.Context, subjectName string, format schema.Format, text, references string,
) (v registry.Version, _ error) {
	name := o.registry.Resolve(subject.ParseName(subjectName, ""))
	if err := o.authorize(registry.RightWrite, name); err != nil {
		return v, err
	}
	req := registry.Request{Format: format, Text: text}
	if strings.TrimSpace(text) == "" {
		return v, ops.Errorf(ops.Invalid, "the schema is empty")
	}
	if references != "" && json.Unmarshal([]byte(references), &req.References) != nil {
		return v, ops.Errorf(ops.Invalid, `the references must be a JSON list, such as [{"name": "Address", "subject": "address", "version": 1}]`)
	}
	v, err := o.registry.Register(ctx, name, req)
	switch {
	case errors.Is(err, registry.ErrIncompatible), errors.Is(err, subject.ErrNotPermitted), errors.Is(err, subject.ErrFull):
		return v, ops.Errorf(ops.Conflict, "%w", err)
	case errors.Is(err, registry.ErrInvalidSchema), errors.Is(err, registry.ErrSchemaTooLarge), errors.Is(err, subject.ErrInvalidSubject):
		return v, ops.Errorf(ops.Invalid, "%w", err)
	}
	v.Subject = name
	return v, classify(err)
}

// classify gives the kind NotFound to the registry's errors about missing subjects, versions and schemas.
func classify(err error) error {
	if registry.NotFound(err) {
		return ops.Errorf(ops.NotFound, "%w", err)
	}
	return err
}
