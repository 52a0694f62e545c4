package api

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// allRoutes returns the table of routes, from which both the handlers and the OpenAPI document
// are built. Each file lists its own routes.
func allRoutes() []endpoint {
	return slices.Concat(
		accessRoutes(),
		accessKeyRoutes(),
		clusterRoutes(),
		connectionRoutes(),
		debugRoutes(),
		exchangeRoutes(),
		findRoutes(),
		groupRoutes(),
		healthRoutes(),
		ingestRoutes(),
		mirrorSourceRoutes(),
		mirrorRoutes(),
		nodeRoutes(),
		openAPIRoutes(),
		productionRoutes(),
		queueRoutes(),
		quotaRoutes(),
		recoverRoutes(),
		ruleRoutes(),
		scheduleRoutes(),
		settingRoutes(),
		snsRoutes(),
		storageRoutes(),
		streamRoutes(),
		tenantRoutes(),
		tokenRoutes(),
		topicRoutes(),
		trashRoutes(), mqttRoutes(),
		userRoutes(),
		webhookRoutes(),
	)
}

// endpoint is one route of the API. Create one with the functions plain, withResult, withBody
// or withBodyAndResult, which take the types of the bodies from the handler's signature. A
// route requires an administrator, unless endpoint.needs or endpoint.needsOnly has been called on it.
type endpoint struct {
	pattern string // for http.ServeMux, with the method
	summary string // one imperative phrase, without a full stop
	// endpoint.query lists the query parameters, except "tenant" and "name", which are added to
	// the OpenAPI document automatically.
	query []parameter
	// headers lists the request headers that the handler reads.
	headers []parameter
	// responseHeaders lists the headers that a success may have.
	responseHeaders []parameter
	// request and response are the types of the JSON bodies, or nil for none.
	request, response reflect.Type
	// requestMedia lists the media types that are accepted besides JSON. responseMedia is the
	// media type of a response that is not JSON.
	requestMedia  []string
	responseMedia string
	// permission describes what the operation requires of a user. Empty means an administrator.
	permission string
	// anyUser is set by endpoint.needsOnly.
	anyUser bool
	// beforeReady is explained at admit.
	beforeReady bool
	// limitsBody is set if the handler bounds the request's body itself.
	limitsBody bool

	// handle returns the response body, or nil for an empty response.
	handle func(*call) (any, error)
	// endpoint.unguarded replaces endpoint.handle in routes that also answer while the node
	// starts. The handler that it returns checks permissions itself.
	unguarded func(ops.Node) http.Handler
}

// plain returns a route without a request body that answers 204.
func plain(pattern, summary string, h func(*call) error, query ...parameter) endpoint {
	return endpoint{pattern: pattern, summary: summary, query: query, handle: func(c *call) (any, error) { return nil, h(c) }}
}

// withResult returns a route without a request body that answers with an R.
func withResult[R any](pattern, summary string, h func(*call) (R, error), query ...parameter) endpoint {
	return endpoint{
		pattern: pattern, summary: summary, query: query, response: reflect.TypeFor[R](),
		handle: func(c *call) (any, error) { return h(c) },
	}
}

// withBody returns a route that takes a B and answers 204. An empty body is the zero B.
func withBody[B any](pattern, summary string, h func(*call, B) error, query ...parameter) endpoint {
	r := withBodyAndResult(pattern, summary, func(c *call, body B) (any, error) { return nil, h(c, body) }, query...)
	r.response = nil
	return r
}

// withBodyAndResult returns a route that takes a B and answers with an R. An empty body is the
// zero B.
func withBodyAndResult[B, R any](pattern, summary string, h func(*call, B) (R, error), query ...parameter) endpoint {
	return endpoint{
		pattern: pattern, summary: summary, query: query, request: reflect.TypeFor[B](), response: reflect.TypeFor[R](),
		handle: func(c *call) (any, error) {
			body, err := decodeBody[B](c)
			if err != nil {
				return nil, err
			}
			return h(c, body)
		},
	}
}

// needs opens the route to the users whom ops.Enter admits, as it does for the console. The
// handler's ops.Operator method must check the rights, which the argument describes, such as "read
// on the queue". A row of teamRoutes in package guardtest must show that it does.
func (r endpoint) needs(rights string) endpoint {
	r.permission = "the tag management or a higher one, and " + rights
	return r
}

// alsoBeforeReady opens the route at a node that waits for its cluster; see admit.
func (r endpoint) alsoBeforeReady() endpoint {
	r.beforeReady = true
	return r
}

// mayBePartial documents the header of a list that is collected from all nodes.
func (r endpoint) mayBePartial() endpoint {
	r.responseHeaders = []parameter{
		textParam(apitypes.MissingNodesHeader, "Set if the list lacks the entries of nodes that did not answer: their ids, separated by commas."),
	}
	return r
}

// needsOnly is like needs, but opens the route to every user who is logged in.
func (r endpoint) needsOnly(permission string) endpoint {
	r.permission, r.anyUser = permission, true
	return r
}

// listsVisible is the argument of endpoint.needs for a list that its handler filters.
const listsVisible = "any right on an object for it to be listed"

// parameter is a query parameter or a header.
type parameter struct {
	name string
	kind string // the JSON Schema type
	doc  string
}

// flagParam describes a parameter that call.flag reads.
func flagParam(name, doc string) parameter { return parameter{name, "boolean", doc} }

// numberParam describes a parameter that call.number reads.
func numberParam(name, doc string) parameter { return parameter{name, "integer", doc} }

// textParam describes a parameter that is any text.
func textParam(name, doc string) parameter { return parameter{name, "string", doc} }
