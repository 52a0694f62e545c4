package ops

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

func TestTimeOfTheWorkersLoss(t *testing.T) {
	// Each letter is the fate of one message, at the time of its position from 1 on: a is acknowledged, p purged,
	// and r deleted by retention.
	for _, c := range []struct {
		fates string
		inUse bool
		want  record.LogTime
	}{
		{"arrr", false, 4},
		{"rrr", false, 1},
		{"rrr", true, 3},
		{"arrprrr", false, 5},
		{"arrparr", false, 7},
		{"aparprr", false, 6},
	} {
		var ledger removal.Ledger
		for i, fate := range c.fates {
			if why, ok := map[rune]removal.Reason{'p': removal.Purged, 'r': removal.Retention}[fate]; ok {
				ledger.Add(record.LogTime(i+1), record.Offset(i), record.Offset(i), removal.Cause{Reason: why})
			}
		}
		all := []shard.Accounts{{}, {Queue: new(ledger.Account(record.Offset(len(c.fates)), 0))}}
		if _, at := missedByWorkers(all, c.inUse); at != c.want {
			t.Errorf("%s, in use %v: the loss has the time %d, want %d", c.fates, c.inUse, at, c.want)
		}
	}
}
