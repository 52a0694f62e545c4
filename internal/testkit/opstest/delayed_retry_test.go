package opstest

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

func (n *node) awaitBackoff(queue string, want lease.Retry) {
	n.t.Helper()
	n.eventually(queue+" has its backoff", func() bool {
		s := n.Broker().Queue("/", queue).Settings()
		return s != nil && s.Retry == want
	})
}

func TestDelayedRetryArguments(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem(), 0, &sharedLog{})
	c := n.amqp()
	ofType := func(queueType, retryType string) field.Table {
		return field.Table(nil).AppendString("x-queue-type", queueType).AppendString("x-delayed-retry-type", retryType)
	}
	const least, most, hour = "x-delayed-retry-min", "x-delayed-retry-max", 3_600_000
	for _, q := range []struct {
		name      string
		arguments field.Table
		want      lease.Retry
		reported  int
	}{
		{"growing", ofType("quorum", "failed").AppendInt(least, hour).AppendInt(most, 5*hour), lease.Retry{First: hour, Cap: 5 * hour, Factor: 2000}, 0},
		{"constant", ofType("classic", "all").AppendInt(least, 7), lease.Retry{First: 7, Cap: 7, Factor: 2000}, 0},
		{"reversed", ofType("quorum", "all").AppendInt(least, 7).AppendInt(most, 3), lease.Retry{First: 3, Cap: 3, Factor: 2000}, 0},
		{"endless", ofType("quorum", "all").AppendInt(least, 7).AppendInt(most, 1<<62), lease.Retry{First: 7, Cap: lease.MaxTime, Factor: 2000}, 0},
		{"disabled", ofType("quorum", "disabled"), lease.Retry{}, 0},
		{"returned", ofType("quorum", "returned").AppendInt(least, 7), lease.Retry{}, 2},
		{"misspelt", ofType("quorum", "al").AppendInt(least, 7), lease.Retry{}, 2},
		{"incomplete", ofType("quorum", "all").AppendInt(most, 7), lease.Retry{}, 2},
		{"text", ofType("quorum", "all").AppendString(least, "7"), lease.Retry{}, 2},
		{"negative", ofType("quorum", "all").AppendInt(least, 7).AppendInt(most, -1), lease.Retry{}, 3},
		{"stream", ofType("stream", "all").AppendInt(least, 7), lease.Retry{}, 2},
	} {
		for range 2 {
			n.must(c.Call(&wire.QueueDeclare{Queue: []byte(q.name), Durable: true, Arguments: q.arguments}, &wire.QueueDeclareOk{}))
		}
		declared := n.Broker().Queue("/", q.name)
		if got := declared.OwnSettings().Retry; got != q.want {
			t.Errorf("%s: the backoff is %+v", q.name, got)
		}
		if warnings := n.Broker().Metadata.SettingWarnings(declared.Topic()); len(warnings) != q.reported {
			t.Errorf("%s: the warnings are %q", q.name, warnings)
		}
	}
	if exported := n.cli("definitions", "export"); strings.Contains(exported, "retry-backoff") {
		t.Errorf("the export takes a declared backoff for an operator's: %s", exported)
	}

	n.publishAMQP("", "growing", true)
	var delivery wire.BasicGetOk
	n.must(c.Call(&wire.BasicGet{Queue: []byte("growing")}, &delivery))
	_, err := c.Content()
	n.must(err)
	c.Send(1, &wire.BasicReject{DeliveryTag: delivery.DeliveryTag, Requeue: true})
	n.eventually("the requeued message is delayed", func() bool {
		return decoded[apitypes.Queue](n, n.api("GET", "/v1/queues/growing", "")).Scheduled == 1
	})

	n.cli("queue", "alter", "constant", "retry-backoff=1s")
	n.awaitBackoff("constant", lease.Retry{First: 1000, Factor: 2000})
}

func TestDelayedRetryPolicy(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem(), 0, &sharedLog{})
	n.cli("queue", "create", "work", "--argument", "x-delayed-retry-type=all", "--argument", "x-delayed-retry-min=5")
	policy := func(definition string) string {
		return `{"pattern":"^work$","applyTo":"all","definition":{` + definition + `}}`
	}
	const growing = `"max-length":9,"delayed-retry-type":"failed","delayed-retry-min":1000,"delayed-retry-max":30000`
	n.api("PUT", "/v1/policies/p", policy(`"delayed-retry-type":"disabled"`))
	n.awaitBackoff("work", lease.Retry{})
	n.api("PUT", "/v1/policies/p", policy(growing))
	n.awaitBackoff("work", lease.Retry{First: 1000, Cap: 30_000, Factor: 2000})
	n.contains(n.cli("policy", "list"), `{"max-length":9,"retry-cap-ms":30000,"retry-factor":2000,"retry-first-ms":1000}`)
	file := `{"policies":[{"vhost":"/","name":"p","pattern":"^work$","definition":{` + growing + `}}]}`
	n.exits(0, file, "definitions import - --dry-run", "1 definition as on the server")

	for refused, why := range map[string]string{
		`"delayed-retry-type":"returned","delayed-retry-min":1`: "the type returned is not supported",
		`"delayed-retry-type":"all","delayed-retry-min":"300"`:  "must be a number",
		`"delayed-retry-type":"all"`:                            "delayed-retry-min is required",
		`"delayed-retry-min":1,"colour":1`:                      "must be all, failed or disabled; not recognised as policy settings: colour",
		growing + `,"retry-first-ms":5`:                         "also has retry-first-ms",
	} {
		for _, path := range texts("/v1/policies/p", "/api/policies/%2F/p") {
			status, text := n.as("guest:guest").tryAPI("PUT", path, policy(refused))
			n.contains(text, why)
			if status != http.StatusBadRequest {
				t.Errorf("%s: status %d", refused, status)
			}
		}
	}
	n.exits(5, "", "policy set p work delayed-retry-type=disabled --operator", "an operator policy cannot")
	n.contains(n.cli("policy", "set", "--help"), "delayed-retry-type", "delayed-retry-min", "delayed-retry-max")
}

func TestDelayedRetryTakesUnits(t *testing.T) {
	t.Parallel()
	n := startOn(t, vfs.NewMem(), 0, &sharedLog{})
	n.cli("queue", "create", "work", "-a", "x-delayed-retry-type=all", "-a", "x-delayed-retry-min=2s", "-a", "x-delayed-retry-max=1m")
	n.awaitBackoff("work", lease.Retry{First: 2000, Cap: 60_000, Factor: 2000})
	n.cli("policy", "set", "p", "work", "delayed-retry-type=all", "delayed-retry-min=3s", "delayed-retry-max=1h")
	n.awaitBackoff("work", lease.Retry{First: 3000, Cap: 3_600_000, Factor: 2000})

	n.cli("queue", "create", "text", "-a", "x-delayed-retry-type=all", "-a", "x-delayed-retry-min=1w")
	n.contains(n.cli("queue", "describe", "text"), "a number of milliseconds above 0, not a string")
}
