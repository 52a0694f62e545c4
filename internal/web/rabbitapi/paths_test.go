package rabbitapi_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/state/access"
)

// TestAnswers compares responses with those of RabbitMQ 3.10.8 to the same sequence of
// requests, in the parts that clients read.
func TestAnswers(t *testing.T) {
	m := start(t)
	hash := base64.StdEncoding.EncodeToString(access.SHA512.HashPassword([4]byte{1, 2, 3, 4}, "secret"))
	for _, c := range []struct {
		status             int
		method, path, body string
		has                string // text that the response must contain
	}{
		{201, "PUT", "queues/%2F/q", `{"durable":true}`, ""},
		{200, "POST", "exchanges/%2F//publish", `{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}`, `{"routed":true}`},
		{200, "GET", "exchanges/%2F/", "", `"amq.direct"`},
		{200, "GET", "exchanges/%2F//bindings/source", "", `"destination":"q"`},
		{404, "GET", "queues//q", "", ""},
		{404, "GET", "vhosts//permissions", "", ""},
		{200, "GET", "queues/detailed", "", `"name":"q"`},
		{201, "PUT", "users/u", `{"password":"x","tags":""}`, ""},
		{200, "GET", "users/without-permissions", "", `"name":"u"`},
		{200, "GET", "users/u/topic-permissions", "", "[]"},
		{404, "GET", "users/nobody/topic-permissions", "", ""},
		{404, "GET", "topic-permissions/%2F/u", "", ""},
		{404, "DELETE", "topic-permissions/%2F/u", "", ""},
		{404, "DELETE", "permissions/%2F/u", "", ""},
		{404, "DELETE", "permissions/none/u", "", ""},
		{201, "PUT", "permissions/%2F/u", `{"configure":"","write":"","read":""}`, ""},
		{200, "GET", "users/without-permissions", "", "[]"},
		{204, "DELETE", "permissions/%2F/u", "", ""},
		{400, "POST", "users/bulk-delete", `{}`, "key_missing,users"},
		{400, "POST", "users/bulk-delete", `{"users":["u","v"]}`, "no_such_user"},
		{404, "GET", "users/u", "", ""},
		{201, "PUT", "users/hashed", fmt.Sprintf(`{"password_hash":%q,"tags":"administrator"}`, hash), ""},
		{400, "PUT", "policies/%2F/p", `{"pattern":".*","definition":{"foo":1,"bar":2}}`, "not recognised"},
		{204, "POST", "rebalance/queues", "", ""},
		{404, "PUT", "queues/none/q", `{"durable":true}`, `{"error":"not_found","reason":"vhost_not_found"}`},
		{404, "PUT", "exchanges/none/x", `{"type":"direct"}`, "vhost_not_found"},
		{404, "GET", "vhosts/none/topic-permissions", "", ""},
		{404, "GET", "user-limits/nobody", "", ""},
		{201, "PUT", "operator-policies/%2F/p", `{"pattern":".*","definition":{"max-length":1}}`, ""},
		{200, "GET", "operator-policies/%2F/p", "", `"apply-to":"all"`},
	} {
		if status, got := m.do(c.method, "/api/"+c.path, c.body); status != c.status || !strings.Contains(got, c.has) {
			t.Errorf("%s %s %s: %d %s, want %d and %s", c.method, c.path, c.body, status, got, c.status, c.has)
		}
	}
	m.user, m.password = "hashed", "secret"
	m.ok(200, "GET", "/api/users", "")
}
