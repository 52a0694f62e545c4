package oracle

import (
	"encoding/json"
	"flag"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
)

var federating = flag.Bool("federation", false, "federate with RabbitMQ")

// upstreamValues are valid and invalid values of an upstream parameter.
var upstreamValues = []string{
	`{}`,
	`{"uri":"amqp://h"}`,
	`{"uri":["amqp://h","amqps://i"]}`,
	`{"uri":"http://h"}`,
	`{"uri":5}`,
	`{"uri":[5]}`,
	`{"uri":"amqp://h","unheard-of":1}`,
	`{"uri":"amqp://h","exchange":"x","queue":"q","consumer-tag":"t"}`,
	`{"uri":"amqp://h","exchange":5}`,
	`{"uri":"amqp://h","queue":null}`,
	`{"uri":"amqp://h","prefetch-count":5,"reconnect-delay":0.5,"max-hops":2,"expires":3600000,"message-ttl":5}`,
	`{"uri":"amqp://h","prefetch-count":"x"}`,
	`{"uri":"amqp://h","reconnect-delay":"x"}`,
	`{"uri":"amqp://h","max-hops":"x"}`,
	`{"uri":"amqp://h","expires":"x"}`,
	`{"uri":"amqp://h","message-ttl":true}`,
	`{"uri":"amqp://h","trust-user-id":true}`,
	`{"uri":"amqp://h","trust-user-id":"x"}`,
	`{"uri":"amqp://h","ack-mode":"no-ack"}`,
	`{"uri":"amqp://h","ack-mode":"x"}`,
	`{"uri":"amqp://h","resource-cleanup-mode":"never"}`,
	`{"uri":"amqp://h","resource-cleanup-mode":"x"}`,
	`{"uri":"amqp://h","ha-policy":"all"}`,
	`{"uri":"amqp://h","bind-nowait":true}`,
	`{"uri":"amqp://h","bind-nowait":1}`,
	`{"uri":"amqp://h","channel-use-mode":"single"}`,
}

var setValues = []string{
	`[]`,
	`[{}]`,
	`[{"upstream":"u"}]`,
	`[{"upstream":5}]`,
	`[{"upstream":"u","uri":"amqp://h"}]`,
	`[{"upstream":"u","exchange":"x","max-hops":2},{"upstream":"v"}]`,
	`[{"upstream":"u","max-hops":"x"}]`,
}

var federationPolicies = []string{
	`{"federation-upstream":"u"}`,
	`{"federation-upstream":5}`,
	`{"federation-upstream-set":"all"}`,
	`{"federation-upstream-pattern":"^u"}`,
	`{"federation-upstream-pattern":"("}`,
	`{"federation-upstream":"u","federation-upstream-set":"all"}`,
	`{"federation-upstream":"u","max-length":5}`,
	`{"federation":"u"}`,
}

// broker is one server: RabbitMQ or Polylog.
type broker struct{ name, address, api string }

// TestFederation has both servers validate the same parameters, and federate an exchange and a
// queue in every combination. The messages and the link statuses must be equal.
func TestFederation(t *testing.T) {
	rabbit, polylog := federators(t)
	for path, values := range map[string][]string{
		"parameters/federation-upstream/%2F/p":     upstreamValues,
		"parameters/federation-upstream-set/%2F/p": setValues,

		"policies/%2F/p": federationPolicies,
	} {
		for _, value := range values {
			body := `{"value":` + value + `,"pattern":"none","definition":` + value + `}`
			got, said := ask(t, "PUT", polylog.api+path, body)
			want, wanted := ask(t, "PUT", rabbit.api+path, body)
			if got != want {
				t.Errorf("%s %s: %d %s, RabbitMQ %d %s", path, value, got, said, want, wanted)
			}
			_, _ = ask(t, "DELETE", polylog.api+path, "")
			_, _ = ask(t, "DELETE", rabbit.api+path, "")
		}
	}
	var wanted []string
	for _, pair := range [][2]broker{{rabbit, rabbit}, {rabbit, polylog}, {polylog, rabbit}, {polylog, polylog}} {
		up, down := pair[0], pair[1]
		got := federated(t, up, down)
		if wanted == nil {
			wanted = got
			t.Log(strings.Join(got, "\n"))
		}
		for i := range got {
			if got[i] != wanted[i] {
				t.Errorf("%s from %s:\n%s\nwith RabbitMQ alone:\n%s", down.name, up.name, got[i], wanted[i])
			}
		}
	}
}

