// Package web is the handler of the HTTP port. It answers the probes, audits requests, and
// passes the rest to its sub-packages:
//
//	/livez, /readyz   probes.go
//	/v1/, /healthz    api
//	/v1/registry/     registry
//	/v1/sql/          ksql
//	/v1/connect/      connect
//	/v1/management/   rabbitapi
//	/api/             rabbitapi
//	/metrics          metrics
//	/manual/          manual
//	all other paths   console
package web

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/web/api"
	"github.com/polylog-mq/polylog/internal/web/console"
	"github.com/polylog-mq/polylog/internal/web/metrics"
	"github.com/polylog-mq/polylog/internal/web/rabbitapi"
)

// New returns the handler for http.listen. It also answers while the node starts. It refuses
// cross-origin requests that would change anything, even if the browser knows a password.
func New(n ops.Node) http.Handler {
	mux, rabbit, pages := http.NewServeMux(), rabbitapi.New(n), console.New(n)
	for pattern, h := range routes(n, n.Meter(), pages) {
		mux.Handle(pattern, h)
	}
	mux.HandleFunc("/v1/", api.NotFound)
	mux.Handle("/", pages)
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Bypass mux, which would redirect a path that contains "//". In RabbitMQ's API, the
		// empty segment names the default exchange.
		if strings.HasPrefix(r.URL.Path, "/api/") || strings.HasPrefix(r.URL.Path, rabbitapi.LocalPrefix) {
			rabbit.ServeHTTP(w, r)
			return
		}
		mux.ServeHTTP(w, r)
	})
	h = withSecurityHeaders(withBarrier(n, h))
	sameOrigin := http.NewCrossOriginProtection()
	sameOrigin.SetDenyHandler(http.HandlerFunc(refuseCrossOrigin))
	return withOwnPortAPIs(n, audited(n.Audit(), sameOrigin.Handler(h)))
}

const crossOriginRefusal = "the request is refused: it comes from a page of another origin"

// refuseCrossOrigin answers 403, under /v1/ with the API's JSON error.
func refuseCrossOrigin(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/v1/") {
		api.Forbidden(w, crossOriginRefusal)
		return
	}
	http.Error(w, crossOriginRefusal, http.StatusForbidden)
}

// routes returns the handlers by pattern, except RabbitMQ's API and the console's pages. The
// parameter home is the handler for browsers that request /.
func routes(n ops.Node, meter *ops.Meter, home http.Handler) map[string]http.Handler {
	all := api.Routes(n)
	all["GET /{$}"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.Header.Get("Accept"), "text/") {
			home.ServeHTTP(w, r)
			return
		}
		index(w, r)
	})
	all["GET /livez"] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { answerProbe(w, alive(n)) })
	all["GET /readyz"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { answerReadiness(w, r, n) })
	all["GET /healthz"] = api.Health(n, http.StatusServiceUnavailable)
	for pattern, h := range metrics.Pages(n, meter) {
		all[pattern] = api.RequireMonitor(n, h)
	}
	return all
}

// withSecurityHeaders tells browsers not to run a response or show it in a frame. The console
// sets a policy of its own.
func withSecurityHeaders(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.ServeHTTP(w, r)
	})
}

// index lists the main paths, for clients that are not browsers.
func index(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, "Polylog\n\n/livez    is the process alive\n/readyz   may clients be sent here\n/healthz  disk, memory, cluster, backup, certificates, lag, dead letters\n/metrics  for Prometheus; /metrics/per-object has each queue, partition and group\n/v1/node  what this node is\n/v1/...   the HTTP API, described by /v1/openapi.yaml\n/api/     RabbitMQ's management API\n/manual/  the manual\n")
}
