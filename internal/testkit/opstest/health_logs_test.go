package opstest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/record"
)

// With a limit of 0, every record that is due raises a finding at once. So these tests need not wait for a limit.
func TestHealthOfLogs(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"steady group that redeploys": steadyGroup, "start at the end": startAtTheEnd, "transactions": readTransactions,
		"windows and filters": healthyQueries, "hourly files": hourlyFiles,
		"no commit": prefetchHistory, "forgotten transaction": forgetTransaction, "slow group": fallBehind,
		"retention passes a group": passReader, "stalled sink": stallSink, "dropped rows": dropRows,
		"unreadable record": waitAtMalformedBatch, "workers behind a transaction": blockWorkers,
		"backfill": backfill, "nightly batch": nightlyBatch, "abandoned group": abandonGroup,
	})
}

func (n *node) containing(text string) pattern {
	return pattern{node: n, owns: func(name string) bool { return strings.Contains(strings.ToLower(name), text) }}
}

// These patterns wait for the server's timers, so they run beside the others.
func TestHealthOfShrinkingLogs(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){"compaction": readCompactedTopic, "short retention": readExpiringTopic})
}

func TestHealthWithAStoppedNode(t *testing.T) {
	t.Parallel()
	first := single(t)
	last := followerOf(first)
	cluster := pattern{node: first, owns: func(name string) bool { return name == "" }}
	cluster.displays()
	last.Stop()
	object := apitypes.HealthObject{Kind: "cluster"}
	cluster.displays(
		apitypes.Finding{Code: "CLUSTER_DEGRADED", Object: object, Severity: apitypes.StatusCritical},
		apitypes.Finding{Code: "SHARDS_UNDER_REPLICATED", Object: object, Severity: apitypes.StatusWarning},
	)
}

// logFindings returns the warnings, and then the notes, about the objects whose names contain a text.
func (n *node) logFindings(name, maxLag string) (warnings, notes []apitypes.Finding) {
	n.t.Helper()
	report := decoded[apitypes.Health](n, n.api("GET", "/v1/health?checks=lag,losses,flows,queries,connectors&max-lag="+maxLag, ""))
	for _, c := range report.Checks {
		warnings = append(warnings, c.Findings...)
	}
	other := func(f apitypes.Finding) bool {
		return f.Object.Kind != "check" && !n.containing(name).owns(f.Object.Name)
	}
	return slices.DeleteFunc(warnings, other), slices.DeleteFunc(report.Notes, other)
}

// awaitWarnings repeats a step until the objects have exactly the given warnings, each as "kind CODE cause", and returns
// their evidence. It compares them in all displays.
func (n *node) awaitWarnings(name string, step func(), want ...string) string {
	n.t.Helper()
	var evidence strings.Builder
	var last []string
	var warnings, notes []apitypes.Finding
	n.eventually(fmt.Sprintf("%s has the warnings %q", name, want), func() bool {
		step()
		var got []string
		evidence.Reset()
		warnings, notes = n.logFindings(name, "0s")
		for _, f := range warnings {
			got = append(got, strings.TrimSpace(f.Object.Kind+" "+f.Code+" "+f.Cause))
			fmt.Fprintln(&evidence, f.Check, f.Message, f.Evidence, f.Remedy)
		}
		slices.Sort(got)
		if !slices.Equal(got, last) {
			n.t.Logf("%q %s", got, &evidence)
		}
		last = got
		return slices.Equal(got, want)
	})
	for _, note := range notes { // the rule that pattern.displays sets makes it a warning
		if slices.ContainsFunc(warnings, func(f apitypes.Finding) bool { return waitsForLimit(f) && f.Object == note.Object }) {
			note.Severity = apitypes.StatusWarning
			warnings = append(warnings, note)
		}
	}
	n.containing(name).displays(warnings...)
	return evidence.String()
}

// warnsOf is awaitWarnings without a step.
func (n *node) warnsOf(name string, want ...string) string {
	n.t.Helper()
	return n.awaitWarnings(name, func() {}, want...)
}

// staysCalm checks that the objects have no warning with the default limit, although records may wait.
func (n *node) staysCalm(name string) {
	n.t.Helper()
	if warnings, _ := n.logFindings(name, "5m"); len(warnings) > 0 {
		n.t.Errorf("%s has warnings: %+v", name, warnings)
	}
}

