package sql

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/clock"
)

type clockSetBack struct {
	clock.Clock
	by time.Duration
}

func (c clockSetBack) Now() time.Time { return c.Clock.Now().Add(-c.by) }

func TestWindowsAheadOfACorrectedClockAreReported(t *testing.T) {
	n := startNode(t, plentyOfMemory)
	n.run(fmt.Sprintf(declareClicks, 1))
	n.run(createSums + "; CREATE TABLE minutes AS SELECT page, COUNT(*) AS views FROM clicks WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY page")
	n.put("clicks", n.engine.now(), "a=1")
	n.run("FLUSH")
	for by, want := range map[time.Duration]string{0: "[]", 24 * time.Hour: "[MINUTES]"} {
		o := n.engine.opts
		o.Clock = clockSetBack{o.Clock, by}
		corrected := New(o)
		t.Cleanup(corrected.Close)
		var warned []string
		for _, q := range corrected.PersistentQueries(t.Context()) {
			if strings.Contains(q.Warning, "while the clock was ahead") {
				warned = append(warned, q.Sink)
			}
		}
		equal(t, warned, want)
	}
}
