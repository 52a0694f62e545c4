package sinks

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/polylog-mq/polylog/test/harness"
)

// endpoint answers with the status that respond returns for a body and the count of its requests.
type endpoint struct {
	*httptest.Server
	mu       sync.Mutex
	requests map[string]int
	// accepted has the bodies that were answered with 200, by key, without repeats.
	accepted map[string][]string
}

func startEndpoint(t *testing.T, respond func(body string, attempt int) int) *endpoint {
	e := &endpoint{requests: map[string]int{}, accepted: map[string][]string{}}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		body, key := string(text), r.Header.Get("Polylog-Key")
		e.requests[body]++
		status := respond(body, e.requests[body])
		if status == http.StatusOK && !slices.Contains(e.accepted[key], body) {
			e.accepted[key] = append(e.accepted[key], body)
		}
		w.WriteHeader(status)
	}))
	t.Cleanup(e.Close)
	return e
}

// await waits for the given number of accepted bodies, and checks their order within each key.
func (e *endpoint) await(t *testing.T, want int) {
	t.Helper()
	harness.Eventually(t, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		got := 0
		for key, bodies := range e.accepted {
			got += len(bodies)
			if key != "" && !slices.IsSorted(bodies) {
				t.Fatalf("the order of key %s is %v", key, bodies)
			}
		}
		if got != want {
			return fmt.Errorf("%d of %d records have arrived", got, want)
		}
		return nil
	})
}

func numbered(from, to int) (records []newRecord) {
	for n := from; n < to; n++ {
		records = append(records, newRecord{Key: fmt.Sprint("k", n%7), Value: fmt.Sprintf("%04d", n)})
	}
	return records
}

func TestHTTPSinkOfTopic(t *testing.T) {
	t.Parallel()
	s, expired := start(t), true
	e := startEndpoint(t, func(body string, attempt int) int {
		switch {
		case expired:
			return http.StatusUnauthorized
		case body == "0100":
			return http.StatusBadRequest
		case body == "0200" && attempt == 1:
			return http.StatusServiceUnavailable
		}
		return http.StatusOK
	})
	s.cli("topic", "create", "events", "--partitions", "3")
	s.must("POST", "/v1/topics/events/records", numbered(0, 500))
	s.connector("push", map[string]string{
		"connector.class": "polylog.HttpSink", "topics": "events", "url": e.URL,
		"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "refused",
	})
	s.await("/v1/connect/connectors/push/status", "401 Unauthorized")
	e.mu.Lock()
	expired = false
	e.mu.Unlock()
	s.must("POST", "/v1/topics/events/records", numbered(500, 1000))
	s.Kill()
	s.Restart()
	e.await(t, 999)
	if got := s.cli("consume", "refused", "--num", "1"); got != "0100\n" {
		t.Errorf("the dead letter is %q", got)
	}
}

func TestHTTPSinkOfQueue(t *testing.T) {
	t.Parallel()
	s := start(t)
	e := startEndpoint(t, func(body string, attempt int) int {
		switch {
		case body == "refused":
			return http.StatusUnprocessableEntity
		case body == "poison", body == "0003" && attempt == 1:
			return http.StatusInternalServerError
		}
		return http.StatusOK
	})
	s.cli("queue", "create", "dead")
	s.cli("queue", "create", "work", "--delivery-limit", "1", "--dead-letter-queue", "dead")
	records := []newRecord{{Value: "refused"}, {Value: "poison"}}
	for _, r := range numbered(0, 200) {
		records = append(records, newRecord{Value: r.Value})
	}
	s.must("POST", "/v1/queues/work/messages", records)
	s.connector("push", map[string]string{"connector.class": "polylog.HttpSink", "queues": "work", "url": e.URL})
	e.await(t, 200)
	s.await("/v1/queues/dead", `"ready": 2`)
	s.await("/v1/queues/work", `"ready": 0`, `"unacked": 0`)
	s.await("/v1/connect/connectors/push/status", `"records":200`, `"rejected":1`, "answered 422", `"lag":0`)
}

