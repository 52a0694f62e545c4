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

// LocalRoute is a route that is also served under LocalPrefix.
type LocalRoute struct {
	Pattern string // with the method
	Summary string // one imperative phrase, for the OpenAPI document
}

// localRoutes lists the routes that the command line uses, by their patterns under /api/.
var localRoutes = []LocalRoute{
	{"GET /api/definitions", "Export all definitions"},
	{"POST /api/definitions", "Import definitions"},
	{"GET /api/definitions/{vhost}", "Export the definitions of a vhost"},
	{"POST /api/definitions/{vhost}", "Import definitions into a vhost"},
	{"POST /api/compare-definitions", "Compare definitions with the server's"},
	{"POST /api/compare-definitions/{vhost}", "Compare definitions with those of a vhost"},
	{"GET /api/shovels", "List shovels with their state"},
	{"DELETE /api/shovels/vhost/{vhost}/{name}", "Delete a shovel"},
	{"GET /api/federation-links", "List federation links with their state"},
	{"PUT /api/parameters/{component}/{vhost}/{name}", "Set a parameter, such as a shovel or a federation upstream"},
	{"DELETE /api/parameters/{component}/{vhost}/{name}", "Delete a parameter"},
	{"POST /api/exchanges/{vhost}/{name}/publish", "Publish a message to an exchange"},
}

// LocalRoutes returns the routes with their patterns under LocalPrefix.
func LocalRoutes() (all []LocalRoute) {
	for _, r := range localRoutes {
		all = append(all, LocalRoute{strings.Replace(r.Pattern, "/api/", LocalPrefix, 1), r.Summary})
	}
	return all
}

// isLocal reports whether a request's path is under LocalPrefix.
func isLocal(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, LocalPrefix) }

// servedAt reports whether the route exists under the request's prefix.
func (x *apiRoute) servedAt(r *http.Request) bool {
	return !isLocal(r) || slices.ContainsFunc(localRoutes, func(local LocalRoute) bool { return local.Pattern == x.pattern })
}

// needsNoLogin reports whether a client without a login may act as an administrator.
func needsNoLogin(b *broker.Broker, r *http.Request, who access.Principal) bool {
	return isLocal(r) && who.Name == "" && b.Authorize(who, access.Admin, access.Resource{Type: access.Cluster}) == nil
}
