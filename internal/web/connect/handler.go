// Package connect serves Kafka Connect's REST API. It only parses requests and renders responses:
// Package ops/connectors does the work and checks the rights, and package rest has the bodies.
//
// A path may start with /vhost/NAME, so that a client that can be given only a base URL can reach
// every tenant.
package connect

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/connectors"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// maxBody bounds the body of a request, in bytes.
const maxBody = 1 << 20

// call is one request.
type call struct {
	*http.Request
	*connectors.Operator
	w    http.ResponseWriter
	node ops.Node
	// tenant, name and task come from the path. name is a connector or a class.
	tenant, name, task string
	// status is that of a success.
	status int
}

// New returns a handler for paths that start with prefix, which may be "".
func New(n ops.Node, prefix string) http.Handler {
	routes := Routes()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, entry := &call{Request: r, w: w, node: n}, audit.RequestOf(r.Context())
		route := c.match(routes, strings.TrimPrefix(r.URL.EscapedPath(), prefix))
		entry.Who.Tenant, entry.Target = c.tenant, c.name
		if route == nil {
			write(w, c.status, rest.Error{Code: c.status, Message: "Kafka Connect's API has no " + r.Method + " " + r.URL.Path})
			return
		}
		var body any
		err := c.admit(route)
		if err == nil {
			c.status = route.Status
			body, err = route.handle(c)
		}
		if err == nil {
			write(w, c.status, body)
			return
		}
		status := ops.KindOf(err).HTTPStatus()
		if status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
		}
		write(w, status, rest.Error{Code: status, Message: err.Error()})
	})
}

// match finds a request's route and parameters. Without a route it sets c.status.
func (c *call) match(routes []Route, path string) *Route {
	segments := strings.Split(strings.Trim(path, "/"), "/")
	for i := range segments {
		segments[i], _ = url.PathUnescape(segments[i]) // EscapedPath is always valid
	}
	c.tenant = c.URL.Query().Get("tenant")
	if len(segments) > 1 && segments[0] == "vhost" {
		c.tenant, segments = segments[1], append(segments[2:], "")[:max(len(segments)-2, 1)]
	}
	c.status = http.StatusNotFound
	for i := range routes {
		pattern, matches := strings.Split(routes[i].Path[1:], "/"), 0
		for k := 0; k < len(pattern) && len(pattern) == len(segments); k++ {
			if pattern[k] == segments[k] || strings.HasPrefix(pattern[k], "{") {
				matches++
			}
		}
		if matches < len(pattern) {
			continue
		}
		c.status = http.StatusMethodNotAllowed
		if routes[i].Method == c.Method {
			padded := append(slices.Clip(segments), "", "", "")
			c.name, c.task = padded[1], padded[3]
			return &routes[i]
		}
	}
	return nil
}

// admit waits until this node's definitions are current, and authenticates the client. Without a majority,
// reads are served from the local replica, since operators need them most then.
func (c *call) admit(route *Route) error {
	if err := c.node.Await(c.Context()); err != nil || route.Open {
		return err
	}
	b, gone := c.node.Broker(), func() bool { return listen.AwaitAbandoned(c.Request) }
	err := b.AdmitRequest(gone)
	if err == nil {
		err = b.AdmitChange(record.MetadataShard, gone)
	}
	if _, unknown := c.node.Connectors().Get(shard.TenantKey(c.tenant), c.name); err != nil &&
		(!errors.Is(err, broker.ErrUnavailable) || c.Method != http.MethodGet || c.name != "" && unknown != nil) {
		return ops.Errorf(ops.Unavailable, "%w", err)
	}
	who, err := c.node.Identify(c.Request)
	if err != nil {
		return ops.Errorf(ops.Unauthenticated, "%w", err)
	}
	if who.Name == "" && !c.node.Trusts(who) {
		return ops.Errorf(ops.Unauthenticated, "the request needs a name and password, or a token: %s",
			cmp.Or(who.NotLocal, "it comes from another machine"))
	}
	o, err := ops.NewOperator(c.node, who, "")
	if err == nil {
		_, err = connectors.For(o) // before the tenant is looked up, whose existence is no business of others
	}
	if err == nil {
		o, err = ops.NewOperator(c.node, who, c.tenant)
	}
	if err == nil {
		c.Operator, err = connectors.For(o)
	}
	return err
}

// decode reads the request's body as JSON.
func (c *call) decode(body any) error {
	text, err := io.ReadAll(http.MaxBytesReader(c.w, c.Body, maxBody))
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		err = decoder.Decode(body)
	}
	if err != nil {
		return ops.Errorf(ops.Invalid, "the request's body must be a JSON object of at most %d bytes: %w", maxBody, err)
	}
	return nil
}

// flag returns a boolean of the query.
func (c *call) flag(name string) bool { return strings.EqualFold(c.URL.Query().Get(name), "true") }

// write sends a response, which has no body if that is nil.
func write(w http.ResponseWriter, status int, body any) {
	if body == nil {
		w.WriteHeader(status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client is gone
}

// Forbidden answers with status 403 and the reason, in the API's format.
func Forbidden(w http.ResponseWriter, why string) {
	write(w, http.StatusForbidden, rest.Error{Code: http.StatusForbidden, Message: why})
}

// Unavailable answers with status 503 and the reason, in the API's format.
func Unavailable(w http.ResponseWriter, why string) {
	write(w, http.StatusServiceUnavailable, rest.Error{Code: http.StatusServiceUnavailable, Message: why})
}
