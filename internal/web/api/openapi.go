package api

import (
	"cmp"
	"encoding"
	"encoding/json"
	"net/http"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/web/ksql"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

func openAPIRoutes() []endpoint {
	return []endpoint{{
		pattern: "GET /v1/openapi.yaml", summary: "Get this document", permission: noPermission, responseMedia: "application/yaml",
		unguarded: func(n ops.Node) http.Handler {
			text := sync.OnceValues(func() ([]byte, error) { return yaml.Marshal(openAPI(allRoutes(), n.Version())) })
			return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				document, err := text()
				if err != nil {
					fail(w, err)
					return
				}
				w.Header().Set("Content-Type", "application/yaml")
				_, _ = w.Write(document) // fails only if the client disconnected
			})
		},
	}}
}

// noPermission marks a route that needs no login.
const noPermission = "no login"

// object is a mapping in the OpenAPI document.
type object = map[string]any

// openAPI returns the OpenAPI 3.1 document that describes the routes.
func openAPI(routes []endpoint, version string) object {
	types, paths := &schemaSet{byName: object{}, names: map[reflect.Type]string{}}, map[string]object{}
	for i := range routes {
		method, path, _ := strings.Cut(routes[i].pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = describeOperation(&routes[i], method, path, types)
	}
	for _, r := range rabbitapi.LocalRoutes() {
		method, path, _ := strings.Cut(r.Pattern, " ")
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(method)] = describeManagement(r.Summary, method, path)
	}
	for _, r := range ksql.Routes() {
		paths[ksqltypes.Prefix+r.Path] = object{strings.ToLower(r.Method): describeSQL(&r, types)}
	}
	describeConnect(paths, types)
	return object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Polylog", "version": version,
			"description": "Manages a Polylog node or cluster, and writes messages to it. Clients on the server's own machine need no login.",
		},
		"paths":    paths,
		"security": []object{{"password": []string{}}, {"token": []string{}}},
		"components": object{
			"schemas":         types.byName,
			"securitySchemes": object{"password": object{"type": "http", "scheme": "basic"}, "token": object{"type": "http", "scheme": "bearer"}},
			"responses": object{"Failure": object{
				"description": "400: invalid request. 401: login required. 403: permission denied. 404: no such object. " +
					"409: the object's state does not allow it. 429 and 503: try again later.",
				"content": types.content(reflect.TypeFor[apitypes.Failure]()),
			}},
		},
	}
}

var (
	pathParameter = regexp.MustCompile(`\{(\w+)\}`)
	pathWord      = regexp.MustCompile(`\w+`)
)

func operationID(method, path string) string {
	words := pathWord.FindAllString(pathParameter.ReplaceAllString(path, "by-$1"), -1)[1:]
	for i, word := range words {
		words[i] = capitalized(word)
	}
	return strings.ToLower(method) + strings.Join(words, "")
}

// describeManagement describes a route of package rabbitapi, whose bodies RabbitMQ defines.
func describeManagement(summary, method, path string) object {
	parameters := []object{}
	for _, match := range pathParameter.FindAllStringSubmatch(path, -1) {
		parameters = append(parameters, object{
			"name": match[1], "in": "path", "required": true, "description": `Percent-encoded: "/" is %2F.`, "schema": object{"type": "string"},
		})
	}
	text := object{"type": "string"}
	failure := object{"type": "object", "properties": object{"error": text, "reason": text}}
	operation := object{
		"operationId": operationID(method, path), "summary": summary, "tags": []string{"management"}, "parameters": parameters,
		"description": "Has the permissions and bodies of RabbitMQ's " + strings.Replace(path, rabbitapi.LocalPrefix, "/api/", 1) + ".",
		"responses": object{
			"2XX":     object{"description": "Success.", "content": object{"application/json": object{}}},
			"default": object{"description": "Failure.", "content": object{"application/json": object{"schema": failure}}},
		},
	}
	if method == http.MethodPost || method == http.MethodPut {
		operation["requestBody"] = object{"content": object{"application/json": object{"schema": object{"type": "object"}}}}
	}
	return operation
}

// describeSQL describes a route of package ksql, which has its own errors and rights.
func describeSQL(r *ksql.Route, types *schemaSet) object {
	e := endpoint{
		summary:    r.Summary,
		request:    r.Request,
		response:   r.Response,
		permission: "a login, and rights on the topics that it concerns",
	}
	if r.Open {
		e.permission = noPermission
	}
	if r.Response == nil {
		e.responseMedia = ksqltypes.Delimited
	}
	operation := describeOperation(&e, r.Method, ksqltypes.Prefix+r.Path, types)
	if r.Method == http.MethodPost && r.Request == nil {
		operation["requestBody"] = object{"content": object{ksqltypes.Delimited: object{}}}
	}
	responses, _ := operation["responses"].(object)
	responses["default"] = object{"description": "Failure.", "content": types.content(reflect.TypeFor[ksqltypes.Error]())}
	return operation
}

