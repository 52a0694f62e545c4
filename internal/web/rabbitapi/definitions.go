package rabbitapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/definitions"
)

func (a *api) exportDefinitions(q *request) {
	if _, ok := q.tenants(); !ok {
		return
	}
	d, err := definitions.Export(q.ops, q.r.PathValue("vhost"))
	if err != nil {
		q.refused(err)
		return
	}
	q.answer(d)
}

// definitionsFile reads the request's file and options. If ok is false, it has written an error response.
func (q *request) definitionsFile() (f definitions.File, opts definitions.Options, ok bool) {
	if strings.HasPrefix(q.r.Header.Get("Content-Type"), "multipart/") {
		file, _, err := q.r.FormFile("file")
		if err != nil {
			fail(q.w, http.StatusBadRequest, "bad_request", "the form has no file: "+err.Error())
			return nil, opts, false
		}
		q.r.Body = file
	}
	if _, ok := q.tenants(); !ok {
		return nil, opts, false
	}
	f, err := definitions.Read(q.r.Body)
	if err != nil {
		fail(q.w, http.StatusBadRequest, "bad_request", "failed_to_parse_json: "+err.Error())
		return nil, opts, false
	}
	return f, definitions.Options{Vhost: q.r.PathValue("vhost"), SkipUnsupported: q.r.FormValue("unsupported") == "skip"}, true
}

func (a *api) importDefinitions(q *request) {
	f, opts, ok := q.definitionsFile()
	if !ok {
		return
	}
	if q.r.FormValue("report") == "true" {
		q.streamImport(f, opts)
		return
	}
	opts.SkipDangling = true // RabbitMQ's tools expect its status
	report, err := definitions.Apply(q.r.Context(), q.ops, f, opts)
	if report != nil {
		definitions.Log(a.node.Logger(), report)
		err = cmp.Or(err, definitions.Failure(report))
	}
	q.changed(false, err)
}

// streamImport runs an import and streams its progress as JSON lines of apitypes.ImportLine.
func (q *request) streamImport(f definitions.File, opts definitions.Options) {
	q.w.Header().Set("Content-Type", "application/x-ndjson")
	lines, flusher := json.NewEncoder(q.w), http.NewResponseController(q.w)
	_ = flusher.Flush() // sends the headers, so the client sees that the import has started
	opts.Progress = func(line apitypes.ImportLine) {
		_ = lines.Encode(line) // fails only if the client disconnected
		_ = flusher.Flush()
	}
	report, err := definitions.Apply(q.r.Context(), q.ops, f, opts)
	if report == nil {
		report = &apitypes.ImportReport{Error: err.Error()}
	}
	opts.Progress(apitypes.ImportLine{Report: report})
}

// compareDefinitions is the dry run of an import. It has a path of its own, because a server that did not know
// a query parameter would ignore it and import the file.
func (a *api) compareDefinitions(q *request) {
	f, opts, ok := q.definitionsFile()
	if !ok {
		return
	}
	c, err := definitions.Plan(q.r.Context(), q.ops, f, opts)
	if err != nil {
		q.refused(err)
		return
	}
	q.answer(c)
}
