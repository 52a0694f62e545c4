package console

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/linediff"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/schemas"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

func subjectsView(q *request) (*view, error) {
	all, err := schemas.For(q.ops).Subjects()
	if err != nil {
		return nil, err
	}
	t := arrange(q, all, columns[*schemas.Summary]{
		"subject":  func(a, b *schemas.Summary) int { return compareNames(a.Name, b.Name) },
		"versions": func(a, b *schemas.Summary) int { return cmp.Compare(a.Versions, b.Versions) },
		"id":       func(a, b *schemas.Summary) int { return cmp.Compare(a.Latest.Schema.ID, b.Latest.Schema.ID) },
	}, "subject", func(r *schemas.Summary) string { return r.Name + " " + r.Latest.Format })
	return &view{page: "schemas", Title: "Schemas", Data: t}, nil
}

// subjectPage shows one version of a subject, and how it differs from another.
type subjectPage struct {
	*schemas.Subject
	// Versions is one page of the subject's versions.
	Versions table[schemas.Version]
	Shown    schemas.Version
	// Base is the version that Shown is compared with, or 0.
	Base  int32
	Lines []linediff.Line
	// Topic is the topic or queue that the subject is named after, if that exists.
	Topic string
	// Next is nil if the user may not register a version.
	Next *schemaForm
}

func subjectView(q *request) (*view, error) {
	s, err := schemas.For(q.ops).Subject(q.FormValue("name"))
	if err != nil {
		return nil, err
	}
	p := &subjectPage{Subject: s}
	if err := p.compare(q, s.Versions); err != nil {
		return nil, err
	}
	p.Versions = arrange(q, s.Versions, columns[schemas.Version]{
		"version": func(a, b schemas.Version) int { return cmp.Compare(a.Number, b.Number) },
	}, "-version", func(r schemas.Version) string { return fmt.Sprint(r.Number) })
	topic := strings.TrimSuffix(strings.TrimSuffix(p.Name, "-value"), "-key")
	if _, err := q.logs().Open(access.Consume, topic); err == nil {
		p.Topic = topic
	}
	if s.MayRegister {
		if p.Next, err = schemaFormOf(p.Shown.Schema); err != nil {
			return nil, err
		}
	}
	return &view{page: "subject", Title: p.Name, Data: p}, nil
}

// compare compares the version in the parameter "version", by default the latest, with the one
// in "base", by default the one before it. rows is in ascending order.
func (p *subjectPage) compare(q *request, rows []schemas.Version) error {
	find := func(parameter string, otherwise int32) (int, error) {
		number, err := q.number(parameter, int64(otherwise), 1, math.MaxInt32)
		i := slices.IndexFunc(rows, func(r schemas.Version) bool { return int64(r.Number) == number })
		if err == nil && i < 0 {
			err = ops.Errorf(ops.NotFound, "there is no version %d of %s", number, p.Name)
		}
		return i, err
	}
	shown, err := find("version", p.Latest) // it reports a subject that was deleted meanwhile
	if err != nil {
		return err
	}
	base, err := find("base", rows[max(shown-1, 0)].Number)
	if err != nil {
		return err
	}
	p.Shown = rows[shown]
	if base != shown {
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
	text, err := schemas.Text(s)
	lines = append(lines, linediff.Indent(text))
	if s.Metadata != "" {
		lines = append(lines, "metadata: "+linediff.Indent(s.Metadata))
	}
	if s.RuleSet != "" {
		lines = append(lines, "rules: "+linediff.Indent(s.RuleSet))
	}
	return strings.Join(lines, "\n"), err
}
