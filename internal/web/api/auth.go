package api

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// authorize checks that a request comes from an administrator or, if anyUser is set, from any
// user who is logged in. Clients on this machine may be administrators without credentials.
func authorize(n ops.Node, r *http.Request, anyUser bool) (access.Principal, error) {
	who, err := n.Identify(r)
	if err != nil {
		return who, ops.Errorf(ops.Unauthenticated, "%w", err)
	}
	err = n.Broker().Authorize(who, access.Admin, access.Resource{Type: access.Cluster})
	switch {
	case err == nil, anyUser && who.Name != "":
		return who, nil
	case who.Name == "":
		return who, ops.Errorf(ops.Unauthenticated, "the request needs a name and password, or a token: %s",
			cmp.Or(who.NotLocal, "it comes from another machine"))
	}
	return who, ops.Errorf(ops.Denied, "the request is refused: it needs the tag administrator, which user '%s' does not have", who.Name)
}

// monitorPermission describes what RequireMonitor requires.
const monitorPermission = "the tag monitoring or administrator"

// monitorTags are the tags of users who may read a node's health and metrics.
var monitorTags = []string{"monitoring", access.AdministratorTag}

// RequireMonitor guards h. It admits clients on this machine, clients with a verified
// certificate, and users with the tag monitoring or administrator.
func RequireMonitor(n ops.Node, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		certified := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
		if !certified && !n.Trusts(listen.Peer(r.RemoteAddr)) {
			if err := authorizeMonitor(n, r); err != nil {
				w.Header().Set("WWW-Authenticate", `Basic realm="Polylog"`)
				fail(w, err)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// authorizeMonitor checks that a request comes from a user with one of monitorTags.
func authorizeMonitor(n ops.Node, r *http.Request) error {
	if err := n.Await(r.Context()); err != nil {
		return ops.Errorf(ops.Unavailable, "%w", err)
	}
	who, err := n.Identify(r)
	if err != nil || who.Name == "" {
		return ops.Errorf(ops.Unauthenticated, "%w", cmp.Or(err, errors.New("clients on other machines need a name and password, or a token")))
	}
	if u := n.Broker().Metadata.User(who.Name); u == nil || !slices.ContainsFunc(monitorTags, u.HasTag) {
		return ops.Errorf(ops.Denied, "user '%s' has neither the tag monitoring nor administrator", who.Name)
	}
	return nil
}

// Forbidden answers with status 403 and the reason.
func Forbidden(w http.ResponseWriter, why string) {
	fail(w, ops.Errorf(ops.Denied, "%s", why))
}
