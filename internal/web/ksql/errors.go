package ksql

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// failure returns an error that is not about a statement.
func failure(status int, format string, args ...any) *ksqltypes.Error {
	return &ksqltypes.Error{Type: ksqltypes.GenericError, Code: status * 100, Message: fmt.Sprintf(format, args...)}
}

// codeOf returns the code of an engine's error. Clients expect a missing stream to be a bad
// statement, and not status 404.
func codeOf(e *sql.Error) int {
	switch {
	case errors.Is(e, broker.ErrUnknownTenant):
		return http.StatusNotFound * 100
	case e.Kind == sql.Denied:
		return http.StatusForbidden * 100
	case e.Kind == sql.Overloaded:
		return http.StatusTooManyRequests * 100
	case e.Kind == sql.Unavailable:
		return http.StatusServiceUnavailable * 100
	case e.Kind == sql.Internal:
		return http.StatusInternalServerError * 100
	}
	return ksqltypes.CodeBadStatement
}

// errorOf returns the body for an error.
func errorOf(err error) *ksqltypes.Error {
	if body, ok := errors.AsType[*ksqltypes.Error](err); ok {
		return body
	}
	e, ok := errors.AsType[*sql.Error](err)
	if !ok {
		return failure(http.StatusInternalServerError, "%v", err)
	}
	body := &ksqltypes.Error{
		Type:    ksqltypes.GenericError,
		Code:    codeOf(e),
		Message: e.Error(),
		Line:    e.Line,
		Column:  e.Column,
		Kind:    e.Kind.String(),
	}
	if e.Statement != "" {
		return aboutStatement(body, e.Statement)
	}
	return body
}

// aboutStatement returns the body for an error of the statement with the given text.
func aboutStatement(err error, text string) *ksqltypes.Error {
	body := errorOf(err)
	if body.StatementText == nil {
		body.Type, body.StatementText, body.Entities = ksqltypes.StatementError, new(syntax.HideSecrets(text)), []ksqltypes.Entity{}
	}
	return body
}

// fail sends an error as the whole response. Unless it is nil, entities is the JSON array of the
// results before the error.
func (c *call) fail(e *ksqltypes.Error, entities json.RawMessage) {
	switch e.Status() {
	case http.StatusUnauthorized:
		c.w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
		c.refused = true
	case http.StatusForbidden:
		c.refused = true
	case http.StatusTooManyRequests:
		c.w.Header().Set("Retry-After", "1")
	}
	var body any = e
	if entities != nil {
		body = struct {
			*ksqltypes.Error
			Entities json.RawMessage `json:"entities"`
		}{e, entities}
	}
	c.begin(e.Status())
	_ = c.write(appendJSON(nil, body), false) // fails only if the client is gone
}

// Forbidden answers with status 403 and the reason, in the API's format.
func Forbidden(w http.ResponseWriter, why string) { refuse(w, http.StatusForbidden, why) }

// Unavailable answers with status 503 and the reason, in the API's format.
func Unavailable(w http.ResponseWriter, why string) { refuse(w, http.StatusServiceUnavailable, why) }

func refuse(w http.ResponseWriter, status int, why string) {
	w.Header().Set("Content-Type", jsonType)
	w.WriteHeader(status)
	_, _ = w.Write(appendJSON(nil, failure(status, "%s", why))) // fails only if the client is gone
}
