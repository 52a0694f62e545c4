package web_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
	"github.com/polylog-mq/polylog/internal/web"
	"github.com/polylog-mq/polylog/internal/web/dashboards"
)

// awkward is a name with every character that needs escaping.
const awkward = "a\"b\\c\nd\xff"

// busy starts a server with a stream of five records, a Kafka group at offset 2, a Redis
// group at the start, and a dead-letter queue with one message.
func busy(t *testing.T) *server.Server {
	s := start(t)
	manage(t, s, "PUT", "/api/queues/%2F/orders", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	manage(t, s, "PUT", "/api/queues/%2F/failed", "{}")
	for from, to := range map[string]string{"work": "failed", "retry": "work"} {
		manage(t, s, "PUT", "/api/queues/%2F/"+from, `{"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":"`+to+`"}}`)
	}
	for to := range strings.FieldsSeq("orders orders orders orders orders work work nowhere") {
		manage(t, s, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"`+to+`","payload":"x","payload_encoding":"string","properties":{}}`)
	}
	b := s.Broker()
	var letter record.Record
	letter.Headers.Add(deadletter.HeaderDeaths, []byte(`[{"queue":"work","reason":"rejected","count":1}]`))
	var builder record.Builder
	builder.Add(letter)
	batch, _ := builder.Batch()
	if err := broker.AwaitContext(t.Context(), func(done func(error)) {
		b.Metadata.Topic("failed").Partitions[0].Append(&shard.Append{Batch: batch, Done: func(a *shard.Append) { done(a.Err) }})
	}); err != nil {
		t.Fatal(err)
	}
	orders := b.Metadata.Topic("orders")
	commit := &group.Commit{Group: "billing", Generation: -1, Retention: -1, Topics: []group.CommitTopic{
		{Topic: orders.ID, Name: orders.Name, Partitions: []group.CommitPartition{{Offset: 2, Epoch: -1}}},
	}}
	if err := broker.AwaitContext(t.Context(), func(done func(error)) { b.Groups.CommitOffsets(commit, done) }); err != nil {
		t.Fatal(err)
	}
	create := &redisstream.Create{In: redisstream.In{Partition: orders.Partitions[0].ID(), Group: awkward}}
	_, err := broker.AwaitValueContext(t.Context(), func(done func(any, error)) {
		b.RedisGroups.Propose(nil, orders.Partitions[0], nil, create, done)
	})
	if err != nil {
		t.Fatal(err)
	}
	for q := range b.ListQueues(metadata.DefaultTenant) {
		if err := broker.AwaitContext(t.Context(), func(done func(error)) { q.CatchUp(func() { done(nil) }) }); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// TestMetricPages checks metric values, and runs promtool's linter on each page.
func TestMetricPages(t *testing.T) {
	s := busy(t)
	for path, lines := range map[string][]string{
		"/metrics": {"polylog_groups 2", "polylog_lag_records 8", "polylog_dead_letters 1", "polylog_queues 3", `polylog_queued_messages{state="ready"} 3`},
		"/metrics/per-object": {
			`polylog_group_lag_records{group="billing",kind="kafka",partition="0",topic="orders",vhost="/"} 3`,
			`polylog_group_lag_records{group="\"a\\\"b\\\\c\\nd\\xff\"",kind="redis",partition="0",topic="orders",vhost="/"} 5`,
			`polylog_queue_ready_messages{queue="work",vhost="/"} 2`, `polylog_queue_dead_letters{queue="failed",vhost="/"} 1`,
			`polylog_partition_end_offset{partition="0",topic="orders",vhost="/"} 5`,
		},
		"/metrics/kafka": {
			"kafka_brokers 1", `kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 3`,
			`kafka_consumergroup_current_offset{consumergroup="billing",partition="0",topic="orders"} 2`,
			`kafka_topic_partition_in_sync_replica{partition="0",topic="orders"} 1`,
		},
		"/metrics/redpanda": {
			"redpanda_cluster_topics 1", `redpanda_kafka_max_offset{redpanda_namespace="kafka",redpanda_partition="0",redpanda_topic="orders"} 5`,
			`redpanda_kafka_consumer_group_committed_offset{redpanda_group="billing",redpanda_partition="0",redpanda_topic="orders"} 2`,
		},
		"/metrics/detailed?family=queue_metrics&family=queue_consumer_count&family=node_metrics": nil,
	} {
		page := scrape(t, s, path)
		for _, line := range lines {
			if !strings.Contains(page, "\n"+line+"\n") {
				t.Errorf("%s lacks %s", path, line)
			}
		}
		if problems, err := promlint.New(strings.NewReader(page)).Lint(); err != nil || len(problems) > 0 {
			t.Errorf("%s: %v %v", path, err, problems)
		}
	}
}

// TestFindingsMetric: a scrape shows the latest judgement, and a node that is starting shows only that.
func TestFindingsMetric(t *testing.T) {
	s := busy(t)
	manage(t, s, "POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"failed","payload":"x","payload_encoding":"string","properties":{}}`)
	get(t, web.New(s), "/healthz")
	if page := scrape(t, s, "/metrics/per-object"); !strings.Contains(page, `polylog_queue_dead_letters{queue="failed",vhost="/"} 1`) {
		t.Error("a client's own message counts as a dead letter")
	}
	const parked = `polylog_health_finding{code="DEAD_LETTERS",harm="lag",object="queue/failed",scope="application",severity="warning",stream="",vhost="/"} 1`
	if page := scrape(t, s, "/metrics"); !strings.Contains(page, parked) {
		t.Errorf("/metrics lacks %s", parked)
	}
	const starting = `polylog_health_finding{code="NOT_READY",harm="",object="check/ready",scope="broker",severity="critical",stream="",vhost=""} 1`
	if page := scrape(t, &server.Server{}, "/metrics"); !strings.Contains(page, starting) {
		t.Errorf("/metrics lacks %s", starting)
	}
}

// TestOpenMetrics requests /metrics with the headers that Prometheus sends.
func TestOpenMetrics(t *testing.T) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
	r.RemoteAddr, r.Host = "127.0.0.1:5", "127.0.0.1"
	r.Header = http.Header{"Accept": {"application/openmetrics-text;version=1.0.0,text/plain;q=0.5"}, "Accept-Encoding": {"gzip"}}
	web.New(start(t)).ServeHTTP(w, r)
	unzipped, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	page, err := io.ReadAll(unzipped)
	want := regexp.MustCompile(`(?s)^# HELP polylog_.*# TYPE polylog_checkpoints counter\npolylog_checkpoints_total .*\{le="100\.0"\}.*\n# EOF\n$`)
	if err != nil || !want.Match(page) || !strings.HasPrefix(w.Header().Get("Content-Type"), "application/openmetrics-text") {
		t.Errorf("%v %v\n%s", err, w.Header(), page)
	}
}

