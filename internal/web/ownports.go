package web

import (
	"net/http"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/web/connect"
	"github.com/polylog-mq/polylog/internal/web/ksql"
	"github.com/polylog-mq/polylog/internal/web/registry"
)

// NewRegistry returns the handler for registry.listen.
func NewRegistry(n ops.Node) http.Handler {
	return guard(n, registry.New(n, ""), registry.Forbidden, registry.Unavailable)
}

// NewSQL returns the handler for sql.listen.
func NewSQL(n ops.Node) http.Handler {
	return guard(n, ksql.New(n, ""), ksql.Forbidden, ksql.Unavailable)
}

// NewConnect returns the handler for connect.listen.
func NewConnect(n ops.Node) http.Handler {
	return guard(n, connect.New(n, ""), connect.Forbidden, connect.Unavailable)
}

const registryPrefix = "/v1/registry"

// withOwnPortAPIs serves the APIs that also have their own ports, and passes other requests to h.
func withOwnPortAPIs(n ops.Node, h http.Handler) http.Handler {
	schemas := shedUnlessRead(n, guard(n, registry.New(n, registryPrefix), registry.Forbidden, registry.Unavailable))
	statements := shedUnlessRead(n, guard(n, ksql.New(n, ksqltypes.Prefix), ksql.Forbidden, ksql.Unavailable))
	connectors := shedUnlessRead(n, guard(n, connect.New(n, rest.Prefix), connect.Forbidden, connect.Unavailable))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case isBelow(r, registryPrefix):
			schemas.ServeHTTP(w, r)
		case isBelow(r, ksqltypes.Prefix):
			statements.ServeHTTP(w, r)
		case isBelow(r, rest.Prefix):
			connectors.ServeHTTP(w, r)
		default:
			h.ServeHTTP(w, r)
		}
	})
}

// shedUnlessRead sheds and refuses an API's requests on the HTTP port as its own port does, except for
// GET and HEAD: operators need those in an outage, and none of them is a stream.
func shedUnlessRead(n ops.Node, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead {
			h.ServeHTTP(w, r)
			return
		}
		n.Shedder().Port("http").ShedRequests(h).ServeHTTP(w, r)
	})
}

func isBelow(r *http.Request, prefix string) bool {
	rest, ok := strings.CutPrefix(r.URL.EscapedPath(), prefix)
	return ok && (rest == "" || rest[0] == '/')
}

// guard gives an API the protections of the others. It leaves out withBarrier, because the registry
// and the SQL engine decide for themselves when to ask the cluster.
func guard(n ops.Node, h http.Handler, forbidden, unavailable func(w http.ResponseWriter, why string)) http.Handler {
	sameOrigin := http.NewCrossOriginProtection()
	sameOrigin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { forbidden(w, crossOriginRefusal) }))
	admitted := sameOrigin.Handler(h)
	return audited(n.Audit(), withSecurityHeaders(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if why := listen.ShedCause(r.Context()); why != nil {
			unavailable(w, why.Error())
			return
		}
		admitted.ServeHTTP(w, r)
	})))
}
