package report

import (
	"io"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/bench/load"
)

func TestOverviewShowsMedianAndRange(t *testing.T) {
	dir, r := t.TempDir(), &Report{}
	for _, ours := range []int64{300, 100, 240} {
		r.Add("send", NoLimit, "polylog", Sample{Result: load.Result{Records: ours, Seconds: 1}})
		r.Add("send", NoLimit, "kafka", Sample{Result: load.Result{Records: 100, Seconds: 1}})
	}
	if err := r.Write(dir, "test", io.Discard); err != nil {
		t.Fatal(err)
	}
	svg, err := Overview(dir, []Pick{{Label: "a < b", Report: "test", Line: "send", Peer: "kafka"}})
	if err != nil || !strings.Contains(svg, ">2.4 × (1–3)<") || !strings.Contains(svg, "a &lt; b") {
		t.Errorf("error %v, plot:\n%s", err, svg)
	}
	if _, err := Overview(dir, []Pick{{Report: "test", Line: "renamed", Peer: "kafka"}}); err == nil {
		t.Error("a line that the report lacks gave no error")
	}
}
