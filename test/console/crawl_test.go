package console

import (
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

//go:embed crawl.js
var crawlScript string

// notCrawled lists the routes that no link or form of these pages leads to, and their tests.
var notCrawled = map[string]string{
	"POST /logout":             "package web/console",
	"GET /oidc-login":          "package web/console",
	"GET /oidc-callback":       "package web/console",
	"GET /find":                "package web/console",
	"GET /mirror":              "package mirror: it needs a source",
	"POST /pause-mirror":       "package mirror: it needs a source",
	"POST /resume-mirror":      "package mirror: it needs a source",
	"POST /promote-mirror":     "package mirror: it needs a source",
	"POST /fail-over-mirror":   "package mirror: it needs a source",
	"POST /start-mirror-jobs":  "package mirror: it needs a source",
	"POST /save-diverged":      "package mirror: it needs a source",
	"POST /delete-mirror":      "package mirror: it needs a source",
	"POST /snapshot-connector": "package postgres: it needs a database",
	"POST /keep-node":          "package opstest: it needs a cluster",
	"POST /move-shard":         "package opstest: it needs a cluster",
	"POST /retire-node":        "package opstest: it needs a cluster",
	"POST /reset-clock":        "package opstest: its button needs a wrong clock",
	"POST /finish-upgrade":     "package opstest: it needs a cluster",
	"POST /verify-tier":        "package opstest: it needs a bucket",
	"POST /take-over":          "package opstest: it needs a bucket",
	"POST /back-up":            "package opstest: it needs a bucket",
	"POST /verify-backup":      "package opstest: it needs a bucket",
	"POST /resume-restored":    "package opstest: it needs a bucket",
	"POST /delete-consumer":    "package opstest",
	"POST /import":             "TestConsole: only a plan leads to it",
	"POST /job":                "package web/console: it needs a redrive that is still running",
}

// TestEveryPageAndForm creates every kind of object, follows all links from the start page, and
// then submits all forms that it has seen. A new page needs no change here, unless it shows a new
// kind of object. With SCREENSHOTS=folder it saves each page and dialog at both widths.
func TestEveryPageAndForm(t *testing.T) {
	s := harness.Start(t, "--kafka-default-partitions", "2")
	b := open(t, s.Address("http"))
	c := &crawler{browser: b, reached: map[string]bool{}, seen: map[string]bool{}}
	for _, create := range []func(*testing.T, *harness.Server){
		createAMQPObjects, createAWSObjects, createRedisObjects, createDefinitions,
		createKafkaObjects, createSQLObjects, createConnectors, createTrash,
	} {
		create(t, s)
	}
	b.reach("dead-letters", "PaymentDeclined: com.example")
	b.reach("groups", "share.") // retry, because the console samples groups periodically
	for _, name := range []string{longestTopic, "stream " + awkward} {
		b.to("messages?name="+url.QueryEscape(name), "")
		b.press(".tail")
		b.until(`location.search.includes("follow=yes") && !document.querySelector(".pause").hidden`)
		post(t, b.base+"v1/topics/"+url.PathEscape(name)+"/records", "written while following")
		b.see("written while following")
	}
	// Only a group without members offers to reset its offsets.
	c.crawl(b.base+"group?to=end&name="+url.QueryEscape("group "+awkward), b.base, b.base+"login")
	c.submitForms()

	table, err := os.ReadFile("../../internal/web/console/routes.go")
	check(t, err)
	for _, match := range regexp.MustCompile(`pattern: "([^"{]+)`).FindAllStringSubmatch(string(table), -1) {
		if route := match[1]; !c.reached[route] && notCrawled[route] == "" {
			t.Errorf("no link or form leads to %s: create an object for it, or list it in notCrawled", route)
		}
	}
	b.quiet()
	if report := harness.FindRecoveredPanic([]byte(s.Log())); report != "" {
		t.Error(report)
	}
}

// crawler visits pages and collects their forms.
type crawler struct {
	*browser
	reached map[string]bool // by route, such as "GET /queues"
	seen    map[string]bool // by variant of a page or form
	forms   []submission
	visits  int
}

// submission is a form as the browser would send it.
type submission struct {
	URL     string `json:"url"`
	Body    string `json:"body"`
	Harmful bool   `json:"harmful"`
}

// inPage calls a function of crawl.js.
func inPage[T any](b *browser, function string) T {
	b.t.Helper()
	result, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](crawlScript+"."+function+"()"))
	check(b.t, err)
	return result
}

// isNew reports whether a request names an object, or uses a parameter, that the crawler has
// not yet seen on this route. Other parameter values are ignored, so that sort orders and
// offsets do not multiply the visits.
func (c *crawler) isNew(route string, values url.Values) (isNew bool) {
	variants := []string{fmt.Sprint(route, values["name"], values["stream"])}
	for parameter := range values {
		if value := values.Get(parameter); value != "" && value != "/" { // not the default
			variants = append(variants, route+"?"+parameter)
		}
	}
	for _, v := range variants {
		isNew, c.seen[v] = isNew || !c.seen[v], true
	}
	c.reached[route] = true
	return isNew
}

