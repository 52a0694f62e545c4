package sinks

import (
	"net/http"
	"slices"
	"testing"

	"github.com/redis/go-redis/v9"
)

func TestHTTPSinkOfStreams(t *testing.T) {
	t.Parallel()
	s := start(t)
	t.Run("resharded", func(t *testing.T) {
		t.Parallel()
		sendReshardedStream(server{s.Server, t})
	})
	t.Run("redis", func(t *testing.T) {
		t.Parallel()
		sendRedisEntries(server{s.Server, t})
	})
}

// sendReshardedStream reshards while the endpoint makes the parents' last records wait.
func sendReshardedStream(s server) {
	e := startEndpoint(s.t, func(body string, attempt int) int {
		if attempt == 1 && (body == "0008" || body == "0018") {
			return http.StatusServiceUnavailable
		}
		return http.StatusOK
	})
	s.cli("stream", "create", "kin", "--type", "kinesis", "--shards", "1")
	s.cli("connector", "create", "kin", "connector.class=HttpSink", "topics=kin", "url="+e.URL)
	for round, shards := range []string{"2", "1"} {
		s.must("POST", "/v1/topics/kin/records", numbered(10*round, 10*round+10))
		s.cli("stream", "alter", "kin", "--shards", shards)
	}
	s.must("POST", "/v1/topics/kin/records", numbered(20, 30))
	e.await(s.t, 30)
	s.await("/v1/connect/connectors/kin/status", `"healthy":true`, `"lag":0`)
}

func sendRedisEntries(s server) {
	client := redis.NewClient(&redis.Options{Addr: s.Address("redis")})
	defer client.Close()
	var want []string
	for _, entry := range []struct {
		id     string
		fields []string
		json   string
	}{
		{"1-1", []string{"value", "v"}, `{"name":"value","value":"v"}`},
		{"1-2", []string{"only", ""}, `{"name":"only","value":""}`},
		{"2-0", []string{"a", "\"é\n", "b", "2"}, `{"name":"a","value":"\"é\n"},{"name":"b","value":"2"}`},
		{"3-7", []string{"a", "1", "a", "2"}, `{"name":"a","value":"1"},{"name":"a","value":"2"}`},
		{"4-0", []string{"trace", "t", "body", "\xff"}, `{"name":"trace","value":"t"},{"name":"body","value_base64":"/w=="}`},
		{"5-0", []string{"\xff", "1"}, `{"name_base64":"/w==","value":"1"}`},
	} {
		if err := client.XAdd(s.t.Context(), &redis.XAddArgs{Stream: "events", ID: entry.id, Values: entry.fields}).Err(); err != nil {
			s.t.Fatal(err)
		}
		want = append(want, `{"id":"`+entry.id+`","fields":[`+entry.json+`]}`)
	}
	received := func(format string) []string {
		e := startEndpoint(s.t, func(string, int) int { return http.StatusOK })
		s.cli("connector", "create", format, "connector.class=HttpSink", "topics=events", "url="+e.URL, "stream.format="+format)
		e.await(s.t, len(want))
		e.mu.Lock()
		defer e.mu.Unlock()
		return slices.Clone(e.accepted[""])
	}
	if got := received("auto"); !slices.Equal(got, want) {
		s.t.Errorf("got %s, want %s", got, want)
	}
	e := startEndpoint(s.t, func(string, int) int { return http.StatusOK })
	s.cli("connector", "create", "fields", "connector.class=HttpSink",
		"topics=events", "url="+e.URL, "stream.format=fields", "errors.tolerance=all")
	s.await("/v1/connect/connectors/fields/status", `"records":3,`, `"rejected":3,`)
	e.mu.Lock()
	if got, want := e.accepted[""], []string{`{"value":"v"}`, `{"only":""}`, `{"a":"\"é\n","b":"2"}`}; !slices.Equal(got, want) {
		s.t.Errorf("got %s, want %s", got, want)
	}
	e.mu.Unlock()
	if got := received("stored"); got[0] != "v" {
		s.t.Errorf("as they are stored: %q", got)
	}
}
