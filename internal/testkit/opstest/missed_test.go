package opstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func TestWhatCountsAsMissed(t *testing.T) { //nolint:tparallel // the steps share one node
	t.Parallel()
	onBoth(t, func(*config.Config) {}, func(n *node) {
		skipEarlierRecords(n)
		moveToAnotherTopic(n)
		addPartitionWhileStopped(n)
		neverCommit(n)
		commitWithinBacklog(n)
		commitBeyondBacklog(n)
		reportOldPendingEntries(n)
		showBacklogOfTopicWorkers(n)
		showIteratorAge(n)
	})
}

// wantNoneMissed checks that no front end reports missed records for a consumer group.
func (n *node) wantNoneMissed(name string) {
	n.t.Helper()
	n.eventually(name+" has missed nothing", func() bool {
		return decoded[apitypes.Group](n, n.api("GET", "/v1/groups/"+name, "")).Missed == 0
	})
	n.cli("check", "losses", name)
	if text := n.cli("group", "describe", name) + n.page("/group", "name", name); strings.Contains(text, "deleted before commit") {
		n.t.Errorf("%s has missed records:\n%.3000s", name, text)
	}
}

// The consumer starts at the end of two partitions, and commits only in the one that gets a record.
func skipEarlierRecords(n *node) {
	n.cli("topic", "create", "news", "-p", "2")
	for p := range 2 {
		n.produceLines("1\n2\n3\n", "news", "-p", fmt.Sprint(p))
	}
	joined, leave := n.joinAlone("latest", "news", 0, 1)
	n.awaitTracked("latest", "news")
	n.produceLines("4\n", "news", "-p", "0")
	n.commitFirst("latest", joined, "news", 4)
	n.eventually("the older records are only a note", func() bool {
		h := decoded[apitypes.Health](n, n.api("GET", "/v1/health?checks=lag&name=latest&max-lag=0s", ""))
		return h.Healthy && len(h.Notes) == 1 && h.Notes[0].Code == "RECORDS_SKIPPED"
	})
	n.cli("topic", "trim", "news", "--before", "end")
	n.wantNoneMissed("latest")

	leave()
	n.produceLines("4\n5\n", "news", "-p", "1")
	n.cli("topic", "trim", "news", "--before", "end")
	n.wantMissed("latest", "", 2)
}

func moveToAnotherTopic(n *node) {
	read := func(topic string, offset int64) {
		n.produceLines("1\n", topic)
		joined, leave := n.joinAlone("mover", topic, 0)
		n.awaitTracked("mover", topic)
		n.commitFirst("mover", joined, topic, offset)
		leave()
	}
	read("old", 1)
	read("new", 1)
	n.produceLines("2\n3\n", "old")
	n.cli("topic", "trim", "old", "--before", "end")
	n.wantNoneMissed("mover")

	read("old", 4)
	n.awaitCounts("mover", 1, 2)
	n.wantMissed("mover", "", 2)
}

func addPartitionWhileStopped(n *node) {
	n.produceLines("1\n", "growing")
	joined, leave := n.joinAlone("sleeper", "growing", 0)
	n.awaitTracked("sleeper", "growing")
	n.commitFirst("sleeper", joined, "growing", 1)
	leave()
	n.cli("topic", "alter", "growing", "-p", "2")
	n.produceLines("1\n2\n3\n", "growing", "-p", "1")
	n.cli("topic", "trim", "growing", "--before", "end")
	n.wantMissed("sleeper", "", 3)
}

// The consumer is stuck at its first record, while its backlog and then later records are deleted.
func neverCommit(n *node) {
	n.produceLines("1\n2\n3\n", "poisoned")
	joined, _ := n.joinAlone("stuck", "poisoned", 0)
	n.awaitTracked("stuck", "poisoned")
	n.wantNoneMissed("stuck")

	n.cli("topic", "trim", "poisoned", "--before", "end")
	n.wantDeletedBacklog("stuck", 3)

	n.produceLines("4\n5\n", "poisoned")
	n.cli("topic", "trim", "poisoned", "--before", "end")
	n.wantMissed("stuck", "", 2)

	n.produceLines("6\n", "poisoned")
	n.commitFirst("stuck", joined, "poisoned", 6)
	n.awaitCounts("stuck", 1, 2)
	n.wantMissed("stuck", "", 2)
}

