package console

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

// maxScreenshotBytes keeps the repository small: every version of the picture stays in its history.
const maxScreenshotBytes = 200_000

// TestScreenshot takes the README's picture of the demo's overview page. It takes minutes,
// since the charts have to fill first.
func TestScreenshot(t *testing.T) {
	path := os.Getenv("README_SCREENSHOT")
	if path == "" {
		t.Skip("make screenshot runs it")
	}
	b := open(t, startDemo(t))
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(1280, 722)))
	b.reach("", "holds 8")
	picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	check(t, err)
	if len(picture) > maxScreenshotBytes {
		t.Fatalf("the picture has %d bytes, more than %d", len(picture), maxScreenshotBytes)
	}
	check(t, os.WriteFile(path, picture, 0o600))
	b.quiet()
}

// startDemo runs examples/demo on free ports until the test ends, and returns its console's address.
func startDemo(t *testing.T) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "demo")
	if out, err := exec.Command("go", "-C", "../../examples", "build", "-o", program, "./demo").CombinedOutput(); err != nil {
		t.Fatalf("building the demo: %v\n%s", err, out)
	}
	demo := exec.Command(program, "-polylog", harness.Binary(t), "-ports", "0")
	demo.Stderr = t.Output()
	out, err := demo.StdoutPipe()
	check(t, err)
	check(t, demo.Start())
	t.Cleanup(func() {
		_ = demo.Process.Signal(os.Interrupt) // it may have ended by itself
		check(t, demo.Wait())
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if address, found := strings.CutPrefix(lines.Text(), "  http://"); found {
			return address
		}
	}
	t.Fatal("the demo has ended without printing its console's address")
	return ""
}
