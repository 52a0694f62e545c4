package registry

import (
	"encoding/base64"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/registry"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// route is one operation of the API.
type route struct {
	method string
	// route.path holds the path's segments. "{name}" matches any single segment.
	path []string
	// route.right is checked before route.handle is called. It is checked on the subject in the
	// path, or on the context if the path has no subject.
	right registry.Right
	// ignoresAlias is set on the routes for settings. A setting belongs to the subject name in
	// the path, even if that name is an alias of another subject.
	ignoresAlias bool
	// onResource is set on the routes that change associations. Their paths name neither topic nor
	// subject, so the registry checks route.right once it knows them.
	onResource bool
	handle     func(*call) (any, error)
}

func allRoutes() []route {
	const read, write, alter = registry.RightRead, registry.RightWrite, registry.RightAlter
	return []route{
		on("GET /", read, func(*call) (any, error) { return struct{}{}, nil }),
		on("GET /contexts", read, listContexts),
		on("GET /v1/metadata/id", read, clusterID),
		on("GET /v1/metadata/version", read, serverVersion),

		on("GET /associations/subjects/{subject}", read, associationsOfSubject),
		on("GET /associations/resources/{id}", read, associationsByID),
		on("GET /associations/resources/{namespace}/{name}", read, associationsByName),
		onResource("POST /associations", associate),
		onResource("PUT /associations/resources/{id}", associate),
		onResource("DELETE /associations/resources/{id}", dissociate),

		on("GET /subjects", read, listSubjects),
		on("POST /subjects/{subject}", read, lookUp),
		on("DELETE /subjects/{subject}", alter, deleteSubject),
		on("GET /subjects/{subject}/metadata", read, latestWithMetadata),
		on("GET /subjects/{subject}/versions", read, listVersions),
		on("POST /subjects/{subject}/versions", write, register),
		on("GET /subjects/{subject}/versions/{version}", read, getVersion),
		on("DELETE /subjects/{subject}/versions/{version}", alter, deleteVersion),
		on("GET /subjects/{subject}/versions/{version}/schema", read, textOnly(getVersion)),
		on("GET /subjects/{subject}/versions/{version}/referencedby", read, referencedBy),
		on("POST /compatibility/subjects/{subject}/versions", read, checkCompatibility),
		on("POST /compatibility/subjects/{subject}/versions/{version}", read, checkCompatibility),

		on("GET /schemas", read, listSchemas),
		on("GET /schemas/types", read, func(*call) (any, error) { return []schema.Format{schema.JSON, schema.Protobuf, schema.Avro}, nil }),
		on("GET /schemas/ids/{id}", read, getSchema),
		on("GET /schemas/ids/{id}/schema", read, textOnly(getSchema)),
		on("GET /schemas/ids/{id}/subjects", read, subjectsOfSchema),
		on("GET /schemas/ids/{id}/versions", read, versionsOfSchema),
		on("GET /schemas/guids/{guid}", read, getSchemaByGUID),
		on("GET /schemas/guids/{guid}/ids", read, idsOfGUID),

		onSetting("GET /config", read, getConfig),
		onSetting("PUT /config", alter, putConfig),
		onSetting("DELETE /config", alter, deleteConfig),
		onSetting("GET /config/{subject}", read, getConfig),
		onSetting("PUT /config/{subject}", alter, putConfig),
		onSetting("DELETE /config/{subject}", alter, deleteConfig),
		onSetting("GET /mode", read, getMode),
		onSetting("PUT /mode", alter, putMode),
		onSetting("DELETE /mode", alter, deleteMode),
		onSetting("GET /mode/{subject}", read, getMode),
		onSetting("PUT /mode/{subject}", alter, putMode),
		onSetting("DELETE /mode/{subject}", alter, deleteMode),
	}
}

// on returns the route for a pattern of the form "METHOD /path".
func on[R any](pattern string, right registry.Right, handle func(*call) (R, error)) route {
	parts := strings.FieldsFunc(pattern, func(r rune) bool { return r == ' ' || r == '/' })
	return route{method: parts[0], path: parts[1:], right: right, handle: func(c *call) (any, error) { return handle(c) }}
}

// onSetting is like on, for a route that does not follow aliases.
func onSetting[R any](pattern string, right registry.Right, handle func(*call) (R, error)) route {
	r := on(pattern, right, handle)
	r.ignoresAlias = true
	return r
}

// onResource is like on, for a route that changes associations.
func onResource[R any](pattern string, handle func(*call) (R, error)) route {
	r := on(pattern, registry.RightAlter, handle)
	r.onResource = true
	return r
}

// match returns the path's parameters, or nil if the route has another path.
func (r *route) match(segments []string) map[string]string {
	if len(segments) != len(r.path) {
		return nil
	}
	for i, want := range r.path {
		if want[0] != '{' && want != segments[i] {
			return nil
		}
	}
	params := map[string]string{}
	for i, want := range r.path {
		if want[0] == '{' {
			params[strings.Trim(want, "{}")] = segments[i]
		}
	}
	return params
}

func listContexts(c *call) ([]string, error) {
	var names []string
	for _, context := range c.tenant.Local().Contexts() {
		names = append(names, "."+context)
	}
	return paged(c, names), nil
}

func clusterID(c *call) (any, error) {
	id := c.node.Broker().ClusterID()
	clusters := map[string]string{"kafka-cluster": base64.RawURLEncoding.EncodeToString(id[:]), "schema-registry-cluster": "polylog"}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}

// apiVersion is the release of Confluent's registry whose API is served. Tools choose their
// requests by it.
const apiVersion = "8.0.0"

func serverVersion(c *call) (any, error) {
	return map[string]string{"version": apiVersion, "commitId": "Polylog " + c.node.Version()}, nil
}
