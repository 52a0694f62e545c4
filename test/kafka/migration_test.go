package kafka

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// TestRollingMigration moves a live group to the consumer protocol and back, one member
// at a time: nothing is lost and nothing is read twice.
func TestRollingMigration(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"range", "cooperative-sticky"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := harness.Start(t, "--kafka-default-partitions", "6", "--kafka-group-initial-rebalance-delay", "0s")
			if _, errs, code := s.CLI("", "group", "alter", "crew", "-c", "consumer.heartbeat.interval.ms=100"); code != 0 {
				t.Fatal(errs)
			}
			p := newClient(t, s)
			produce(t, p, "work", "first", 60)
			c := newCrew(t, s, kgo.Balancers(balancers()[name]))
			hands := []*hand{c.hire(), c.hire()}
			awaitStable(t, s, "classic")
			for round, want := range []string{"consumer", "consumer", "consumer", "classic"} {
				prefix := fmt.Sprint("round", round)
				hands[round%2].quit()
				if round < 2 {
					hands[round%2] = c.hire(kgo.ServerSideBalancer())
				} else {
					hands[round%2] = c.hire()
				}
				produce(t, p, "work", prefix, 300)
				awaitStable(t, s, want)
				c.expect(prefix, 300)
			}
			for round := range 4 {
				if twice := c.expect(fmt.Sprint("round", round), 300); len(twice) > 0 {
					t.Errorf("round %d: %d records came twice, such as %s", round, len(twice), twice[0])
				}
			}
			if out, _, _ := s.CLI("", "group", "describe", "crew"); !strings.Contains(out, " ago: ") || !strings.Contains(out, "interval.ms=100") {
				t.Errorf("the cause of the rebalance or the setting is missing:\n%s", out)
			}
		})
	}
}

// awaitStable waits until the command line shows two members of a stable group that read
// all six partitions.
func awaitStable(t *testing.T, s *harness.Server, kind string) {
	t.Helper()
	await(t, "a stable "+kind+" group", func() bool {
		var d struct {
			Type, State string
			Partitions  []struct{ Member string }
		}
		out, _, _ := s.CLI("", "group", "describe", "crew", "--format", "json")
		if json.Unmarshal([]byte(out), &d) != nil {
			return false
		}
		owned := map[string]int{}
		for _, p := range d.Partitions {
			owned[p.Member]++
		}
		return d.Type == kind && d.State == "Stable" && len(d.Partitions) == 6 && len(owned) == 2 && owned[""] == 0
	})
}
