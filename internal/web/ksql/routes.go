package ksql

import (
	"reflect"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
)

// Route is one endpoint of the API.
type Route struct {
	// Path may end in a parameter, which takes the rest of a request's path.
	Method, Path string
	// Summary is one imperative phrase, without a full stop.
	Summary string
	// Request and Response are the types of the JSON bodies. Either is nil if there is no body, or
	// if the body is a stream of lines.
	Request, Response reflect.Type
	// Open is set if the endpoint needs no login.
	Open bool

	// handle returns an error only if it has written nothing.
	handle func(*call) error
}

// Routes returns all endpoints.
func Routes() []Route {
	request := reflect.TypeFor[ksqltypes.Request]()
	return []Route{
		{
			Method: "POST", Path: "/ksql", Summary: "Execute statements other than SELECT and PRINT",
			Request: request, Response: reflect.TypeFor[[]ksqltypes.Entity](), handle: executeScript,
		},
		{
			Method: "POST", Path: "/query", Summary: "Run a SELECT or a PRINT, and stream the rows as one array",
			Request: request, Response: reflect.TypeFor[[]ksqltypes.Element](), handle: query,
		},
		{
			Method: "POST", Path: "/query-stream", Summary: "Run a SELECT or a PRINT, and stream the rows as lines",
			Request: reflect.TypeFor[ksqltypes.StreamRequest](), handle: queryStream,
		},
		{Method: "POST", Path: "/inserts-stream", Summary: "Write a stream of rows", handle: insertRows},
		{
			Method: "POST", Path: "/close-query", Summary: "End a query that a client of this node waits for",
			Request: reflect.TypeFor[ksqltypes.CloseQuery](), handle: closeQuery,
		},
		get("/info", "Get the API's version and the cluster's id", serverInfo),
		{Method: "GET", Path: "/healthcheck", Summary: "Check that the node can run statements", Response: reflect.TypeFor[health](), Open: true, handle: healthCheck},
		get("/names", "List the names that statements can use", names),
		get("/status", "List the commands that created the streams, tables and types", commandStatuses),
		get("/status/{command}", "Check that a CREATE or a DROP is in effect", commandStatus),
		get("/clusterStatus", "List the nodes", clusterStatus),
		get("/is_valid_property/{property}", "Check the name of a property", validProperty),
		get("/v1/metadata", "Get the API's version and the cluster's scope", serverMetadata),
		get("/v1/metadata/id", "Get the cluster's scope", clusterScope),
	}
}

// get returns the route of a GET that answers with an R.
func get[R any](path, summary string, handle func(*call) (R, error)) Route {
	return Route{Method: "GET", Path: path, Summary: summary, Response: reflect.TypeFor[R](), handle: func(c *call) error {
		body, err := handle(c)
		if err == nil {
			c.answer(body)
		}
		return err
	}}
}

// match reports whether a path is the route's, and returns the path's parameter.
func (r *Route) match(path string) (parameter string, ok bool) {
	if fixed, _, hasParameter := strings.Cut(r.Path, "{"); hasParameter {
		return strings.CutPrefix(path, fixed)
	}
	return "", path == r.Path
}
