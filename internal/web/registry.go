package web

import (
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/web/registry"
)

// NewRegistry returns the handler for registry.listen.
func NewRegistry(n ops.Node) http.Handler { return guardRegistry(n, registry.New(n, "")) }

// withRegistry serves the schema registry under /v1/registry, and passes other requests to h.
func withRegistry(n ops.Node, h http.Handler) http.Handler {
	schemas := registry.New(n, "/v1/registry")
	guarded := guardRegistry(n, schemas)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if schemas.Serves(r) {
			guarded.ServeHTTP(w, r)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// guardRegistry gives the registry the protections of the other APIs. It leaves out withBarrier,
// because the registry answers for known schemas without asking the cluster.
func guardRegistry(n ops.Node, h *registry.Handler) http.Handler {
	sameOrigin := http.NewCrossOriginProtection()
	sameOrigin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { registry.Forbidden(w, crossOriginRefusal) }))
	return audited(n.Audit(), withSecurityHeaders(sameOrigin.Handler(h)))
}
