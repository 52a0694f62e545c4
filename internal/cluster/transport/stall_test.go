package transport

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/record"
)

// stallRecorder is a Worker that records the nodes that are reported as stalled.
type stallRecorder struct {
	Worker
	stalled []record.NodeID
}

func (r *stallRecorder) Stalled(node record.NodeID) { r.stalled = append(r.stalled, node) }

func TestShortGapIsReportedAndItsBytesAreDelivered(t *testing.T) {
	worker := &stallRecorder{}
	c := clock.NewVirtual(time.Time{})
	p := New(Options{Worker: worker, Clock: c})
	g := p.newStallGuard(7, strings.NewReader("x"))
	c.Advance(lateTime + time.Millisecond)
	p.silence.heard.Store(1)
	if n, err := g.Read(make([]byte, 1)); n != 1 || err != nil {
		t.Fatalf("read %d bytes, %v", n, err)
	}
	if len(worker.stalled) != 1 || worker.stalled[0] != 7 {
		t.Errorf("stalls reported for nodes %v", worker.stalled)
	}
	if !p.Interrupted() {
		t.Error("a node that has heard no other node does not count as interrupted")
	}
}
