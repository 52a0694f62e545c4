package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/record"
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

// A round can see a queue's backlog and then miss its log, and rounds can end out of order.
func TestADeletionDuringARoundCountsOnce(t *testing.T) {
	backlog := []Reader{{Object: Object{Kind: Queue, Vhost: "/", Name: "jobs"}, Log: 1, Waiting: 2}}
	exists, gone := map[record.TopicID]bool{1: true}, map[record.TopicID]bool{}
	for name, rounds := range map[string][]struct {
		second  int
		readers []Reader
		logs    map[record.TopicID]bool
	}{
		"during a round": {{0, backlog, exists}, {1, backlog, gone}, {2, nil, gone}},
		"out of order":   {{0, backlog, exists}, {2, nil, gone}, {1, backlog, exists}, {3, nil, gone}},
	} {
		var history History
		var found []Finding
		for _, r := range rounds {
			o := &Observations{Complete: true, Readers: r.readers, Logs: r.logs}
			found = Judge(o, &history, nil, new(Request), epoch.Add(time.Duration(r.second)*time.Second))
		}
		if len(found) != 1 || found[0].Amount != 2 {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
