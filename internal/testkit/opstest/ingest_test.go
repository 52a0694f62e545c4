package opstest

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// ingest posts a body that must be accepted, and returns the positions of its records.
func (n *node) ingest(path, contentType, body string, headers ...string) []apitypes.ProducedRecord {
	n.t.Helper()
	status, response := n.request("http", http.MethodPost, path, body, append(headers, "Content-Type", contentType)...)
	return decoded[apitypes.Produced](n, n.succeeded(path, status, response)).Records
}

// refusesIngest posts JSON that must fail with a status and a text.
func (n *node) refusesIngest(path, body string, want int, text string) {
	n.t.Helper()
	if status, response := n.tryAPI(http.MethodPost, path, body); status != want || !strings.Contains(response, text) {
		n.t.Errorf("%s %.80s: %d %s, want %d with %q", path, body, status, response, want, text)
	}
}

// consumed checks the records of a topic. They must include every acknowledged write, even if a
// follower has applied that write before the leader.
func (n *node) consumed(topic, format, want string) {
	n.t.Helper()
	if got := n.cli("consume", topic, "-e", "-f", format); got != want {
		n.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

func TestIngest(t *testing.T) {
	t.Parallel()
	everywhere(t, map[string]func(*node){
		"formats":     ingestFormats,
		"partitions":  ingestPartitions,
		"idempotency": ingestIdempotency,
		"refusals":    ingestRefusals,
		"permissions": ingestPermissions,
		"encodings":   ingestEncodings,
		"content":     ingestContentDeduplication,
		"origin":      ingestFromAnotherOrigin,
	})
}

func ingestFormats(n *node) {
	const path = "/v1/topics/formats/records"
	n.cli("topic", "create", "formats")
	n.ingest(path+"?key=k", "application/x-www-form-urlencoded", "a=\xff")
	n.ingest(path, "application/json", `{"key": 1}`)
	n.ingest(path, "application/json; charset=utf-8", ` [{"key":"a","value":"te\u0078t"},{"value":{"n":9007199254740993}},{"key":"gone"}]`)
	last := n.ingest(path, "application/x-ndjson", "{\"value_base64\":\"/w==\",\"headers\":[{\"name\":\"h\",\"value\":\"v\"}]}\r\n\n{\"value\":\"\"}\n")
	if len(last) != 2 || last[0].Offset != 5 || last[1].Offset != 6 {
		n.t.Errorf("the last records are at %v", last)
	}
	const format = `%k|%v|%V|%h{%k=%v}\n`
	const want = "k|a=\xff|3|\n|{\"key\": 1}|10|\na|text|4|\n|{\"n\":9007199254740993}|22|\ngone||-1|\n|\xff|1|h=v\n||0|\n"
	n.consumed("formats", format, want)
	n.cli("topic", "create", "copy")
	n.ingest("/v1/topics/copy/records", "application/jsonl", n.cli("consume", "formats", "-e", "-f", "json"))
	n.consumed("copy", format, want)
}

func ingestEncodings(n *node) {
	const path = "/v1/topics/packed/records"
	compress := func(text string) string {
		var out strings.Builder
		w := gzip.NewWriter(&out)
		if _, err := w.Write([]byte(text)); err != nil || w.Close() != nil {
			n.t.Fatal("compressing failed")
		}
		return out.String()
	}
	n.cli("topic", "create", "packed")
	for encoding, body := range map[string]string{"br": "x", "gzip": compress(strings.Repeat("x", 1<<20+1))} {
		if status, response := n.request("http", http.MethodPost, path, body, "Content-Encoding", encoding); status != 400 {
			n.t.Errorf("%s: %d %s", encoding, status, response)
		}
	}
	n.ingest(path, "text/plain", compress("plain"), "Content-Encoding", "gzip")
	n.consumed("packed", "%v", "plain")
}

func ingestPartitions(n *node) {
	n.cli("topic", "create", "keyed", "-p", "7", "-c", "max.message.bytes=1000")
	at := n.ingest("/v1/topics/keyed/records?key=customer-7", "application/jsonl",
		strings.Repeat(`{"value":"`+strings.Repeat("x", 400)+`"}`, 9))
	for i, r := range at {
		if r.Offset != int64(i) || r.Partition != at[0].Partition {
			n.t.Errorf("record %d is at %v: want one partition, in order", i, r)
		}
	}
	n.cli("topic", "create", "by-kafka", "-p", "7")
	var lines string
	for length := range 12 {
		lines += "é-customer-17"[:length+2] + "|v\n"
	}
	n.tryCLI(lines, "produce", "by-kafka", "-k", "|")
	placed := strings.FieldsSeq(n.cli("consume", "by-kafka", "-n", "12", "-o", "start", "-f", `%k=%p\n`))
	for pair := range placed {
		key, want, _ := strings.Cut(pair, "=")
		at = n.ingest("/v1/topics/keyed/records?key="+url.QueryEscape(key), "text/plain", "v")
		if fmt.Sprint(at[0].Partition) != want {
			n.t.Errorf("the key %q goes to partition %d, from a Kafka client to %s", key, at[0].Partition, want)
		}
	}
	at = n.ingest("/v1/topics/keyed/records?partition=2", "application/json", `[{"partition":6},{}]`)
	if at[0].Partition != 6 || at[1].Partition != 2 {
		n.t.Errorf("the records are at %v", at)
	}
}

func ingestIdempotency(n *node) {
	const path, body = "/v1/topics/once/records", `[{"value":"a"},{"value":"b"}]`
	n.cli("topic", "create", "once", "-p", "16")
	first := n.ingest(path, "application/json", body, "Idempotency-Key", "order-1")
	for range 3 {
		for i, r := range n.ingest(path, "application/json", body, "Idempotency-Key", "order-1") {
			if want := (apitypes.ProducedRecord{Partition: first[i].Partition, Offset: int64(i), Duplicate: true}); r != want || first[i].Duplicate {
				n.t.Errorf("the retry returns %v, the first request %v", r, first[i])
			}
		}
	}
	n.consumed("once", "%v", "ab")
	if other := n.as("guest:guest").ingest(path, "application/json", body, "Idempotency-Key", "order-1"); other[0].Duplicate {
		n.t.Error("one user's key suppresses another user's records")
	}
}

func ingestRefusals(n *node) {
	const path = "/v1/topics/latest/records"
	n.cli("topic", "create", "latest", "-p", "2", "-c", "cleanup.policy=compact")
	n.refusesIngest(path, `[{"key":"k","partition":0},{"partition":1}]`, 400, "has no key")
	n.refusesIngest(path, `[{"key":"k"},{"key":"k","partition":2}]`, 400, "record 2: 'latest' has no partition 2")
	n.refusesIngest(path, `[{"key":"k"},{"order":1}]`, 400, "record 2")
	n.refusesIngest(path, `[null]`, 400, "not a JSON object")
	n.refusesIngest(path, `[1,2]`, 400, "not a JSON object")
	n.refusesIngest(path, `[{"key":1}]`, 400, "the field key cannot be this number")
	n.refusesIngest(path, `[{"key":"k","value":"a","value_base64":"Yg=="}]`, 400, "both value and")
	n.refusesIngest(path, `[{"key":"k","timestamp":-5}]`, 400, "negative")
	n.refusesIngest(path, `[{"key":"k"}`, 400, "record")
	n.refusesIngest(path, `[{"key":"k"}] x`, 400, "after record 1")
	n.refusesIngest(path, "["+strings.Repeat("{},", 10_000)+"{}]", 400, "more than 10000 records")
	n.refusesIngest(path, strings.Repeat("x", 1<<20+1), 400, "larger than")
	n.refusesIngest("/v1/topics/absent/records", "x", 404, "create it first")
	n.consumed("latest", "%k", "")

	n.api("PUT", "/v1/queues/grouped.fifo", `{"type":"sqs"}`)
	n.refusesIngest("/v1/queues/grouped.fifo/messages", "x", 400, "message group")
	n.ingest("/v1/queues/grouped.fifo/messages?key=g", "text/plain", "x")

	n.api("PUT", "/v1/queues/full%2F1", `{"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
	n.ingest("/v1/queues/full%2F1/messages", "text/plain", "fits")
	n.refusesIngest("/v1/queues/full%2F1/messages", "x", 429, "try again later")
}

func ingestPermissions(n *node) {
	n.api("PUT", "/v1/users/sensor", `{"password":"secret"}`)
	n.api("PUT", "/v1/users/sensor/permission", `{"write":"^readings:"}`)
	n.api("PUT", "/v1/queues/readings:eu", `{"durable":true}`)
	n.api("PUT", "/v1/queues/payroll", `{"durable":true}`)
	n.as("sensor:secret").ingest("/v1/queues/readings:eu/messages", "text/plain", "21.5")
	n.as("sensor:secret").refusesIngest("/v1/queues/payroll/messages", "x", 403, "sensor")
	n.api("PUT", "/v1/users/chief", `{"password":"secret","tags":["administrator"]}`)
	n.as("chief:secret").refusesIngest("/v1/queues/payroll/messages", "x", 403, "no write permission on 'payroll'")
	n.as("sensor:wrong").refusesIngest("/v1/queues/readings:eu/messages", "x", 401, "password")
	if status, _ := n.request("http", http.MethodPost, "/v1/queues/readings:eu/messages", "x", "Forwarded", "for=192.0.2.1"); status != 401 {
		n.t.Errorf("a remote client without a login gets %d", status)
	}
	n.eventually("the queue has the one message", func() bool {
		return decoded[apitypes.Queue](n, n.api("GET", "/v1/queues/readings:eu", "")).Ready == 1
	})
}

func ingestContentDeduplication(n *node) {
	const path = "/v1/queues/content.fifo/messages"
	n.aws("AmazonSQS.CreateQueue", `{"QueueName":"content.fifo","Attributes":{"FifoQueue":"true","ContentBasedDeduplication":"true"}}`)
	n.aws("AmazonSQS.SendMessage", `{"QueueUrl":"http://localhost/000000000000/content.fifo","MessageGroupId":"g","MessageBody":"a"}`)
	got := n.ingest(path, "application/json", `[{"key":"g","value":"a"},{"key":"g","value":"b"},{"key":"g","value":"b"},{"key":"g","value":"c"}]`)
	got = append(got, n.ingest(path+"?key=g", "text/plain", "a", "Idempotency-Key", "explicit")...)
	for i, want := range []apitypes.ProducedRecord{{Duplicate: true}, {Offset: 1}, {Offset: 1, Duplicate: true}, {Offset: 2}, {Offset: 3}} {
		if got[i] != want {
			n.t.Errorf("record %d: got %+v, want %+v", i+1, got[i], want)
		}
	}
}

func ingestFromAnotherOrigin(n *node) {
	status, body := n.request("http", "POST", "/v1/topics/any/records", "x", "Sec-Fetch-Site", "cross-site")
	if status != 403 {
		n.t.Errorf("status %d", status)
	}
	n.contains(decoded[apitypes.Failure](n, body).Error, "another origin")
	_, body = n.request("http", "DELETE", "/v1/registry/subjects/any", "", "Sec-Fetch-Site", "cross-site")
	n.contains(body, `"error_code":40301`, "another origin")
}
