package deadletter

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/record"
)

func TestDeathsCount(t *testing.T) {
	var history []Death
	for i, d := range []Death{
		{Queue: "a", Reason: "expired", Time: 1, Exchange: "x", Keys: []string{"k"}},
		{Queue: "b", Reason: "rejected", Time: 2},
		{Queue: "a", Reason: "expired", Time: 3, Exchange: "y"},
	} {
		d.Count = 1
		history = AddDeath(history, d)
		if len(history) != min(i+1, 2) {
			t.Fatalf("after %d deaths: %+v", i+1, history)
		}
	}
	if d := history[0]; d.Queue != "a" || d.Count != 2 || d.Time != 1 || d.Exchange != "x" {
		t.Errorf("the latest: %+v", d)
	}
	if Cycles(history[:1], "b") || !Cycles(history[:1], "a") || Cycles(history, "b") {
		t.Error("a cycle is where no one has rejected the record since")
	}
	r := record.Record{Value: []byte("v")}
	r.Headers.Add(HeaderDeaths, []byte("not JSON"))
	if _, err := Deaths(&r); err == nil {
		t.Error("any header is taken for a history")
	}
}