// The consumer's first commit shows that it reads the backlog, of which a part is gone by then.
func commitWithinBacklog(n *node) {
	n.produceLines("1\n2\n3\n4\n5\n", "heavy")
	joined, _ := n.joinAlone("tardy", "heavy", 0)
	n.awaitTracked("tardy", "heavy")
	n.cli("topic", "trim", "heavy", "--before", "2")
	n.wantDeletedBacklog("tardy", 2)
	n.commitFirst("tardy", joined, "heavy", 5)
	n.awaitCounts("tardy", 1, 2)
	n.wantMissed("tardy", "", 2)
}

// The first commit shows that the group has started at the end, so only the figure outlasts it.
func commitBeyondBacklog(n *node) {
	n.produceLines("1\n2\n3\n", "doubtful")
	joined, _ := n.joinAlone("recovered", "doubtful", 0)
	n.awaitTracked("recovered", "doubtful")
	n.cli("topic", "trim", "doubtful", "--before", "2")
	n.wantDeletedBacklog("recovered", 2)
	n.produceLines("4\n", "doubtful")
	n.commitFirst("recovered", joined, "doubtful", 4)
	n.awaitGroup("recovered", "has stored its deleted backlog", func(g *broker.GroupSurvey) bool {
		return len(g.Missed) == 1 && g.Missed[0].DeletedBacklog > 0
	})
	n.cli("check", "losses", "recovered")
	n.contains(n.cli("group", "describe", "recovered"), "backlog      2 offsets deleted")
}

// wantDeletedBacklog waits for a group's deleted backlog in health, and checks the other front ends.
func (n *node) wantDeletedBacklog(name string, want int64) {
	n.t.Helper()
	n.reports("losses&name="+name, apitypes.HarmLag, fmt.Sprintf("has missed %d unless it starts at the end", want))
	if g := decoded[apitypes.Group](n, n.api("GET", "/v1/groups/"+name, "")); g.DeletedBacklog != want || g.Missed != 0 {
		n.t.Errorf("%s has a deleted backlog of %d and has missed %d, want %d and 0", name, g.DeletedBacklog, g.Missed, want)
	}
	n.contains(n.cli("group", "describe", name), fmt.Sprintf("backlog      %d offsets deleted", want))
	n.contains(n.page("/group", "name", name), fmt.Sprintf("Deleted before its first commit: %d records", want))
	if n.Broker().Groups.CoordinatorOf(name) == n.Broker().NodeID() {
		n.contains(n.api("GET", "/metrics/per-object", ""), fmt.Sprintf("polylog_group_deleted_backlog_records{group=%q", name))
	}
}