func TestDashboardsNameRealMetrics(t *testing.T) {
	s := start(t)
	served := scrape(t, s, "/metrics") + scrape(t, s, "/metrics/per-object")
	used, err := dashboards.Alerts()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range dashboards.Names() {
		text, err := dashboards.JSON(name)
		if err != nil {
			t.Fatal(err)
		}
		used = append(used, text...)
	}
	for _, name := range regexp.MustCompile(`polylog_\w+`).FindAllString(string(used), -1) {
		if !strings.Contains(served, "# TYPE "+strings.TrimSuffix(name, "_bucket")+" ") {
			t.Errorf("%s is not served", name)
		}
	}
}

// labelsWithoutSeries returns the labels of a family that has no series on the test's server.
func labelsWithoutSeries(t *testing.T, family string) []string {
	t.Helper()
	for _, c := range []struct{ pattern, labels string }{
		{"certificate_expiry_.*", "protocol"},
		{"health_.*", "code harm object scope severity stream vhost"},
		{"shard_.*", "shard"},
		{"sql_query_connector", "connector query vhost"},
		{"topic_queue_.*", "partition topic vhost"},
		{"kinesis_iterator_age_seconds", "stream vhost"},
		{"group_archived_records", "group"},
		{"group_(no_commit|deleted_backlog_records|missed_.*)", "group kind partition topic vhost"},
		{"group_(acknowledged_total|last_undeliverable_.*)", "group partition topic vhost"},
		{"group_removed_total", "group outcome partition reason topic vhost"},
		{"queue_removed_total", "outcome partition queue reason vhost"},
		{"queue_last_undeliverable_.*", "partition queue vhost"},
		{"partition_removed_total", "partition reason topic vhost"},
		{"sql_query_state", "query state vhost"},
		{"sql_query_dropped_total", "query reason vhost"},
		{"sql_query_.*", "query vhost"},
		{"connector_state", "connector state vhost"},
		{"connector_fact", "connector fact vhost"},
		{"connector_.*", "connector vhost"},
		{"shovel_stopped", "shovel vhost"},
		{"federation_link_stopped", "kind name upstream vhost"},
	} {
		if regexp.MustCompile("^polylog_" + c.pattern + "$").MatchString(family) {
			return strings.Fields(c.labels)
		}
	}
	t.Errorf("%s has no series, so the manual cannot know its labels: add them to labelsWithoutSeries", family)
	return nil
}

