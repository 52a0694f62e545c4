package rabbitapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// LocalPrefix replaces /api/ in the second path of each route in localRoutes. Under it, a client
// that the rest of /v1/ treats as an administrator needs no login. A client that logs in has the
// same rights as under /api/.
const LocalPrefix = "/v1/management/"

// localRoutes lists the routes that the command line uses.
var localRoutes = []string{
	"GET /api/definitions", "POST /api/definitions", "GET /api/definitions/{vhost}", "POST /api/definitions/{vhost}",
	"GET /api/shovels", "DELETE /api/shovels/vhost/{vhost}/{name}", "GET /api/federation-links",
	"PUT /api/parameters/{component}/{vhost}/{name}", "DELETE /api/parameters/{component}/{vhost}/{name}",
	"POST /api/exchanges/{vhost}/{name}/publish",
}

// LocalRoutes returns the patterns of the routes under LocalPrefix.
func LocalRoutes() (patterns []string) {
	for _, pattern := range localRoutes {
		patterns = append(patterns, strings.Replace(pattern, "/api/", LocalPrefix, 1))
	}
	return patterns
}

// isLocal reports whether a request's path is under LocalPrefix.
func isLocal(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, LocalPrefix) }

// servedAt reports whether the route exists under the request's prefix.
func (x *apiRoute) servedAt(r *http.Request) bool {
	return !isLocal(r) || slices.Contains(localRoutes, x.pattern)
}

// needsNoLogin reports whether a client without a login may act as an administrator.
func needsNoLogin(b *broker.Broker, r *http.Request, who access.Principal) bool {
	return isLocal(r) && who.Name == "" && b.Authorize(who, access.Admin, access.Resource{Type: access.Cluster}) == nil
}
