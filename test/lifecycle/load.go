//go:build linux

package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// pace is the time between two requests of a producer, and before a client that has failed starts again.
const pace = 250 * time.Millisecond

// group runs clients until it is stopped. Only the test's goroutine calls its methods.
type group struct {
	cancels []context.CancelFunc
	running sync.WaitGroup
	// failures has each client's latest error by its name, to explain a lack of progress.
	failures sync.Map
}

// start runs a client, and runs it again whenever it fails, as a supervisor would.
func (g *group) start(ctx context.Context, name string, client func(context.Context) error) {
	ctx, cancel := context.WithCancel(ctx)
	g.cancels = append(g.cancels, cancel)
	g.running.Go(func() {
		for ctx.Err() == nil {
			if err := client(ctx); err != nil && ctx.Err() == nil {
				g.failures.Store(name, err)
			}
			pause(ctx)
		}
	})
}

func (g *group) stop() {
	for _, cancel := range g.cancels {
		cancel()
	}
	g.running.Wait()
	g.cancels = nil
	g.failures.Clear()
}

func (g *group) latestFailure(name string) any {
	err, _ := g.failures.Load(name)
	return err
}

// pause waits for one pace, or until ctx ends.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(pace):
	}
}

func allSources() []string { return slices.Sorted(maps.Keys(producers)) }

func (w *world) startClients() {
	w.startProducers(allSources()...)
	w.startWorkers()
}

func (w *world) startWorkers() {
	w.workers.start(w.Context(), secondPacker, w.workAMQP10)
	for queue, work := range workers {
		w.workers.start(w.Context(), queue, func(ctx context.Context) error { return work(w, ctx, queue) })
	}
}

func (w *world) startProducers(sources ...string) {
	for _, source := range sources {
		w.producers.start(w.Context(), source, func(ctx context.Context) error { return producers[source](w, ctx) })
	}
}

func (w *world) stopClients() {
	w.producers.stop()
	w.workers.stop()
}

// awaitProgress waits until every producer has had new writes acknowledged.
func (w *world) awaitProgress() {
	w.Helper()
	w.awaitWrites(2, allSources()...)
}

// awaitWrites waits until each of the sources has had the given number of new writes acknowledged.
func (w *world) awaitWrites(count int64, sources ...string) {
	w.Helper()
	before := map[string]int64{}
	for _, source := range sources {
		_, before[source] = w.ledger.Count(source)
	}
	w.await(func() error {
		for _, source := range sources {
			if _, now := w.ledger.Count(source); now < before[source]+count {
				return fmt.Errorf("only %d of %d %s were acknowledged; the latest error: %v",
					now-before[source], count, source, w.producers.latestFailure(source))
			}
		}
		return nil
	})
}

func (w *world) totals() string {
	var parts []string
	for _, source := range allSources() {
		attempted, acknowledged := w.ledger.Count(source)
		parts = append(parts, fmt.Sprintf("%d/%d %s", acknowledged, attempted, source))
	}
	return strings.Join(parts, ", ")
}
