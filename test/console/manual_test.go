package console

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestManual reads the manual from another machine's address, without a login. The tests of package docs follow its links.
func TestManual(t *testing.T) {
	s := harness.Start(t)
	local := "http://" + s.Address("http") + "/"
	b := open(t, strings.Replace(s.Address("http"), "127.0.0.1", "broker.example", 1))
	site := t.TempDir()
	command(t, s, "", "manual", "--site", site)

	t.Run("every page renders", func(t *testing.T) { b.t = t; renderManual(t, b, local, site) })
	t.Run("questions find their sections", func(t *testing.T) { b.t = t; askManual(t, s, b) })
	t.Run("Help fits beside all other controls", func(t *testing.T) { b.t = t; crowdTopBar(t, s, b) })
	t.Run("code is copied", func(t *testing.T) { b.t = t; copyExample(t, b, local) })
	t.Run("the console links to it", func(t *testing.T) { b.t, b.base = t, local; followHelp(t, s, b) })
	t.Run("the static site is searched in a folder", func(t *testing.T) {
		b.t, b.base = t, "file://"+site+"/"
		b.to("search.html?q=kafka.advertise", "Configuration › kafka.advertise")
		b.press(".hits a")
		b.until(`document.querySelector("tr:target")?.innerText.includes("kafka.advertise") && document.querySelector(".example button")`)
	})
	b.t = t
	b.quiet()
}

func evaluate[T any](b *browser, expression string) T {
	b.t.Helper()
	result, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression))
	check(b.t, err)
	return result
}

// renderManual checks each page of the static site, as the server sends it, on a laptop and on a phone. Loading all
// would take long, so a page without pictures only replaces the body of an open one, which has the same styles.
func renderManual(t *testing.T, b *browser, local, site string) {
	pages, err := fs.Glob(os.DirFS(site), "*/*.html")
	if err != nil || len(pages) < 90 {
		t.Fatalf("the site has %d pages: %v", len(pages), err)
	}
	loaded, swapped := []string{"", "performance.html", "search.html?q=retry"}, map[string]string{}
	for _, page := range pages {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, local+"manual/"+page, http.NoBody)
		check(t, err)
		if _, _, text := send(t, r); strings.Contains(text, "<img") {
			loaded = append(loaded, page)
		} else {
			swapped[page] = text
		}
	}
	const faults = `[...crawl.faults(), ...document.querySelector("article h1")?.innerText ? [] : ["no title"],
		...[...document.images].filter((i) => !i.naturalWidth).map((i) => "no picture at " + i.src)]`
	widths := []int64{1360, 390}
	atBothWidths := func(page, expression string) {
		slices.Reverse(widths) // start with the window's present width, which saves a layout
		for _, width := range widths {
			check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(width, 900)))
			for _, fault := range evaluate[[]string](b, "((crawl) => "+expression+")(\n"+crawlScript+")") {
				t.Errorf("%s: %s", page, fault)
			}
		}
	}
	for _, page := range loaded {
		b.to("manual/"+page, "")
		atBothWidths(page, faults)
	}
	all, err := json.Marshal(swapped)
	check(t, err)
	b.until("window.pages = " + string(all))
	atBothWidths("a swapped page", `Object.entries(pages).flatMap(([page, text]) => {
		document.body = new DOMParser().parseFromString(text, "text/html").body;
		document.querySelectorAll("article pre").forEach(addCopyButton);
		return `+faults+`.map((fault) => page + ": " + fault);
	})`)
}

// askManual types the questions on a phone. The browser and the command line each have code for queries, and must agree.
func askManual(t *testing.T, s *harness.Server, b *browser) {
	const firstHits = `[...document.querySelectorAll(".hits a")].slice(0, 3).map((a) => a.getAttribute("href").replace(".html", ""))`
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(390, 900)))
	b.to("manual/guide/jobs.html", "Run background jobs")
	b.fill(".search input", "<img src=x onerror=alert(1)> constructor")
	b.until(`(document.querySelector(".search").requestSubmit(), true)`)
	b.see("“<img src=x onerror=alert(1)> constructor”")

	text, err := os.ReadFile("../../docs/testdata/questions.txt")
	check(t, err)
	for line := range strings.Lines(string(text)) {
		if question, answers, ok := strings.Cut(line, " | "); ok {
			b.fill(".search input", question)
			hits := evaluate[[]string](b, firstHits)
			if !slices.ContainsFunc(strings.Fields(answers), func(answer string) bool { return slices.Contains(hits, answer) }) {
				t.Errorf("%q finds %v, want one of %s", question, hits, answers)
			}
		}
	}
	for _, query := range []string{"Why are the deleted topics' retries running?", "POLYLOG_KAFKA_LISTEN", "polylog backup", "topic trim"} {
		var printed []struct{ Name string }
		check(t, json.Unmarshal([]byte(command(t, s, "", "manual", query, "-o", "json")), &printed))
		b.fill(".search input", query)
		hits := evaluate[[]string](b, firstHits)
		if !slices.EqualFunc(printed, hits, func(p struct{ Name string }, hit string) bool { return p.Name == hit }) {
			t.Errorf("%q: the command line finds %v, the browser %v", query, printed, hits)
		}
	}
	b.shoot("manual-search")
}

// crowdTopBar logs in on a phone as a user who has several vhosts.
func crowdTopBar(t *testing.T, s *harness.Server, b *browser) {
	command(t, s, "", "vhost", "create", "a-vhost-with-a-long-name")
	command(t, s, "secret\n", "user", "create", "ann", "--tag", "administrator")
	b.to("queues", "Password")
	b.fill("[name=user]", "ann")
	b.fill("[name=password]", "secret")
	b.press(".login .primary")
	b.until(`document.querySelector(".vhost") && document.querySelector(".out") && document.querySelector(".pause:not([hidden])")`)
	for _, fault := range inPage[[]string](b, "faults") {
		t.Error(fault)
	}
}

// copyExample copies at an address without TLS, where browsers have no clipboard API, and at a local one.
func copyExample(t *testing.T, b *browser, local string) {
	for base, page := range map[string]string{b.base: "manual/guide/delays.html", local: "manual/guide/jobs.html"} {
		b.base = base
		b.to(page, "Copy")
		example := evaluate[string](b, `document.querySelector(".example pre").textContent`)
		check(t, chromedp.Do(b.ctx, chromedp.Click(".example button")))
		b.see("Copied")
		if got := paste(t, b); strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(example), " ") {
			t.Errorf("%s: pasted %q, want %q", base, got, example)
		}
	}
}

// paste returns the clipboard's text.
func paste(t *testing.T, b *browser) string {
	b.until(`(document.body.append(Object.assign(document.createElement("textarea"), { id: "pad" })), pad.focus(), true)`)
	_, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{"paste"}})
	check(t, err)
	b.until("pad.value")
	return evaluate[string](b, "pad.value")
}

// followHelp opens the explanations of a page and of a finding.
func followHelp(t *testing.T, s *harness.Server, b *browser) {
	b.to("trash", "Trash")
	b.press(".top .help")
	b.until(`document.querySelector(":target")?.innerText === "Undo a deletion"`)
	b.press(`.top a.button`)
	b.see("Overview")

	command(t, s, "", "queue", "create", "work", "--dead-letter-queue", "nowhere")
	b.reach("findings", "Evidence:")
	code := evaluate[string](b, `document.querySelector(".needs li").dataset.code`)
	b.press(`.needs li a[href^="manual/"]`)
	b.until(`document.querySelector("tr:target")?.innerText.includes(` + quote(code) + `)`)
	b.shoot("manual-finding")
}
