package opstest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/polylog-mq/polylog/internal/bridge/shovel"
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/group"
)

func TestLagAndHarm(t *testing.T) { //nolint:tparallel // the steps share one node
	t.Parallel()
	onBoth(t, func(*config.Config) {}, func(n *node) {
		// The order matters, because the last steps look at all that has gone wrong.
		for _, step := range []func(*node){
			showPartitionsWithoutCommit, oweUncommittedPartitions, countMissedRecords, countMissedEntries,
			reportDeadShovel, reportFullQueues, rankByHarm, hideNamesFromLogin,
		} {
			step(n)
		}
	})
}

// health runs one check, which takes further parameters after a "&".
func (n *node) health(check string) apitypes.Check {
	n.t.Helper()
	return decoded[apitypes.Health](n, n.api("GET", "/v1/health?checks="+check, "")).Checks[0]
}

// reports waits until a check has found the harm, and then checks its message.
func (n *node) reports(check string, harm apitypes.Harm, texts ...string) {
	n.t.Helper()
	var got apitypes.Check
	n.eventually(fmt.Sprintf("the check %s finds %q", check, harm), func() bool { got = n.health(check); return got.Harm == harm })
	n.contains(got.Message, texts...)
}

// askCoordinator sends a request to each node, and returns the response of the one that succeeds.
func askCoordinator[R kmsg.Response](n *node, version int16, request kmsg.Request, code func(R) int16) (found R) {
	n.t.Helper()
	n.eventually("the coordinator answers", func() bool {
		for _, b := range askKafka[*kmsg.MetadataResponse](n, n.dial(n.Address("kafka", false)), 12, &kmsg.MetadataRequest{}).Brokers {
			found = askKafka[R](n, n.dial(fmt.Sprintf("%s:%d", b.Host, b.Port)), version, request)
			if code(found) == 0 {
				return true
			}
		}
		return false
	})
	return found
}

// joinAlone makes a group's only member own some partitions, until leave is called.
func (n *node) joinAlone(name, topic string, partitions ...int32) (joined *kmsg.JoinGroupResponse, leave func()) {
	n.t.Helper()
	joined = askCoordinator(n, 6, &kmsg.JoinGroupRequest{
		Group: name, InstanceID: new("static"), SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{
			Name:     "range",
			Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil),
		}},
	}, func(r *kmsg.JoinGroupResponse) int16 { return r.ErrorCode })
	all := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: partitions}}}
	askCoordinator(n, 4, &kmsg.SyncGroupRequest{
		Group: name, Generation: joined.Generation, MemberID: joined.MemberID,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: all.AppendTo(nil)}},
	}, func(r *kmsg.SyncGroupResponse) int16 { return r.ErrorCode })
	return joined, func() {
		request := &kmsg.LeaveGroupRequest{Group: name, Members: []kmsg.LeaveGroupRequestMember{{MemberID: joined.MemberID}}}
		askCoordinator(n, 4, request, func(r *kmsg.LeaveGroupResponse) int16 { return r.ErrorCode })
	}
}

