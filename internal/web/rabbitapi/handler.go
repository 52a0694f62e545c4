package rabbitapi

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
)

// api is the state shared by all handlers.
type api struct {
	node     ops.Node
	rates    sampler
	attempts attempts
}

// New returns the handler of everything under /api/ and LocalPrefix.
func New(n ops.Node) http.Handler {
	a := &api{node: n, rates: sampler{node: n}}
	n.Sampler().Subscribe(a.rates.tick)
	service.Handle(n.Calls(), a.serveForwarded)
	return http.HandlerFunc(a.serve)
}

// serve finds a request's route. It matches the escaped path, because net/http's patterns
// cannot distinguish the vhost "/" (%2F) from a separator.
func (a *api) serve(w http.ResponseWriter, r *http.Request) {
	escaped := r.URL.EscapedPath()
	if rest, ok := strings.CutPrefix(escaped, LocalPrefix); ok {
		escaped = "/api/" + rest
	}
	path := strings.Split(strings.Trim(escaped, "/"), "/")
	var known []string
	for i := range routes {
		method, pattern, _ := strings.Cut(routes[i].pattern, " ")
		if !routes[i].servedAt(r) || !matches(r, strings.Split(strings.Trim(pattern, "/"), "/"), path) {
			continue
		}
		if method == r.Method || r.Method == http.MethodHead && method == http.MethodGet {
			a.guard(&routes[i], w, r)
			return
		}
		known = append(known, method)
		if method == http.MethodGet {
			known = append(known, http.MethodHead)
		}
	}
	if known != nil {
		w.Header().Set("Allow", strings.Join(append(known, http.MethodOptions), ", "))
		if r.Method != http.MethodOptions {
			w.WriteHeader(http.StatusMethodNotAllowed)
		}
		return
	}
	fail(w, http.StatusNotFound, "Object Not Found", "Not Found")
}

// matches reports whether a path matches a pattern, and sets the request's path values.
func matches(r *http.Request, pattern, path []string) bool {
	if len(pattern) != len(path) {
		return false
	}
	for i, p := range pattern {
		name, wild := strings.CutPrefix(p, "{")
		if !wild {
			if p != path[i] {
				return false
			}
			continue
		}
		value, err := url.PathUnescape(path[i])
		if err != nil || value == "" && (pattern[1] != "exchanges" || name != "name}") {
			return false // only the default exchange has no name
		}
		r.SetPathValue(strings.TrimSuffix(name, "}"), value)
	}
	return true
}

// Unavailable answers with status 503 and the reason.
func Unavailable(w http.ResponseWriter, why error) {
	fail(w, http.StatusServiceUnavailable, "service_unavailable", why.Error())
}
