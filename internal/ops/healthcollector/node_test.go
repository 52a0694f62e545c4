package healthcollector

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/cluster/fitness"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/ops/health"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
	"github.com/polylog-mq/polylog/internal/sql"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/subject"
	"github.com/polylog-mq/polylog/internal/store"
)

// judged returns "STATUS: MESSAGE" of a check whose observations a function adds.
func judged(check string, observe func(*round) (summary string)) string {
	c := &round{Request: Everything(), self: health.NodeObject(1)}
	j := health.Judgement{Request: health.Request{Checks: []string{check}}, Summaries: map[string]string{check: observe(c)}}
	j.Findings = health.Judge(&c.Observations, new(health.History), nil, &j.Request, time.Unix(0, 0))
	result := j.Report(nil).Checks[0]
	return result.Status + ": " + result.Message
}

func wantPrefixes(t *testing.T, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		if !strings.HasPrefix(c[0], c[1]) {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestBlockedLog(t *testing.T) {
	audit := func(s logqueue.Status) string {
		return judged("log", func(c *round) string { return c.blockedLogs(map[string]logqueue.Status{"server": {}, "audit": s}) })
	}
	wantPrefixes(t, [][2]string{
		{audit(logqueue.Status{Blocked: time.Second, Dropped: 7}), "ok"},
		{audit(logqueue.Status{Blocked: time.Minute, Dropped: 7}), "warning: the audit log has been blocked for 1m0s (lines dropped: 7)"},
	})
}

// These states are hard to bring a server into.
func TestResources(t *testing.T) {
	disk := func(state store.HealthState, resumeAt uint64) string {
		h := shard.Health{
			Health: store.Health{State: state, Err: errors.New("EIO"), Free: 5 << 20, Total: 3 << 30, FullBelow: 1 << 20, ResumeAt: resumeAt},
		}
		return judged("disk", func(c *round) string { return c.disk(h) })
	}
	items := func(used, limit, largestSet int64) string {
		return judged("memory", func(c *round) string { c.items(used, limit, largestSet); return "" })
	}
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	certificates := func(days int) string {
		all := []ops.Listener{
			{Protocol: "http"},
			{Protocol: "amqp", Expires: now.AddDate(1, 0, 0)},
			{Protocol: "kafka", Address: ":9093", Expires: now.AddDate(0, 0, days)},
		}
		return judged("certificates", func(c *round) string { return c.certificates(all, now) })
	}
	lowMemory := func(limit uint64, forwards bool) string {
		h := shard.Health{Memory: shard.Memory{Used: 2 << 30, Limit: limit, Low: true}, ForwardsForMemory: forwards}
		return judged("memory", func(c *round) string { return c.memory(h, nil) })
	}
	schemas := func(u subject.Usage) string { return judged("schemas", func(c *round) string { return c.schemas(u) }) }
	wantPrefixes(t, [][2]string{
		{disk(store.Healthy, 0), "ok: 5.0 MiB free of 3.0 GiB"},
		{disk(store.DiskWarn, 0), "warning: 5.0 MiB free of 3.0 GiB: messages will be refused below 1.0 MiB"},
		{disk(store.DiskFull, 0), "critical: 5.0 MiB free"},
		{disk(store.DiskFull, 72<<20), "critical: 5.0 MiB free of 3.0 GiB: messages are refused until 72.0 MiB are free"},
		{disk(store.Dead, 0), "critical: the storage has failed: EIO"},
		{lowMemory(1, false), "critical: 2.0 GiB used, and memory.refuse-above is 0%: messages are refused"},
		{lowMemory(1<<30, false), "critical: 2.0 GiB used of 1.0 GiB: messages are refused"},
		{lowMemory(1<<30, true), "critical: 2.0 GiB used of 1.0 GiB: this node has handed its shards over"},
		{items(89, 100, 57<<20), "ok"},
		{items(90, 0, 0), "ok"},
		{items(90, 100, 0), "warning: Redis strings"},
		{items(0, 100, 58<<20), "warning: a sorted set"},
		{certificates(31), "ok: all are valid until 2030-02-01"},
		{certificates(29), "warning: the certificate of kafka at :9093 expires on 2030-01-30"},
		{certificates(-1), "critical: the certificate of kafka at :9093 expired on 2029-12-31"},
		{schemas(subject.Usage{Versions: 79_999, Bytes: 100 << 20}), "ok"},
		{schemas(subject.Usage{Versions: 80_000}), "warning"},
		{schemas(subject.Usage{Versions: 50_000, Bytes: 103 << 20}), "warning"},
	})
}

func TestSheddingNodeIsNotReady(t *testing.T) {
	ready := func(v fitness.Verdict) string {
		return judged("ready", func(c *round) string { c.shedding(v); return "" })
	}
	wantPrefixes(t, [][2]string{
		{ready(fitness.Draining | fitness.MemoryAlarm), "ok"},
		{ready(fitness.HungDisk | fitness.StalledDisk), "critical: the server refuses clients, because it has a hung disk"},
	})
}

func TestOtherNodes(t *testing.T) {
	nodes := func(v fitness.Verdict) string {
		s := membership.Status{Nodes: []membership.NodeStatus{{Node: &member.Node{ID: 7}, Verdict: v}}}
		return judged("nodes", func(c *round) string { return c.nodes(&s) })
	}
	wantPrefixes(t, [][2]string{
		{nodes(fitness.Draining | fitness.Unsettled | fitness.RecentAlarm), "ok"},
		{nodes(fitness.MemoryAlarm | fitness.RecentAlarm), "warning: node 7 has a memory alarm"},
		{nodes(fitness.HungDisk | fitness.StalledDisk), "warning: node 7 has a hung disk"},
		{nodes(fitness.Flapping | fitness.NoMajority), "warning: node 7 has an unsteady link"},
		{nodes(fitness.CrashLoop), "warning: node 7 has crashed repeatedly"},
	})
}

func TestClusterAndPlacement(t *testing.T) {
	cluster := func(alive ...bool) string {
		s := membership.Status{Shards: []membership.ShardStatus{{Leader: 1, Voters: []record.NodeID{1, 2, 3}}}}
		for i, is := range alive {
			state := map[bool]membership.State{true: membership.Alive, false: membership.Unreachable}[is]
			s.Nodes = append(s.Nodes, membership.NodeStatus{Node: &member.Node{ID: record.NodeID(i + 1)}, State: state})
		}
		return judged("cluster", func(c *round) string { return c.cluster(&s) })
	}
	placement := func(moves ...membership.Move) string {
		return judged("placement", func(c *round) string { return c.placement(&membership.Status{Moves: moves}) })
	}
	running := membership.Move{Shard: 1, To: 4}
	blocked := func(id record.ShardID, why string) membership.Move { return membership.Move{Shard: id, Blocked: why} }
	wantPrefixes(t, [][2]string{
		{cluster(true, true, true), "ok: 3 nodes"},
		{cluster(true, true, false), "critical: "},
		{cluster(true, true, true, false), "warning: node 4 cannot be reached: start it, or remove it with 'polylog cluster retire 4'"},
		{placement(), "ok: no shard is moving"},
		{placement(running, blocked(2, string(member.NotItsTurn))), "ok: moves under way or waiting: 2"},
		{
			placement(running, blocked(3, "no room"), blocked(4, "no leader"), blocked(5, "no room")),
			"warning: shard 4 cannot move (no leader), shards 3, 5 cannot move (no room)",
		},
	})
}

func TestQueries(t *testing.T) {
	var history health.History
	moving := func(next record.Offset, lag int64) *sql.Status {
		return &sql.Status{Lag: lag, Partitions: []sql.PartitionStatus{{Next: next}}}
	}
	held := func(watermark int64) sql.Query {
		return sql.Query{State: sql.Running, Status: moving(50, 0), Hold: &sql.Hold{Watermark: watermark, Reason: "the reason"}}
	}
	now := time.Unix(0, 0)
	for i, step := range []struct {
		minutes int
		query   sql.Query
		want    string
	}{
		{10, sql.Query{State: sql.Running, Status: moving(0, 0)}, ""},
		{4, sql.Query{State: sql.Running, Status: moving(0, 100)}, ""}, // idle time does not count
		{4, sql.Query{State: sql.Running, Status: moving(50, 900)}, ""},
		{3, sql.Query{State: sql.Running, Status: moving(50, 900)}, "QUERY_STUCK Q in shop has been stuck for 6m0s with a lag of 900"},
		{10, sql.Query{State: sql.Paused, Status: moving(50, 900)}, ""},
		{1, sql.Query{State: sql.Running, Status: moving(50, 900)}, ""}, // nor does a pause
		{1, sql.Query{State: sql.Failed, Failure: "the reason"}, "QUERY_FAILED Q in shop has failed: the reason"},
		{1, sql.Query{State: sql.Paused, Warning: "rows are missing", Lost: true}, "RESULTS_WRONG Q in shop: rows are missing"},
		{1, sql.Query{State: sql.Paused, LateRows: 2}, "ROWS_LATE late rows of Q in shop: 2"},
		{4, held(1), ""},
		{4, held(2), ""},
		{3, held(2), "QUERY_HELD_BACK Q in shop has been held back for 6m0s: the reason"},
	} {
		got := ""
		for range step.minutes {
			c := &round{Observations: health.Observations{Complete: true}}
			step.query.ID, now, got = "Q", now.Add(time.Minute), ""
			c.query(sql.TenantQuery{Tenant: "shop", Query: &step.query})
			for _, f := range health.Judge(&c.Observations, &history, nil, new(health.Request), now) {
				got += string(f.Code) + " " + f.Message
			}
		}
		if got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestWorkersAreExpectedUntilAPurge(t *testing.T) {
	// Each letter is the fate of one message: a is acknowledged, p purged, and r deleted by retention.
	for fates, want := range map[string]bool{
		"arrr":    true,
		"rrr":     false,
		"arrprrr": false,
		"arrparr": true,
		"aparprr": false,
		"ap":      false,
		"pa":      true,
	} {
		var ledger removal.Ledger
		for i, fate := range fates {
			if why, ok := map[rune]removal.Reason{'p': removal.Purged, 'r': removal.Retention}[fate]; ok {
				ledger.Add(record.LogTime(i+1), record.Offset(i), record.Offset(i), removal.Cause{Reason: why})
			}
		}
		parts := []part{{account: &noAccount}, {account: new(ledger.Account(record.Offset(len(fates)), 0))}}
		var at int64
		for _, x := range parts[1].removed() {
			if x.Reason == removal.Retention {
				at = x.At.UnixMilli()
			}
		}
		if workersExpected(parts) != want || int(at) != strings.LastIndex(fates, "r")+1 {
			t.Errorf("%s: expected %t, with a loss at %d", fates, !want, at)
		}
	}
}

func TestEveryCheckHasACollector(t *testing.T) {
	if got, want := slices.Sorted(maps.Keys(collectors)), slices.Sorted(slices.Values(health.CheckNames())); !slices.Equal(got, want) {
		t.Errorf("the collectors are %v, and the checks %v", got, want)
	}
}
