package sim

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// A late response is excused only if its lease could have expired before a newer one was delivered.
func TestSupersededLease(t *testing.T) {
	const until = 10 * time.Second
	late := []queues.Delivery{{Record: record.Record{Value: make([]byte, 8)}, Lease: queues.LeaseID{Term: 2}}}
	for name, c := range map[string]struct {
		owner *ownership
		want  bool
	}{
		"no other lease":               {nil, false},
		"newer lease after the expiry": {&ownership{lease: queues.LeaseID{Term: 3}, logged: until}, true},
		"newer lease too early":        {&ownership{lease: queues.LeaseID{Term: 3}, logged: until - 1}, false},
		"same lease":                   {&ownership{lease: queues.LeaseID{Term: 2}, logged: until}, false},
		"older lease":                  {&ownership{lease: queues.LeaseID{Term: 1}, logged: until}, false},
	} {
		h := queueHistory{messages: []message{{owner: c.owner}}}
		if got := h.superseded(late, until); got != c.want {
			t.Errorf("%s: superseded is %v, want %v", name, got, c.want)
		}
	}
}
