package oracle

import (
	"encoding/json"
	"flag"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

var shovelling = flag.Bool("shovels", false, "hold shovels with RabbitMQ's")

// shovelValues are valid and invalid shovel parameters. The test prepends both URIs to each.
var shovelValues = []string{
	``,
	`"src-queue":"q"`,
	`"src-queue":"q","dest-queue":"d"`,
	`"src-queue":"q","src-exchange":"x"`,
	`"src-queue":"q","dest-queue":"d","dest-exchange":"x"`,
	`"src-queue":5`,
	`"src-queue":null`,
	`"src-queue":"","dest-queue":""`,
	`"src-queue":"q","unheard-of":1`,
	`"src-exchange":"x","src-exchange-key":"k"`,
	`"src-queue":"q","ack-mode":"x"`,
	`"src-queue":"q","ack-mode":"on-publish"`,
	`"src-queue":"q","ack-mode":5`,
	`"src-queue":"q","reconnect-delay":"x"`,
	`"src-queue":"q","reconnect-delay":0.5`,
	`"src-queue":"q","reconnect-delay":-1`,
	`"src-queue":"q","src-prefetch-count":"x"`,
	`"src-queue":"q","prefetch-count":10`,
	`"src-queue":"q","src-prefetch-count":-4`,
	`"src-queue":"q","src-delete-after":"x"`,
	`"src-queue":"q","src-delete-after":-1`,
	`"src-queue":"q","src-delete-after":1.5`,
	`"src-queue":"q","delete-after":"never"`,
	`"src-queue":"q","src-delete-after":"queue-length","ack-mode":"no-ack"`,
	`"src-queue":"q","delete-after":5,"ack-mode":"no-ack"`,
	`"src-queue":"q","dest-add-forward-headers":"x"`,
	`"src-queue":"q","add-forward-headers":true`,
	`"src-queue":"q","dest-add-timestamp-header":5`,
	`"src-queue":"q","publish-properties":{"x":5}`,
	`"src-queue":"q","publish-properties":{"headers":{}}`,
	`"src-queue":"q","publish-properties":{"delivery_mode":"2"}`,
	`"src-queue":"q","publish-properties":5`,
	`"src-queue":"q","publish-properties":[]`,
	`"src-queue":"q","dest-publish-properties":{"delivery_mode":2,"type":"t"}`,
	`"src-queue":"q","dest-queue":"d","dest-queue-args":{"x-queue-type":"quorum"}`,
	`"src-queue":"q","src-consumer-args":{"x-priority":5}`,
	`"src-queue":"q","src-protocol":"amqp091","dest-protocol":"amqp091"`,
}

// moves are shovel definitions that move a message from a queue or an exchange to the queue
// named "to".
var moves = []string{
	`"src-queue":"from","dest-queue":"to"`,
	`"src-queue":"from","dest-queue":"to","src-delete-after":1,"ack-mode":"on-publish"`,
	`"src-queue":"from","dest-exchange":"","dest-exchange-key":"to","add-forward-headers":true`,
	`"src-exchange":"x","src-exchange-key":"k.#","dest-exchange":"y","dest-add-forward-headers":true,"dest-add-timestamp-header":true,"dest-publish-properties":{"delivery_mode":2,"type":"t"}`,
}

// TestShovels has both servers validate the same parameters and move messages. The messages and
// the shovel statuses must be equal.
func TestShovels(t *testing.T) {
	if !*shovelling {
		t.Skip("-shovels starts RabbitMQ")
	}
	_, rabbit, stop, err := startRabbit(t.TempDir())
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(stop)
	polylog := harness.Start(t).HTTP() + "/api/"
	for _, value := range shovelValues {
		got, said := judged(t, polylog, value)
		if want, wanted := judged(t, rabbit, value); got != want {
			t.Errorf("%s: %d %s, RabbitMQ %d %s", value, got, said, want, wanted)
		}
	}
	for _, value := range moves {
		if got, want := moved(t, polylog, value), moved(t, rabbit, value); got != want {
			t.Errorf("%s:\n%s\nRabbitMQ:\n%s", value, got, want)
		}
	}
}

const oneShovel = "parameters/shovel/%2F/s"

func shovelValue(fields string) string {
	return `{"value":{` + strings.TrimSuffix(`"src-uri":"amqp://","dest-uri":["amqp://"],`+fields, ",") + `}}`
}

func judged(t *testing.T, base, value string) (status int, said string) {
	t.Helper()
	status, said = ask(t, "PUT", base+oneShovel, shovelValue(value))
	_, _ = ask(t, "DELETE", base+oneShovel, "")
	return status, said
}

// differing matches the fields that vary between servers and between runs.
var differing = regexp.MustCompile(`"(node|timestamp|shovelled-by|x-shovelled-timestamp|forwarded|blocked_status)":("[^"]*"|\d+),?`)

// moved returns a shovel's status and the message that it moved.
func moved(t *testing.T, base, value string) string {
	t.Helper()
	for _, x := range []string{"x", "y"} {
		api(t, "PUT", base+"exchanges/%2F/"+x, `{"type":"topic"}`)
	}
	for _, q := range []string{"from", "to"} {
		api(t, "PUT", base+"queues/%2F/"+q, `{"durable":true}`)
	}
	api(t, "POST", base+"bindings/%2F/e/y/q/to", `{"routing_key":"#"}`)
	api(t, "PUT", base+oneShovel, shovelValue(value))
	said := until(t, base, "GET", "shovels/%2F", "", `"state":"running"`)
	to, key := "amq.default", "from"
	if strings.Contains(value, "src-exchange") {
		to, key = "x", "k.1"
	}
	api(t, "POST", base+"exchanges/%2F/"+to+"/publish",
		`{"properties":{"headers":{"h":[1]}},"routing_key":"`+key+`","payload":"m","payload_encoding":"string"}`)
	message := until(t, base, "POST", "queues/%2F/to/get", `{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`, `"payload":"m"`)
	if strings.Contains(value, "delete-after") {
		until(t, base, "GET", "parameters/shovel", "", `[]`)
	}
	_, _ = ask(t, "DELETE", base+oneShovel, "")
	until(t, base, "GET", "shovels", "", `[]`)
	return said + "\n" + message
}

// until repeats a request until the response contains the given text, and returns the response
// with its fields sorted.
func until(t *testing.T, base, method, path, body, has string) string {
	t.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		got := api(t, method, base+path, body)
		if strings.Contains(got, has) {
			var v any
			if err := json.Unmarshal([]byte(got), &v); err != nil {
				t.Fatal(err)
			}
			sorted, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			return string(differing.ReplaceAll(sorted, nil))
		}
		if time.Since(began) > 30*time.Second {
			t.Fatalf("%s %s: %s, no %s", method, path, got, has)
		}
	}
}
