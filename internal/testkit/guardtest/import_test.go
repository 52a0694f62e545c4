package guardtest

import (
	"strings"
	"testing"
)

// TestImportChecksWhatTheAPIChecks sends invalid objects both to their own route and in a file of
// definitions. The import must report each one that the route refuses.
func TestImportChecksWhatTheAPIChecks(t *testing.T) {
	t.Parallel()
	n := start(t)
	const rule = `{"principal":"ann","operation":"read","resource":"topic","name":"t",`
	for _, c := range []struct{ route, body, definitions string }{
		{"POST /v1/rules", `[` + rule + `"host":"nowhere"}]`, `{"access_rules":[` + rule + `"host":"nowhere"}]}`},
		{"POST /v1/rules", `[` + rule + `"permission":"deny","host":"nowhere"}]`, `{"access_rules":[` + rule + `"permission":"deny","host":"nowhere"}]}`},
		{"PUT /v1/topics/t", `{"settings":{"retention.ms":"x"}}`, `{"topics":[{"name":"t","config":{"retention.ms":"x"}}]}`},
		{"PUT /v1/queues/amq.q", `{}`, `{"queues":[{"name":"amq.q","vhost":"/"}]}`},
		{"PUT /v1/queues/q", `{"arguments":{"x-message-ttl":-1}}`, `{"queues":[{"name":"q","vhost":"/","arguments":{"x-message-ttl":-1}}]}`},
		{"PUT /v1/exchanges/amq.x", `{"type":"topic"}`, `{"exchanges":[{"name":"amq.x","vhost":"/","type":"topic"}]}`},
		{
			"PUT /v1/exchanges/x", `{"type":"topic","arguments":{"alternate-exchange":1}}`,
			`{"exchanges":[{"name":"x","vhost":"/","type":"topic","arguments":{"alternate-exchange":1}}]}`,
		},
		{"PUT /v1/streams/" + queue, `{"type":"redis"}`, `{"redis_streams":[{"name":"` + queue + `"}]}`},
		{"PUT /v1/streams/k", `{"type":"kinesis","retentionHours":1}`, `{"kinesis_streams":[{"name":"k","shards":1,"retention_hours":1}]}`},
		{"PUT /v1/users/" + powerless + "/permission", `{"read":"("}`, `{"permissions":[{"user":"` + powerless + `","vhost":"/","read":"("}]}`},
	} {
		if answer := n.askHTTP(c.route, c.body); !strings.HasPrefix(answer, "4") {
			t.Errorf("%s accepts %s: %s", c.route, c.body, answer)
		}
		if answer := n.askHTTP("POST /api/definitions?report=true", c.definitions); !strings.Contains(answer, `"why"`) {
			t.Errorf("the import accepts %s: %s", c.definitions, answer)
		}
	}
	answer := n.askHTTP("POST /api/definitions", `{"vhosts":[{"description":"nameless"}]}`)
	if !strings.Contains(answer, "a vhost needs a name") {
		t.Errorf("a vhost without a name: %s", answer)
	}
}

func TestImportedDefinitionsAreAudited(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.askHTTP("POST /api/definitions?report=true", `{"users":[{"name":"ann","password":"`+password+`","tags":["administrator"]}],
		"access_rules":[{"principal":"ann","operation":"read","resource":"topic","name":"payroll"}],"topics":[{"name":"t","partitions":0}]}`)
	log := n.auditLog()
	for _, target := range []string{`user 'ann'"}`, `access rule for 'ann' (`, `topic 't' in vhost '/'","error":"400 `} {
		if line := `"user":"root","operation":"POST /api/definitions","target":"` + target; !strings.Contains(log, line) {
			t.Errorf("no %s in\n%s", line, log)
		}
	}
}
