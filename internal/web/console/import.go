package console

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
)

// definitionsPage shows the form for an import, and then its plan or its report.
type definitionsPage struct {
	// Text is the file, which the plan's form sends again.
	Text string
	// Into is the vhost that receives all definitions, or "" if each goes to its own.
	Into   string
	Plan   *apitypes.Comparison
	Report *apitypes.ImportReport
}

func (p *definitionsPage) view() *view {
	return &view{page: "definitions", Title: "Export and import", Scripts: []string{"definitions.js"}, Data: p}
}

func definitionsView(*request) (*view, error) { return new(definitionsPage).view(), nil }

// scope returns the vhost to which an export or import is limited, or "".
func (q *request) scope() string {
	if q.FormValue("scope") == "vhost" {
		return q.vhost
	}
	return ""
}

func exportDefinitions(q *request) (*view, error) {
	document, err := definitions.Export(q.ops, q.scope())
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(document, "", "  ")
	if err != nil {
		return nil, err
	}
	q.w.Header().Set("Content-Type", "application/json")
	q.w.Header().Set("Cache-Control", "no-store")
	q.w.Header().Set("Content-Disposition", `attachment; filename="definitions.json"`)
	_, _ = q.w.Write(text) // fails only if the browser disconnected
	return nil, nil
}

func (q *request) definitionsFile() (*definitionsPage, definitions.File, error) {
	p := &definitionsPage{Text: q.FormValue("definitions"), Into: q.scope()}
	file, err := definitions.Read(strings.NewReader(p.Text))
	switch {
	case err != nil:
		return nil, nil, wrong("the definitions cannot be read: %w", err)
	case len(file) == 0:
		return nil, nil, wrong("there are no definitions: choose a file, or paste its text")
	}
	return p, file, nil
}

// planImport shows what an import would do, and changes nothing.
func planImport(q *request) (*view, error) {
	p, file, err := q.definitionsFile()
	if err != nil {
		return nil, err
	}
	p.Plan, err = definitions.Plan(q.Context(), q.ops, file, definitions.Options{Vhost: p.Into})
	return p.view(), err
}

func applyImport(q *request) (*view, error) {
	p, file, err := q.definitionsFile()
	if err != nil {
		return nil, err
	}
	// A large import takes longer than an action may, and must not stop half done.
	p.Report, err = definitions.Apply(context.WithoutCancel(q.Context()), q.ops, file, definitions.Options{Vhost: p.Into})
	if p.Report == nil {
		return nil, err
	}
	definitions.Log(q.c.node.Logger(), p.Report)
	if err != nil {
		p.Report.Error = err.Error()
	}
	return p.view(), nil
}
