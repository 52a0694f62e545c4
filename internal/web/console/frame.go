package console

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/sql/syntax"
)

// view is a page's template and data.
type view struct {
	page  string
	Title string
	// Scripts names the page-specific JavaScript modules.
	Scripts []string
	Data    any
}

// frame is the common layout around a view.
type frame struct {
	*view
	Theme  string
	Nav    []link
	Alarms []string
	Note   *note
	Clock  string
	User   string
	// Out is set if the user is logged in and can log out.
	Out    bool
	Vhost  string
	Vhosts []string
	// Bare is set if no user is logged in. The page then has no navigation menu.
	Bare bool
	// Still is set if the page has no live updates, so that the browser does not request them.
	Still bool
	q     *request
}

// Link returns the URL of a page, for templates.
func (f *frame) Link(page string, pairs ...string) string { return f.q.link(page, pairs...) }

// With returns this page's URL with the given query parameters (name, value, ...) replaced.
func (f *frame) With(pairs ...string) string { return f.q.with(pairs...) }

// Value returns a parameter of the request.
func (f *frame) Value(name string) string { return f.q.FormValue(name) }

// All reports whether the user is an administrator.
func (f *frame) All() bool { return f.q.all }

// MayCreate reports whether the user may be able to create objects in the vhost, under some name.
func (f *frame) MayCreate() bool { return f.q.all || f.q.users.MayCreate(f.q.who.Name, f.q.vhost) }

// titled is the argument of a nested template: the frame, a title and the data.
type titled struct {
	*frame
	Title string
	X     any
}

// heading is a column header that sorts the list.
type heading struct{ Href, Words, Class, Way string }

// newHeading returns a column header. Numeric columns sort descending first.
func newHeading(f *frame, sort, column, words, class string, numeric bool) heading {
	h := heading{Words: words, Class: class}
	next := column
	if numeric {
		next = "-" + column
	}
	switch sort {
	case column:
		h.Way, next = "ascending", "-"+column
	case "-" + column:
		h.Way, next = "descending", column
	}
	h.Href = f.With("sort", next)
	return h
}

var functions = template.FuncMap{
	"count":   func(n any, word ...string) string { return countAny(n, word...) },
	"size":    func(n any) string { return display.Size(whole(n)) },
	"span":    span,
	"millis":  millis,
	"rate":    rate,
	"when":    when,
	"moment":  moment,
	"json":    toJSON,
	"join":    strings.Join,
	"list":    list,
	"capital": capital,
	"split":   strings.Split,
	"odd":     func(n int) bool { return n%2 == 1 },
	"column":  newHeading,
	"flow":    drawFlow,
	"blank": func() map[string]string {
		return map[string]string{"key": "", "value": "", "headers": "", "as": "", "schema": ""}
	},
	"again":      (*message).again,
	"permission": permissionFields,
	"person":     personFields,
	"selectAll":  selectAll,
	"sqlName":    syntax.FormatName,
	"partOf":     partOf,
	"escape":     display.Escape,
	"middle":     middle,
	"shownName":  shownName,
	"plus":       func(a, b int) int { return a + b },
	"minus":      func(a, b int64) int64 { return a - b },
	"closing":    (*connectionRow).closing,
	"selected": func(m *message) string {
		if m == nil {
			return ""
		}
		return m.ID()
	},
	"titled": func(f *frame, title string, x any) titled { return titled{f, title, x} },
}

// whole converts a template's number, which may have a named type such as record.Offset. Anything
// else makes the template fail, and is not shown as 0.
func whole(n any) int64 {
	switch v := reflect.Indirect(reflect.ValueOf(n)); {
	case !v.IsValid():
		return 0
	case v.CanUint():
		return int64(v.Uint())
	case v.CanFloat():
		return int64(v.Float())
	default:
		return v.Int()
	}
}

func countAny(n any, word ...string) string { return count(whole(n), word...) }

// templates holds each page's template with the frame. Parsing is lazy, because the same binary
// is also the CLI.
var templates = sync.OnceValue(parse)

func parse() map[string]*template.Template {
	base := template.Must(template.New("").Funcs(functions).ParseFS(files, "pages/frame.html", "pages/parts.html", "pages/finding-parts.html"))
	all := map[string]*template.Template{}
	names, _ := fs.Glob(files, "pages/*.html") // the pattern is well formed
	for _, name := range names {
		page := strings.TrimSuffix(strings.TrimPrefix(name, "pages/"), ".html")
		if page != "frame" && !strings.HasSuffix(page, "parts") {
			all[page] = template.Must(template.Must(base.Clone()).ParseFS(files, name))
		}
	}
	return all
}

// assetTag is the ETag shared by all assets.
var assetTag = sync.OnceValue(func() string { return tagOf(files) })

func tagOf(from fs.FS) string {
	sum := sha256.New()
	_ = fs.WalkDir(from, "assets", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		b, err := fs.ReadFile(from, path)
		sum.Write(b)
		return err
	}) // reading embedded files cannot fail
	return `"` + hex.EncodeToString(sum.Sum(nil)[:12]) + `"`
}

