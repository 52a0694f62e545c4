package api

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
)

// enter identifies a request's sender, and returns its Operator if the route admits it. Clients on
// this machine may be administrators without credentials.
func enter(n ops.Node, r *http.Request, rt *endpoint) (*ops.Operator, error) {
	who, err := n.Identify(r)
	if err != nil {
		return nil, ops.Errorf(ops.Unauthenticated, "%w", err)
	}
	switch tenant := r.URL.Query().Get("tenant"); {
	case ops.RoleOf(n.Broker(), who) == ops.Administrator, rt.anyUser && who.Name != "":
		return ops.NewOperator(n, who, tenant)
	case who.Name == "":
		return nil, ops.Errorf(ops.Unauthenticated, "the request needs a name and password, or a token: %s",
			cmp.Or(who.NotLocal, "it comes from another machine"))
	case rt.permission != "":
		return ops.Enter(n, who, tenant)
	}
	return nil, ops.Errorf(ops.Denied, "the request is refused: it needs the tag administrator, which user '%s' does not have", who.Name)
}

// monitorPermission describes what RequireMonitor requires.
const monitorPermission = "the tag monitoring or administrator"

// RequireMonitor guards h. It admits clients on this machine, clients with a verified
// certificate, and users with the tag monitoring or administrator.
func RequireMonitor(n ops.Node, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !certified(r) && !n.Trusts(listen.Peer(r.RemoteAddr)) {
			if err := authorizeMonitor(n, r); err != nil {
				w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
				fail(w, err)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// certified reports whether a request's client has a verified certificate.
func certified(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

// authorizeMonitor checks that a request comes from a user with at least the role ops.Monitoring.
func authorizeMonitor(n ops.Node, r *http.Request) error {
	if err := n.Await(r.Context()); err != nil {
		return ops.Errorf(ops.Unavailable, "%w", err)
	}
	who, err := n.Identify(r)
	if err != nil || who.Name == "" {
		return ops.Errorf(ops.Unauthenticated, "%w", cmp.Or(err, errors.New("clients on other machines need a name and password, or a token")))
	}
	op, err := ops.NewOperator(n, who, "")
	if err != nil {
		return err
	}
	return op.RequireMonitoring()
}

// Forbidden answers with status 403 and the reason.
func Forbidden(w http.ResponseWriter, why string) {
	fail(w, ops.Errorf(ops.Denied, "%s", why))
}
