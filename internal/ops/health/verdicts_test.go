package health

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/state/unroutable"
)

func TestEveryRemovalHasAVerdict(t *testing.T) {
	for why := removal.Reason(0); why.Valid(); why++ {
		for outcome := removal.Outcome(0); outcome.Valid(); outcome++ {
			if RulingOf(why, outcome) == nil {
				t.Errorf("Rulings has no row for the reason %s with the outcome %q", why, outcome)
			}
		}
	}
	for outcome := range unroutable.Outcome(unroutable.Outcomes) {
		rows := slices.DeleteFunc(slices.Clone(Rulings), func(r *Ruling) bool { return !slices.Contains(r.Unrouted, outcome) })
		if len(rows) != 1 {
			t.Errorf("Rulings has %d rows for the unroutable outcome %s", len(rows), outcome)
		}
	}
}

// Each row of the accounts with a verdict must reach the report, with a next step.
func TestEveryLossIsAtLeastANote(t *testing.T) {
	queue := Object{Kind: Queue, Vhost: "/", Name: "jobs"}
	for why := removal.Reason(0); why.Valid(); why++ {
		for outcome := removal.Outcome(0); outcome.Valid(); outcome++ {
			counts := []Removed{{removal.Count{Reason: why, Outcome: outcome, Messages: 1}, epoch}}
			o := &Observations{Removals: []Removals{{Object: queue, Counts: counts}}}
			found, ruling := Judge(o, new(History), nil, new(Request), epoch), RulingOf(why, outcome)
			if ruling.Verdict == NoLoss && len(found) == 0 {
				continue
			}
			if len(found) != 1 || found[0].Code != ruling.Code || found[0].Check == "ready" || !strings.HasSuffix(found[0].Remedy, ".") {
				t.Errorf("%s, %q: %+v", why, outcome, found)
			}
		}
	}
}
