package membership

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestSuccessor(t *testing.T) {
	steady := condition{Steady: true}
	for _, c := range []struct {
		name                    string
		own, two, three         condition
		behind, preferred, want record.NodeID
	}{
		{"the preferred node stays", steady, steady, steady, 0, 1, 0},
		{"the preferred node gets it back", steady, steady, steady, 0, 3, 3},
		{"not just after a restart", steady, steady, condition{}, 0, 3, 0},
		{"not while it lags", steady, steady, steady, 3, 3, 0},
		{"not while it drains", steady, steady, condition{Steady: true, Draining: true}, 0, 3, 0},
		{"a drain takes a node that has caught up", condition{Draining: true}, steady, condition{}, 2, 2, 3},
		{"or any that can lead", condition{Draining: true}, condition{Starting: true}, condition{Full: true}, 2, 1, 2},
		{"all disks are full", condition{Full: true}, condition{Full: true}, condition{Full: true, Steady: true}, 0, 3, 0},
		{"to the node that all reach", condition{Partial: true}, condition{Partial: true}, condition{}, 0, 2, 3},
		{"away from loopback", condition{Loopback: true}, condition{}, condition{Loopback: true}, 0, 1, 2},
	} {
		others := []candidate{{2, &report{condition: c.two}, c.behind != 2}, {3, &report{condition: c.three}, c.behind != 3}}
		if got := successor(&report{condition: c.own}, others, c.preferred); got != c.want {
			t.Errorf("%s: node %d, want %d", c.name, got, c.want)
		}
	}
}
