package cluster

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestGrowsUnderLoad: a node with data becomes three while a client writes, and then
// loses the node that leads, twice.
func TestGrowsUnderLoad(t *testing.T) {
	t.Parallel()
	first := harness.Start(t)
	if st := statusOf(t, first); st.Health != "alone" || len(st.Nodes) != 0 {
		t.Errorf("a node on its own is %+v", st)
	}
	l := produce(t, first.Kafka())
	l.progress(20)

	second := join(t, invite(t, first, "--listen", harness.Reserve(t)))
	l.progress(20)
	until(t, second, "a node with a copy", func(s *status) bool { return s.Health == "copying" && len(s.Nodes) == 2 })
	if _, errs, code := first.CLI("", "cluster", "drain", "1"); code == 0 || !strings.Contains(errs, "no other node can take over") {
		t.Errorf("draining the only voter ends with %d: %s", code, errs)
	}
	third := join(t, invite(t, first))
	until(t, third, "healthy", healthy)
	t.Logf("the longest pause while it grew: %s", l.progress(20))

	servers := map[uint64]*harness.Server{1: first, 2: second, 3: third}
	ask := second
	for range 2 {
		id, lost := leader(t, servers, ask)
		if lost == ask {
			ask = servers[id%3+1]
		}
		lost.Kill()
		t.Logf("the pause after node %d was killed: %s", id, l.progress(20))
		lost.Restart()
		until(t, ask, "healthy again", healthy)

		l.progress(20)
	}
	l.end(first.Kafka(), second.Kafka(), third.Kafka())
}
