package console

import (
	"os"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/polylog-mq/polylog/test/harness"
)

// maxScreenshotBytes keeps the repository small: every version of the picture stays in its history.
const maxScreenshotBytes = 200_000

// TestScreenshot takes the README's picture of the overview page under traffic. It takes
// minutes, since a consumer has to stall first.
func TestScreenshot(t *testing.T) {
	path := os.Getenv("README_SCREENSHOT")
	if path == "" {
		t.Skip("make screenshot runs it")
	}
	s := harness.Start(t, "--kafka-default-partitions", "3")
	b := open(t, s.Address("http"))
	kafkaTraffic(t, s)
	redisTraffic(t, s)
	amqpTraffic(t, s)
	b.reach("groups", "billing has stalled")
	check(t, chromedp.Do(b.ctx, chromedp.EmulateViewport(1280, 820)))
	b.reach("", "billing")
	picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	check(t, err)
	if len(picture) > maxScreenshotBytes {
		t.Fatalf("the picture has %d bytes, more than %d", len(picture), maxScreenshotBytes)
	}
	check(t, os.WriteFile(path, picture, 0o600))
	b.quiet()
}
