package transport

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
)

// stallRecorder is a Worker that records the nodes that are reported as stalled.
type stallRecorder struct {
	Worker
	stalled []record.NodeID
}

func (r *stallRecorder) Stalled(node record.NodeID) { r.stalled = append(r.stalled, node) }

// An earlier release sends heartbeats so rarely that its gaps mean nothing.
func TestShortGapIsReportedAndItsBytesAreDelivered(t *testing.T) {
	for level, want := range map[uint32]bool{1: false, member.Level2: true} {
		worker := &stallRecorder{}
		p := New(Options{Worker: worker})
		g := p.newStallGuard(&hello{from: 7, level: level}, strings.NewReader("x"))
		g.began = g.began.Add(-lateTime - time.Millisecond)
		p.silence.began = g.began
		p.silence.heard.Store(1)
		if n, err := g.Read(make([]byte, 1)); n != 1 || err != nil {
			t.Fatalf("level %d: read %d bytes, %v", level, n, err)
		}
		if got := len(worker.stalled) == 1 && worker.stalled[0] == 7; got != want {
			t.Errorf("level %d: stalls reported for nodes %v", level, worker.stalled)
		}
		if want && !p.Interrupted() {
			t.Error("a node that has heard no other node does not count as interrupted")
		}
	}
}
