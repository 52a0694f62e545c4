package connect_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// TestDialogue runs an HTTP sink through the API, on both ports and as three kinds of users.
func TestDialogue(t *testing.T) {
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 2
	c.ListenOn("")
	c.HTTP.Listen, c.Connect.Listen = "127.0.0.1:0", "127.0.0.1:0"
	s, err := server.Start(t.Context(), server.Options{Config: c, Logger: testlog.New(t), Version: "test", FS: vfs.NewMem(), Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	received := make(chan string, 1)
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			received <- string(body)
		}
	}))
	defer endpoint.Close()
	defer s.Stop()
	// ask takes "USER METHOD PATH BODY", where the user - has no login, and the parts of "STATUS BODY".
	ask := func(request string, want ...string) {
		t.Helper()
		parts, port := strings.SplitN(request+" ", " ", 4), "connect"
		if strings.HasPrefix(parts[2], "/v1/") || strings.HasPrefix(parts[2], "/api/") || strings.HasPrefix(parts[2], "/metrics") {
			port = "http"
		}
		r, _ := http.NewRequest(parts[1], "http://"+s.Address(port, false)+parts[2], strings.NewReader(strings.TrimSpace(parts[3])))
		if parts[0] != "-" {
			r.SetBasicAuth(parts[0], "guest")
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		body, _ := io.ReadAll(answer.Body)
		for _, part := range want {
			if got := answer.Status[:4] + string(body); !strings.Contains(got, part) {
				t.Fatalf("%s: got %.2000s, want %s", request, got, part)
			}
		}
	}
	settings := `{"connector.class":"HttpSink","topics":"orders","tasks.max":2,"header.Authorization":"hunter22","url":"` + endpoint.URL + `"}`
	ask(`guest PUT /api/users/watcher {"password":"guest","tags":"monitoring"}`, "201 ")
	ask(`guest PUT /api/users/app {"password":"guest","tags":""}`, "201 ")
	ask(`guest PUT /api/queues/%2F/orders {"durable":true,"arguments":{"x-queue-type":"stream"}}`, "201 ")
	ask("- GET /", "200 ", "kafka_cluster_id")
	ask("- GET /connector-plugins", "PostgresConnector")
	ask(`- PUT /connector-plugins/HttpSink/config/validate {"topics":"orders"}`, `"error_count":1`, "is required")
	ask("watcher PUT /connectors/a%2Fb/config "+settings, "403 ")
	ask(`- POST /connectors {"name":"a/b","config":`+settings+"}", "201 ", `"tasks.max":"2"`)
	ask(`- POST /connectors {"name":"a/b","config":`+settings+"}", "409 ")
	ask(`- PATCH /connectors/a%2Fb/config {"ulr":"x"}`, "400 ", "ulr: is not a setting")
	ask("- GET /v1/connect/vhost/%2F/connectors/a%2Fb/config", "hunter22")
	ask("watcher GET /connectors?expand=info&expand=status", `"header.Authorization":"[hidden]"`, `"type":"sink"`)
	ask("app GET /connectors", "403 ")
	ask(`guest POST /api/exchanges/%2F/amq.default/publish {"properties":{},"routing_key":"orders","payload":"hello","payload_encoding":"string"}`, "200 ")
	if got := <-received; got != "hello" {
		t.Fatalf("the endpoint has received %q", got)
	}
	ask("- GET /metrics/per-object", `polylog_connector_healthy{connector="a/b"`)
	ask("- GET /v1/health", `"connectors"`)
	ask("- DELETE /connectors/a%2Fb/offsets", "400 ", "STOPPED")
	ask(`watcher POST /connectors/a%2Fb/snapshot {"table":"public.t"}`, "403 ")
	ask("- PUT /connectors/a%2Fb/stop", "204 ")
	ask(`- PATCH /connectors/a%2Fb/offsets {"offsets":[{"partition":{"kafka_topic":"orders","kafka_partition":0},"offset":{"kafka_offset":0}}]}`, "200 ")
	ask("- GET /connectors/a%2Fb/offsets", `"kafka_offset":0`)
	ask("- PUT /connectors/a%2Fb/resume", "202 ")
	<-received
	ask("- DELETE /connectors/a%2Fb", "204 ")
	ask("- GET /connectors/a%2Fb/status", "404 ", "error_code")
}
