package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/format"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Undeclared marks the source of a client's query that names a topic without a stream. Every record is
// then a put, also one without a value. What does not fit the inferred columns is NULL, and is reported.
type Undeclared struct {
	// AllFields is set by a star: a field without a column is reported too.
	AllFields bool `json:"allFields,omitempty"`
	// raw is the column ROWVAL. If a star selects it, the relation's columns have it too.
	raw Column
	// open is set if records may have fields that the sample lacks.
	open *sample
}

// sample sums up records of an undeclared topic. It outlives an attempt to plan a statement.
type sample struct {
	json         format.JSONSample
	keys, values textCount
	// schemas lists the first schemas that values name, and unframed is set if a value names none.
	schemas  []schema.Ref
	unframed bool
	// complete is set if the sample has all records of the topic.
	complete bool
	// assumed lists the fields that the statement names and the sample lacks.
	assumed []string
}

// textCount counts keys or values, and those that are not text.
type textCount struct{ all, binary int }

func (c *textCount) add(data []byte) {
	c.all++
	if !utf8.Valid(data) {
		c.binary++
	}
}

func (c *textCount) typ() *types.Type {
	if c.binary == 0 || format.Rare(c.binary, c.all) {
		return types.StringType
	}
	return types.BytesType
}

func (s *sample) add(r *record.Record) {
	if r.Key != nil {
		s.keys.add(r.Key)
	}
	if r.Value == nil {
		return
	}
	s.values.add(r.Value)
	s.json.Add(r.Value)
	header, _ := r.Headers.Get(schema.ValueIDHeader)
	if ref, _, found := schema.CutRef(header, r.Value); !found {
		s.unframed = true
	} else if len(s.schemas) < maxSampledSchemas && !slices.Contains(s.schemas, ref) {
		s.schemas = append(s.schemas, ref)
	}
}

// undeclared returns a stream for a topic that a client's query names. Its columns come from the
// registry, or else from the fields of sampled JSON objects.
func (p *planner) undeclared(topic string) (_ *Relation, err error) {
	s := p.samples[topic]
	if s == nil {
		s = new(sample)
		if s.complete, err = p.catalog.Sample(topic, p.mode != Push || p.props.offsetReset == "earliest", s.add); err != nil {
			return nil, fmt.Errorf("sampling the topic %s: %w", syntax.QuoteString(topic), err)
		}
		p.samples[topic] = s
	}
	r := &Relation{Name: topic, Topic: topic, undeclared: new(Undeclared)}
	var keys []types.Field
	if r.KeyFormat, keys, err = p.registered(topic, true); err != nil {
		return nil, err
	} else if len(keys) == 0 {
		r.KeyFormat, keys = format.Spec{Name: format.Kafka, Key: true, Unwrapped: true}, []types.Field{{Name: "ROWKEY", Type: s.keys.typ()}}
	}
	r.Columns = columnsOf(keys, PartKey)
	return r, p.addValueColumns(r, s)
}

// registered returns the format and the columns of a topic's subject. There are no columns without a usable subject.
func (p *planner) registered(topic string, key bool) (format.Spec, []types.Field, error) {
	spec := format.Spec{Key: key}
	subject := subjectName(topic, spec)
	c, err := p.catalog.Latest(subject)
	if err != nil {
		return spec, nil, fmt.Errorf("reading the subject %s: %w", subject, err)
	} else if c == nil {
		return spec, nil, nil
	}
	spec.Name = format.OfSchema(c)
	spec.Unwrapped = key && spec.Name.CanUnwrap()
	fields, unusable := spec.Infer(c)
	if unusable != nil {
		p.warn(fmt.Sprintf("The subject %s is not used, and needs CREATE STREAM: %v.", syntax.QuoteString(subject), unusable))
	}
	return spec, fields, nil
}

