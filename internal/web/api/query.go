package api

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// lenientReads and lenientChanges list the routes of release 2fcfbc7, which ignored unknown query
// parameters. Their clients may rely on that. Do not add to these lists.
var (
	lenientReads = []string{
		"GET /v1/access-keys", "GET /v1/bindings", "GET /v1/cluster", "GET /v1/cluster/nodes/{id}/safe-to-stop",
		"GET /v1/exchanges", "GET /v1/exchanges/{name}", "GET /v1/policies", "GET /v1/queues", "GET /v1/queues/{name}",
		"GET /v1/queues/{name}/schedule", "GET /v1/rules", "GET /v1/settings", "GET /v1/tenants", "GET /v1/tokens",
		"GET /v1/users", "POST /v1/queues/{name}/peek",
	}
	lenientChanges = []string{
		"POST /v1/access-keys", "DELETE /v1/access-keys/{name}", "POST /v1/bindings", "POST /v1/bindings/remove",
		"POST /v1/cluster/invitations", "POST /v1/cluster/nodes/{id}/drain", "PUT /v1/exchanges/{name}", "DELETE /v1/exchanges/{name}",
		"POST /v1/groups/{name}/redrive", "PUT /v1/policies/{name}", "DELETE /v1/policies/{name}",
		"PUT /v1/queues/{name}", "DELETE /v1/queues/{name}", "POST /v1/queues/{name}/purge", "POST /v1/queues/{name}/redrive",
		"POST /v1/queues/{name}/schedule/cancel", "POST /v1/queues/{name}/schedule/now", "POST /v1/rules", "POST /v1/rules/remove",
		"PUT /v1/settings/{name}", "PUT /v1/tenants/{name}", "DELETE /v1/tenants/{name}",
		"PUT /v1/tenants/{name}/protection", "DELETE /v1/tenants/{name}/protection", "POST /v1/tokens", "DELETE /v1/tokens/{name}",
		"PUT /v1/users/{name}", "DELETE /v1/users/{name}", "PUT /v1/users/{name}/permission", "DELETE /v1/users/{name}/permission",
	}
)

// mayBeEmpty lists the query parameters for which "" is a value. Any other empty parameter of a
// change is probably an unset variable, and ignoring it would widen the change.
var mayBeEmpty = []string{"key", "name", "reason"}

// checkQuery returns an Invalid error if the request has a query parameter that the route does
// not read, or if a change has an empty one.
// The routes in lenientChanges refuse only parameters that are unsafe to ignore, and take an empty
// tenant for the default vhost.
func (c *call) checkQuery(rt *endpoint) error {
	if slices.Contains(lenientReads, rt.pattern) {
		return nil
	}
	lenient := slices.Contains(lenientChanges, rt.pattern)
	query, err := url.ParseQuery(c.URL.RawQuery)
	if err != nil && !lenient {
		return wrong("the query: %w", err)
	}
	known := []string{"tenant"}
	if c.PathValue("name") == "_" {
		known = append(known, "name")
	}
	for _, p := range rt.query {
		known = append(known, p.name)
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains(known, name) && (!lenient || c.unsafeToIgnore(name, query.Get(name))) {
			return wrong("%s has no query parameter '%s'; it takes: %s. The parameter tenant chooses the vhost", rt.pattern, name, strings.Join(known, ", "))
		}
		needsValue := !slices.Contains(mayBeEmpty, name) && (!lenient || name != "tenant")
		if c.Method != http.MethodGet && slices.Contains(known, name) && needsValue && slices.Contains(query[name], "") {
			return wrong("the query parameter '%s' is empty: give it a value, or leave it out", name)
		}
	}
	return nil
}

// unsafeToIgnore reports whether an unknown parameter shows that the client means another vhost,
// or wants the change to be conditional or only simulated.
func (c *call) unsafeToIgnore(name, value string) bool {
	switch strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name)) {
	case "vhost", "virtualhost", "tenant":
		return value != "" && value != c.tenant
	case "dryrun", "validateonly", "ifempty", "ifunused":
		return value != "false"
	}
	return false
}