func reportOldPendingEntries(n *node) {
	n.redisCommand("XGROUP", "CREATE", "tasks", "doers", "0", "MKSTREAM")
	n.redisCommand("XADD", "tasks", "1-0", "value", "v")
	n.redisCommand("XREADGROUP", "GROUP", "doers", "gone", "STREAMS", "tasks", ">")
	n.cli("check", "lag", "doers")
	n.redisCommand("XCLAIM", "tasks", "doers", "gone", "0", "1-0", "IDLE", "3600000", "JUSTID")
	n.reports("lag&name=doers", apitypes.HarmLag, "unacknowledged for 1h")
	n.contains(n.cli("group", "describe", "doers"), "pending for  1h")
	n.contains(n.page("/group", "name", "doers", "stream", "tasks"), "An entry has been pending for 1 h")
	if n.Broker().Metadata.Topic("tasks").Partitions[0].Leader() == n.Broker().NodeID() {
		n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_group_pending_seconds{group="doers",kind="redis",partition="0",topic="tasks",vhost="/"} 3`)
	}
	n.redisCommand("XACK", "tasks", "doers", "1-0")
	n.eventually("the warning has ended", func() bool { return n.health("lag&name=doers").Harm == "" })
}

func TestMarkersAreNotMissed(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("topic", "create", "ledger")
	n.transact("ledger", "committed", "aborted")
	n.eventually("both markers are written", func() bool {
		bounds, _ := n.Broker().Metadata.Topic("ledger").Partitions[0].LastBounds()
		return bounds.Stable == 4
	})
	n.cli("group", "seek", "complete", "--topic", "ledger", "--to", "1")
	n.cli("group", "seek", "late", "--topic", "ledger", "--to", "0")
	n.cli("topic", "trim", "ledger", "--before", "end")
	n.wantNoneMissed("complete")
	n.wantMissed("late", "", 1)

	// The second commit follows any count that the first one has caused.
	n.cli("group", "seek", "complete", "--to", "end")
	n.cli("group", "seek", "complete", "--to", "end")
	n.cli("group", "seek", "late", "--to", "end")
	n.awaitCounts("late", 1, 1)
	n.wantMissed("late", "", 1)
	n.wantNoneMissed("complete")
}

// The group has read the first of three transactions, and the trim stops right after its marker.
func TestMarkersAreNotMissedByRedisGroups(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("topic", "create", "ledger")
	n.transact("ledger", "committed", "committed", "committed")
	n.eventually("all markers are written", func() bool {
		bounds, _ := n.Broker().Metadata.Topic("ledger").Partitions[0].LastBounds()
		return bounds.Stable == 6
	})
	n.redisCommand("XGROUP", "CREATE", "ledger", "complete", "0")
	n.redisCommand("XGROUP", "CREATE", "ledger", "late", "0")
	n.redisCommand("XREADGROUP", "GROUP", "complete", "c", "COUNT", "1", "STREAMS", "ledger", ">")
	n.redisCommand("XTRIM", "ledger", "MAXLEN", "2")
	for range 2 { // before and after the groups move on
		n.cli("check", "losses", "complete")
		n.wantMissed("late", "ledger", 1)
		n.redisCommand("XREADGROUP", "GROUP", "complete", "c", "STREAMS", "ledger", ">")
		n.redisCommand("XREADGROUP", "GROUP", "late", "c", "STREAMS", "ledger", ">")
	}
}

// The groups have read the first transaction, and the trim stops before the last one, in the middle of a segment.
func TestMarkersBeforeATrimAreNotMissed(t *testing.T) {
	t.Parallel()
	n := single(t)
	for topic, trim := range map[string]func(){
		"by-kafka": func() { n.cli("topic", "trim", "by-kafka", "--before", "4", "--partition", "0") },
		"by-http":  func() { n.api("POST", "/v1/topics/by-http/trim", `{"before":4}`) },
	} {
		n.cli("topic", "create", topic)
		n.transact(topic, "committed", "aborted", "committed", "committed")
		n.eventually("all markers are written", func() bool {
			bounds, _ := n.Broker().Metadata.Topic(topic).Partitions[0].LastBounds()
			return bounds.Stable == 8
		})
		n.cli("group", "seek", "complete-"+topic, "--topic", topic, "--to", "1")
		n.cli("group", "seek", "late-"+topic, "--topic", topic, "--to", "0")
		trim()
		n.wantMissed("late-"+topic, "", 1)
		n.wantNoneMissed("complete-" + topic)
	}
}

func TestTrimInsideABatchIsMissed(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("topic", "create", "ledger")
	n.produceBatch("ledger", batchOf(n, record.None, "a", "b", "c", "d"))
	n.cli("group", "seek", "late", "--topic", "ledger", "--to", "1")
	n.cli("topic", "trim", "ledger", "--before", "3", "--partition", "0")
	n.wantMissed("late", "", 2)
}

func TestRedisGroupOfACompactedTopic(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.cli("topic", "create", "prices", "-p", "1", "-c", "cleanup.policy=compact")
	n.redisCommand("XGROUP", "CREATE", "prices", "pricers", "0")
	n.redisCommand("XADD", "prices", "*", "key", "k", "value", "v")
	n.contains(n.cli("group", "describe", "pricers", "--stream", "prices"), "XINFO GROUPS")

	// The commands for streams refuse it, so it must not be shown as one.
	if s := decoded[apitypes.Stream](n, n.api("GET", "/v1/streams/prices", "")); s.Type != apitypes.TypeTopic || len(s.Groups) != 1 {
		t.Errorf("the topic has the type %q and %d groups", s.Type, len(s.Groups))
	}
	n.contains(n.fails(5, "stream", "trim", "prices", "--keep", "1"), "polylog topic trim")
	if page := n.page("/stream", "name", "prices"); strings.Contains(page, `data-ask="trim"`) {
		t.Error("the console offers a trim that is refused")
	}
}
