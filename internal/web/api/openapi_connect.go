package api

import (
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/web/connect"
)

// describeConnect adds the routes of package connect, which has its own errors and statuses.
func describeConnect(paths map[string]object, types *schemaSet) {
	for _, r := range connect.Routes() {
		e, path := endpoint{summary: r.Summary, request: r.Request}, rest.Prefix+r.Path
		if r.Open {
			e.permission = noPermission
		} else if r.Method == http.MethodGet {
			e.permission = monitorPermission
		}
		success := object{"description": "Success."}
		if r.Response != nil {
			success["content"] = types.content(r.Response)
		}
		operation := describeOperation(&e, r.Method, path, types)
		operation["responses"] = object{
			strconv.Itoa(r.Status): success, "2XX": success,
			"default": object{"description": "Failure.", "content": types.content(reflect.TypeFor[rest.Error]())},
		}
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path][strings.ToLower(r.Method)] = operation
	}
}
