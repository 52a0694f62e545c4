//go:build lifecycle

package lifecycle

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

var (
	seed     = flag.Uint64("seed", 1, "decides the order of events, their victims and the rows")
	nodes    = flag.String("nodes", "", "1 or 3; empty: both")
	only     = flag.String("event", "", "the events to apply, separated by commas; empty: all")
	soak     = flag.Duration("for", 0, "how long to run on after the events, while resources must level off")
	released = flag.String("released", "", "the binary to upgrade from")
)

func TestPrograms(t *testing.T) { RequirePrograms(t) }

func TestLifecycle(t *testing.T) {
	t.Parallel()
	sizes := map[string][]int{"": {1, 3}, "1": {1}, "3": {3}}[*nodes]
	if sizes == nil {
		t.Fatalf("the shop runs on 1 node or on 3, not on %s", *nodes)
	}
	events := strings.FieldsFunc(*only, func(r rune) bool { return r == ',' })
	Run(t, Options{Seed: *seed, Nodes: sizes, Events: events, Soak: *soak, Released: *released})
}

// TestPlantedBugs runs TestLifecycle once for each bug, and requires it to fail because of that bug.
func TestPlantedBugs(t *testing.T) {
	t.Parallel()
	for bug, want := range map[envfault.Bug]string{
		envfault.DropRow:       "postgres_sales: 1 missing, 0 surplus",
		envfault.DoubleRow:     "parquet_sales: 0 missing, 1 surplus",
		envfault.HealthStaysOK: "the health check mirrors of the standby stays ok",
	} {
		t.Run(string(bug), func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(os.Args[0], "-test.run=TestLifecycle", "-nodes=1", "-event=kill")
			cmd.Env = append(os.Environ(), "PLANTED_BUG="+string(bug))
			if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
				t.Fatalf("the run has not failed with %q:\n%s", want, out)
			}
			t.Log("caught:", want)
		})
	}
}
