//go:build linux

package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/polylog-mq/polylog/internal/testkit/pgtest"
	"github.com/polylog-mq/polylog/test/lifecycle/judge"
	"github.com/polylog-mq/polylog/test/seaweed"
)

// Options selects what Run does.
type Options struct {
	// Seed decides the order of the events, their victims, and the rows' values.
	Seed uint64
	// Nodes lists the sizes of the clusters, which run side by side: 1, 3 or both.
	Nodes []int
	// Events names the events to apply, in order. Empty means all, in the seed's order.
	Events []string
	// Soak is how long the shop runs on after the events, while its resources must level off.
	Soak time.Duration
	// Released is the path of the binary that the event "upgrade" starts from.
	Released string
}

// Run runs the shop on the binary of package harness, which must be built with the tag shiftclock.
func Run(t *testing.T, o Options) {
	schedule, err := o.schedule()
	if err != nil {
		t.Fatal(err)
	}
	if least := judge.MinSamples * sampleInterval; o.Soak != 0 && o.Soak < least {
		t.Fatalf("%s is too short to see resources level off: give at least %s", o.Soak, least)
	}
	RequirePrograms(t)
	logging.Disable() // the Redis client would log each refused connection
	var failed failures
	t.Cleanup(func() { failed.print(t) }) // it runs last, and so prints below all servers' logs
	s3 := seaweed.Start(t)
	for _, nodes := range o.Nodes {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) {
			t.Parallel()
			causes := &recorder{T: t}
			t.Cleanup(func() {
				if t.Failed() {
					failed.add(fmt.Sprintf("%s\nto replay: make lifecycle SEED=%d NODES=%d EVENT=%s FOR=%s",
						causes, o.Seed, nodes, strings.Join(o.Events, ","), o.Soak))
				}
			})
			binary := ""
			if schedule[0].name == upgradeEvent {
				binary = o.Released
			}
			w := newWorld(causes, o, s3, nodes)
			w.startCluster(binary)
			w.openShop()
			w.startStandby(binary)
			w.startChain()
			w.wakeCourier()
			for _, e := range schedule {
				w.apply(e)
			}
			if o.Soak > 0 {
				w.soak(o.Soak)
			}
		})
	}
}

// RequirePrograms ends the test with a list of the outside programs that are not installed.
func RequirePrograms(t *testing.T) {
	for program, source := range map[string]string{"duckdb": "duckdb-cli", "weed": "seaweedfs=4.18"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Errorf("the program %s is not on PATH: install conda-forge's package %s", program, source)
		}
	}
	if !pgtest.Installed() {
		t.Error("PostgreSQL's program initdb is not on PATH: install Debian's or conda-forge's package postgresql")
	}
	if t.Failed() {
		t.FailNow()
	}
}

// schedule returns the events to apply. An upgrade comes first, because the others are to test this build.
func (o Options) schedule() (schedule []event, err error) {
	if len(o.Events) == 0 {
		schedule = slices.Clone(events)
		rest := schedule[1:]
		rand.New(rand.NewPCG(o.Seed, 0)).Shuffle(len(rest), func(i, j int) { rest[i], rest[j] = rest[j], rest[i] })
		return schedule, nil
	}
	var names []string
	for _, e := range events {
		names = append(names, e.name)
	}
	for i, name := range o.Events {
		at := slices.Index(names, name)
		if at < 0 {
			return nil, fmt.Errorf("there is no event %q: choose from %s", name, strings.Join(names, ", "))
		}
		if name == upgradeEvent && i > 0 {
			return nil, fmt.Errorf("the event %q must be the first", name)
		}
		schedule = append(schedule, events[at])
	}
	return schedule, nil
}

// apply runs an event under load, and then a checkpoint.
func (w *world) apply(e event) {
	if e.needsSmallDisks && w.noSmallDisks != nil {
		if len(w.options.Events) > 0 || os.Getenv("CI") != "" {
			w.Fatalf("%s: %v", e.name, w.noSmallDisks)
		}
		w.Logf("%s: LEFT OUT: %v", e.name, w.noSmallDisks)
		return
	}
	w.begin(e.name)
	began := time.Now()
	w.random = seeded(w.options.Seed, e.name, 0) // an event makes the same choices when it runs alone
	w.startClients()
	w.awaitProgress()
	e.run(w)
	w.awaitProgress()
	w.awaitSecondPacker()
	w.wakeCourier()
	if began.Before(w.holdEnds) {
		w.holdEnds = time.Now().Add(holdTime)
	}
	took := time.Since(began)
	w.checkpoint()
	w.Logf("%s: passed in %.1fs, checkpoint %.1fs; acknowledged so far: %s",
		e.name, took.Seconds(), (time.Since(began) - took).Seconds(), w.totals())
	if e.undo != nil {
		w.apply(*e.undo)
	}
}