// kafkaApp is a client of one topic.
type kafkaApp struct {
	*kgo.Client
	n *node
}

func (n *node) kafkaApp(topic string, options ...kgo.Opt) kafkaApp {
	n.t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(n.Address("kafka", false)), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.FetchMaxWait(100*time.Millisecond))...)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(c.Close)
	return kafkaApp{c, n}
}

// newTopicApp creates a topic with two partitions, and returns a producer.
func (n *node) newTopicApp(topic string, settings ...string) kafkaApp {
	n.cli(append([]string{"topic", "create", topic, "-p", "2"}, settings...)...)
	return n.kafkaApp(topic)
}

// groupApp returns a member of the group that has its topic's name.
func (n *node) groupApp(topic string, options ...kgo.Opt) kafkaApp {
	c := n.kafkaApp(topic, append(options, kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.ClientID(topic+"-app"))...)
	n.awaitTracked(topic, topic)
	return c
}

func (a kafkaApp) must(err error) {
	a.n.t.Helper()
	if err != nil {
		a.n.t.Fatal(err)
	}
}

func (a kafkaApp) send(partition int32, values ...string) {
	a.n.t.Helper()
	for _, v := range values {
		a.must(a.ProduceSync(a.n.t.Context(), &kgo.Record{Partition: partition, Key: []byte("k"), Value: []byte(v)}).FirstErr())
	}
}

// process receives a number of records, and commits in their partitions.
func (a kafkaApp) process(count int) {
	a.n.t.Helper()
	ctx, cancel := context.WithTimeout(a.n.t.Context(), time.Minute)
	defer cancel()
	for count > 0 {
		fetched := a.PollRecords(ctx, count)
		a.must(fetched.Err())
		count -= fetched.NumRecords()
	}
	a.must(a.CommitUncommittedOffsets(ctx))
}

// drain receives and commits the records that arrive at once, and returns their number.
func (a kafkaApp) drain() int {
	a.n.t.Helper()
	ctx, cancel := context.WithTimeout(a.n.t.Context(), 50*time.Millisecond)
	defer cancel()
	count := a.PollFetches(ctx).NumRecords()
	a.process(0)
	return count
}

func steadyGroup(n *node) {
	producer := n.newTopicApp("steady")
	consumer := n.groupApp("steady")
	for range 3 {
		producer.send(0, "a")
		producer.send(1, "b")
		n.staysCalm("steady")
		consumer.process(2)
		n.warnsOf("steady")
	}
	consumer.Close()
	n.warnsOf("steady")
	producer.send(0, "c")
	n.staysCalm("steady")
	n.warnsOf("steady", "group READER_BEHIND no-consumer")
	n.groupApp("steady").process(1)
	n.warnsOf("steady")
}

// Like librdkafka, the client commits only in the partitions from which it has had a record.
func startAtTheEnd(n *node) {
	producer := n.newTopicApp("latest")
	producer.send(0, "old")
	producer.send(1, "old", "old")
	consumer := n.groupApp("latest", kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())
	n.eventually("the consumer has found the end", func() bool { producer.send(0, "new"); return consumer.drain() > 0 })
	n.awaitWarnings("latest", func() { consumer.drain() })
	if _, notes := n.logFindings("latest", "0s"); len(notes) != 1 || notes[0].Code != "RECORDS_SKIPPED" {
		n.t.Errorf("the notes are %+v", notes)
	}
	n.wantLag("latest", "", 2)

	producer.send(1, "new")
	n.contains(n.warnsOf("latest", "group READER_BEHIND hung"), "latest/1")
}

// The group's commit stays before a marker and an aborted transaction.
func readTransactions(n *node) {
	n.newTopicApp("atomic")
	producer := n.kafkaApp("atomic", kgo.TransactionalID("atomic"))
	consumer := n.groupApp("atomic", kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		producer.must(producer.BeginTransaction())
		producer.send(0, "a")
		n.staysCalm("atomic")
		producer.must(producer.EndTransaction(n.t.Context(), end))
		if end == kgo.TryCommit {
			consumer.process(1)
		}
		n.warnsOf("atomic")
	}
}

