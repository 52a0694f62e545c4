package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// create plans CREATE STREAM and CREATE TABLE.
func (p *planner) create(s *syntax.Create, text string) error {
	name, old := syntax.FormatName(s.Name.Text), p.catalog.Relation(s.Name.Text)
	switch {
	case s.OrReplace && (s.Source || old != nil && old.ReadOnly):
		return syntax.Errorf(s, "a SOURCE %s cannot be replaced: drop it, and create it without OR REPLACE", kindName(s.Table))
	case old != nil && s.IfNotExists:
		p.warn(fmt.Sprintf("The %s %s already exists, so nothing was created.", old.Kind(), name))
		return nil
	case old != nil && !s.OrReplace:
		return syntax.Errorf(s.Name, "the %s %s already exists: drop it, or write CREATE OR REPLACE", old.Kind(), name)
	}
	for _, property := range s.With {
		if property.Name == "SEMANTICS" { // parseWith reports a mistake in it
			p.semanticsInWith = p.props.set(SemanticsProperty, property.Value.Text) == nil
		}
	}
	if err := p.chooseRebuild(s, old); err != nil {
		return err
	}
	if old != nil && !p.rebuilds {
		p.inheritSemantics(s)
	}
	r := &Relation{Version: firstVersion, Name: s.Name.Text, Table: s.Table, ReadOnly: s.Source, Derived: s.Query != nil, Statement: text}
	p.result.Relation = r
	if s.From != nil {
		return p.capture(s, old, r)
	}
	define := p.declare
	if r.Derived {
		define = p.createAs
	}
	if err := define(s, r); err != nil || old == nil {
		return err
	}
	return p.replace(s, old, r)
}

// declare completes a relation that is declared over a topic.
func (p *planner) declare(s *syntax.Create, r *Relation) error {
	w, err := parseWith(s, s.With, relationProperties+windowProperties+"WRAP_SINGLE_KEY")
	if err != nil {
		return err
	}
	if p.semanticsInWith && p.props.semantics == PostgresSemantics {
		r.Semantics = PostgresSemantics
	}
	if r.postgres() || w.wrapKey {
		if err := p.checkPostgres(); err != nil {
			return err
		}
	}
	r.Topic, r.KeyFormat, r.ValueFormat = w.topic, w.key, w.value
	r.KeyFormat.Name, r.ValueFormat.Name = cmp.Or(w.key.Name, p.props.keyFormat), cmp.Or(w.value.Name, p.props.valueFormat)
	switch {
	case r.Topic == "":
		return syntax.Errorf(w, "the %s needs a topic: add WITH (KAFKA_TOPIC='name')", r.Kind())
	case r.ValueFormat.Name == "":
		return syntax.Errorf(w, "the %s needs a format: add VALUE_FORMAT='JSON' or another one to WITH", r.Kind())
	}
	if err := p.addColumns(r, s.Columns); err != nil {
		return err
	}
	if err := p.inferColumns(r, w); err != nil {
		return err
	}
	switch keys := len(r.fields(PartKey)); {
	case len(r.Columns) == 0:
		return syntax.Errorf(s.Name, "the %s has no columns, and the format %s has no schema to take them from: list them after the name", r.Kind(), r.ValueFormat.Name)
	case keys == 0 && r.Table:
		return syntax.Errorf(s.Name, "a table needs a key: write PRIMARY KEY after a column's type")
	case keys == 0 && r.KeyFormat.Window != "":
		return syntax.Errorf(w.at("WINDOW_TYPE"), "a window belongs to a key: write KEY after a column's type")
	}
	if err := p.completeFormats(r, w); err != nil {
		return err
	}
	if _, exists := p.catalog.Topic(r.Topic); !exists && w.partitions == 0 {
		return syntax.NotFoundf(w.at("KAFKA_TOPIC"), "the topic %s does not exist: check its name, or add PARTITIONS=1 or more to create it",
			syntax.QuoteString(r.Topic))
	}
	if err := p.ensureTopic(r, w, Topic{}); err != nil {
		return err
	}
	// Declaring a relation never changes a schema that producers have registered.
	for _, subject := range subjectsOf(r) {
		latest, err := p.catalog.Latest(subject.Name)
		if err != nil {
			return fmt.Errorf("reading the subject %s: %w", subject.Name, err)
		}
		if latest == nil && !r.ReadOnly {
			p.result.Subjects = append(p.result.Subjects, subject)
		}
	}
	return nil
}

