package rabbitapi_test

import (
	"strings"
	"testing"
)

// TestBodiesAsPeopleSaveThem: curl sends files as they are.
func TestBodiesAsPeopleSaveThem(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/queues/%2F/a", "\xef\xbb\xbf{\"durable\":true}\r\n")
	m.ok(201, "PUT", "/api/queues/%2F/b", "\xff\xfe{\x00}\x00")
	if got := m.ok(400, "PUT", "/api/queues/%2F/c", "{\"arguments\":{\"x-team\":\"gr\xfcn\"}}"); !strings.Contains(got, "line 1 is not UTF-8") {
		t.Errorf("it answers %s", got)
	}
	m.ok(400, "PUT", "/api/queues/%2F/c", "{")
}

// TestBodiesOfTinyValues: decoding them would take a hundred times their size.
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
	payload := strings.Repeat(`{\"},`, 100_000) // brackets in a string are no values
	m.ok(200, "POST", "/api/exchanges/%2F/amq.direct/publish", `{"properties":{},"routing_key":"k","payload":"`+payload+`"}`)
}
