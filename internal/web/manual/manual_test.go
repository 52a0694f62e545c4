package manual

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	pages = fstest.MapFS{
		"README.md": {Data: []byte("# Manual\n\n## Build\n\n- [Retry](guide/retries.md), [again](guide/retries.md#backoff)\n")},
		"guide/retries.md": {Data: []byte("# Retry failures\r\n\r\nSee [the *reasons*](../../bench/1.md#why), [settings](../reference/settings.md#tls) " +
			"and [kcat](https://kcat.example).\n\n![A queue](../images/queue.svg)\n\n" +
			"## Backoff\n\n<!-- generated -->\nWait `[a](b)`.\n\n```sh\n# no heading\necho '<b>[a](b)'\n```\n\n" +
			"### Jitter\n\nDeleting helps.\n\n## Backoff\n\nOnce more.\n")},
		"reference/settings.md": {Data: []byte("# Settings\n\n| setting | meaning |\n|---|---|\n| `tls` | On \\| off. |\n" +
			"| `kafka.tls-cert`, `amqp.tls-cert` | A file. |\n\n## TLS\n\nSet `kafka.tls-cert`, and `kafka.tls-cert` again.\n\n## Long\n\n" +
			strings.Repeat("Filler.\n\n", wholeLines) + "The needle.\n")},
		"images/queue.svg": {Data: []byte("<svg/>")},
	}
	options = SiteOptions{Version: "9.9", Design: fstest.MapFS{"assets/console.css": {}, "assets/icon.svg": {}}}
)

func load(t *testing.T) *Manual {
	t.Helper()
	m, err := Load(pages)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestRead(t *testing.T) {
	const backoff = "Wait `[a](b)`.\n\n```sh\n# no heading\necho '<b>[a](b)'\n```\n\n### Jitter\n\nDeleting helps."
	const whole = "See the *reasons* (repository: bench/1.md), settings [reference/settings#tls] and kcat [https://kcat.example].\n\n" +
		"[Picture: A queue]\n\n## Backoff\n\n" + backoff + "\n\n## Backoff\n\nOnce more."
	m := load(t)
	for name, want := range map[string]string{
		"guide/retries":                     whole,
		sourceFolder + "/guide/retries.md":  whole,
		"guide/retries#backoff":             backoff,
		"guide/retries#backoff-1":           "Once more.",
		"reference/settings#tls-1":          "setting: tls\nmeaning: On | off.",
		"reference/settings#kafka.tls-cert": "setting: kafka.tls-cert, amqp.tls-cert\nmeaning: A file.",
		"guide/retries#no-heading":          "",
		"guide":                             "",
		"../guide/retries":                  "",
	} {
		if got, ok := m.Read(name); got.Body != want || ok != (want != "") {
			t.Errorf("%s: got %q, %v; want %q", name, got.Body, ok, want)
		}
	}
}

func TestSearch(t *testing.T) {
	search := load(t).Searcher()
	for query, want := range map[string]string{
		"How is it DELETED?":    "[guide/retries#jitter]",
		"remove":                "[guide/retries#jitter]",
		"kafka.tls-cert":        "[reference/settings#kafka.tls-cert reference/settings#tls]",
		"POLYLOG_AMQP_TLS_CERT": "[reference/settings#kafka.tls-cert reference/settings]",
		"tls":                   "[reference/settings#tls reference/settings#tls-1]",
		"generated":             "[]",
		"the":                   "[]",
		"\xff\x00 ☃ ((":         "[]",
	} {
		var names []string
		for _, hit := range search(query, 2) {
			names = append(names, hit.Name)
		}
		if got := fmt.Sprint(names); got != want {
			t.Errorf("%q finds %s, want %s", query, got, want)
		}
	}
	if hit := search("needle", 1)[0]; !hit.Excerpt || !strings.HasPrefix(hit.Body, "The needle.") || len(hit.Body) > 100 {
		t.Errorf("a long section is shown as %+v", hit)
	}
}

func TestPageWithoutTitleIsRefused(t *testing.T) {
	if _, err := Load(fstest.MapFS{"README.md": {Data: []byte("Text.\n")}}); err == nil || !strings.Contains(err.Error(), "README.md") {
		t.Errorf("got %v", err)
	}
}

// countingFS counts how often its files are opened.
type countingFS struct {
	files fs.FS
	opens int
}

func (c *countingFS) Open(name string) (fs.File, error) {
	c.opens++
	return c.files.Open(name)
}

func TestHandler(t *testing.T) {
	source := &countingFS{files: pages}
	h := Handler(source, options)
	if source.opens > 0 {
		t.Error("the pages were read before the first request")
	}
	ask := func(method, path, tag string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, path, nil)
		r.Header.Set("If-None-Match", tag)
		h.ServeHTTP(w, r)
		return w
	}
	first := ask("GET", "/guide/retries.html", "")
	opens := source.opens
	for _, want := range []string{
		`See the <em>reasons</em> <small>(repository: bench/1.md)</small>,`,
		`<a href="./../reference/settings.html#tls">`, `<a href="https://kcat.example">`, `<h2 id="backoff-1">`, "echo '&lt;b&gt;",
		"<summary>Build</summary>\n" + `<a href="./../guide/retries.html" aria-current="page">Retry failures</a>` + "\n</details>",
	} {
		if !strings.Contains(first.Body.String(), want) {
			t.Errorf("the page lacks %s:\n%s", want, first.Body)
		}
	}
	for _, c := range []struct {
		method, path, tag string
		status            int
	}{
		{"GET", "/", "", http.StatusOK},
		{"HEAD", "/images/queue.svg", "", http.StatusOK},
		{"GET", "/guide/retries.html", first.Header().Get("ETag"), http.StatusNotModified},
		{"GET", "/search.html", first.Header().Get("ETag"), http.StatusOK},
		{"GET", "/guide/", "", http.StatusNotFound},
		{"GET", "/../page.html", "", http.StatusNotFound},
		{"POST", "/", "", http.StatusMethodNotAllowed},
	} {
		if got := ask(c.method, c.path, c.tag).Code; got != c.status {
			t.Errorf("%s %s: status %d, want %d", c.method, c.path, got, c.status)
		}
	}
	if source.opens != opens {
		t.Error("the pages were read again")
	}
}