// TestMetricsDocumented compares docs/reference/metrics.md with the served metrics.
func TestMetricsDocumented(t *testing.T) {
	s := busy(t)
	addMirror(t, s)
	var want strings.Builder
	want.WriteString("# Metrics\n\nThe families of each page; [Monitoring](../operate/monitoring.md) says how to use them. " +
		"Those with RabbitMQ's names are [listed with its API](management.md#metrics).\n")
	for _, path := range []string{"/metrics", "/metrics/per-object", "/metrics/kafka", "/metrics/redpanda"} {
		page, parser := scrape(t, s, path), expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(page))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&want, "\n## %s\n\n| family | labels | meaning |\n|---|---|---|\n", path)
		for _, m := range regexp.MustCompile(`# HELP ((?:polylog|kafka|redpanda)_\w+) (.*)`).FindAllStringSubmatch(page, -1) {
			labels := map[string]bool{}
			for _, series := range families[m[1]].GetMetric() {
				for _, l := range series.GetLabel() {
					labels[l.GetName()] = true
				}
			}
			if len(families[m[1]].GetMetric()) == 0 {
				for _, l := range labelsWithoutSeries(t, m[1]) {
					labels[l] = true
				}
			}
			fmt.Fprintf(&want, "| `%s` | %s | %s |\n", m[1], strings.Join(slices.Sorted(maps.Keys(labels)), ", "), m[2])
		}
	}
	const path = "../../docs/reference/metrics.md"
	if *rewrite {
		if err := os.WriteFile(path, []byte(want.String()), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want.String() {
		t.Errorf("%s is out of date (%v): go test ./internal/web -run MetricsDocumented -rewrite", path, err)
	}
}

func TestHealthChecks(t *testing.T) {
	h := web.New(busy(t))
	for _, c := range []struct {
		path   string
		status int
		want   string
	}{
		{"/healthz", 200, `"warning"`}, // a warning fails only a check that the request names
		{"/healthz?checks=disk,dead-letters", 503, `"\"failed\" holds 1 dead letter`},
		{"/v1/health?checks=dead-letters", 200, `"healthy": false`},
		{"/healthz?checks=dead-letters&max-messages=1", 200, "1 waiting"},
		{"/healthz?checks=dead-letters&name=work", 503, "there is no dead-letter queue"},
		{"/healthz?checks=lag&max-lag=24h", 200, "no group is 24h"},
		{"/healthz?checks=lag&max-lag=0s&name=billing", 503, `behind (lag 3)"`},
		{"/healthz?checks=lag&name=biling", 503, "there is no group"},
		{"/healthz?checks=disc", 400, "there is no check"},
		{"/healthz?max-lag=5", 400, "a duration like"},
		{"/healthz?maxlag=5s", 400, "there is no parameter"},
	} {
		if status, body := get(t, h, c.path); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %d %s", c.path, status, body)
		}
	}
	if status, body := get(t, web.New(&server.Server{}), "/healthz"); status != 503 || !strings.Contains(body, "the server is starting") {
		t.Errorf("during recovery: %d %s", status, body)
	}
}
