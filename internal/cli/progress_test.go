package cli

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// A response with progress has the status 200 even if the work fails, so only its last line tells.
func TestLastLineDecidesTheOutcome(t *testing.T) {
	for _, c := range []struct {
		last, want string
		code       int
	}{
		{`{"result":{"timeline":"ab","sequence":7,"time":"2030-01-02T03:04:05.6Z"}}`, "cut 7 of timeline ab is in the bucket: 2030-01-02T03:04:05.600Z", exitOK},
		{`{"error":"access is denied"}`, "access is denied", exitRefused},
		{"", "ended without a result", exitFailed},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "%s\n%s\n", `{"progress":{"bytes":5}}`, c.last)
		}))
		var out bytes.Buffer
		code := (&App{Out: &out, Err: &out}).Run(t.Context(), []string{"backup", "now", "--http", server.URL})
		server.Close()
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("after %s: exit %d, %s", c.last, code, &out)
		}
	}
}

func TestProgressText(t *testing.T) {
	for want, p := range map[string]apitypes.Progress{
		"":                     {},
		": 1.5 KiB of 3.0 GiB": {Bytes: 1536, TotalBytes: 3 << 30},
		": 17 B, waiting":      {Bytes: 17, Problem: "denied"},
	} {
		if got := progressText(&p, "waiting"); got != want {
			t.Errorf("%+v is shown as %q, want %q", p, got, want)
		}
	}
}

func TestProgressWithoutATerminal(t *testing.T) {
	var out bytes.Buffer
	x := progressPrinter{line: new(progress), stderr: &out, verb: "listing"}
	for second := range 24 {
		var p apitypes.Progress
		if second >= 12 {
			p.Problem = "no answer"
		}
		x.show(&p, time.Duration(second)*time.Second)
	}
	if want := "listing (10s)\nlisting (12s), waiting: no answer\nlisting (22s), waiting: no answer\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
