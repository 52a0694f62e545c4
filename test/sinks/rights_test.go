package sinks

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// addOwner creates the administrator ann, who may read and write everything.
func (s server) addOwner() {
	s.t.Helper()
	s.must("PUT", "/v1/users/ann", map[string]any{"password": "secret", "tags": []string{"administrator"}})
	s.permit(".*", ".*")
}

func (s server) permit(read, write string) {
	s.t.Helper()
	s.must("PUT", "/v1/users/ann/permission", map[string]string{"configure": "", "read": read, "write": write})
}

// putAsOwner stores a connector as ann, and checks the answer.
func (s server) putAsOwner(name string, config map[string]string, want int, words string) {
	s.t.Helper()
	text, _ := json.Marshal(config)
	login := "Basic " + base64.StdEncoding.EncodeToString([]byte("ann:secret"))
	status, answer := s.call("PUT", "/v1/connect/connectors/"+name+"/config", text, "Authorization", login)
	if status != want || !strings.Contains(answer, words) {
		s.t.Fatalf("storing %s: %d %s, want %d and %q", name, status, answer, want, words)
	}
}

func TestQueueRightIsWithdrawn(t *testing.T) {
	t.Parallel()
	const status = "/v1/connect/connectors/push/status"
	s, e := start(t), startEndpoint(t, func(string, int) int { return http.StatusOK })
	s.addOwner()
	s.cli("queue", "create", "work")
	config := map[string]string{"connector.class": "polylog.HttpSink", "queues": "work", "url": e.URL}
	s.putAsOwner("push", config, http.StatusCreated, "")
	s.must("POST", "/v1/queues/work/messages", numbered(0, 1))
	e.await(t, 1)
	s.await("/v1/queues/work", `"ready": 0`, `"unacked": 0`)

	s.permit("^other$", ".*")
	s.must("POST", "/v1/queues/work/messages", numbered(1, 4))
	s.await(status, "FAILED", "lacks a right", "access to queue", `"lag":3`)
	s.await("/v1/queues/work", `"ready": 3`, `"consumers": 0`)
	e.await(t, 1)
	s.putAsOwner("second", config, http.StatusBadRequest, "lacks a right")

	s.permit(".*", ".*")
	s.must("POST", "/v1/connect/connectors/push/restart?includeTasks=true", nil)
	e.await(t, 4)
}

const hookSecret = "sixteen or more characters"

// hook sends a body as GitHub does, and checks the answer.
func (s server) hook(path, secret, id, body string, want int, words string) (answer string) {
	s.t.Helper()
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	status, answer := s.call("POST", "/v1/webhooks/"+path, []byte(body),
		"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", mac.Sum(nil)), "X-GitHub-Delivery", id)
	if status != want || !strings.Contains(answer, words) {
		s.t.Fatalf("%s with %.20q: %d %s, want %d and %q", path, body, status, answer, want, words)
	}
	return answer
}

func hookTo(topic string) map[string]string {
	return map[string]string{
		"connector.class":  "polylog.HttpSource",
		"topic":            topic,
		"signature.scheme": "github",
		"signing.secret":   hookSecret,
	}
}

func TestWebhookRightIsWithdrawn(t *testing.T) {
	t.Parallel()
	const status = "/v1/connect/connectors/in/status"
	s := start(t)
	s.addOwner()
	s.putAsOwner("in", hookTo("inbox"), http.StatusCreated, "")
	unsigned := s.hook("in", "wrong", "0", "forged", http.StatusUnauthorized, "")
	s.hook("in", hookSecret, "1", "early", http.StatusServiceUnavailable, "no topic or queue")
	s.await(status, "does not exist")
	s.cli("topic", "create", "inbox", "--partitions", "1")
	s.hook("in", hookSecret, "1", "one", http.StatusOK, "")

	s.permit(".*", "^other$")
	s.hook("in", hookSecret, "2", "refused", http.StatusServiceUnavailable, "no write permission")
	s.hook("in", "wrong", "2", "forged", http.StatusUnauthorized, unsigned)
	s.await(status, "lacks a right")

	s.permit(".*", ".*")
	s.hook("in", hookSecret, "2", "two", http.StatusOK, "")
	s.await(status, `"healthy":true`)

	s.must("DELETE", "/v1/users/ann", nil)
	s.hook("in", hookSecret, "3", "refused", http.StatusServiceUnavailable, "cannot write") // the connector may have failed by now
	s.hook("in", "wrong", "3", "forged", http.StatusUnauthorized, unsigned)
	if got := s.cli("consume", "inbox", "--exit"); got != "one\ntwo\n" {
		t.Errorf("the webhook has written %q", got)
	}
}

func TestWebhookAnswers(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.cli("topic", "create", "inbox", "--partitions", "1")
	s.connector("a", hookTo("inbox"))
	s.connector("b", hookTo("inbox"))
	s.hook("a", hookSecret, "same", "one", http.StatusOK, "")
	s.hook("a", hookSecret, "same", "one", http.StatusOK, `"duplicate": true`)
	s.hook("b", hookSecret, "same", "two", http.StatusOK, "")
	s.hook("a", hookSecret, "large", strings.Repeat("x", 1<<20+1), http.StatusBadRequest, "larger than")
	if got := s.cli("consume", "inbox", "--exit"); got != "one\ntwo\n" {
		t.Errorf("the webhooks have written %q", got)
	}
	s.hook("a", "wrong", "1", "", http.StatusUnauthorized, "")
	s.await("/v1/connect/connectors/a/status", `"records":1`, `"unsigned_requests","number":1`, `"healthy":true`)
	got := s.cli("connector", "validate", "named", "connector.class=HttpSource", "topic=inbox",
		"signature.scheme=github", "signing.secret="+hookSecret)
	if !strings.Contains(got, "are valid") {
		t.Errorf("validating with a name: %s", got)
	}

	s.must("PUT", "/v1/tenants/shop", map[string]any{})
	s.must("PUT", "/v1/queues/jobs?tenant=shop", map[string]bool{"durable": true})
	s.must("PUT", "/v1/connect/vhost/shop/connectors/c/config", hookTo("jobs"))
	s.hook("c?tenant=shop", hookSecret, "1", "three", http.StatusOK, "")
	s.await("/v1/queues/jobs?tenant=shop", `"ready": 1`)

	// A sender without the secret cannot tell what else exists.
	s.connector("sink", map[string]string{"connector.class": "polylog.HttpSink", "topics": "absent", "url": startEndpoint(t, nil).URL})
	s.must("DELETE", "/v1/connect/connectors/b", nil)
	unknown := s.hook("other", "wrong", "1", "", http.StatusNotFound, "")
	for _, path := range []string{"b", "c", "sink", "a?tenant=shop", "a?tenant=absent"} {
		s.hook(path, "wrong", "1", "", http.StatusNotFound, unknown)
	}
	s.must("PUT", "/v1/connect/connectors/a/pause", nil)
	s.hook("a", "wrong", "1", "", http.StatusUnauthorized, "")
	s.hook("a", hookSecret, "1", "", http.StatusServiceUnavailable, "paused")
	for line := range strings.Lines(s.Log()) {
		if strings.Contains(line, "event=change") && strings.Contains(line, "/v1/webhooks/") {
			t.Errorf("the audit log has %s", line)
		}
	}
}
