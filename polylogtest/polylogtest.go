// Package polylogtest runs a Polylog server inside a Go test, for programs that use
// Kafka, RabbitMQ, SQS or Kinesis: no container, no port to choose, no folder.
//
//	func TestOrders(t *testing.T) {
//		s := polylogtest.Start(t)
//		client, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka))
//		…
//	}
//
// Every test gets a server of its own, which is empty, keeps its data in memory and
// ends with the test. It runs the same code as the polylog binary, so topics and queues
// behave as they do in production.
package polylogtest

import (
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// Server is a running server. Its fields say where clients find it.
type Server struct {
	// Kafka is the host:port to use as a client's bootstrap server.
	Kafka string
	// AMQP is a URL with the user guest, for clients of RabbitMQ.
	AMQP string
	// AWS is the endpoint's URL for Amazon's SDKs. Any credentials will do.
	AWS string
	// Redis is the URL for Redis Streams clients.
	Redis string
	// Registry is the URL of the schema registry.
	Registry string
	// SQL is the URL for clients of ksqlDB.
	SQL string
	// HTTP is the base URL of /readyz, /metrics, /v1/ and RabbitMQ's management API.
	HTTP string
	// MQTT is a URL with the scheme mqtt, and STOMP is a host:port. Clients need no login.
	MQTT, STOMP string
	// MQTTWebSocket and STOMPWebSocket are URLs with the scheme ws.
	MQTTWebSocket, STOMPWebSocket string
}

// Start runs a server until the test and its subtests have ended. Server warnings and errors go
// to the test's log. The test fails immediately if the server cannot start, and also fails if
// the server panics while it handles a request.
func Start(t testing.TB) *Server {
	t.Helper()
	s, err := server.Start(t.Context(), server.Options{
		Config: config.Temporary(), Version: "polylogtest", FS: vfs.NewMem(), Embedded: true,
		Logger: slog.New(slog.NewMultiHandler(
			slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}),
			testlog.New(t).Handler(),
		)),
	})
	if err != nil {
		t.Fatalf("start a Polylog server: %v", err)
	}
	t.Cleanup(s.Stop)
	return &Server{
		Kafka:    s.Address("kafka", false),
		AMQP:     "amqp://guest:guest@" + s.Address("amqp", false) + "/%2f",
		AWS:      "http://" + s.Address("aws", false),
		Redis:    "redis://" + s.Address("redis", false),
		Registry: "http://" + s.Address("registry", false),
		SQL:      "http://" + s.Address("sql", false),
		HTTP:     "http://" + s.Address("http", false),
		MQTT:     "mqtt://" + s.Address("mqtt", false),
		STOMP:    s.Address("stomp", false),

		MQTTWebSocket:  "ws://" + s.WebSocketAddress("mqtt", false) + "/ws",
		STOMPWebSocket: "ws://" + s.WebSocketAddress("stomp", false) + "/ws",
	}
}
