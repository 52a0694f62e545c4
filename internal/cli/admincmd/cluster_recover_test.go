package admincmd

import (
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// TestRecoveredTransactions checks that the list is ordered by producer, and warns against resending blindly.
func TestRecoveredTransactions(t *testing.T) {
	var out strings.Builder
	err := showRecovered(&out, &apitypes.Recovered{Transactions: []apitypes.RecoveredTransaction{
		{Outcome: "aborted", Producer: 7, Topic: "orders", Partition: new(int32(3))},
		{Outcome: "fenced", Producer: 2, TransactionalID: "billing"},
		{Outcome: "aborted", Producer: 7, Group: "readers"},
	}})
	const want = `
  fenced: transactional id "billing" (producer 2)
  aborted: the records of producer 7 in topic "orders", partition 3
  aborted: the offsets of producer 7 in group "readers"
a fenced or aborted transaction may have been committed in other partitions`
	if err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %v and\n%s\nwant it to contain%s", err, out.String(), want)
	}
}

// TestRecoveredOffsets checks that the result says where every topic continues, since it cannot be asked for again.
func TestRecoveredOffsets(t *testing.T) {
	r := apitypes.Recovery{Shard: 1, Partitions: 2 * (shownTopics + 1)}
	for i := range int64(shownTopics + 1) {
		r.Topics = append(r.Topics, apitypes.RecoveredTopic{Tenant: "/", Name: "t", Partitions: []int32{0, 3}, Ends: []int64{7, i}})
	}
	var out strings.Builder
	err := showRecovered(&out, &apitypes.Recovered{Recovery: r})
	for _, want := range []string{"skip records until you move them back", "partition 0,3, continues at offset 7,20\n"} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("got %v and\n%s\nwant it to contain %q", err, out.String(), want)
		}
	}
}
