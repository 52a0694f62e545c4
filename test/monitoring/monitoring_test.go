// Package monitoring watches the binary as operators do, while real clients work: by its
// health checks, its metrics and its traces.
package monitoring

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
)

// patience bounds waits on a busy machine.
const patience = 3 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// request sends an HTTP request, which must succeed, and returns the response body.
func request(t *testing.T, s *harness.Server, method, path string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.HTTP()+path, nil)
	check(t, err)
	r.Header.Set("Accept", "text/*")
	answer, err := http.DefaultClient.Do(r)
	check(t, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", path, answer.Status, err)
	}
	return string(body)
}

// await asks for a page until it matches a pattern.
func await(t *testing.T, s *harness.Server, path, pattern string) {
	t.Helper()
	for began, want := time.Now(), regexp.MustCompile(pattern); ; <-time.After(20 * time.Millisecond) {
		if page := request(t, s, http.MethodGet, path); want.MatchString(page) {
			return
		} else if time.Since(began) > patience {
			t.Fatalf("%s never matches %s:\n%s", path, pattern, page)
		}
	}
}

// run runs a command that must end with a code and print a text.
func run(t *testing.T, s *harness.Server, stdin, command string, code int, text string) string {
	t.Helper()
	out, errs, got := s.CLI(stdin, strings.Fields(command)...)
	if got != code || !strings.Contains(out+errs, text) {
		t.Fatalf("polylog %s: exit %d, want %d with %q\n%s%s", command, got, code, text, out, errs)
	}
	return out
}

// fallBehind leaves the group "billing" with a lag of two records. The records carry producer
// timestamps from 1970.
func fallBehind(t *testing.T, s *harness.Server) {
	run(t, s, "", "topic create orders -c retention.ms=-1 --timeout 3m", 0, "")
	run(t, s, strings.Repeat(`{"value":"x","timestamp":1000}`+"\n", 3), "produce orders --format json --timeout 3m", 0, "")
	run(t, s, "", "consume orders --group billing -n 1 --timeout 3m", 0, "x")
}

func TestCommandsAndMetrics(t *testing.T) {
	s := harness.Start(t)
	fallBehind(t, s)
	run(t, s, "", "health --exit-when-healthy", 0, "a single node")
	run(t, s, "", "check lag --max-lag 24h --timeout 3m", 0, "no group is") // lag is measured from the append time
	run(t, s, "", "check lag billing --max-lag 0s --timeout 3m", 1, "(lag 2)")
	run(t, s, "", "check certificates --days 7 -o json --timeout 3m", 0, `"healthy": true`)
	run(t, s, "", "check disc", 2, "")
	run(t, s, "", "env --timeout 3m", 0, "redis://"+s.Address("redis"))
	await(t, s, "/metrics/per-object", `polylog_group_lag_seconds\{group="billing".*\} [0.]*[1-9]`)
	await(t, s, "/metrics/per-object", `last_rebalance_timestamp_seconds\{group="billing",reason="[^n]\w+"\} [1-9]`)
	await(t, s, "/group?name=billing", `billing rebalanced: member`)
	await(t, s, "/metrics", `duration_seconds_count\{request="produce"\} [1-9]`)
	await(t, s, "/metrics/redpanda", `"orders",redpanda_request="produce"\} [1-9].*\n.*"consume"\} [1-9]`)
}

func TestGenerateKeepsEditedFiles(t *testing.T) {
	s, dir := harness.Start(t), t.TempDir()
	edited := filepath.Join(dir, "polylog-queues.json")
	check(t, os.WriteFile(edited, []byte("mine"), 0o600))
	run(t, s, "", "generate dashboards --dir "+dir, 1, "--force")
	run(t, s, "", "generate dashboards --force --dir "+dir, 0, "polylog-overview.json")
	written, err := os.ReadFile(edited)
	check(t, err)
	if run(t, s, "", "generate dashboards queues", 0, "polylog_queue_ready_messages") != string(written) {
		t.Errorf("the file has %.100s", written)
	}
	run(t, s, "", "generate alerts", 0, "alert: PolylogGroupBehind")
}

// TestFollower: a node that leads no shard still knows every group's lag, but only the leader
// reports the totals.
func TestFollower(t *testing.T) {
	leader := harness.Start(t)
	run(t, leader, "", "queue create work", 0, "")
	fallBehind(t, leader)
	token := strings.TrimSpace(run(t, leader, "", "cluster invite --listen 127.0.0.1:0", 0, ""))
	follower := harness.Start(t, "--cluster-join", token, "--cluster-listen", "127.0.0.1:0")
	await(t, follower, "/metrics/kafka", `kafka_consumergroup_lag\{consumergroup="billing".*\} 2\n`)
	await(t, follower, "/group?name=billing", `2 records unread`)
	await(t, follower, "/metrics", `(?s)\npolylog_lag_records 0\n.*\nrabbitmq_queues 0\n`)
	await(t, leader, "/metrics", `(?s)\npolylog_lag_records 2\n.*\nrabbitmq_queues 1\n`)
}

// TestShareGroup follows a rejected record through metrics and console.
func TestShareGroup(t *testing.T) {
	s := harness.Start(t)
	run(t, s, "a\nb\n", "produce jobs --timeout 3m", 0, "")
	run(t, s, "", "group alter workers -c share.auto.offset.reset=earliest --timeout 3m", 0, "")
	c, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka()), kgo.ShareGroup("workers"),
		kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))
	check(t, err)
	for seen := map[int64]bool{}; len(seen) < 2; {
		for _, r := range c.PollFetches(t.Context()).Records() {
			seen[r.Offset] = true
			r.Ack([]kgo.AckStatus{kgo.AckAccept, kgo.AckReject}[r.Offset])
		}
	}
	check(t, c.FlushAcks(t.Context()))
	c.Close()
	const lag = `polylog_group_lag_records\{group="workers",kind="share".*\} `
	await(t, s, "/metrics/per-object", `polylog_group_archived_records\{group="workers"\} 1`)
	await(t, s, "/group?name=workers", `(?s)has no members.*Redrive 1 dead letter`)
	request(t, s, http.MethodPost, "/redrive-group?name=workers")
	await(t, s, "/metrics/per-object", lag+"1")
	request(t, s, http.MethodPost, "/seek?name=workers&to=start")
	await(t, s, "/metrics/per-object", lag+"2")
}
