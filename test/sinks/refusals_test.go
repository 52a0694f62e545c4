package sinks

import (
	"net/http"
	"strings"
	"testing"
)

// refused expects a command to fail with a reason.
func (s server) refused(reason string, args ...string) {
	s.t.Helper()
	if _, errs, code := s.CLI("", args...); code == 0 || !strings.Contains(errs, reason) {
		s.t.Errorf("%v: exit code %d and %q, want %q", args, code, errs, reason)
	}
}

func TestSinkStopsAtAReshard(t *testing.T) {
	t.Parallel()
	s := start(t)
	for stream, shards := range map[string]string{"split": "1", "merged": "2"} {
		e, status := startEndpoint(t, func(string, int) int { return http.StatusOK }), "/v1/connect/connectors/"+stream+"/status"
		settings := []string{"connector.class=HttpSink", "topics=" + stream, "url=" + e.URL}
		s.cli("stream", "create", stream, "--type", "kinesis", "--shards", shards)
		s.cli(append([]string{"connector", "create", stream}, settings...)...)
		s.must("POST", "/v1/topics/"+stream+"/records", numbered(0, 10))
		s.await(status, `"records":10`, `"lag":0`)
		if stream == "split" {
			s.cli("stream", "alter", stream, "--shards", "2")
		} else {
			s.cli("stream", "merge", stream, "shardId-000000000000", "shardId-000000000001")
		}
		s.must("POST", "/v1/topics/"+stream+"/records", numbered(10, 20))
		s.await(status, `"state":"FAILED"`, "has been resharded", `"records":10`, `"lag":10`)
		e.await(t, 10)
		s.refused("allow.resharded.streams", append([]string{"connector", "create", "second"}, settings...)...)
		s.cli("connector", "alter", stream, "allow.resharded.streams=true")
		e.await(t, 20)
	}
}

func TestWebhookRefusesATargetThatNeedsKeys(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.cli("stream", "create", "kin", "--type", "kinesis", "--shards", "1")
	s.cli("queue", "create", "work.fifo", "--type", "sqs")
	s.cli("topic", "create", "latest", "--config", "cleanup.policy=compact")
	for _, target := range []string{"kin", "work.fifo", "latest"} {
		for _, verb := range []string{"validate", "create"} {
			s.refused("needs a key", "connector", verb, "in", "connector.class=HttpSource", "topic="+target, "signature.scheme=github", "signing.secret=0123456789abcdef")
		}
	}
}

func TestAlterReplacesADeletedOwner(t *testing.T) {
	t.Parallel()
	const status = "/v1/connect/connectors/in/status"
	s := start(t)
	s.addOwner()
	s.cli("topic", "create", "inbox")
	s.putAsOwner("in", hookTo("inbox"), http.StatusCreated, "")
	s.must("DELETE", "/v1/users/ann", nil)
	s.await(status, "FAILED", "run polylog connector alter")
	s.cli("connector", "alter", "in")
	s.await(status, `"healthy":true`)
}