// offsetsOf returns the offsets of the records that a topic still has, one in each line.
func (n *node) offsetsOf(topic string) string {
	return n.cli("consume", topic, "-o", ":end", "-f", `%o\n`)
}

// Compaction removes records that the group has not read, which is no loss.
func readCompactedTopic(n *node) {
	producer := n.newTopicApp("compacted", "-c", "cleanup.policy=compact", "-c", "segment.ms=1", "-c", "min.cleanable.dirty.ratio=0")
	producer.send(0, "first")
	n.cli("group", "seek", "compacted", "--topic", "compacted", "--to", "0")
	n.eventually("the first record is compacted", func() bool {
		producer.send(0, "next")
		return !strings.HasPrefix(n.offsetsOf("compacted"), "0\n")
	})
	n.staysCalm("compacted")
	consumer := n.groupApp("compacted")
	n.awaitWarnings("compacted", func() { consumer.drain() })
}

func readExpiringTopic(n *node) {
	n.newTopicApp("expiring", "-c", "retention.ms=-1")
	consumer := n.groupApp("expiring")
	n.produceLines("1000 a\n1000 b\n1000 c\n", "expiring", "-p", "0", "-f", `%d %v\n`)
	consumer.process(3)
	n.cli("topic", "alter", "expiring", "-c", "retention.ms=60000")
	n.eventually("the records have expired", func() bool { return n.offsetsOf("expiring") == "" })
	n.warnsOf("expiring")
}

// A group that catches up fails the check lag only if a request names that check.
func backfill(n *node) {
	const records = 1000
	n.newTopicApp("backfill")
	n.produceLines(strings.Repeat("x\n", records), "backfill", "-p", "0")
	consumer, left := n.groupApp("backfill", kgo.DisableAutoCommit()), records
	n.eventually("the backlog is a note", func() bool {
		consumer.process(1)
		left--
		return slices.ContainsFunc(decoded[apitypes.Health](n, n.api("GET", "/v1/health?max-lag=0s", "")).Notes, func(f apitypes.Finding) bool {
			return f.Object.Name == "backfill" && f.Cause == "catching-up"
		})
	})
	n.containing("backfill").displays()
	consumer.process(left)
	n.warnsOf("backfill")
}

// leaveBacklog runs a group once, and then writes a record. That looks like an outage, so the finding names the rule.
func (n *node) leaveBacklog(name string) {
	producer := n.newTopicApp(name)
	consumer := n.groupApp(name)
	producer.send(0, "a")
	consumer.process(1)
	consumer.Close()
	producer.send(0, "b")
	n.contains(n.warnsOf(name, "group READER_BEHIND no-consumer"), "polylog health expect group/"+name+" --max-lag")
}

func nightlyBatch(n *node) {
	n.leaveBacklog("nightly")
	n.cli("health", "expect", "group/nightly", "--max-lag", "26h")
	n.containing("nightly").displays()
}

func abandonGroup(n *node) {
	n.leaveBacklog("debugging")
	n.cli("health", "mute", "READER_BEHIND", "group/debugging")
	n.containing("debugging").displays()
	n.contains(n.cli("health"), "READER_BEHIND group/debugging (muted permanently)")
}

func healthyQueries(n *node) {
	n.runSQL(`CREATE STREAM views (page STRING, ms INT) WITH (KAFKA_TOPIC='views', VALUE_FORMAT='JSON', PARTITIONS=2);
		CREATE STREAM calm_slow AS SELECT * FROM views WHERE ms > 100;
		CREATE TABLE calm_hours AS SELECT page, COUNT(*) AS n FROM views WINDOW TUMBLING (SIZE 1 HOUR, GRACE PERIOD 1 MINUTE) GROUP BY page EMIT FINAL`)
	n.kafkaApp("views").send(0, `{"page":"a","ms":1}`, `{"page":"b","ms":2}`)
	n.staysCalm("calm_")
	n.runSQL("FLUSH")
	n.warnsOf("calm_")
}

// createSink creates a sink of the topic with its name. It returns when the sink runs.
func (n *node) createSink(name string, settings map[string]string) {
	config := map[string]string{
		"topics":          name,
		"key.converter":   "org.apache.kafka.connect.storage.StringConverter",
		"value.converter": "org.apache.kafka.connect.storage.StringConverter",
	}
	maps.Copy(config, settings)
	body, _ := json.Marshal(config)
	n.api("PUT", "/v1/connect/connectors/"+name+"/config", string(body))
	n.eventually("the sink runs", func() bool {
		return decoded[struct{ Healthy bool }](n, n.api("GET", "/v1/connect/connectors/"+name+"/status", "")).Healthy
	})
}

