package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/ops"
)

// TestGroupVerdicts checks the status that a group gets for given members, lag and trend.
func TestGroupVerdicts(t *testing.T) {
	now := time.Now()
	members := []ops.Member{{ID: "m", Client: "worker-1"}}
	trend := func(behind ...float32) *trace {
		x := &trace{slow: true}
		for _, b := range behind {
			x.add(b, 0, 0, 0)
		}
		return x
	}
	part := func(lag int64, behind, still time.Duration) *partTrack {
		return &partTrack{Position: &ops.Position{Topic: "t", Lag: lag, Behind: behind, Member: "worker-1"}, Moved: now.Add(-still)}
	}
	uncommitted := func(p *partTrack) *partTrack { p.NoCommit = true; return p }
	overtaken := &partTrack{Position: &ops.Position{Topic: "t", Missed: 90, BelowStart: true}}
	for _, c := range []struct {
		want, said string
		g          groupTrack
	}{
		{"Keeping up", "Keeping up.", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{part(3, time.Second, 0)}}},
		{"Stalled", "Stalled at one record for 10 min.", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{part(3, 10*time.Minute, 10*time.Minute)}}},
		{"Falling behind", "1 min behind, and the lag is growing", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{part(3, time.Minute, 0)}, trace: trend(10, 20, 40, 60)}},
		{"Catching up", "done in 10 s", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{part(100, time.Minute, 0)}, handled: 20, written: 10, trace: trend(90, 80, 70, 60)}},
		{"No commit", "stuck at their first record", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{uncommitted(part(3, time.Second, 0))}}},
		{"Stalled", "not committing", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{uncommitted(part(3, time.Hour, time.Hour))}}},
		{"Behind", "1 member for 2 partitions: add consumers", groupTrack{
			Group: ops.Group{Members: members}, busy: map[string]bool{"worker-1": true},
			Parts: []*partTrack{part(3, time.Hour, 0), uncommitted(part(3, time.Hour, time.Hour))},
		}},
		{"Behind", "Add partitions", groupTrack{Group: ops.Group{Members: members}, Parts: []*partTrack{part(3, time.Hour, 0)}}},
		{"Missed records", "Missed 90 records: deleted before commit.", groupTrack{
			Group: ops.Group{Missed: 90, Positions: []ops.Position{*overtaken.Position}}, Parts: []*partTrack{overtaken},
		}},
		{"Unacknowledged", "pending for 10 min.", groupTrack{Group: ops.Group{Members: members, Pending: 2, PendingFor: 10 * time.Minute}, Parts: []*partTrack{part(0, 0, 0)}}},
		{"No members", "left 5 min ago", groupTrack{Parts: []*partTrack{part(3, time.Hour, time.Hour)}, Left: now.Add(-5 * time.Minute)}},
	} {
		c.g.At, c.g.Kind, c.g.Lag, c.g.Behind = now, ops.Kafka, c.g.Parts[0].Lag, c.g.Parts[0].Behind
		if c.g.trace == nil {
			c.g.trace = trend()
		}
		v := c.g.status()
		headline, why := c.g.explain(v)
		if v.Word != c.want || !strings.Contains(headline+why, c.said) {
			t.Errorf("%s: %+v, %s", c.want, v, headline+why)
		}
	}
}

// TestSkipMovesOnePartition: the other partitions keep their offsets.
func TestSkipMovesOnePartition(t *testing.T) {
	now := time.Now()
	g := &groupTrack{At: now, Group: ops.Group{Kind: ops.Kafka}, Parts: []*partTrack{
		{Position: &ops.Position{Topic: "t", Number: 0, At: 5, End: 9, Lag: 4}, Moved: now},
		{Position: &ops.Position{Topic: "t", Number: 1, At: 5, End: 9, Lag: 4, Behind: time.Hour}, Moved: now.Add(-time.Hour)},
	}}
	q := &request{Request: &http.Request{Form: url.Values{"to": {"skip"}}}}
	p, err := q.seekForm(g)
	if err != nil {
		t.Fatal(err)
	}
	seek, err := p.request(q)
	if p.describe(g); err != nil || seek.Shift != 1 || !slices.Equal(seek.Partitions, []int32{1}) || !strings.Contains(p.Shell, "--topic t --partition 1 --shift=1") {
		t.Errorf("%+v, %+v, %v", p, seek, err)
	}
}
