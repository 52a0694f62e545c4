package web_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/web"
)

// TestMessagesOverHTTPStayInsideTheBudget uses a memory budget of 32 MiB.
func TestMessagesOverHTTPStayInsideTheBudget(t *testing.T) {
	s := start(t)
	s.Budget().SetLimit(32 << 20)
	c, base := &client{t: t, h: web.New(s), b: s.Broker()}, ""
	for _, l := range s.Listening() {
		if l.Protocol == "http" {
			base = "http://" + l.Address
		}
	}
	send := func(method, path, body string, want int) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth("guest", "guest")
		r.Header.Set("Content-Type", "application/json")
		if len(body) > 8<<20 {
			r.Header.Set("Expect", "100-continue") // otherwise a connection reset may hide the refusal
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		got, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != want {
			t.Fatalf("%s %s: %d %.200s, %v; want %d", method, path, answer.StatusCode, got, err, want)
		}
		return string(got)
	}
	send("PUT", "/api/queues/%2F/many", `{"durable":true}`, 201)
	send("PUT", "/api/queues/%2F/huge", `{"durable":true}`, 201)
	for range 20 {
		c.publish("many", strings.Repeat("x", 300_000))
	}
	huge := strings.Repeat("\x00\x00€\x00", 1<<20) // much larger when escaped in JSON
	c.publish("huge", huge)

	const get = `{"count":20,"ackmode":"ack_requeue_false"}`
	for _, x := range [][2]string{{"/v1/queues/QUEUE/peek?max=20", ""}, {"/api/queues/%2F/QUEUE/get", get}} {
		var list []struct{}
		if err := json.Unmarshal([]byte(send("POST", strings.Replace(x[0], "QUEUE", "many", 1), x[1], 200)), &list); err != nil ||
			len(list) != 4 {
			t.Errorf("%s: %d messages, %v; want the 4 that fit a quarter of the budget", x[0], len(list), err)
		}
		var one []struct {
			Payload string
			Value   struct{ Text string }
		}
		err := json.Unmarshal([]byte(send("POST", strings.Replace(x[0], "QUEUE", "huge", 1), x[1], 200)), &one)
		if err != nil || len(one) != 1 || one[0].Payload+one[0].Value.Text != huge {
			t.Errorf("%s: the large message is not intact: %v", x[0], err)
		}
	}
	c.publish("huge", huge+"\xff")
	var binary []struct{ Payload []byte }
	err := json.Unmarshal([]byte(send("POST", "/api/queues/%2F/huge/get", get, 200)), &binary)
	if err != nil || len(binary) != 1 || string(binary[0].Payload) != huge+"\xff" {
		t.Errorf("the large binary message is not intact: %v", err)
	}

	// Half of the memory budget is for requests. This HTTP body alone reserves more than that
	// half, and publishing the message needs further memory from the same half.
	send("POST", "/api/exchanges/%2F/amq.default/publish", `{"routing_key":"many","payload":"`+strings.Repeat("x", 11<<20)+`"}`, 200)
}