func describeOperation(r *endpoint, method, path string, types *schemaSet) object {
	responses := object{"default": object{"$ref": "#/components/responses/Failure"}}
	status, success := "200", object{"description": "Success."}
	switch {
	case r.responseMedia != "":
		success["content"] = object{r.responseMedia: object{}}
	case r.response != nil:
		success["content"] = types.content(r.response)
	default:
		status = "204"
	}
	responses[status] = success
	if r.responseHeaders != nil {
		headers := object{}
		for _, h := range r.responseHeaders {
			headers[h.name] = object{"description": h.doc, "schema": object{"type": h.kind}}
		}
		success["headers"] = headers
	}
	operation := object{
		"operationId": operationID(method, path), "summary": r.summary, "tags": []string{strings.Split(path, "/")[2]},
		"description": "Requires " + cmp.Or(r.permission, "an administrator") + ".",
		"parameters":  describeParameters(r, path), "responses": responses,
	}
	if r.permission == noPermission {
		operation["security"] = []object{}
	}
	if r.request != nil || r.requestMedia != nil {
		content := object{}
		if r.request != nil {
			content = types.content(r.request)
		}
		for _, media := range r.requestMedia {
			content[media] = object{}
		}
		operation["requestBody"] = object{"content": content}
	}
	return operation
}

func describeParameters(r *endpoint, path string) []object {
	var list []object
	add := func(in string, parameters ...parameter) {
		for _, p := range parameters {
			list = append(list, object{"name": p.name, "in": in, "required": in == "path", "description": p.doc, "schema": object{"type": p.kind}})
		}
	}
	for _, match := range pathParameter.FindAllStringSubmatch(path, -1) {
		doc := "Percent-encoded."
		if match[1] == "name" {
			doc = `Percent-encoded. For a name that a path cannot hold, such as "/" or "..", send "_" here and ?name=NAME in the query.`
		}
		add("path", textParam(match[1], doc))
	}
	if r.unguarded == nil {
		add("query", textParam("tenant", `The vhost, for objects that belong to one. The default is "/".`))
	}
	add("query", r.query...)
	add("header", r.headers...)
	return list
}

func capitalized(word string) string { return strings.ToUpper(word[:1]) + word[1:] }

// schemaSet derives JSON Schemas from Go types, following the rules of encoding/json. It collects
// the schemas of named structs, to which other schemas refer.
type schemaSet struct {
	byName object
	names  map[reflect.Type]string
}

// content describes a JSON body.
func (s *schemaSet) content(t reflect.Type) object {
	return object{"application/json": object{"schema": s.of(t)}}
}

func (s *schemaSet) of(t reflect.Type) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return s.of(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t.Kind() == reflect.Interface, t.Implements(reflect.TypeFor[json.Marshaler]()):
		return object{} // any value
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return object{"type": "string", "contentEncoding": "base64"}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Struct:
		return s.ofStruct(t)
	default:
		return object{"type": "integer", "format": "int64"}
	}
}

func (s *schemaSet) ofStruct(t reflect.Type) object {
	if t.Name() == "" {
		return object{"type": "object", "properties": s.properties(t)}
	}
	name, known := s.names[t]
	if !known {
		name = capitalized(t.Name())
		for s.byName[name] != nil { // a type of another package has the same name
			name += "_"
		}
		schema := object{"type": "object"}
		s.names[t], s.byName[name] = name, schema // register t before its fields, which may refer to t
		schema["properties"] = s.properties(t)
		if required := requiredFields(t); len(required) > 0 {
			schema["required"] = required
		}
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func (s *schemaSet) properties(t reflect.Type) object {
	all := object{}
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if !f.IsExported() || name == "-" || f.Anonymous && name == "" {
			continue
		}
		schema, kind := s.of(f.Type), f.Type.Kind()
		if (kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map) && !strings.Contains(options, "omit") && len(schema) > 0 {
			schema = object{"anyOf": []object{schema, {"type": "null"}}}
		}
		if doc := f.Tag.Get("doc"); doc != "" {
			schema["description"] = doc
		}
		all[cmp.Or(name, f.Name)] = schema
	}
	return all
}

// requiredFields returns the JSON names of the fields of t that have the tag required:"true".
func requiredFields(t reflect.Type) (names []string) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.Tag.Get("required") == "true" {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return names
}
