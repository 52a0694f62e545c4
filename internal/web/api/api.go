// Package api is Polylog's own HTTP API, under /v1/. Its request and response bodies are in
// package apitypes.
package api

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strconv"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// Limits.
const (
	// maxBody bounds the body of a request.
	maxBody = 1 << 20
	// maxCopyBody bounds the body of a request with copied messages, which other protocols have
	// accepted at their own limits.
	maxCopyBody = 64 << 20
	// maxPeek bounds the messages that a peek returns.
	maxPeek = 1000
	// maxSchedule bounds how many scheduled messages are listed.
	maxSchedule = 100_000
)

// Routes returns the API's handlers by http.ServeMux pattern. Each checks permissions itself.
func Routes(n ops.Node) map[string]http.Handler {
	all := map[string]http.Handler{}
	for _, r := range allRoutes() {
		if r.unguarded != nil {
			all[r.pattern] = r.unguarded(n)
		} else {
			all[r.pattern] = guard(n, r)
		}
	}
	all[clusterRoute] = whileStarting(n, all[clusterRoute])
	return all
}

// call is one request.
type call struct {
	*http.Request
	node   ops.Node
	ops    *ops.Operator
	b      *broker.Broker
	tenant string
	// existed is set if the object that a PUT declares already existed.
	existed bool
	// w is the response. A route that writes its body itself sets streamed.
	w        http.ResponseWriter
	streamed bool
}

func wrong(format string, args ...any) error {
	return ops.Errorf(ops.Invalid, format, args...)
}

// guard returns the handler of a route, which first authorizes the client.
func guard(n ops.Node, rt endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := admit(n, &rt, r); err != nil {
			fail(w, ops.Errorf(ops.Unavailable, "%w", err))
			return
		}
		op, err := enter(n, r, &rt)
		if err != nil {
			if ops.KindOf(err) != ops.NotFound {
				w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
			}
			fail(w, err)
			return
		}
		c := &call{Request: r, node: n, ops: op, b: n.Broker(), tenant: op.Tenant, w: w}
		if err := c.checkQuery(&rt); err != nil {
			fail(w, err)
			return
		}
		if !rt.limitsBody {
			r.Body = http.MaxBytesReader(w, r.Body, maxBody)
		}
		body, err := rt.handle(c)
		if c.existed {
			w.Header().Set(apitypes.Existed, "true")
		}
		switch {
		case c.streamed:
		case err != nil:
			fail(w, err)
		case body == nil:
			w.WriteHeader(http.StatusNoContent)
		default:
			writeJSON(w, http.StatusOK, body)
		}
	})
}

// fail answers with an error.
func fail(w http.ResponseWriter, err error) {
	if ops.KindOf(err) == ops.Overloaded {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, ops.KindOf(err).HTTPStatus(), apitypes.Failure{Error: err.Error()})
}

// decodeBody decodes the body of a request; an empty one is the zero value. It refuses a body in
// which one of requiredFields is missing or null.
func decodeBody[T any](c *call) (T, error) {
	var v T
	var text bytes.Buffer
	if err := textfile.NewJSONStream(io.TeeReader(c.Body, &text)).Next(&v); err != nil && !errors.Is(err, io.EOF) {
		return v, wrong("the body: %w", err)
	}
	required := requiredFields(reflect.TypeFor[T]())
	if len(required) == 0 {
		return v, nil
	}
	var given map[string]any
	_ = textfile.NewJSONStream(&text).Next(&given) // fails only for an empty body
	for _, name := range required {
		if given[name] == nil {
			return v, wrong("the body needs the field %q", name)
		}
	}
	return v, nil
}

// flag parses a boolean query parameter. A missing parameter is false.
func (c *call) flag(name string) (bool, error) {
	text := c.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	v, err := strconv.ParseBool(text)
	if err != nil {
		return false, wrong("%s must be true or false", name)
	}
	return v, nil
}

// number parses an integer query parameter in [low, high]. It returns def if the parameter is
// missing.
func (c *call) number(name string, def, low, high int64) (int64, error) {
	text := c.URL.Query().Get(name)
	if text == "" {
		return def, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < low || n > high {
		return 0, wrong("%s must be %d to %d", name, low, high)
	}
	return n, nil
}

// name returns the object name from the path, or from the query if the path has "_".
func (c *call) name() string {
	if c.PathValue("name") == "_" && c.URL.Query().Has("name") {
		return c.URL.Query().Get("name")
	}
	return c.PathValue("name")
}

// concerns sets the target object in the request's audit entry, for requests whose path does
// not name the object.
func (c *call) concerns(format string, args ...any) {
	audit.RequestOf(c.Context()).Target = fmt.Sprintf(format, args...)
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(body) // fails only if the client disconnected
}

// Unavailable answers with status 503 and the reason.
func Unavailable(w http.ResponseWriter, why error) {
	fail(w, ops.Errorf(ops.Unavailable, "%w", why))
}

// NotFound answers a request under /v1/ that no route matches.
func NotFound(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, http.StatusNotFound, apitypes.Failure{Error: fmt.Sprintf("there is no %s %s", r.Method, r.URL.Path)})
}
