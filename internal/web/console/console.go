package console

import (
	"context"
	"embed"
	"io/fs"
	"net/http"

	"github.com/polylog-mq/polylog/internal/ops"
)

// console is the handler of all pages.
type console struct {
	node     ops.Node
	mux      *http.ServeMux
	sessions sessions
	notes    notes
	history  *history
	scans    scans
}

//go:embed assets pages
var files embed.FS

// Files returns the files whose folder "assets" the manual shares with the console.
func Files() fs.FS { return files }

// New returns the console's handler. It samples statistics for its graphs until the node stops.
func New(n ops.Node) http.Handler {
	c := newConsole(n)
	n.Sampler().Subscribe(c.history.look)
	return c.handler()
}

func newConsole(n ops.Node) *console {
	c := &console{node: n, mux: http.NewServeMux(), history: newHistory(n)}
	c.sessions.open, c.notes.waiting = map[string]*session{}, map[string]note{}
	for i := range routes {
		r := &routes[i]
		c.mux.HandleFunc(r.pattern, func(w http.ResponseWriter, req *http.Request) { c.serve(r, w, req) })
	}
	c.mux.Handle("GET /assets/", http.HandlerFunc(asset))
	c.mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		(&request{Request: req, c: c, w: w}).fail(ops.Errorf(ops.NotFound, "there is no such page"))
	})
	return c
}

func (c *console) handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", policy)
		w.Header().Set("Referrer-Policy", "same-origin")
		c.mux.ServeHTTP(w, r)
	})
}

// policy is the Content Security Policy: browsers may load and run only the server's own
// resources.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// asset serves an embedded file, which browsers cache and revalidate by ETag.
func asset(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", assetTag())
	http.ServeFileFS(w, r, files, r.URL.Path) //nolint:gosec // of the embedded files
}

// serve authenticates and authorizes a request, and handles it.
func (c *console) serve(pageRoute *pageRoute, w http.ResponseWriter, r *http.Request) {
	q := &request{Request: r, c: c, w: w, route: pageRoute}
	if err := c.node.Await(r.Context()); err != nil {
		q.fail(ops.Errorf(ops.Unavailable, "%w", err))
		return
	}
	q.users = ops.DirectoryOf(c.node)
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		q.fail(wrong("%w", err))
		return
	}
	if pageRoute.need != nobody && !q.identify() {
		q.toLogin()
		return
	}
	q.audit()
	if err := q.enter(); err != nil {
		q.fail(err)
		return
	}
	if wantsStream(r) {
		c.stream(q)
		return
	}
	if r.Method == http.MethodPost {
		ctx, cancel := context.WithTimeout(r.Context(), actionTime)
		defer cancel()
		q.Request = r.WithContext(ctx)
	}
	v, err := pageRoute.handle(q)
	switch {
	case err != nil:
		q.fail(err)
	case v != nil:
		q.show(http.StatusOK, v)
	}
}