func hourlyFiles(n *node) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<ListBucketResult></ListBucketResult>")
	}))
	defer bucket.Close()
	// The second sink has no time at which its files close. The first one's is not the full hour, which the test could meet.
	for name, setting := range map[string]string{"hourly": "rotate.interval.ms", "hourly-or-never": "s3.retry.backoff.ms"} {
		n.newTopicApp(name).send(0, "a")
		n.cli("group", "seek", "connect-"+name, "--topic", name, "--to", "0")
		n.createSink(name, map[string]string{
			"connector.class":       "S3SinkConnector",
			"format.class":          "io.confluent.connect.s3.format.json.JsonFormat",
			"flush.size":            "1000",
			setting:                 "3600000",
			"s3.bucket.name":        "archive",
			"s3.region":             "us-east-1",
			"store.url":             bucket.URL,
			"aws.access.key.id":     "key",
			"aws.secret.access.key": "secret",
		})
		n.wantLag("connect-"+name, "", 1)
		n.warnsOf(name)
		n.api("DELETE", "/v1/connect/connectors/"+name, "")
		n.cli("group", "delete", "connect-"+name)
	}
}

func prefetchHistory(n *node) {
	n.newTopicApp("history").send(0, "a", "b")
	consumer := n.groupApp("history")
	n.eventually("the client has prefetched", func() bool { return consumer.BufferedFetchRecords() == 2 })
	n.contains(n.warnsOf("history", "group READER_BEHIND hung"), "{client history-app}", "polylog health expect group/history")
	consumer.process(2)
	n.warnsOf("history")
}

