// Package console tests the web console in a browser, under traffic from real Kafka, AMQP and
// SQS clients.
package console

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

// patience bounds how long a page may take on a busy machine.
const patience = 3 * time.Minute

// browser is a headless Chromium. Its methods fail the test on a timeout.
type browser struct {
	t    *testing.T
	ctx  context.Context
	base string
	mu   sync.Mutex
	said []string // script exceptions and Content Security Policy violations
}

// open starts a browser that resolves broker.example to this machine. The server does not treat
// that name as local, so it requires a login there.
func open(t *testing.T, address string) *browser {
	t.Helper()
	var path string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome", "chrome"} {
		if found, err := exec.LookPath(name); err == nil && path == "" {
			path = found
		}
	}
	if path == "" {
		harness.Missing(t, "there is no Chromium on PATH (Debian's package is called chromium)")
	}
	options := append([]chromedp.ExecAllocatorOption{}, chromedp.DefaultExecAllocatorOptions[:]...)
	options = append(options,
		chromedp.ExecPath(path),
		chromedp.StartTimeout(patience),
		chromedp.WSURLReadTimeout(patience),
		chromedp.DisableGPU,
		chromedp.Flag("host-resolver-rules", "MAP broker.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	)
	for _, quiet := range []string{
		"disable-quic", "no-first-run", "disable-background-networking", "disable-component-update", "disable-sync",
	} {
		options = append(options, chromedp.Flag(quiet, true))
	}
	if os.Geteuid() == 0 { // else Chromium does not start
		options = append(options, chromedp.NoSandbox)
	}
	ctx, cancel := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	if err := chromedp.Do(ctx, chromedp.Navigate("about:blank"), chromedp.EmulateViewport(1440, 900)); err != nil {
		t.Fatalf("starting %s: %v", path, err)
	}
	b := &browser{t: t, ctx: ctx, base: "http://" + address + "/"}
	go func() {
		for m, err := range chromedp.Console(ctx) {
			if err != nil {
				return
			}
			if m.Type == chromedp.ConsoleException || strings.Contains(m.Text, "Content Security Policy") {
				b.mu.Lock()
				b.said = append(b.said, m.Text)
				b.mu.Unlock()
			}
		}
	}()
	return b
}

// to opens a page and waits for a text on it.
func (b *browser) to(page, text string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	if err := chromedp.Do(ctx, chromedp.Navigate(b.base+page)); err != nil {
		b.t.Fatalf("%s: %v", page, err)
	}
	b.see(text)
}

// reach reloads a page until it shows the given text.
func (b *browser) reach(page, text string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	for pause := 200 * time.Millisecond; ; pause += pause / 8 {
		if err := chromedp.Do(ctx, chromedp.Navigate(b.base+page)); err != nil {
			if strings.Contains(err.Error(), "net::ERR_ABORTED") {
				continue // the previous page has reloaded itself, as an empty list does when it fills
			}
			b.t.Fatalf("%s never has %q: %v", page, text, err)
		}
		if seen, err := b.has(text); err == nil && seen {
			b.see(text)
			return
		}
		<-time.After(pause)
	}
}

// until waits until a JavaScript expression is true, even if the browser navigates to another
// page.
func (b *browser) until(expression string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, patience)
	defer cancel()
	for {
		yes, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+expression+")"))
		if err == nil && yes {
			return
		}
		select {
		case <-ctx.Done():
			page, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("document.body.innerText"))
			b.t.Fatalf("never true: %s (%v); the page is\n%.3000s", expression, err, page)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func quote(text string) string {
	out, err := json.Marshal(text)
	if err != nil {
		panic(err)
	}
	return string(out)
}

// see waits until the page shows a text.
func (b *browser) see(text string) {
	b.t.Helper()
	b.until("document.readyState === 'complete' && document.body.innerText.includes(" + quote(text) + ")")
}

// press clicks the element that a selector matches, once it is visible and enabled.
func (b *browser) press(selector string) {
	b.t.Helper()
	b.until(fmt.Sprintf("(() => { const x = document.querySelector(%s); if (!x || x.disabled || !x.checkVisibility()) return false; x.click(); return true; })()", quote(selector)))
}

// fill gives a field a value, as if it was typed.
func (b *browser) fill(selector, value string) {
	b.t.Helper()
	b.until(fmt.Sprintf(`(() => { const x = document.querySelector(%s); if (!x) return false; x.value = %s;
		x.dispatchEvent(new Event("input", { bubbles: true })); x.dispatchEvent(new Event("change", { bubbles: true })); return true; })()`, quote(selector), quote(value)))
}

// shoot takes pictures in both themes, if SCREENSHOTS names a folder for them.
func (b *browser) shoot(name string) {
	b.t.Helper()
	folder := os.Getenv("SCREENSHOTS")
	if folder == "" {
		return
	}
	for _, theme := range []string{"light", "dark"} {
		params := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}}
		if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, params); err != nil {
			b.t.Fatal(err)
		}
		picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		if err == nil {
			err = os.WriteFile(filepath.Join(folder, name+"-"+theme+".png"), picture, 0o600)
		}
		if err != nil {
			b.t.Fatal(err)
		}
	}
}

// quiet fails the test if a page's script has thrown or has violated the Content Security
// Policy.
func (b *browser) quiet() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, text := range b.said {
		b.t.Errorf("a page says: %s", text)
	}
}

// has reports whether the page shows a text now.
func (b *browser) has(text string) (bool, error) {
	return chromedp.Run(b.ctx, chromedp.Evaluate[bool]("document.body.innerText.includes("+quote(text)+")"))
}