// render renders a view inside the common layout.
func (q *request) render(v *view) ([]byte, error) {
	f := &frame{view: v, Clock: time.Now().UTC().Format("15:04"), q: q, Bare: q.users == nil || !q.sees && q.who.Name == ""}
	f.Still = v.page == "problem" || q.route == nil || !q.route.live
	if c, err := q.Cookie("theme"); err == nil && (c.Value == "dark" || c.Value == "light") {
		f.Theme = c.Value
	}
	if !f.Bare {
		f.User, f.Out, f.Vhost = q.who.Name, q.who.Name != "", q.vhost
		if f.User == "" {
			f.User = "local user"
		}
		f.Vhosts = q.users.VhostsOf(q.who)
		f.Nav, f.Alarms = q.navigation(v.page), q.alarms()
		f.Note = q.c.notes.get(q.URL.Query().Get("note"))
	}
	t := templates()[v.page]
	if t == nil {
		return nil, fmt.Errorf("there is no template %q", v.page)
	}
	var b bytes.Buffer
	if err := t.ExecuteTemplate(&b, "frame", f); err != nil {
		return nil, fmt.Errorf("rendering %s: %w", v.page, err)
	}
	return b.Bytes(), nil
}

// show answers with a page.
func (q *request) show(status int, v *view) {
	page, err := q.render(v)
	if err != nil {
		q.c.node.Logger().Error("the console cannot render a page", "error", err)
		http.Error(q.w, "this page cannot be rendered; see the server's log", http.StatusInternalServerError)
		return
	}
	q.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	q.w.Header().Set("Cache-Control", "no-store")
	q.w.WriteHeader(status)
	_, _ = q.w.Write(page) // fails only if the browser disconnected
}

// problem is a page that says what went wrong.
type problem struct{ What, Back string }

// fail answers with an error: as a page, or as text to scripts.
func (q *request) fail(err error) {
	status := ops.KindOf(err).HTTPStatus()
	if q.Header.Get("Accept") == "application/json" || wantsStream(q.Request) {
		http.Error(q.w, err.Error(), status)
		return
	}
	back := "./"
	if q.Method == http.MethodPost && q.Referer() != "" {
		if _, page, ok := strings.Cut(q.Referer(), q.Host+"/"); ok {
			back = local(page)
		}
	}
	q.show(status, &view{page: "problem", Title: "Request failed", Data: problem{capital(err.Error()) + ".", back}})
}

// wantsStream reports whether the request asks for live updates as server-sent events.
func wantsStream(r *http.Request) bool { return r.Header.Get("Accept") == "text/event-stream" }

// stream sends a page's updates as server-sent events until the browser disconnects.
func (c *console) stream(q *request) {
	switch {
	case q.route.stream != nil:
		q.route.stream(q)
	case q.route.live:
		c.repeat(q)
	default:
		q.fail(wrong("this page has no live updates"))
	}
}

// repeat sends the page again whenever it has changed.
func (c *console) repeat(q *request) {
	q.live = true
	e := newEvents(q)
	var last [sha256.Size]byte
	for {
		q.judged = nil
		v, err := q.route.handle(q)
		if err != nil {
			e.send("gone", []byte(err.Error()))
			return
		}
		page, err := q.render(v)
		if err != nil {
			return
		}
		if sum := sha256.Sum256(page); sum != last {
			last = sum
			if !e.send("page", page) {
				return
			}
		}
		if !q.pause(tick) || !q.stillLoggedIn() {
			return
		}
	}
}

// pause waits for d, and reports whether the browser is still connected and the server still
// serving. Streams must not delay shutdown.
func (q *request) pause(d time.Duration) bool {
	often := time.NewTicker(tailPause)
	defer often.Stop()
	for end := time.Now().Add(d); q.c.node.State() == ops.Serving; {
		select {
		case <-q.Context().Done():
			return false
		case now := <-often.C:
			if !now.Before(end) {
				return true
			}
		}
	}
	return false
}

// events writes server-sent events.
type events struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func newEvents(q *request) events {
	q.w.Header().Set("Content-Type", "text/event-stream")
	q.w.Header().Set("Cache-Control", "no-store")
	q.w.Header().Set("X-Accel-Buffering", "no") // disables buffering in proxies
	return events{q.w, http.NewResponseController(q.w)}
}

// send sends an event and reports whether the browser is still connected.
func (e events) send(name string, data []byte) bool {
	var b bytes.Buffer
	fmt.Fprintf(&b, "event: %s\n", name)
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("&#13;")) // a raw CR would end a line of the event stream
	for line := range bytes.Lines(data) {
		b.WriteString("data: ")
		b.Write(bytes.TrimSuffix(line, []byte("\n")))
		b.WriteByte('\n')
	}
	b.WriteByte('\n')
	if _, err := e.w.Write(b.Bytes()); err != nil {
		return false
	}
	return e.control.Flush() == nil
}
