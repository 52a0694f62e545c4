// Package registry serves the schema registry's REST API, which is that of Confluent's registry
// as far as clients can tell. It only parses requests and renders responses; broker/registry
// does the work.
//
// A path may start with /tenants/NAME and then /contexts/.NAME, so that a client that can be
// given only a base URL can reach every tenant and context.
package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/subject"
)

// maxBody bounds the body of a request. It leaves room for the largest schema as a JSON string.
const maxBody = 4 << 20

const contentType = "application/vnd.schemaregistry.v1+json"

// globalContext is another name for the global settings.
const globalContext = "__GLOBAL"

// Handler serves the API below a path prefix.
type Handler struct {
	node   ops.Node
	prefix string
	routes []route
}

// New returns a handler for paths that start with prefix. The prefix may be "", and must not
// end in a slash.
func New(n ops.Node, prefix string) *Handler { return &Handler{n, prefix, allRoutes()} }

// call is one request.
type call struct {
	*http.Request
	route *route
	query url.Values
	// params holds the path's segments by their names in the route.
	params map[string]string
	// c.tenantName and c.context come from the start of the path. The field c.inContext is set
	// if the path names a context.
	tenantName, context string
	inContext           bool

	node   ops.Node
	who    access.Principal
	tenant registry.Tenant
	// c.subject is the subject that the path names. If the path names no subject, it holds only
	// the context.
	subject subject.Name
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", contentType)
	c, err := h.match(r)
	if err == nil {
		err = c.admit()
	}
	if err != nil {
		fail(w, err)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	body, err := c.route.handle(c)
	if err != nil {
		fail(w, err)
		return
	}
	switch body := body.(type) {
	case bareText:
		_, _ = io.WriteString(w, string(body)) // fails only if the client disconnected
	case iter.Seq2[schemaBody, error]:
		writeList(w, body)
	default:
		_ = writeJSON(w, body)
	}
}

// bareText is a response that is not encoded as JSON.
type bareText string

func writeJSON(w io.Writer, body any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(body)
}

// writeList writes one schema at a time, since all of them together may not fit in memory.
func writeList(w io.Writer, list iter.Seq2[schemaBody, error]) {
	_, _ = io.WriteString(w, "[")
	separator := ""
	for body, err := range list {
		_, _ = io.WriteString(w, separator)
		separator = ","
		if err != nil || writeJSON(w, body) != nil {
			return // omit the closing bracket, so the client sees that the list is incomplete
		}
	}
	_, _ = io.WriteString(w, "]\n")
}

// match finds a request's route. It splits the escaped path, because a subject may contain "/".
func (h *Handler) match(r *http.Request) (*call, error) {
	c := &call{Request: r, node: h.node, query: r.URL.Query()}
	var segments []string
	for escaped := range strings.FieldsFuncSeq(strings.TrimPrefix(r.URL.EscapedPath(), h.prefix), func(r rune) bool { return r == '/' }) {
		segment, _ := url.PathUnescape(escaped) // EscapedPath is always valid
		segments = append(segments, segment)
	}
	c.tenantName = c.query.Get("tenant")
	if len(segments) >= 2 && segments[0] == "tenants" {
		c.tenantName, segments = segments[1], segments[2:]
	}
	if len(segments) >= 2 && segments[0] == "contexts" {
		c.context, c.inContext, segments = strings.TrimPrefix(strings.Trim(segments[1], ":"), "."), true, segments[2:]
	}
	status := http.StatusNotFound
	for i := range h.routes {
		c.route = &h.routes[i]
		c.params = c.route.match(segments)
		if c.params == nil {
			continue
		}
		if c.route.method == r.Method || c.route.method == http.MethodGet && r.Method == http.MethodHead {
			return c, nil
		}
		status = http.StatusMethodNotAllowed
	}
	return nil, &failure{status, fmt.Sprintf("the schema registry has no %s %s", r.Method, r.URL.Path)}
}

// admit authenticates the client, and checks the route's right on the request's subject.
func (c *call) admit() (err error) {
	if err := c.node.Await(c.Context()); err != nil {
		return &failure{codeUnavailable, err.Error()}
	}
	if c.who, err = c.node.Identify(c.Request); err != nil {
		return &failure{codeUnauthenticated, err.Error()}
	}
	if c.who.Name == "" && !c.node.Trusts(c.who) {
		return &failure{
			codeUnauthenticated,
			"the request needs a name and password, or a token: " + cmp.Or(c.who.NotLocal, "it comes from another machine"),
		}
	}
	b := c.node.Broker()
	if c.route.right == registry.RightAlter { // a delayed deletion or setting could undo the client's later requests
		if err := b.AdmitRequest(func() bool { return listen.AwaitAbandoned(c.Request) }); err != nil {
			return err
		}
	}
	c.tenant, c.subject = b.Registry.Tenant(c.tenantName), c.parseName(c.params["subject"])
	if !c.route.ignoresAlias {
		c.subject = c.tenant.Resolve(c.subject)
	}
	entry := audit.RequestOf(c.Context())
	entry.Who.Tenant = c.tenantName
	if c.subject != (subject.Name{}) {
		entry.Target = "subject " + c.subject.String()
	}
	right := c.route.right
	if c.route.onResource {
		right = registry.RightRead
	}
	if err := c.tenant.Authorize(c.who, right, c.subject); err != nil {
		return err
	}
	entry.Recorded = c.route.right == registry.RightRead // a lookup uses POST, but changes nothing and is not audited
	found, err := b.Lookup(func() bool { return b.Metadata.Tenant(c.tenantName) })
	if err == nil && !found {
		err = fmt.Errorf("%w: '%s'", broker.ErrUnknownTenant, c.tenantName)
	}
	return err
}

// parseName parses a subject name. The subject is in the request's context, unless the text
// names another context.
func (c *call) parseName(text string) subject.Name {
	name := subject.ParseName(text, c.context)
	if name == (subject.Name{Context: globalContext}) {
		return subject.Name{}
	}
	return name
}

// flag reads a boolean query parameter. Python sends "True".
func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// version reads the version in the path.
func (c *call) version() (int32, error) {
	text := c.params["version"]
	if strings.EqualFold(text, "latest") {
		return subject.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 && n != subject.Latest {
		return 0, &failure{codeInvalidVersion, fmt.Sprintf("%q is not a version: use a number from 1 to 2147483647, or latest", text)}
	}
	return int32(n), nil
}

// decode reads the request's body, and ignores unknown fields.
func (c *call) decode(body any) error {
	err := json.NewDecoder(c.Body).Decode(body)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return fmt.Errorf("%w: the request has more than %d bytes", registry.ErrSchemaTooLarge, maxBody)
	}
	if err != nil {
		return &failure{http.StatusBadRequest, "the request's body must be a JSON object: " + err.Error()}
	}
	return nil
}

// paged returns the part of a list that the parameters offset and limit select. It is never nil.
func paged[T any](c *call, list []T) []T {
	if offset, err := strconv.Atoi(c.query.Get("offset")); err == nil && offset > 0 {
		list = list[min(offset, len(list)):]
	}
	if limit, err := strconv.Atoi(c.query.Get("limit")); err == nil && limit > 0 {
		list = list[:min(limit, len(list))]
	}
	if list == nil {
		return []T{}
	}
	return list
}
