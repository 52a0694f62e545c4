package startcmd

import (
	"slices"
	"testing"
)

// Wildcard addresses are replaced by the server's host, and disabled listeners have no
// variables.
func TestVariables(t *testing.T) {
	got := variables(map[string]string{
		"kafka": "127.0.0.1:9092", "amqp": "[::]:5672", "registry": ":8081", "sql": "127.0.0.1:8088", "http": "0.0.0.0:15672",
	}, "broker.example")
	want := []variable{
		{"KAFKA_BOOTSTRAP_SERVERS", "127.0.0.1:9092"},
		{"POLYLOG_BROKERS", "127.0.0.1:9092"},
		{"AMQP_URL", "amqp://guest:guest@broker.example:5672/%2f"},
		{"CELERY_BROKER_URL", "amqp://guest:guest@broker.example:5672/%2f"},
		{"SCHEMA_REGISTRY_URL", "http://broker.example:8081"},
		{"KSQL_URL", "http://127.0.0.1:8088"},
		{"POLYLOG_HTTP", "http://broker.example:15672"},
		{"AMQP10_URL", "amqp://guest:guest@broker.example:5672"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if got := variables(map[string]string{"aws": "localhost:4566"}, ""); len(got) == 0 ||
		got[0] != (variable{"AWS_ENDPOINT_URL_SQS", "http://localhost:4566"}) {
		t.Errorf("%v", got)
	}
}
