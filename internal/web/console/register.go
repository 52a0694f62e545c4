package console

import (
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/linediff"
	"github.com/polylog-mq/polylog/internal/ops/schemas"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// schemaForm is what the form for a new version starts with.
type schemaForm struct {
	Format           schema.Format
	Text, References string
}

func schemaFormOf(s *subject.Schema) (*schemaForm, error) {
	text, err := schemas.Text(s)
	f := &schemaForm{Format: schema.Format(s.Format), Text: linediff.Indent(text)}
	if len(s.References) > 0 {
		f.References = jsonText(s.References)
	}
	return f, err
}

// registerSchema adds a version to a subject.
func registerSchema(q *request) (*view, error) {
	v, err := schemas.For(q.ops).Register(q.Context(), strings.TrimSpace(q.FormValue("name")), schema.Format(q.FormValue("format")),
		strings.ReplaceAll(q.FormValue("schema"), "\r\n", "\n"), strings.TrimSpace(q.FormValue("references")))
	if err != nil {
		return nil, err
	}
	return q.done("subject", []string{"name", v.Subject.String(), "version", strconv.Itoa(int(v.Number))},
		"The schema is version %d of %s, with the id %d.", v.Number, v.Subject, v.Schema.ID)
}
