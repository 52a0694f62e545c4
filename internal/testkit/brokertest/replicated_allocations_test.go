//go:build !race

package brokertest

import (
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
)

// On three nodes an append allocates only the message that forwards it. The rest is the cost of the
// entries, mostly in Raft. The race detector would make pools forget.
func TestReplicatedAppendsAllocateLittle(t *testing.T) {
	const forEntries = 415 // two entries take about 400; one more allocation for each forwarded append exceeds it
	c := &spread{t: t, nodes: map[record.NodeID]*Node{1: Start(t, Options{})}}
	for range 2 { // with a fourth node, the replicas would also keep each other's results
		n := c.nodes[1].addNode(false)
		c.nodes[n.NodeID()] = n
	}
	voters := []record.NodeID{1, 2, 3}
	first := c.nodes[1].Create("log", 1).Partitions[0]
	id := first.Shard()
	c.place(id, voters)
	c.lead(id, 1)
	c.until("a voter has no local replica", func() bool { return !c.nodes[2].Remote(id) && !c.nodes[3].Remote(id) })

	var b record.Builder
	b.Reset(record.Template(record.None))
	b.Add(record.Record{Timestamp: record.NoTimestamp, Value: []byte("value")})
	batch, err := b.AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	var partitions []*shard.Partition
	for _, n := range voters {
		partitions = append(partitions, c.nodes[n].Metadata.Topic("log").Partitions[0])
	}
	appends := make([]shard.Append, 48)
	var sent, offsets record.Offset
	done := func(a *shard.Append) {
		offsets += a.Base
		if a.Err != nil {
			t.Error(a.Err)
		}
	}
	got := testing.AllocsPerRun(200, func() {
		for i := range appends {
			appends[i].Batch, appends[i].Done = batch, done
			partitions[i%len(partitions)].Forward(&appends[i])
			sent++
		}
		c.nodes[1].Settle()
	})
	if want := sent * (sent - 1) / 2; offsets != want {
		t.Errorf("the offsets of %d appends add up to %d, want %d", sent, offsets, want)
	}
	forwarded := len(appends) * 2 / 3
	if got > float64(forwarded+forEntries) {
		t.Errorf("%d appends, %d of them forwarded, allocate %v times", len(appends), forwarded, got)
	}
}