// The pattern own matches the fields that vary between servers and between runs.
var own = regexp.MustCompile(`"(node|timestamp|id|local_connection|properties_key)":"[^"]*",|"forwarded":\d+,|oracle\d+@[a-zA-Z0-9.-]+|polylog(-[0-9a-f]{8})?|127\.0\.0\.1:\d+`)

// federated returns the messages that arrived over a federated exchange and a federated queue,
// and the links' statuses.
func federated(t *testing.T, up, down broker) (all []string) {
	t.Helper()
	api(t, "PUT", up.api+"vhosts/up", `{}`)
	api(t, "PUT", up.api+"permissions/up/guest", `{"configure":".*","write":".*","read":".*"}`)
	api(t, "PUT", down.api+"exchanges/%2F/x", `{"type":"topic"}`)
	for _, q := range []string{"to", "fq"} {
		api(t, "PUT", down.api+"queues/%2F/"+q, `{"durable":true}`)
	}
	api(t, "POST", down.api+"bindings/%2F/e/x/q/to", `{"routing_key":"k.#","arguments":{"a":1}}`)
	api(t, "PUT", down.api+"parameters/federation-upstream/%2F/u", `{"value":{"uri":"`+up.address+`up","expires":3600000}}`)
	api(t, "PUT", down.api+"policies/%2F/p", `{"pattern":"^(x|fq)$","definition":{"federation-upstream":"u"}}`)
	for _, kind := range []string{"exchange", "queue"} {
		all = append(all, running(t, down, kind))
	}
	for _, path := range []string{
		"queues/up?columns=name,durable,auto_delete,arguments",
		"exchanges/up?columns=name,type,durable,auto_delete,internal,arguments",
		"bindings/up",
	} {
		var list []map[string]any
		if err := json.Unmarshal([]byte(api(t, "GET", up.api+path, "")), &list); err != nil {
			t.Fatal(err)
		}
		for _, o := range list {
			if text, _ := json.Marshal(o); strings.Contains(string(text), "federation") {
				all = append(all, own.ReplaceAllString(string(text), ""))
			}
		}
	}
	const message = `{"properties":{"type":"t","headers":{"h":[1],"CC":["also"]}},"routing_key":"%s","payload":"m","payload_encoding":"string"}`
	api(t, "POST", up.api+"exchanges/up/x/publish", fmt.Sprintf(message, "k.1"))
	all = append(all, own.ReplaceAllString(until(t, down.api, "POST", "queues/%2F/to/get",
		`{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`, `"payload":"m"`), ""))
	all = append(all, consumed(t, up, down, message))
	api(t, "DELETE", down.api+"policies/%2F/p", "")
	until(t, down.api, "GET", "federation-links", "", `[]`)
	for _, path := range []string{"queues/%2F/to", "queues/%2F/fq", "exchanges/%2F/x", "parameters/federation-upstream/%2F/u"} {
		api(t, "DELETE", down.api+path, "")
	}
	until(t, up.api, "GET", "queues/up?columns=name", "", `[{"name":"fq"}]`)
	api(t, "DELETE", up.api+"vhosts/up", "")
	return all
}

// running waits until the exchange's or the queue's link is running, and returns its status.
func running(t *testing.T, down broker, kind string) string {
	t.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		var links []map[string]any
		got := api(t, "GET", down.api+"federation-links/%2F", "")
		if err := json.Unmarshal([]byte(got), &links); err != nil {
			t.Fatal(err)
		}
		for _, l := range links {
			if l["type"] == kind && l["status"] == "running" {
				// RabbitMQ reports the channel only after it has collected statistics.
				delete(l, "local_channel")
				text, _ := json.Marshal(l)
				return own.ReplaceAllString(string(text), "")
			}
		}
		if time.Since(began) > 30*time.Second {
			t.Fatalf("%s: no link of a %s runs: %s", down.name, kind, got)
		}
	}
}

// consumed returns the headers of a message that a consumer of fq had from the
// upstream.
func consumed(t *testing.T, up, down broker, message string) string {
	t.Helper()
	ch, end := channel(t, down)
	defer end()
	deliveries, err := ch.Consume("fq", "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	api(t, "POST", up.api+"exchanges/up/amq.default/publish", fmt.Sprintf(message, "fq"))
	select {
	case d := <-deliveries:
		text, err := json.Marshal(d.Headers)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%s %s %s %s", d.Exchange, d.RoutingKey, d.Type, own.ReplaceAllString(string(text), ""))
	case <-time.After(30 * time.Second):
		t.Fatalf("nothing came from %s to %s", up.name, down.name)
	}
	return ""
}
