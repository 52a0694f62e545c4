package web

import (
	"io/fs"
	"net/http"

	"github.com/polylog-mq/polylog/internal/web/console"
	"github.com/polylog-mq/polylog/internal/web/manual"
)

const manualPrefix = "/manual"

// WithManual serves the given pages under /manual/, and passes other requests to h. The manual needs no
// login and no broker, so it can be read while the node starts or has no majority. If pages is nil,
// the console does not link to the manual.
func WithManual(pages fs.FS, version string, h http.Handler) http.Handler {
	var site http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "this server runs inside another program, without its manual: run 'polylog manual'", http.StatusNotFound)
	})
	if pages != nil {
		site = manual.Handler(pages, manual.SiteOptions{Version: version, Design: console.Files(), InConsole: true})
	} else {
		h = console.WithoutManual(h)
	}
	site = withSecurityHeaders(http.StripPrefix(manualPrefix, site))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == manualPrefix:
			// http.Redirect would make the address absolute, and so drop a proxy's prefix.
			w.Header().Set("Location", "manual/")
			w.WriteHeader(http.StatusFound)
		case isBelow(r, manualPrefix):
			site.ServeHTTP(w, r)
		default:
			h.ServeHTTP(w, r)
		}
	})
}