func (c *crawler) crawl(pending ...string) {
	for ; len(pending) > 0; pending = pending[1:] {
		page, err := url.Parse(pending[0])
		check(c.t, err)
		builtIn := strings.HasPrefix(page.Query().Get("name"), "amq.") && c.reached["GET "+page.Path]
		if builtIn || !c.isNew("GET "+page.Path, page.Query()) || !c.isHTML(page.String()) {
			continue
		}
		c.to(strings.TrimPrefix(page.String(), c.base), "")
		c.inspect(page)
		pending = append(pending, inPage[[]string](c.browser, "links")...)
		for _, form := range inPage[[]submission](c.browser, "forms") {
			target, err := url.Parse(form.URL)
			check(c.t, err)
			values, err := url.ParseQuery(form.Body)
			check(c.t, err)
			if c.isNew("POST "+target.Path, values) {
				c.forms = append(c.forms, form)
			}
		}
	}
	c.t.Logf("%d pages, %d forms", c.visits, len(c.forms))
}

// isHTML fetches a URL, and reports whether it is a page rather than a download.
func (c *crawler) isHTML(target string) bool {
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, target, http.NoBody)
	check(c.t, err)
	r.Header.Set("Accept", "text/html")
	status, media, _ := send(c.t, r)
	if status != http.StatusOK {
		c.t.Errorf("%s: status %d", target, status)
	}
	return status == http.StatusOK && strings.HasPrefix(media, "text/html")
}

// inspect checks the layout of the open page on a phone and on a laptop.
func (c *crawler) inspect(page *url.URL) {
	c.visits++
	widths := []int64{390, 1360}
	if c.visits%2 == 0 {
		slices.Reverse(widths) // start with the window's present width, which saves a layout
	}
	for _, width := range widths {
		check(c.t, chromedp.Do(c.ctx, chromedp.EmulateViewport(width, 900)))
		for _, fault := range inPage[[]string](c.browser, "faults") {
			c.t.Errorf("page %d, %.100s: %s", c.visits, page.RequestURI(), fault)
		}
		if folder := os.Getenv("SCREENSHOTS"); folder != "" {
			c.saveScreenshots(folder, cmp.Or(strings.Trim(page.Path, "/"), "overview"), width)
		}
	}
}

// saveScreenshots saves the open page, and each of its dialogs that it has not saved before.
func (c *crawler) saveScreenshots(folder, page string, width int64) {
	picture, err := chromedp.Run(c.ctx, chromedp.FullScreenshot(100))
	check(c.t, err)
	check(c.t, os.WriteFile(filepath.Join(folder, fmt.Sprintf("%s-%03d-%d.png", page, c.visits, width)), picture, 0o600))
	for _, id := range inPage[[]string](c.browser, "dialogs") {
		name := fmt.Sprintf("dialog-%s-%s-%d.png", page, id, width)
		if c.seen[name] {
			continue
		}
		c.seen[name] = true
		c.until(fmt.Sprintf(`(document.querySelector('[data-ask=%q]').click(), true)`, id))
		picture, err := chromedp.Run(c.ctx, chromedp.CaptureScreenshot())
		check(c.t, err)
		check(c.t, os.WriteFile(filepath.Join(folder, name), picture, 0o600))
		c.until(fmt.Sprintf(`(document.getElementById(%q).close(), true)`, id))
	}
}

// submitForms posts the forms and follows their redirects. Those that delete something go last. A
// form may be refused, since its values are guessed.
func (c *crawler) submitForms() {
	order := func(s submission) int {
		switch {
		case strings.Contains(s.URL, "delete"):
			return 2
		case s.Harmful:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(c.forms, func(a, b submission) int { return order(a) - order(b) })
	accepted := map[string]bool{}
	for _, form := range c.forms {
		status, page := post(c.t, form.URL, form.Body)
		if status >= http.StatusInternalServerError {
			_, problem, _ := strings.Cut(page, "<main")
			c.t.Errorf("%s with %.300s: status %d\n%.600s", form.URL, form.Body, status, problem)
		}
		action := strings.TrimPrefix(form.URL, c.base)
		accepted[action] = accepted[action] || status == http.StatusOK
	}
	maps.DeleteFunc(accepted, func(_ string, ok bool) bool { return ok })
	c.t.Log("always refused:", slices.Sorted(maps.Keys(accepted)))
}

func post(t *testing.T, target, body string) (status int, page string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, target, strings.NewReader(body))
	check(t, err)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "text/html")
	status, _, page = send(t, r)
	return status, page
}

func send(t *testing.T, r *http.Request) (status int, media, body string) {
	t.Helper()
	response, err := http.DefaultClient.Do(r)
	check(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	check(t, err)
	return response.StatusCode, response.Header.Get("Content-Type"), string(text)
}
