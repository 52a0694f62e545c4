package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/linediff"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/inspect"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// versionRow is a version of a subject as pages show it.
type versionRow struct {
	registry.Version
	Format string
}

func newVersionRow(view *subject.Registry, name subject.Name, v subject.Version) versionRow {
	version := registry.VersionOf(view, name, v)
	return versionRow{version, inspect.FormatNames[schema.Format(version.Schema.Format)]}
}

// subjectRow is a row of the list of subjects.
type subjectRow struct {
	Name     string
	Latest   versionRow
	Versions int
	Level    registry.Level
}

// registry returns the schema registry of the request's vhost, if the user may read it.
func (q *request) registry() (registry.Tenant, error) {
	tenant := q.b.Registry.Tenant(q.vhost)
	if q.all {
		return tenant, nil
	}
	return tenant, tenant.Authorize(q.who, registry.RightRead, subject.Name{})
}

// latestVersion returns a subject's latest live version, or else its latest deleted one.
func latestVersion(s subject.Subject) (subject.Version, error) {
	return s.Version(subject.Latest, !s.Live())
}

func subjectsView(q *request) (*view, error) {
	tenant, err := q.registry()
	if err != nil {
		return nil, err
	}
	var all []*subjectRow
	snapshot := tenant.Local()
	for _, s := range snapshot.Subjects(subject.Name{Context: subject.AnyContext}) {
		if v, err := latestVersion(*s); err == nil { // some names have only settings
			all = append(all, &subjectRow{Name: s.Name.String(), Latest: newVersionRow(snapshot, s.Name, v), Versions: len(s.Versions)})
		}
	}
	t := arrange(q, all, columns[*subjectRow]{
		"subject":  func(a, b *subjectRow) int { return compareNames(a.Name, b.Name) },
		"versions": func(a, b *subjectRow) int { return cmp.Compare(a.Versions, b.Versions) },
		"id":       func(a, b *subjectRow) int { return cmp.Compare(a.Latest.Schema.ID, b.Latest.Schema.ID) },
	}, "subject", func(r *subjectRow) string { return r.Name + " " + r.Latest.Format })
	for _, r := range t.Rows {
		r.Level = registry.EffectiveConfig(snapshot, r.Latest.Subject).Level
	}
	return &view{page: "schemas", Title: "Schemas", Data: t}, nil
}

// subjectPage shows one version of a subject, and how it differs from another.
type subjectPage struct {
	Name     string
	Level    registry.Level
	Mode     subject.Mode
	Versions table[versionRow]
	Shown    versionRow
	// Base is the version that Shown is compared with, or 0.
	Base  int32
	Lines []linediff.Line
	// Topic is the topic or queue that the subject is named after, if that exists.
	Topic string
	// Next is nil if the user may not register a version.
	Next *schemaForm
}

func subjectView(q *request) (*view, error) {
	tenant, err := q.registry()
	if err != nil {
		return nil, err
	}
	name := tenant.Resolve(subject.ParseName(q.FormValue("name"), ""))
	p := &subjectPage{Name: name.String()}
	if _, err := tenant.Versions(name, true); err != nil { // waits for a subject that was just created elsewhere
		return nil, registryError(err)
	}
	snapshot := tenant.Local()
	s := snapshot.Subject(name)
	p.Level, p.Mode = registry.EffectiveConfig(snapshot, name).Level, snapshot.Mode(name)
	var rows []versionRow
	for _, v := range s.Versions {
		rows = append(rows, newVersionRow(snapshot, name, v))
	}
	if err := p.compare(q, s, rows); err != nil {
		return nil, err
	}
	p.Versions = arrange(q, rows, columns[versionRow]{
		"version": func(a, b versionRow) int { return cmp.Compare(a.Number, b.Number) },
	}, "-version", func(r versionRow) string { return fmt.Sprint(r.Number) })
	if topic := strings.TrimSuffix(strings.TrimSuffix(p.Name, "-value"), "-key"); q.mayRead(topic) == nil && q.b.Metadata.TopicOf(q.vhost, topic) != nil {
		p.Topic = topic
	}
	if q.mayRegister(name) == nil {
		if p.Next, err = schemaFormOf(p.Shown.Schema); err != nil {
			return nil, err
		}
	}
	return &view{page: "subject", Title: p.Name, Data: p}, nil
}

// compare compares the version in the parameter "version", by default the latest, with the one
// in "base", by default the one before it. rows is in ascending order.
func (p *subjectPage) compare(q *request, s subject.Subject, rows []versionRow) error {
	find := func(parameter string, otherwise int32) (int, error) {
		number, err := q.number(parameter, int64(otherwise), 1, math.MaxInt32)
		i := slices.IndexFunc(rows, func(r versionRow) bool { return int64(r.Number) == number })
		if err == nil && i < 0 {
			err = ops.Errorf(ops.NotFound, "there is no version %d of %s", number, p.Name)
		}
		return i, err
	}
	latest, _ := latestVersion(s) // find reports a subject that was deleted meanwhile
	shown, err := find("version", latest.Number)
	if err != nil {
		return err
	}
	base, err := find("base", rows[max(shown-1, 0)].Number)
	if err != nil {
		return err
	}
	if p.Shown = rows[shown]; base != shown {
		p.Base = rows[base].Number
	}
	before, baseErr := describeSchema(rows[base].Schema)
	after, err := describeSchema(p.Shown.Schema)
	p.Lines = linediff.Compare(before, after)
	return cmp.Or(err, baseErr)
}

