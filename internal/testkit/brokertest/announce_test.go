package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/state/member"
)

// A message for each shard and node, at each change of the members, would stall a large cluster.
func TestAnnouncementsDoNotGrowWithShardsOrChanges(t *testing.T) {
	c := newSpread(t)
	founder := c.nodes[1]
	founder.Create("wide", 4)
	founder.Advance(5 * time.Second)
	carried, began := founder.network.carried.Load(), founder.Clock.Mono()
	for i := range 20 {
		founder.changeMembers(&member.Invite{Secret: [32]byte{byte(i)}})
	}
	founder.Advance(10 * time.Second) // longer than a node believes an announcement
	rounds := int64((founder.Clock.Mono()-began)/(500*time.Millisecond)) + 1
	if got, most := founder.network.carried.Load()-carried, rounds*int64(len(c.nodes)-1); got > most {
		t.Errorf("%d messages for %d shards in %d rounds, want at most %d", got, len(founder.Shards()), rounds, most)
	}
	for _, p := range c.nodes[2].Metadata.Topic("wide").Partitions {
		if p.Leader() != 1 {
			t.Errorf("node 2 takes node %d for the leader of shard %d", p.Leader(), p.Shard())
		}
	}
}

func TestMalformedAnnouncementIsRefused(t *testing.T) {
	const msgLeaders = 46
	gateway := Start(t, Options{}).AddGateway()
	for _, body := range [][]byte{{msgLeaders, 1}, {msgLeaders, 1, 0x80}, {msgLeaders, 0xff, 0xff, 0xff, 0xff, 0x7f, 1}} {
		if gateway.Received(1, body) == nil {
			t.Errorf("%x is accepted", body)
		}
	}
	if err := gateway.Received(1, []byte{msgLeaders, 100, 1}); err != nil {
		t.Errorf("a shard that the node has yet to learn of is refused: %v", err)
	}
}
