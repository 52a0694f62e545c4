package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/state/group"
)

// beat sends a heartbeat of a member of the consumer group g, which reads the topic t.
func (n *Node) beat(member string, epoch int32, owned group.Partitions) group.HeartbeatReply {
	r := group.HeartbeatReply{Err: errNoAnswer}
	n.Groups.GroupHeartbeat(&group.Heartbeat{
		Type: group.Consumer, Group: "g", Member: member, Epoch: epoch, RebalanceTimeout: 60_000, Topics: []string{"t"}, Owned: owned,
	}, func(reply group.HeartbeatReply) { r = reply })
	n.Settle()
	return r
}

func TestConsumerThatHoldsUpOthersIsRemoved(t *testing.T) {
	for _, c := range []struct {
		name            string
		beats, releases bool
		want            group.Reason
		partitions, at  int // partitions that member b gets, and after how many seconds
	}{
		{"silent", false, false, group.SessionExpired, 2, 49},
		{"keeps its partitions", true, false, group.RebalanceTimedOut, 2, 63},
		{"gives them up", true, true, group.MemberJoined, 1, 7},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := Start(t, Options{})
			kept := group.Partitions{{Topic: n.Create("t", 2).UUID}}
			a, b, at := n.beat("a", 0, nil), n.beat("b", 0, nil), -1
			n = n.Restart()
			var owned group.Partitions
			for second := 0; second < 140; second += 7 {
				if c.beats && a.Err == nil {
					a = n.beat("a", a.Epoch, owned)
				}
				if c.releases {
					owned = kept
				}
				b = n.beat("b", b.Epoch, nil)
				if len(b.Assignment) > 0 && at < 0 {
					at = second
				}
				n.Advance(7 * time.Second)
			}
			if cause := n.describe("g").Cause; at != c.at || cause.Reason != c.want || len(b.Assignment[0].Partitions) != c.partitions {
				t.Errorf("b has %+v since second %d: %v", b, at, cause)
			}
		})
	}
}