// describeSchema returns all that identifies a schema, as lines.
func describeSchema(s *subject.Schema) (string, error) {
	var lines []string
	for _, ref := range s.References {
		lines = append(lines, fmt.Sprintf("reference %s: %s version %d", ref.Name, ref.Subject, ref.Version))
	}
	text, err := registry.Text(s.Content)
	lines = append(lines, linediff.Indent(text))
	if s.Metadata != "" {
		lines = append(lines, "metadata: "+linediff.Indent(s.Metadata))
	}
	if s.RuleSet != "" {
		lines = append(lines, "rules: "+linediff.Indent(s.RuleSet))
	}
	return strings.Join(lines, "\n"), err
}

func registryError(err error) error {
	if registry.NotFound(err) {
		return ops.Errorf(ops.NotFound, "%w", err)
	}
	return err
}

// topicSchemas says which schemas the records of a topic or queue have.
type topicSchemas struct {
	topic *shard.Topic
	// name is the topic's name in the names of subjects.
	name string
	// Key and Value are the subjects TOPIC-key and TOPIC-value, or "" if they have no version.
	Key, Value string
	// Attached is the schema for values without an id, or nil.
	Attached *schema.Schema
}

func (q *request) schemasOf(topic string, snapshot *subject.Registry) topicSchemas {
	s := topicSchemas{topic: q.b.Metadata.TopicOf(q.vhost, topic), name: topic, Attached: q.c.schemaOf(q.vhost, topic)}
	if s.topic != nil && s.topic.Spelled != nil {
		s.name = s.topic.Spelled.Name
	}
	live := func(name string) string {
		if snapshot.Subject(q.b.Registry.Tenant(q.vhost).Resolve(subject.Name{Context: registry.ContextOf(s.topic), Subject: name})).Live() {
			return name
		}
		return ""
	}
	s.Key, s.Value = live(s.name+"-key"), live(s.name+"-value")
	return s
}

// encodeRecord replaces a record's JSON key and value by their encoded forms, as the parameter "as" asks:
//
//	text        neither is encoded
//	hex, null   the key is encoded if the topic has a schema for keys
//	""          so is the value, if the topic has a schema for values
//	schema      the value is encoded by the parameter "schema": an id or a subject, by default TOPIC-value
func (q *request) encodeRecord(topic string, rec *record.Record) error {
	as := q.FormValue("as")
	if as == "text" {
		return nil
	}
	tenant := q.b.Registry.Tenant(q.vhost)
	snapshot, err := tenant.Current()
	if err != nil {
		return err
	}
	s := q.schemasOf(topic, snapshot)
	if rec.Key != nil && s.Key != "" {
		if rec.Key, err = q.encode(s.topic, "key", s.Key, rec.Key); err != nil {
			return err
		}
	}
	switch chosen := cmp.Or(strings.TrimSpace(q.FormValue("schema")), s.Value); {
	case as == "schema", as == "" && chosen != "":
		rec.Value, err = q.encode(s.topic, "value", cmp.Or(chosen, s.name+"-value"), rec.Value)
	case as == "" && s.Attached != nil:
		encoded, err := s.Attached.Encode(rec.Value)
		if err != nil {
			return wrong("the value does not match the %s schema of %s: %w", s.Attached.Format, topic, err)
		}
		rec.Value = append([]byte{}, encoded...) // an empty encoding is no tombstone
	}
	return err
}

// encode frames a JSON text with the schema that has the given id, or is a subject's latest.
func (q *request) encode(t *shard.Topic, part, idOrSubject string, text []byte) (framed []byte, err error) {
	tenant, err := q.registry()
	if err != nil {
		return nil, err
	}
	var v registry.Version
	if id, notNumber := strconv.ParseInt(idOrSubject, 10, 32); notNumber == nil {
		v.Schema, err = tenant.SchemaOfRecord(t, schema.Ref{ID: int32(id)})
	} else {
		v, err = tenant.Version(tenant.Resolve(subject.ParseName(idOrSubject, registry.ContextOf(t))), subject.Latest, false)
	}
	if err != nil {
		return nil, registryError(err)
	}
	if v.Schema.Context != registry.ContextOf(t) {
		return nil, wrong("the subject %s is in another context, which a record's id cannot name: register the schema in the topic's context", v.Subject)
	}
	compiled, err := tenant.Compiled(v.Schema)
	if err != nil {
		return nil, err
	}
	payload, err := compiled.Encode(text)
	if err != nil {
		return nil, wrong("the %s does not match schema %d: %w", part, v.Schema.ID, err)
	}
	return append(schema.AppendID(nil, v.Schema.ID), payload...), nil
}
