package ignored

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/testkit/script"
)

func TestManual(t *testing.T) {
	var text strings.Builder
	text.WriteString("\n| kind | setting | when | it has no effect because |\n|---|---|---|---|\n")
	for _, r := range rules {
		fmt.Fprintf(&text, "| %s | `%s` | %s | %s |\n", r.scope, strings.ReplaceAll(r.names, " ", "`, `"), r.when.words, r.why)
	}
	script.Section(t, "../../../docs/reference/ignored-settings.md", "generated", text.String()+"\n")
}

func TestCheck(t *testing.T) {
	single, cluster := Facts{Replicas: 1, Type: "classic"}, Facts{Replicas: 3, Type: "stream"}
	for _, c := range []struct {
		scope       Scope
		name, value string
		facts       Facts
		reported    bool
	}{
		{TopicSetting, "min.insync.replicas", "1", single, false},
		{TopicSetting, "min.insync.replicas", "2", single, true},
		{TopicSetting, "min.insync.replicas", "2", cluster, false},
		{TopicSetting, "min.insync.replicas", "3", cluster, true},
		{QueueArgument, "x-quorum-initial-group-size", "3", single, true},
		{QueueArgument, "x-quorum-initial-group-size", "3", cluster, false},
		{QueueArgument, "x-quorum-initial-group-size", "5", cluster, true},
		{QueueArgument, "x-message-ttl", "5", single, false},
		{QueueArgument, "message-ttl", "5", single, true},
		{QueuePolicyKey, "message-ttl", "5", single, false},
		{QueuePolicyKey, "message-ttl", "5", cluster, true},
		{AWSAttribute, "SqsManagedSseEnabled", "false", single, false},
		{AWSAttribute, "SqsManagedSseEnabled", "true", single, true},
		{AWSAttribute, "Policy", "", single, false},
		{AWSAttribute, "RedrivePolicy", "{}", Facts{}, false}, // an SQS queue's
		{AWSAttribute, "RedrivePolicy", "{}", Facts{Type: "sns"}, true},
	} {
		got := Check(c.scope, maps.All(map[string]string{c.name: c.value}), c.facts)
		if c.reported != (len(got) == 1) || c.reported && !strings.HasPrefix(got[0], c.name+" has no effect, because ") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestLogIsBounded(t *testing.T) {
	var l Log
	var out bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&out, nil))
	for i := range 4 * maxLogged {
		l.Report(logger, "", "queue "+strconv.Itoa(i/2), []string{"x"})
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != maxLogged+1 || !strings.Contains(lines[1], "queue 1") || !strings.Contains(lines[maxLogged], "further") {
		t.Errorf("%d lines, the second is %s", len(lines), lines[1])
	}
}
