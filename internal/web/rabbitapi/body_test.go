package rabbitapi_test

import (
	"strings"
	"testing"
)

// TestBodiesAsPeopleSaveThem: bodies with a byte order mark or in UTF-16 are accepted, because
// curl sends a file as the editor saved it.
func TestBodiesAsPeopleSaveThem(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/queues/%2F/a", "\xef\xbb\xbf{\"durable\":true}\r\n")
	m.ok(201, "PUT", "/api/queues/%2F/b", "\xff\xfe{\x00}\x00")
	got := m.ok(400, "PUT", "/api/queues/%2F/c", "{\"arguments\":{\"x-team\":\"gr\xfcn\"}}")
	if !strings.Contains(got, "line 1 is not UTF-8") {
		t.Errorf("it answers %s", got)
	}
	m.ok(400, "PUT", "/api/queues/%2F/c", "{")
}

// TestBodiesOfTinyValues: a body with millions of tiny JSON values is refused, because decoding
// it would take a hundred times its size in memory.
func TestBodiesOfTinyValues(t *testing.T) {
	m := start(t)
	list := "[" + strings.Repeat("{},", 4<<20) + "{}]"
	for _, c := range [][3]string{
		{"POST", "/api/definitions", `{"queues":` + list + `}`},
		{"PUT", "/api/queues/%2F/q", `{"arguments":{"a":` + list + `}}`},
		{"POST", "/api/definitions", `{"queues":[{"name":"q","arguments":{"a":` + list[:1<<18] + `{}]}}]}` + strings.Repeat(" ", 1<<20)},
	} {
		if got := m.ok(400, c[0], c[1], c[2]); !strings.Contains(got, "JSON values") {
			t.Errorf("%s answers %.200s", c[1], got)
		}
	}
	payload := strings.Repeat(`{\"},`, 100_000) // brackets inside a string do not count as values
	m.ok(200, "POST", "/api/exchanges/%2F/amq.direct/publish", `{"properties":{},"routing_key":"k","payload":"`+payload+`"}`)
}