// TestQueueComesAndGoes also shows that neither an outage nor a pause counts toward the delivery limit.
func TestQueueComesAndGoes(t *testing.T) {
	t.Parallel()
	const status, missing = "/v1/connect/connectors/push/status", `the queue \"work\" does not exist`
	s, expired := start(t), true
	e := startEndpoint(t, func(string, int) int {
		if expired {
			return http.StatusUnauthorized
		}
		return http.StatusOK
	})
	s.cli("topic", "create", "events")
	s.connector("push", map[string]string{"connector.class": "polylog.HttpSink", "topics": "events", "queues": "work", "url": e.URL})
	s.await(status, missing)
	s.cli("queue", "create", "work", "--delivery-limit", "0")
	for n := range 40 {
		s.must("POST", "/v1/queues/work/messages", []newRecord{{Value: fmt.Sprint("queued ", n)}})
	}
	s.await(status, "401 Unauthorized", `"lag":40`)
	s.must("PUT", "/v1/connect/connectors/push/pause", nil)
	s.await("/v1/queues/work", `"ready": 40`, `"consumers": 0`)
	e.mu.Lock()
	expired = false
	e.mu.Unlock()
	s.must("PUT", "/v1/connect/connectors/push/resume", nil)
	s.must("POST", "/v1/topics/events/records", numbered(0, 10))
	e.await(t, 50)

	s.cli("queue", "delete", "work")
	s.await(status, missing)
	s.cli("queue", "create", "work")
	s.must("POST", "/v1/queues/work/messages", numbered(10, 11))
	e.await(t, 51)
	s.await(status, `"healthy":true`, `"lag":0`)

	text, _ := json.Marshal(map[string]string{"connector.class": "polylog.HttpSink", "queues": "events", "url": e.URL})
	code, answer := s.call("PUT", "/v1/connect/connectors/wrong/config", text)
	if code != http.StatusBadRequest || !strings.Contains(answer, "is a topic or stream") {
		t.Errorf("with a topic as a queue: %d %s", code, answer)
	}
}

// With a delivery limit of 0, a message is lost if a restart counts as a failed attempt.
func TestRestartsOfQueueTask(t *testing.T) {
	t.Parallel()
	const restarts, each = 20, 100
	s, e := start(t), startEndpoint(t, func(string, int) int { return http.StatusOK })
	s.cli("queue", "create", "work", "--delivery-limit", "0")
	s.connector("push", map[string]string{"connector.class": "polylog.HttpSink", "queues": "work", "url": e.URL})
	for i := range restarts {
		records := numbered(i*each, (i+1)*each)
		for n := range records {
			records[n].Key = ""
		}
		s.must("POST", "/v1/queues/work/messages", records)
		s.must("POST", "/v1/connect/connectors/push/restart?includeTasks=true", nil)
	}
	e.await(t, restarts*each)
}

// TestWebhook lets one server's HTTP sink sign what another's webhook receives.
func TestWebhook(t *testing.T) {
	t.Parallel()
	const secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZg=="
	sender, receiver := start(t), start(t)
	receiver.cli("topic", "create", "inbox")
	receiver.connector("in", map[string]string{"connector.class": "polylog.HttpSource", "topic": "inbox", "signing.secret": secret})
	if status, answer := receiver.call("POST", "/v1/webhooks/in", []byte("unsigned")); status != http.StatusUnauthorized {
		t.Fatalf("without a signature: %d %s", status, answer)
	}
	if status, answer := receiver.call("POST", "/v1/webhooks/other", nil); status != http.StatusNotFound {
		t.Fatalf("without a connector: %d %s", status, answer)
	}

	// The first answer is lost, so that the sender repeats a request that was written.
	to, _ := url.Parse(receiver.HTTP())
	proxy, once := httputil.NewSingleHostReverseProxy(to), new(sync.Once)
	proxy.ModifyResponse = func(r *http.Response) error {
		once.Do(func() { r.StatusCode = http.StatusBadGateway })
		return nil
	}
	front := httptest.NewServer(proxy)
	defer front.Close()
	sender.cli("topic", "create", "outbox", "--partitions", "1")
	sender.must("POST", "/v1/topics/outbox/records", []newRecord{{Value: "one"}, {Value: "two"}})
	config := map[string]string{
		"connector.class": "polylog.HttpSink",
		"topics":          "outbox",
		"url":             front.URL + "/v1/webhooks/in",
		"signing.secret":  secret,
	}
	sender.connector("out", config)
	if got := receiver.cli("consume", "inbox", "--num", "2"); got != "one\ntwo\n" {
		t.Errorf("the webhook has written %q", got)
	}

	receiver.must("PUT", "/v1/connect/connectors/in/pause", nil)
	sender.must("POST", "/v1/topics/outbox/records", []newRecord{{Value: "three"}})
	sender.await("/v1/connect/connectors/out/status", "503")

	config["url"] = sender.HTTP() + "/v1/topics/outbox/records"
	text, _ := json.Marshal(config)
	status, answer := sender.call("PUT", "/v1/connect/connectors/loop/config", text)
	if status != http.StatusBadRequest || !strings.Contains(answer, "listener of this cluster") {
		t.Errorf("with the server's own address: %d %s", status, answer)
	}
}
