package ksql

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// Handler serves the API below a path prefix.
type Handler struct {
	node   ops.Node
	prefix string
	routes []Route
	times  times
}

// New returns a handler for paths that start with prefix. The prefix may be "", and must not
// end in a slash.
func New(n ops.Node, prefix string) *Handler {
	return &Handler{n, prefix, Routes(), times{write: writeTime, watch: watchInterval}}
}

// call is one request.
type call struct {
	*http.Request
	w     http.ResponseWriter
	node  ops.Node
	times times
	// c.tenant and c.parameter come from the path.
	tenant, parameter string
	who               access.Principal
	audit             *audit.Request
	// c.refused is set if the response has status 401 or 403.
	refused bool
	// c.reportProblems is ksqltypes.Request.ReportProblems.
	reportProblems bool
	// c.sent, if set, receives the number of bytes after each write.
	sent func(bytes int)
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{Request: r, w: w, node: h.node, times: h.times, audit: audit.RequestOf(r.Context())}
	route, err := h.match(c)
	if err == nil && !route.Open {
		err = c.admit()
	}
	if err == nil {
		err = route.handle(c)
	}
	if err != nil {
		c.fail(errorOf(err), nil)
	}
	if !c.refused {
		c.audit.Recorded = true // most POSTs change nothing, and executeScript audits each change itself
	}
}

// match finds a request's route, tenant and parameter.
func (h *Handler) match(c *call) (*Route, error) {
	path := strings.TrimPrefix(c.URL.EscapedPath(), h.prefix)
	c.tenant = c.URL.Query().Get("tenant")
	if rest, ok := strings.CutPrefix(path, "/vhost/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		path = rest[len(name):]
		c.tenant, _ = url.PathUnescape(name) // EscapedPath is always valid
	}
	c.audit.Who.Tenant = c.tenant
	path, _ = url.PathUnescape(path)
	path = "/" + strings.Trim(path, "/")
	if path == "/" {
		path = "/info"
	}
	status := http.StatusNotFound
	for i := range h.routes {
		route := &h.routes[i]
		var ok bool
		c.parameter, ok = route.match(path)
		if !ok {
			continue
		}
		if route.Method == c.Method || route.Method == http.MethodGet && c.Method == http.MethodHead {
			return route, nil
		}
		status = http.StatusMethodNotAllowed
		c.w.Header().Set("Allow", route.Method)
	}
	if h.prefix == "" && status == http.StatusNotFound && strings.HasPrefix(path, "/v1/") {
		return nil, failure(status, "this port serves only ksqlDB's API, which has no %s %s: use the server's HTTP port%s",
			c.Method, c.URL.Path, h.httpPort())
	}
	return nil, failure(status, "the SQL API has no %s %s", c.Method, c.URL.Path)
}

// httpPort returns a space and the port of http.listen, or "" if that listener is off.
func (h *Handler) httpPort() string {
	for _, l := range h.node.Listening() {
		if _, port, err := net.SplitHostPort(l.Address); err == nil && l.Protocol == "http" {
			return " " + port
		}
	}
	return ""
}

// admit authenticates the client. The engine checks its rights.
func (c *call) admit() (err error) {
	if err := c.node.Await(c.Context()); err != nil {
		return failure(http.StatusServiceUnavailable, "%v", err)
	}
	if c.who, err = c.node.Identify(c.Request); err != nil {
		return failure(http.StatusUnauthorized, "%v", err)
	}
	if c.who.Name == "" && !c.node.Trusts(c.who) {
		return failure(http.StatusUnauthorized, "the request needs a name and password, or a token: %s",
			cmp.Or(c.who.NotLocal, "it comes from another machine"))
	}
	return nil
}

// admitWrite refuses a request that was delayed until its client gave up, because the request
// could undo the client's later ones.
func (c *call) admitWrite() error {
	if err := c.node.Broker().AdmitRequest(func() bool { return listen.AwaitAbandoned(c.Request) }); err != nil {
		return failure(http.StatusServiceUnavailable, "%v", err)
	}
	return nil
}

// session returns a new session of the client.
func (c *call) session(properties, variables ksqltypes.Values) *sql.Session {
	s := c.node.SQL().NewSession(c.who, c.tenant)
	s.Memory, s.Disconnect = listen.AnswerMemoryOf(c.Context()), func() { listen.Disconnect(c.Request) }
	s.Connectors = connectors.SQLConnectors(c.node, c.who, c.tenant)
	maps.Copy(s.Properties, properties)
	maps.Copy(s.Variables, variables)
	return s
}

// decode reads the request's body as JSON, whatever its media type, and ignores unknown fields.
// It reads to the end, because only then does net/http notice that the client disconnects.
func (c *call) decode(body any) error {
	text, err := io.ReadAll(http.MaxBytesReader(c.w, c.Body, maxBody))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return failure(http.StatusRequestEntityTooLarge, "the request has more than %d bytes: send fewer statements at a time", maxBody)
	}
	if err == nil {
		err = json.Unmarshal(text, body)
	}
	if err != nil {
		return failure(http.StatusBadRequest, "the request's body must be a JSON object: %v", err)
	}
	return nil
}

// accepts reports whether the request's Accept header names a media type.
func (c *call) accepts(mediaType string) bool {
	return strings.Contains(strings.Join(c.Header.Values("Accept"), ","), mediaType)
}

const jsonType = "application/json"

// begin sends the status of a JSON response.
func (c *call) begin(status int) {
	mediaType := jsonType
	if c.accepts(ksqltypes.MediaType) {
		mediaType = ksqltypes.MediaType
	}
	c.w.Header().Set("Content-Type", mediaType)
	c.w.WriteHeader(status)
}

// answer sends a complete response with status 200.
func (c *call) answer(body any) {
	c.begin(http.StatusOK)
	_ = c.write(appendJSON(nil, body), false) // fails only if the client is gone
}

// appendJSON appends a body of this API, which can always be encoded.
func appendJSON(dst []byte, body any) []byte {
	out := bytes.NewBuffer(dst)
	enc := json.NewEncoder(out)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