// commitFirst commits an offset in a topic's partition 0.
func (n *node) commitFirst(name string, as *kmsg.JoinGroupResponse, topic string, offset int64) {
	n.t.Helper()
	askCoordinator(n, 8, &kmsg.OffsetCommitRequest{
		Group: name, Generation: as.Generation, MemberID: as.MemberID, RetentionTimeMillis: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// awaitCounts waits until a group has stored counts of missed records for the given number of partitions, and
// for at least the given total.
func (n *node) awaitCounts(name string, partitions int, total int64) {
	n.t.Helper()
	n.awaitGroup(name, "has stored its counts", func(g *broker.GroupSurvey) bool {
		var sum int64
		for _, m := range g.Missed {
			sum += m.Count
		}
		return len(g.Missed) == partitions && sum >= total
	})
}

// awaitTracked waits until the server has noted that a group reads a topic.
func (n *node) awaitTracked(name, topic string) {
	n.t.Helper()
	n.awaitGroup(name, "is tracked in "+topic, func(g *broker.GroupSurvey) bool {
		return slices.ContainsFunc(g.Tracked, func(t group.TrackedTopic) bool { return t.Name == topic && !t.Left })
	})
}

func (n *node) awaitGroup(name, what string, holds func(*broker.GroupSurvey) bool) {
	n.t.Helper()
	n.eventually(name+" "+what, func() bool {
		groups := n.Broker().Groups
		found, err := broker.AwaitValueContext(n.t.Context(), func(done func([]broker.GroupSurvey, error)) {
			groups.SurveyGroups(groups.HomeOf(name), name, done)
		})
		return err == nil && len(found) > 0 && holds(&found[0])
	})
}

// Three groups come to a topic with two partitions, each of which has lost two of its five records before.
func oweUncommittedPartitions(n *node) {
	n.cli("topic", "create", "owed", "-p", "2")
	for p := range 2 {
		n.produceLines("1\n2\n3\n4\n5\n", "owed", "-p", fmt.Sprint(p))
	}
	n.cli("topic", "trim", "owed", "--before", "2")
	_, leave := n.joinAlone("visitor", "owed", 0, 1)
	n.awaitTracked("visitor", "owed")
	leave()
	n.commitFirst("by-hand", &kmsg.JoinGroupResponse{Generation: -1}, "owed", 5)
	joined, leave := n.joinAlone("stopped", "owed", 0, 1)
	n.awaitTracked("stopped", "owed")
	n.commitFirst("stopped", joined, "owed", 5)
	leave()
	n.awaitCounts("stopped", 1, 0)
	n.wantLag("stopped", "", 3)
	n.wantLag("by-hand", "", 0)
	n.wantLag("visitor", "", 6)
	n.reports("lag&max-lag=0s&name=visitor", apitypes.HarmLag, "(lag 6) with no commit in 2")
	n.cli("check", "losses", "stopped")

	n.cli("topic", "trim", "owed", "--before", "4")
	n.wantMissed("stopped", "", 2)
	n.wantLag("stopped", "", 1)
	n.cli("check", "losses", "by-hand")
	n.reports("losses&name=visitor", apitypes.HarmLag, "has missed 4 unless it starts at the end")
	n.cli("group", "delete", "visitor")
	n.cli("group", "seek", "stopped", "--to", "end")
	n.awaitCounts("stopped", 1, 2)
	n.wantMissed("stopped", "", 2)
	n.cli("group", "delete", "stopped")
	n.eventually("the loss goes with the group", func() bool { return n.health("losses").Harm == "" })
}

// A consumer owns three partitions of four records each, and commits in one at most.
func showPartitionsWithoutCommit(n *node) {
	const name = "slow"
	n.cli("topic", "create", "wide", "-p", "3")
	for p := range 3 {
		n.produceLines("1\n2\n3\n4\n", "wide", "-p", fmt.Sprint(p))
	}
	joined, leave := n.joinAlone(name, "wide", 0, 1, 2)
	n.wantLag(name, "", 12)
	n.contains(n.page("/group", "name", name), "No commit yet.")
	n.reports("lag&max-lag=0s&name="+name, apitypes.HarmLag, "(lag 12) with no commit in 3 of its partitions")

	n.commitFirst(name, joined, "wide", 1)
	n.wantLag(name, "", 11)
	n.contains(n.cli("group", "describe", name), "no commit")
	exported := n.api("GET", "/metrics/kafka", "")
	n.contains(exported, `kafka_consumergroup_lag_sum{consumergroup="slow",topic="wide"} 11`,
		`kafka_consumergroup_current_offset_sum{consumergroup="slow",topic="wide"} 1`)
	if strings.Contains(exported, `kafka_consumergroup_current_offset{consumergroup="slow",partition="1"`) {
		n.t.Error("a partition without a commit has a committed offset")
	}

	n.awaitCounts(name, 2, 0)
	leave()
	n.wantLag(name, "", 11)
	n.reports("lag&max-lag=0s&name="+name, apitypes.HarmLag, "(lag 11) with no commit in 2 of its partitions")
	if moves := decoded[[]apitypes.Move](n, n.api("POST", "/v1/groups/slow/seek", `{"shift":1,"dryRun":true}`)); len(moves) != 1 {
		n.t.Errorf("a shift moves partitions without a commit: %+v", moves)
	}
	n.contains(n.submit("/seek", "name", name, "to", "end"), "11 records will never be consumed")
	if g := decoded[apitypes.Group](n, n.api("GET", "/v1/groups/slow", "")); len(g.Partitions) != 3 || g.Lag != 0 {
		n.t.Errorf("after a reset to the end: %+v", g)
	}
}

// wantMissed waits for a group's missed records in the API, and checks the other front ends.
func (n *node) wantMissed(name, stream string, want int64) {
	n.t.Helper()
	n.eventually(fmt.Sprint(name, " has missed ", want), func() bool {
		return decoded[apitypes.Group](n, n.api("GET", "/v1/groups/"+name+"?"+form("stream", stream), "")).Missed == want
	})
	n.contains(n.cli("group", "describe", name), fmt.Sprintf("missed       %d offsets", want))
	n.contains(n.page("/group", "name", name, "stream", stream), fmt.Sprintf("Missed %d record", want))
	n.reports("losses&name="+name, apitypes.HarmLoss, fmt.Sprintf("has missed %d", want))
}

func countMissedRecords(n *node) {
	n.produceLines(strings.Repeat("m\n", 100), "brief")
	n.cli("group", "seek", "overtaken", "--topic", "brief", "--to", "10")
	n.cli("check", "losses")
	n.cli("topic", "trim", "brief", "--before", "end")
	n.wantMissed("overtaken", "", 90)
	n.contains(n.page("/messages", "name", "brief"), "all its records have been removed")
	n.cli("group", "seek", "overtaken", "--to", "end")
	n.awaitCounts("overtaken", 1, 90)
	n.wantMissed("overtaken", "", 90)
	if n.Broker().Groups.CoordinatorOf("overtaken") == n.Broker().NodeID() {
		n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_group_missed_records{group="overtaken",kind="kafka",partition="0",topic="brief",vhost="/"} 90`)
	}
}

func countMissedEntries(n *node) {
	n.redisCommand("XGROUP", "CREATE", "capped", "readers", "0", "MKSTREAM")
	for range 5 {
		n.redisCommand("XADD", "capped", "MAXLEN", "2", "*", "value", "v")
	}
	n.wantMissed("readers", "capped", 3)
	n.redisCommand("XREADGROUP", "GROUP", "readers", "c", "STREAMS", "capped", ">")
	n.wantLag("readers", "capped", 0)
	n.wantMissed("readers", "capped", 3)
}

func reportDeadShovel(n *node) {
	ends := `"src-uri":"amqp://","src-queue":"outbox","dest-uri":"amqp://stranger:wrong@` + n.Address("amqp", false) + `","dest-queue":"inbox"`
	n.api("PUT", "/v1/management/parameters/shovel/%2F/resting", `{"value":{`+ends+`,"`+shovel.Paused+`":true}}`)
	n.cli("check", "shovels")
	n.api("PUT", "/v1/management/parameters/shovel/%2F/courier", `{"value":{`+ends+`}}`)
	n.reports("shovels", apitypes.HarmStopped, `"courier" in vhost "/" has stopped`)
	if strings.Contains(n.health("shovels").Message, "resting") {
		n.t.Error("a paused shovel is reported")
	}
	if n.Broker().Metadata.Controller() == n.Broker().NodeID() {
		n.contains(n.api("GET", "/metrics/per-object", ""), `polylog_shovel_stopped{shovel="courier",vhost="/"} 1`)
	}
}

func reportFullQueues(n *node) {
	n.api("POST", "/v1/management/definitions",
		`{"queues":[{"name":"refusing","vhost":"/","durable":true,"arguments":{"x-max-length":2,"x-overflow":"reject-publish"}}]}`)
	n.cli("queue", "create", "dropping", "--set", "max-length=2")
	n.enqueue("refusing", "a")
	n.cli("check", "queues")
	n.enqueue("refusing", "b")
	n.reports("queues", apitypes.HarmStopped, `"refusing" in vhost "/" is full and refuses new messages`)
	n.cli("check", "queues", "dropping")
	n.enqueue("dropping", "taken")
	n.takeFirst("dropping")
	n.awaitAcknowledged("dropping")
	n.enqueue("dropping", "a", "b")
	n.reports("queues", apitypes.HarmLoss, `"dropping" in vhost "/" is full and drops its oldest message for each new one, "refusing"`)
}

// inOrder fails the test unless the text has the parts in the given order.
func (n *node) inOrder(text string, parts ...string) {
	n.t.Helper()
	rest := text
	for _, part := range parts {
		var found bool
		_, rest, found = strings.Cut(rest, part)
		if !found {
			n.t.Fatalf("%q is missing or out of order in:\n%.8000s", part, text)
		}
	}
}

func rankByHarm(n *node) {
	n.inOrder(n.cli("health"), "losses", "shovels", "ready")
	needs, _, _ := strings.Cut(n.page("/"), "</ol>")
	n.inOrder(needs, "QUEUE_OVERFLOWING", "QUEUE_FULL", "courier")
	n.inOrder(needs, "overtaken", "QUEUE_FULL")
}

func hideNamesFromLogin(n *node) {
	n.addUser("nobody")
	n.addUser("watcher", "monitoring")
	for _, login := range []string{"nobody:secret", "watcher:wrong"} {
		report := n.as(login).api("GET", "/v1/health", "")
		n.contains(report, `"harm": "loss"`)
		if strings.Contains(report, "overtaken") || strings.Contains(report, "courier") {
			n.t.Errorf("%s sees names:\n%s", login, report)
		}
	}
	n.as("nobody:secret").wantStatus(http.StatusForbidden, "GET", "/v1/health?checks=losses&name=overtaken", "")
	n.contains(n.as("watcher:secret").api("GET", "/v1/health", ""), "overtaken", "courier")
}

func TestRetentionOfDeadLetters(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"failed"}`)
	n.cli("queue", "create", "work", "--dead-letter-queue", "failed", "--set", "message-ttl=1ms")
	n.enqueue("work", "late")
	// The source's page shows the last sample, while the page of dead letters reads the queue.
	n.eventually("the source shows the dead letter", func() bool {
		n.Sampler().Take()
		return strings.Contains(n.page("/queue", "name", "work"), "They are kept in failed for at most 4 d.")
	})
	n.contains(n.page("/dead-letters"), "1 dead letter")
	n.contains(n.page("/dead-letters"), "failed keeps them for at most 4 d")
}

func TestDeadLettersWithoutTarget(t *testing.T) {
	t.Parallel()
	n := single(t)
	const queue = `{"name":%q,"vhost":"/","durable":true,"arguments":{"x-queue-type":"quorum","x-message-ttl":1,"x-overflow":"reject-publish",` +
		`"x-dead-letter-exchange":"amq.direct","x-dead-letter-strategy":%q}}`
	n.api("POST", "/v1/management/definitions",
		`{"queues":[`+fmt.Sprintf(queue+","+queue, "careful", "at-least-once", "careless", "at-most-once")+`]}`)
	n.enqueue("careful", "waits")
	n.reports("dead-letters", apitypes.HarmStopped, `dead letters stay in queue "careful"`)
	n.cli("check", "losses")
	n.enqueue("careless", "vanishes")
	n.reports("losses", apitypes.HarmLoss, `"careless" in vhost "/" has dropped 1`)
	n.cli("check", "losses", "careful")

	n.contains(n.cli("queue", "delete", "careful", "--dry-run"), "it holds 1 message")
	n.contains(n.page("/queue", "name", "careful"), "1 dead letter waiting for the dead-letter target will be deleted")
	if status, text := n.tryAPI("DELETE", "/v1/queues/careful?if-empty=true", ""); !strings.Contains(text, "not empty") {
		t.Errorf("deleting if empty: %d %s", status, text)
	}
	n.contains(n.cli("queue", "delete", "careful"), "deleted, with 1 message")
}

func TestShareGroupMissesRecords(t *testing.T) {
	t.Parallel()
	n := single(t)
	n.produceLines("poison\n", "jobs")
	n.cli("group", "alter", "sharers", "-c", "share.auto.offset.reset=earliest")
	n.rejectFirstRecord("sharers", "jobs")
	n.produceLines("1\n2\n", "jobs")
	n.cli("check", "losses")
	n.cli("topic", "trim", "jobs", "--before", "end")
	n.reports("losses", apitypes.HarmLoss, `"sharers" has missed`)
}
