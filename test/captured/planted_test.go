//go:build envfault

package captured

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/polylog-mq/polylog/internal/lib/fault/envfault"
)

// TestPlantedDifferences requires TestAnswersEqualPostgreSQL to find each planted difference within a few seeds.
func TestPlantedDifferences(t *testing.T) {
	for _, bug := range []envfault.Bug{envfault.EmptiedSumIsZero, envfault.NotInFindsNull} {
		t.Run(string(bug), func(t *testing.T) {
			t.Parallel()
			cmd := exec.Command(os.Args[0], "-test.run=TestAnswersEqualPostgreSQL", "-test.failfast", "-oracle-seeds=10")
			cmd.Env = append(os.Environ(), "PLANTED_BUG="+string(bug))
			out, err := cmd.CombinedOutput()
			found := regexp.MustCompile(`a silent difference: .*`).Find(out)
			if err == nil || found == nil {
				t.Fatalf("no seed has found a difference: %v", err)
			}
			t.Logf("caught: %.400s", found)
		})
	}
}

// TestPlantedBugs requires TestTablesEqualPostgreSQL to fail with each bug's symptom within a few seeds. The binary needs
// the same build tag.
func TestPlantedBugs(t *testing.T) {
	const maxSeeds, wrongRows = 20, `\w+: got \d+ rows instead of \d+\s+wrong: .*\s+missing: `
	for bug, symptom := range map[envfault.Bug]string{
		envfault.SkipTombstones:     wrongRows + `\[\]`,
		envfault.EndGenerationEarly: `the REFRESH of the unchanged table .*`,
		envfault.LoseLargeValue:     wrongRows + `.*[0-9a-f]{32}`,
		envfault.FlushSkipsCatalog:  wrongRows + `.*`,
	} {
		t.Run(string(bug), func(t *testing.T) {
			t.Parallel()
			for seed := 1; seed <= maxSeeds; seed++ {
				cmd := exec.Command(os.Args[0], "-test.run=TestTablesEqualPostgreSQL", "-seeds=1", fmt.Sprint("-seed=", seed))
				cmd.Env = append(os.Environ(), "PLANTED_BUG="+string(bug))
				out, err := cmd.CombinedOutput()
				if found := regexp.MustCompile(symptom).Find(out); err != nil && found != nil {
					t.Logf("caught at seed %d: %.400s", seed, found)
					return
				}
			}
			t.Errorf("none of %d seeds has failed with %q", maxSeeds, symptom)
		})
	}
}
