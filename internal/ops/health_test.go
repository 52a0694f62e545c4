package ops

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/store"
)

// TestVerdicts covers the states that are hard to bring a server into. Package web tests the
// checks of lag and dead letters on a running server.
func TestVerdicts(t *testing.T) {
	line := func(status, message string) string { return status + ": " + message }
	disk := func(state store.HealthState) string {
		return line(checkDisk(shard.Health{Health: store.Health{State: state, Err: errors.New("EIO"), Free: 5 << 20, Total: 3 << 30, FullBelow: 1 << 20}}))
	}
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	certificates := func(days int) string {
		return line(checkCertificates([]Listener{
			{Protocol: "http"}, {Protocol: "amqp", Expires: now.AddDate(1, 0, 0)}, {Protocol: "kafka", Address: ":9093", Expires: now.AddDate(0, 0, days)},
		}, now, 30))
	}
	cluster := func(alive ...bool) string {
		s := membership.Status{Shards: []membership.ShardStatus{{Leader: 1, Voters: []record.NodeID{1, 2, 3}}}}
		for i, is := range alive {
			state := map[bool]membership.State{true: membership.Alive, false: membership.Unreachable}[is]
			s.Nodes = append(s.Nodes, membership.NodeStatus{Node: &member.Node{ID: record.NodeID(i + 1)}, State: state})
		}
		return line(checkCluster(s))
	}
	for _, c := range []struct{ got, want string }{
		{disk(store.Healthy), "ok: 5 MiB free of 3.0 GiB"},
		{disk(store.DiskWarn), "warning: 5 MiB free of 3.0 GiB: messages will be refused below 1 MiB"},
		{disk(store.DiskFull), "critical: 5 MiB free"},
		{
			line(checkDisk(shard.Health{Health: store.Health{State: store.DiskFull, Free: 38 << 20, Total: 200 << 20, ResumeAt: 72 << 20}})),
			"critical: 38 MiB free of 200 MiB: messages are refused until 72 MiB are free",
		},
		{disk(store.Dead), "critical: the storage has failed: EIO"},
		{line(checkMemory(shard.Health{Memory: shard.Memory{Used: 2 << 30, Limit: 1 << 30, Low: true}})), "critical: 2.0 GiB used of 1.0 GiB"},
		{certificates(31), "ok: all are valid until 2030-02-01"},
		{certificates(29), "warning: the certificate of kafka at :9093 expires on 2030-01-30"},
		{certificates(-1), "critical: the certificate of kafka at :9093 expired on 2029-12-31"},
		{cluster(true, true, true), "ok: 3 nodes"},
		{cluster(true, true, false), "critical: "},
		{cluster(true, true, true, false), "warning: node 4 cannot be reached: start it, or remove it with 'polylog cluster retire 4'"},
		{line(summarize([]finding{{"", 1, "a"}, {"", 5, "b"}, {"", 3, "c"}, {"", 4, "d"}, {"", 2, "e"}}, "")), "warning: b, d, c, and 2 more"},
	} {
		if !strings.HasPrefix(c.got, c.want) {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestLossesAreReportedForAnHour(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		p    Position
		want bool
	}{
		{Position{Missed: 1, MissedAt: now.Add(-59 * time.Minute)}, true},
		{Position{Missed: 1, MissedAt: now.Add(-61 * time.Minute)}, false},
		{Position{Missed: 1, BelowStart: true}, true},
	} {
		if g := (Group{Positions: []Position{c.p}}); g.MissedRecently(now) != c.want {
			t.Errorf("%+v: want %t", c.p, c.want)
		}
	}
}
