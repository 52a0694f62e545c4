package command

import (
	"bytes"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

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
	x := ProgressPrinter{Line: new(StatusLine), Stderr: &out, Verb: "listing"}
	for second := range 24 {
		var p apitypes.Progress
		if second >= 12 {
			p.Problem = "no answer"
		}
		x.Show(&p, time.Duration(second)*time.Second)
	}
	if want := "listing (10s)\nlisting (12s), waiting: no answer\nlisting (22s), waiting: no answer\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
