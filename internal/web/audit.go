package web

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/protocol/listen"
	"github.com/polylog-mq/polylog/internal/security/audit"
)

// audited records requests that change definitions, look inside a node or are refused. Bodies and
// headers, which may hold secrets, are left out.
func audited(log *audit.Log, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e := &audit.Request{Entry: audit.Entry{Protocol: "http", Who: listen.Peer(r.RemoteAddr), Operation: r.Method + " " + r.URL.EscapedPath()}}
		query := r.URL.Query()
		e.Who.Tenant, e.Target = query.Get("tenant"), query.Get("name")
		a := &answered{ResponseWriter: w, status: http.StatusOK}
		h.ServeHTTP(a, r.WithContext(audit.WithRequest(r.Context(), e)))
		if a.status >= http.StatusBadRequest {
			e.Error = fmt.Sprint(a.status, " ", http.StatusText(a.status))
		}
		switch {
		case e.Recorded:
		case a.status == http.StatusUnauthorized || a.status == http.StatusForbidden:
			log.Denied(e.Entry)
		case (changes(r) || examines(r)) && (e.Error == "" || e.Who.Name != "" || e.Who.Loopback): // skip failed anonymous remote requests
			log.Changed(e.Entry)
		}
	})
}

// harmless matches the paths of POST requests that change no definitions: they only publish or
// read messages, compare definitions, check denials, serve a mirror, verify the bucket, lay out a form, or log in or out.
var harmless = regexp.MustCompile(`^/(produce|login|logout|connector-form|(api|v1/management)/(exchanges/.*/publish|compare-definitions(/[^/]*)?)|api/queues/.*/get|v1/queues/.*/peek|v1/queues/[^/]*/messages|v1/topics/[^/]*/records|` +
	`v1/webhooks/[^/]*|v1/rules/(check|warnings)|v1/mirror/(topics|ends|records|state|offsets|items|summary)|v1/(tier|backup)/verify|verify-(tier|backup))$`)

// changes reports whether a request may change definitions.
func changes(r *http.Request) bool {
	switch r.Method {
	case http.MethodPut, http.MethodPatch, http.MethodDelete:
		return true
	}
	return r.Method == http.MethodPost && !harmless.MatchString(r.URL.EscapedPath())
}

// examines reports whether a request asks for a profile or a debug bundle.
func examines(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/v1/debug/") || r.URL.Path == "/debug-bundle"
}

// answered is a ResponseWriter that records the response's status.
type answered struct {
	http.ResponseWriter
	status int
}

// WriteHeader implements http.ResponseWriter.
func (a *answered) WriteHeader(status int) {
	a.status = status
	a.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (a *answered) Unwrap() http.ResponseWriter { return a.ResponseWriter }
