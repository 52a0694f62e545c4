//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/lifecycle/judge"
)

// checkpoint stops the producers, waits until every result is exact and every health check is ok, and
// stops the workers.
func (w *world) checkpoint() {
	w.producers.stop()
	for _, queue := range slices.Sorted(maps.Keys(workers)) { // a queue precedes its dead letters
		w.nodes[0].awaitDrained(queue)
		w.standby.awaitDrained(queue)
	}
	w.execute("FLUSH;")
	w.awaitHealth()
	w.await(w.nodes[0].checkTeams)
	// Sinks and the mirror may still be catching up. Waiting hides no fault, since results accumulate:
	// a row that was lost or doubled stays so.
	harness.EventuallyEvery(w, time.Second, func() error {
		found, err := w.readResults()
		if err != nil {
			return err
		}
		differences, err := judge.Compare(w.judgeDir, &w.ledger, found)
		w.check(err)
		for _, d := range differences {
			err = errors.Join(err, errors.New(d.String()))
		}
		if err != nil {
			return fmt.Errorf("results are wrong:\n%w", err)
		}
		return w.checkAccounts(found)
	})
	w.workers.stop()
}

func (w *world) awaitHealth() {
	for _, n := range w.bothSites() {
		n.checkPeakMemory()
		w.await(func() error { return n.healthy() })
	}
}