func forgetTransaction(n *node) {
	n.newTopicApp("blocked")
	n.runSQL(`CREATE STREAM blocked (n INT) WITH (KAFKA_TOPIC='blocked', VALUE_FORMAT='JSON'); CREATE STREAM blocked_copy AS SELECT * FROM blocked`)
	consumer := n.groupApp("blocked", kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	careful, forgetful := n.kafkaApp("blocked", kgo.TransactionalID("careful")), n.kafkaApp("blocked", kgo.TransactionalID("forgetful"))
	careful.must(careful.BeginTransaction())
	careful.send(0, `{"n":1}`)
	careful.must(careful.EndTransaction(n.t.Context(), kgo.TryCommit))
	consumer.process(1) // a marker now lies between the commit and the last stable offset

	for _, producer := range []kafkaApp{forgetful, careful} {
		producer.must(producer.BeginTransaction())
		producer.send(0, `{"n":2}`)
	}
	evidence := n.warnsOf("blocked", "group READER_BEHIND open-transaction", "query READER_BEHIND open-transaction")
	if strings.Count(evidence, "{transactional id forgetful}") != 2 {
		n.t.Errorf("the evidence does not name the transaction: %s", evidence)
	}
	for _, producer := range []kafkaApp{forgetful, careful} {
		producer.must(producer.EndTransaction(n.t.Context(), kgo.TryAbort))
	}
	n.warnsOf("blocked")
}

func blockWorkers(n *node) {
	n.newTopicApp("withheld")
	w := n.startWorker("withheld", 1)
	producer := n.kafkaApp("withheld", kgo.TransactionalID("withholder"))
	producer.must(producer.BeginTransaction())
	producer.send(0, "b")
	n.contains(n.warnsOf("withheld", "topic READER_BEHIND open-transaction"), "{transactional id withholder}")
	producer.must(producer.EndTransaction(n.t.Context(), kgo.TryCommit))
	w.acknowledge(1)
	n.warnsOf("withheld")
}

func fallBehind(n *node) {
	producer := n.newTopicApp("flooded")
	consumer, backlog := n.groupApp("flooded"), 0
	n.awaitWarnings("flooded", func() {
		producer.send(0, "a", "b")
		consumer.process(1)
		backlog++
	}, "group READER_BEHIND too-slow")
	consumer.process(backlog)
	n.warnsOf("flooded")
}

// A loss warns for an hour, even after the group has moved on.
func passReader(n *node) {
	producer := n.newTopicApp("passed")
	consumer := n.groupApp("passed")
	producer.send(0, "a")
	consumer.process(1)
	consumer.Close()
	producer.send(0, "b", "c", "d")
	n.cli("topic", "trim", "passed", "--before", "3")
	n.contains(n.warnsOf("passed", "group MESSAGES_LOST retention", "group READER_BEHIND no-consumer"), "has missed 2")
	n.groupApp("passed").process(1)
	n.contains(n.warnsOf("passed", "group MESSAGES_LOST retention"), "has missed 2")
}

func waitAtMalformedBatch(n *node) {
	n.newTopicApp("garbled")
	n.produceBatch("garbled", malformedBatch(n, record.None))
	n.cli("group", "seek", "garbled", "--topic", "garbled", "--to", "0")
	n.contains(n.warnsOf("garbled", "group READER_BEHIND no-consumer"), "{read error", "malformed batch")
	n.cli("group", "seek", "garbled", "--to", "end")
	n.warnsOf("garbled")
}

func stallSink(n *node) {
	repaired := make(chan struct{})
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "poison") {
			select {
			case <-repaired:
			case <-n.t.Context().Done():
			}
		}
	}))
	n.t.Cleanup(endpoint.Close)
	producer := n.newTopicApp("stalling")
	n.createSink("stalling", map[string]string{
		"connector.class": "io.confluent.connect.http.HttpSinkConnector",
		"http.api.url":    endpoint.URL,
		"tasks.max":       "2",
	})
	producer.send(1, "poison")
	var warnings []apitypes.Finding
	n.eventually("the sink is hung in one partition, while it moves in the other", func() bool {
		producer.send(0, "good")
		warnings, _ = n.logFindings("stalling", "0s")
		return slices.ContainsFunc(warnings, func(f apitypes.Finding) bool {
			return f.Object.Kind == "connector" && f.Cause == "hung" &&
				slices.Contains(f.Evidence, apitypes.Evidence{Name: "partition", Value: "stalling/1"})
		})
	})
	n.eventually("the sink's group names the sink", func() bool {
		warnings, _ := n.logFindings("connect-stalling", "0s")
		return len(warnings) == 1 && slices.Contains(warnings[0].Evidence, apitypes.Evidence{Name: "position of connector", Value: "stalling"})
	})
	n.containing("stalling").displays(slices.DeleteFunc(warnings, func(f apitypes.Finding) bool { return f.Object.Kind != "connector" })...)
	close(repaired)
	n.warnsOf("stalling")
}

func dropRows(n *node) {
	n.runSQL(`CREATE STREAM meters (at BIGINT, id STRING) WITH (KAFKA_TOPIC='meters', VALUE_FORMAT='JSON', PARTITIONS=1, TIMESTAMP='at');
		CREATE TABLE lossy AS SELECT id, COUNT(*) AS n FROM meters WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY id`)
	producer, now := n.kafkaApp("meters"), time.Now()
	row := func(age time.Duration) string { return fmt.Sprintf(`{"id":"a","at":%d}`, now.Add(-age).UnixMilli()) }
	resume := func() {
		warnings, _ := n.logFindings("lossy", "5m")
		n.runSQL("RESUME " + warnings[0].Object.Name)
		n.warnsOf("lossy")
	}
	producer.send(0, row(0))
	n.runSQL("FLUSH")
	producer.send(0, row(72*time.Hour))
	n.contains(n.warnsOf("lossy", "query RESULTS_WRONG"), "queries ", "1 rows were late")
	resume()

	producer.send(0, "no JSON")
	n.contains(n.warnsOf("lossy", "query RESULTS_WRONG undecodable"), "flows ", "1 of its records")
	resume()

	n.runSQL(`CREATE TABLE manuals (id STRING PRIMARY KEY, body STRING) WITH (KAFKA_TOPIC='manuals', VALUE_FORMAT='JSON', PARTITIONS=1);
		CREATE TABLE lossy_copy AS SELECT * FROM manuals; INSERT INTO manuals VALUES ('a', '__debezium_unavailable_value')`)
	n.contains(n.warnsOf("lossy", "query RESULTS_WRONG incomplete-table"), "flows ", "placeholder of a large value")
	resume()
}