func headersType() *types.Type {
	return types.ArrayOf(types.StructOf(types.Field{Name: "KEY", Type: types.StringType}, types.Field{Name: "VALUE", Type: types.BytesType}))
}

// addColumns adds declared columns to a relation.
func (p *planner) addColumns(r *Relation, defs []syntax.ColumnDef) error {
	if len(r.Columns)+len(defs) > maxColumns {
		return syntax.Errorf(defs[0].Name, "a %s can have at most %d columns", r.Kind(), maxColumns)
	}
	for _, def := range defs {
		t, err := def.Type.Resolve(p.catalog.Type)
		if err != nil {
			return err
		}
		c := Column{Name: def.Name.Text, Type: t, Part: PartValue, Header: def.Header}
		switch def.Role {
		case syntax.KeyColumn, syntax.PrimaryKeyColumn:
			c.Part = PartKey
		case syntax.HeadersColumn:
			c.Part = PartHeaders
		case syntax.HeaderColumn:
			c.Part = PartHeader
		case syntax.ValueColumn:
		}
		if problem := columnProblem(r, c, def.Role); problem != "" {
			return syntax.Errorf(def.Name, "the column %s %s", syntax.FormatName(c.Name), problem)
		}
		r.Columns = append(r.Columns, c)
	}
	sortKeysFirst(r.Columns)
	return nil
}

// columnProblem says why a column cannot be added to a relation, or returns "".
func columnProblem(r *Relation, c Column, role syntax.ColumnRole) string {
	overlaps := func(o Column) bool {
		return o.Part == PartHeaders || o.Part == PartHeader && (c.Part == PartHeaders || c.Header == o.Header)
	}
	switch {
	case isPseudo(c.Name):
		return "has the name of a pseudo-column: choose another name"
	case r.column(c.Name) >= 0:
		return "exists already: choose another name"
	case role == syntax.KeyColumn && r.Table:
		return "is the key of a table: write PRIMARY KEY"
	case role == syntax.PrimaryKeyColumn && !r.Table:
		return "is the key of a stream, which is not unique: write KEY without PRIMARY"
	case c.Part == PartHeaders && !c.Type.Equal(headersType()):
		return "holds all headers, so its type must be " + headersType().String()
	case c.Part == PartHeader && c.Type.Kind != types.Bytes:
		return "holds a header, so its type must be BYTES"
	case (c.Part == PartHeaders || c.Part == PartHeader) && slices.ContainsFunc(r.Columns, overlaps):
		return "reads a header that another column reads: declare one HEADERS column, or one HEADER column for each name"
	}
	return ""
}

