package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// brokenPort accepts messages and loses them, like a connection whose end has not been noticed yet.
type brokenPort struct{ port }

func (brokenPort) Work(record.NodeID, uint64, uint32, []byte) bool { return true }

// Connections have one direction, so the node that waits for a result never learns that the leader's
// connection has broken. All its later commands for that shard would wait behind the first.
func TestResultLostWithTheLeadersConnectionIsSentAgain(t *testing.T) {
	leader := Start(t, Options{})
	gateway := leader.AddGateway()
	p := gateway.Create("log", 1).Partitions[0]
	var answers []error
	write := func() {
		var b record.Builder
		b.Reset(record.Template(record.None))
		b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("value")})
		batch, err := b.AppendTo(nil)
		if err != nil {
			t.Fatal(err)
		}
		p.AppendAnywhere(&shard.Append{Batch: batch, Done: func(a *shard.Append) { answers = append(answers, a.Err) }})
		leader.Advance(time.Second)
	}
	write()
	leader.Connect(brokenPort{port{leader}}, 1)
	write()
	if len(answers) != 1 {
		t.Fatalf("the answers are %v, although only the first result can have arrived", answers)
	}
	leader.Connect(port{leader}, 1)
	leader.Linked(gateway.NodeID(), 0)
	leader.Linked(gateway.NodeID(), 2)
	write()
	if len(answers) != 3 || answers[1] != nil || answers[2] != nil {
		t.Errorf("the answers are %v, want three successes", answers)
	}
	if got := leader.Values(leader.Metadata.Topic("log").Partitions[0], 0); len(got) != 3 {
		t.Errorf("the log has %v", got)
	}
}
