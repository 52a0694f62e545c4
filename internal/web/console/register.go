package console

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/lib/linediff"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// schemaForm is what the form for a new version starts with.
type schemaForm struct {
	Format           schema.Format
	Text, References string
}

func schemaFormOf(s *subject.Schema) (*schemaForm, error) {
	text, err := registry.Text(s.Content)
	f := &schemaForm{Format: schema.Format(s.Format), Text: linediff.Indent(text)}
	if len(s.References) > 0 {
		f.References = jsonText(s.References)
	}
	return f, err
}

// registerSchema adds a version to a subject. It needs registry.RightWrite.
func registerSchema(q *request) (*view, error) {
	tenant := q.b.Registry.Tenant(q.vhost)
	name := tenant.Resolve(subject.ParseName(strings.TrimSpace(q.FormValue("name")), ""))
	if err := q.mayRegister(name); err != nil {
		return nil, err
	}
	req := registry.Request{Format: schema.Format(q.FormValue("format")), Text: strings.ReplaceAll(q.FormValue("schema"), "\r\n", "\n")}
	if strings.TrimSpace(req.Text) == "" {
		return nil, wrong("the schema is empty")
	}
	if text := strings.TrimSpace(q.FormValue("references")); text != "" && json.Unmarshal([]byte(text), &req.References) != nil {
		return nil, wrong(`the references must be a JSON list, such as [{"name": "Address", "subject": "address", "version": 1}]`)
	}
	v, err := tenant.Register(q.Context(), name, req)
	switch {
	case errors.Is(err, registry.ErrIncompatible), errors.Is(err, subject.ErrNotPermitted), errors.Is(err, subject.ErrFull):
		return nil, ops.Errorf(ops.Conflict, "%w", err)
	case errors.Is(err, registry.ErrInvalidSchema), errors.Is(err, registry.ErrSchemaTooLarge), errors.Is(err, subject.ErrInvalidSubject):
		return nil, wrong("%w", err)
	case err != nil:
		return nil, registryError(err)
	}
	return q.done("subject", []string{"name", name.String(), "version", strconv.Itoa(int(v.Number))},
		"The schema is version %d of %s, with the id %d.", v.Number, name, v.Schema.ID)
}

func (q *request) mayRegister(name subject.Name) error {
	if q.all {
		return nil
	}
	return q.b.Registry.Tenant(q.vhost).Authorize(q.who, registry.RightWrite, name)
}
