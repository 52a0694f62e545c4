package admincmd

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func TestAMoveThatWasGivenUpFails(t *testing.T) {
	watch := watchMove(8, apitypes.NewMove{From: 4, To: 1})
	unmoved := &apitypes.Cluster{Shards: []apitypes.ClusterShard{{ID: 8, Voters: []uint64{2, 3, 4}}}}
	for poll := range maxMoveDoubts + 1 {
		if doing, _, err := watch(unmoved); (err != nil) != (poll == maxMoveDoubts) || err == nil && doing == "" {
			t.Fatalf("poll %d: %q, %v", poll, doing, err)
		}
	}
}

func TestRecoveryLabelsEveryRow(t *testing.T) {
	var out strings.Builder
	plan := apitypes.Recovery{
		Shard:    3,
		Lost:     []uint64{3, 4},
		Source:   "replica",
		AlsoLost: []uint32{4, 7},
		Topics:   make([]apitypes.RecoveredTopic, shownTopics+1),
	}
	plan.Queries = []apitypes.RecoveredQuery{{Tenant: "/", ID: "Q"}}
	err := showRecovery(&out, &plan, shownTopics)
	if err != nil || strings.Contains(out.String(), "\n-") || !strings.Contains(out.String(), "shards 4,7") ||
		!strings.Contains(out.String(), `"Q" in vhost "/" may lack`) {
		t.Errorf("%v:\n%s", err, &out)
	}
}