// addValueColumns adds the columns of an undeclared topic's values, and ROWVAL.
func (p *planner) addValueColumns(r *Relation, s *sample) (err error) {
	u, topic := r.undeclared, syntax.QuoteString(r.Topic)
	u.raw = Column{Name: "ROWVAL", Type: types.StringType, Part: PartRaw}
	var in format.Inferred
	if r.ValueFormat, in.Columns, err = p.registered(r.Topic, false); err != nil {
		return err
	}
	switch {
	case len(in.Columns) == 0:
		r.ValueFormat, in = format.Spec{Name: format.JSON}, s.json.Infer()
		if len(in.Columns) == 0 || s.values.binary > s.values.all/2 {
			u.raw.Type = s.values.typ()
		}
	case r.ValueFormat.Name == format.JSONSR: // a JSON schema may allow further fields
		sampled := s.json.Infer()
		in.Columns, in.Lossy, in.Truncated = withNewFields(in.Columns, sampled.Columns), sampled.Lossy, sampled.Truncated
	default:
		in.Columns, in.Lossy, u.raw.Type = p.withOlderFields(in.Columns, r, s), s.unframed, types.BytesType
	}
	if room := max(0, maxColumns-len(r.Columns)-maxAssumedFields-1); len(in.Columns) > room {
		in.Columns, in.Lossy, in.Truncated = in.Columns[:room], true, true
	}
	if !s.complete || in.Truncated || p.mode == Push {
		u.open = s
	}
	r.Columns = append(r.Columns, columnsOf(in.Columns, PartValue)...)
	for _, name := range s.assumed {
		p.warn(fmt.Sprintf("No sampled record of %s has the field %s, so it is read as a STRING%s", topic, syntax.FormatName(name),
			sentenceEnd(syntax.DidYouMean(name, r.columnNames()))))
		r.Columns = append(r.Columns, Column{Name: name, Type: types.StringType, Part: PartValue})
	}
	for r.column(u.raw.Name) >= 0 {
		u.raw.Name += "_"
	}
	if in.Lossy || len(in.Columns) == 0 {
		r.Columns = append(r.Columns, u.raw)
	}
	if in.Lossy && len(in.Columns) > 0 {
		p.warn(fmt.Sprintf("Some records of %s do not fit the inferred columns, which are then NULL. %s has each record's whole value.", topic, u.raw.Name))
	}
	if len(in.Mixed) > 0 {
		p.warn(fmt.Sprintf("These fields of %s have values of several types, and are compared as text unless you CAST them: %.200s.", topic, strings.Join(in.Mixed, ", ")))
	}
	return nil
}

func sentenceEnd(question string) string { return question + when(question == "", ".") }

// withOlderFields adds the fields that only the schemas of sampled records have. The query reports
// the records of a schema that cannot be used here.
func (p *planner) withOlderFields(columns []types.Field, r *Relation, s *sample) []types.Field {
	latest := columns
	evolution, _ := evolutionOf(p.catalog, r.Topic, r.ValueFormat, latest) // setSemantics returns the error
	for _, ref := range s.schemas {
		if c, err := p.catalog.Schema(ref); err == nil {
			fields, _ := r.ValueFormat.Infer(c)
			if evolution != nil {
				fields = slices.DeleteFunc(fields, func(f types.Field) bool { return evolution.Renamed(latest, f.Name) >= 0 })
			}
			columns = withNewFields(columns, fields)
		}
	}
	return columns
}

func withNewFields(columns, more []types.Field) []types.Field {
	known := map[string]bool{}
	for _, c := range columns {
		known[c.Name] = true
	}
	return slices.Concat(columns, slices.DeleteFunc(more, func(f types.Field) bool { return known[f.Name] }))
}

// assumeField takes an unknown name for a field that a sample lacks, if exactly one of the inputs can have such
// fields. The current attempt fails all the same, and the next one has the column.
func (p *planner) assumeField(inputs []*input, name string) {
	var open []*sample
	for _, in := range inputs {
		if u := in.undeclared(); u != nil && u.open != nil {
			open = append(open, u.open)
		}
	}
	if len(open) == 1 && len(p.assumed) < maxAssumedFields {
		open[0].assumed, p.assumed = append(open[0].assumed, name), append(p.assumed, syntax.FormatName(name))
	}
}

// undeclared returns nil unless the input is an undeclared topic.
func (in *input) undeclared() *Undeclared {
	if in.source == nil {
		return nil
	}
	return in.source.relation.undeclared
}

// explainAssumed adds to a statement's mistake that it may be due to the type of an assumed field.
func (p *planner) explainAssumed(err error) error {
	if mistake, ok := errors.AsType[*syntax.Error](err); ok && len(p.assumed) > 0 {
		mistake.Message += fmt.Sprintf(" (not in the sampled records, and so a STRING unless you CAST it: %s)", strings.Join(p.assumed, ", "))
	}
	return err
}
