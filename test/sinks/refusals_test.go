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

func TestWebhookRefusesATargetThatNeedsKeys(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.cli("stream", "create", "kin", "--type", "kinesis", "--shards", "1")
	s.cli("queue", "create", "work.fifo", "--type", "sqs")
	s.cli("topic", "create", "latest", "--config", "cleanup.policy=compact")
	for _, target := range []string{"kin", "work.fifo", "latest"} {
		for _, verb := range []string{"validate", "create"} {
			s.refused("needs a key", "connector", verb, "in", "connector.class=HttpSource", "topic="+target,
				"signature.scheme=github", "signing.secret=0123456789abcdef")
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
