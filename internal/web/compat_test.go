package web

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

// TestNoRouteIsRemoved covers all routes except RabbitMQ's API and the console's pages.
func TestNoRouteIsRemoved(t *testing.T) {
	has := slices.Collect(maps.Keys(routes(nil, nil, nil)))
	for _, r := range rabbitapi.LocalRoutes() {
		has = append(has, r.Pattern)
	}
	compat.Keep(t, "../testkit/compat/http.txt", has, flag.Lookup("rewrite").Value.String() == "true")
}