func sortKeysFirst(columns []Column) {
	rank := func(c Column) int {
		if c.Part == PartKey {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(columns, func(a, b Column) int { return rank(a) - rank(b) })
}

// completeFormats sets what depends on the relation's columns, and checks that the formats can hold them.
func (p *planner) completeFormats(r *Relation, w *with) (err error) {
	keys, values := r.fields(PartKey), r.fields(PartValue)
	wrap := w.wrap
	if name := r.ValueFormat.Name; wrap == nil && len(values) == 1 && name.CanWrap() && name.CanUnwrap() {
		wrap = p.props.wrapSingleValue
	}
	if r.ValueFormat, err = r.ValueFormat.WithWrapping(len(values), wrap); err != nil {
		return errorAt(w.at("WRAP_SINGLE_VALUE"), err)
	}
	if r.KeyFormat, err = r.KeyFormat.WithWrapping(len(keys), nil); err != nil {
		return errorAt(w, err)
	}
	if w.wrapKey && r.KeyFormat.Name.CanWrap() {
		r.KeyFormat.Unwrapped = false
	}
	if k := &r.KeyFormat; k.Name == format.Avro && k.FullName == "" && k.SchemaID == 0 {
		k.FullName = avroKeyName(r.Name)
	}
	if err := r.KeyFormat.Check(keys); err != nil {
		return errorAt(w.at("KEY_FORMAT"), err)
	}
	if err := r.ValueFormat.Check(values); err != nil {
		return errorAt(w.at("VALUE_FORMAT"), err)
	}
	r.Timestamp, err = w.timestampOf(r)
	return err
}

// avroKeyName returns the name that ksqlDB's consumers expect of a key's record: PAGE_VIEWS has
// PageViewsKey. It returns "" if Avro does not allow that name.
func avroKeyName(relation string) string {
	var camel strings.Builder
	for word := range strings.FieldsFuncSeq(relation, func(r rune) bool { return r == '_' }) {
		camel.WriteString(strings.ToUpper(word[:1]) + strings.ToLower(word[1:]))
	}
	name := "io.confluent.ksql.avro_schemas." + camel.String() + "Key"
	if (format.Spec{Name: format.Avro, FullName: name}).Check(nil) != nil {
		return ""
	}
	return name
}

// ensureTopic asks for the relation's topic to be created, or checks that it has the size that
// WITH states. like is the topic that a query reads, whose size is the default.
func (p *planner) ensureTopic(r *Relation, w *with, like Topic) error {
	if t, exists := p.catalog.Topic(r.Topic); exists {
		if w.partitions != 0 && w.partitions != t.Partitions {
			return syntax.Errorf(w.at("PARTITIONS"), "the topic %s exists with %d partitions, not %d: remove PARTITIONS",
				syntax.QuoteString(r.Topic), t.Partitions, w.partitions)
		}
		if w.has("RETENTION_MS") {
			p.warn(fmt.Sprintf("The topic %s already exists, so it keeps its retention.", syntax.QuoteString(r.Topic)))
		}
		return nil
	}
	t := Topic{
		Name: r.Topic, Partitions: cmp.Or(w.partitions, like.Partitions, 1), Replicas: cmp.Or(w.replicas, like.Replicas),
		Config: map[string]string{"cleanup.policy": "delete"}, Beside: like.Name, NamedBy: "KAFKA_TOPIC",
	}
	switch {
	case r.Table && r.KeyFormat.Window != "":
		t.Config["cleanup.policy"] = "compact,delete"
	case r.Table && w.has("RETENTION_MS"):
		return syntax.Errorf(w.at("RETENTION_MS"), "a table without a window keeps each key's last row permanently: remove RETENTION_MS")
	case r.Table:
		t.Config["cleanup.policy"] = "compact"
	}
	if r.Table && !r.Derived { // a moved key's tombstone must outlive its old row, also while the table is dropped
		t.Config["delete.retention.ms"] = strconv.FormatInt(math.MaxInt64, 10)
	}
	if w.has("RETENTION_MS") || w.retention != 0 {
		t.Config["retention.ms"] = strconv.FormatInt(w.retention, 10)
	}
	p.result.CreateTopics = append(p.result.CreateTopics, t)
	return nil
}

// subjectsOf returns the schemas that writing to a relation needs.
func subjectsOf(r *Relation) (subjects []Subject) {
	add := func(s format.Spec, fields []types.Field) {
		if s.Name.UsesRegistry() && s.SchemaID == 0 && (len(fields) > 0 || !s.Key) {
			subjects = append(subjects, Subject{Name: subjectName(r.Topic, s), Key: s.Key, Schema: s.Schema(fields)})
		}
	}
	add(r.KeyFormat, r.fields(PartKey))
	add(r.ValueFormat, r.fields(PartValue))
	return subjects
}

func subjectName(topic string, s format.Spec) string {
	if s.Key {
		return topic + "-key"
	}
	return topic + "-value"
}
