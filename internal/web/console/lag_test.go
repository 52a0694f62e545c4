package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
)

// TestSkipMovesOnePartition: the other partitions keep their offsets.
func TestSkipMovesOnePartition(t *testing.T) {
	g := &groupTrack{Group: ops.Group{Kind: ops.Kafka}, Parts: []*partTrack{
		{Position: &ops.Position{Topic: "t", Number: 0, At: 5, End: 9, Lag: 4}},
		{Position: &ops.Position{Topic: "t", Number: 1, At: 5, End: 9, Lag: 4}},
	}}
	hung := &finding{Finding: &health.Finding{Cause: health.Hung, Evidence: []health.Fact{{Name: "partition", Value: "t/1"}}}}
	q := &request{
		Request: &http.Request{Form: url.Values{"to": {"skip"}}},
		judged:  &judged{byObject: map[health.Object][]*finding{g.object(): {hung}}},
	}
	p, err := q.seekForm(g)
	if err != nil {
		t.Fatal(err)
	}
	seek, err := p.request(q)
	p.describe(g)
	if err != nil || seek.Shift != 1 || !slices.Equal(seek.Partitions, []int32{1}) ||
		!strings.Contains(p.Shell, "--topic t --partition 1 --shift=1") {
		t.Errorf("%+v, %+v, %v", p, seek, err)
	}
}
