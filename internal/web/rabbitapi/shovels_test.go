package rabbitapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/server"
)

// consumer returns a client that declares and consumes a queue.
func consumer(m *managed, queue string) *client.Conn {
	m.t.Helper()
	c, err := m.node.AMQP().Connect(m.t.Context(), &client.Login{Vhost: "/", Mechanisms: []string{client.Inside}})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(c.Abort)
	c.Within(time.Minute)
	if err := c.Call(&wire.QueueDeclare{Queue: []byte(queue), Durable: true}, &wire.QueueDeclareOk{}); err != nil {
		m.t.Fatal(err)
	}
	if err := c.Call(&wire.BasicConsume{Queue: []byte(queue), NoAck: true}, &wire.BasicConsumeOk{}); err != nil {
		m.t.Fatal(err)
	}
	return c
}

// delivered returns the bodies of the next n messages.
func delivered(m *managed, c *client.Conn, n int) string {
	m.t.Helper()
	var bodies []string
	for len(bodies) < n {
		id, _, err := c.Next()
		if err != nil {
			m.t.Fatalf("after %q: %v", bodies, err)
		}
		if id == wire.IDBasicDeliver {
			got, err := c.Content()
			if err != nil {
				m.t.Fatal(err)
			}
			bodies = append(bodies, string(got.Body))
		}
	}
	return strings.Join(bodies, " ")
}

// eventually waits until the list at a path satisfies the predicate.
func eventually(m *managed, path string, want func([]object) bool) []object {
	m.t.Helper()
	for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
		list := get[[]object](m, path)
		if want(list) {
			return list
		}
		if time.Since(began) > time.Minute {
			m.t.Fatalf("%s stays %v", path, list)
		}
	}
}

func in(state string) func([]object) bool {
	return func(all []object) bool { return len(all) == 1 && all[0]["state"] == state }
}

// A shovel runs while its parameter exists, and follows changes to it.
func TestShovels(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/queues/%2F/from", `{"durable":true}`)
	to := consumer(m, "to")
	publish := func(bodies ...string) {
		t.Helper()
		for _, body := range bodies {
			m.ok(200, "POST", "/api/exchanges/%2F/amq.default/publish",
				`{"properties":{},"routing_key":"from","payload":"`+body+`","payload_encoding":"string"}`)
		}
	}
	const parameter = "/api/parameters/shovel/%2F/s"
	publish("1", "2")
	m.ok(201, "PUT", parameter, `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}`)
	if got := delivered(m, to, 2); got != "1 2" {
		t.Errorf("moved: %s", got)
	}
	s := eventually(m, "/api/shovels/%2F", in("running"))[0]
	for field, want := range map[string]any{
		"name": "s", "vhost": "/", "type": "dynamic", "src_uri": "amqp://", "dest_uri": "amqp://", "src_queue": "from", "dest_queue": "to",
		"src_protocol": "amqp091", "dest_protocol": "amqp091", "blocked_status": "running",
	} {
		if s[field] != want {
			t.Errorf("%s is %v, want %v", field, s[field], want)
		}
	}
	m.ok(204, "DELETE", "/api/shovels/vhost/%2F/s/restart", "")
	m.ok(404, "DELETE", "/api/shovels/vhost/%2F/t/restart", "")
	publish("3")
	if got := delivered(m, to, 1); got != "3" {
		t.Errorf("moved after the restart: %s", got)
	}

	m.ok(204, "PUT", parameter, `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://guest:wrong@127.0.0.1:1","dest-queue":"to"}}`)
	s = eventually(m, "/api/shovels", in("terminated"))[0]
	if reason := s["reason"].(string); !strings.Contains(reason, "connecting to amqp://127.0.0.1:1") || strings.Contains(reason, "wrong") {
		t.Errorf("terminated because %s", reason)
	}
	publish("4", "5", "6")
	m.ok(204, "PUT", parameter, `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to","src-delete-after":2}}`)
	if got := delivered(m, to, 2); got != "4 5" {
		t.Errorf("moved of three: %s", got)
	}
	none := func(all []object) bool { return len(all) == 0 }
	eventually(m, "/api/parameters/shovel", none)
	eventually(m, "/api/shovels", none)
	if q := get[object](m, "/api/queues/%2F/from"); q["messages"] != 1.0 {
		t.Errorf("left: %v messages", q["messages"])
	}
	m.ok(201, "PUT", parameter, `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to","src-delete-after":"queue-length","ack-mode":"on-publish"}}`)
	if got := delivered(m, to, 1); got != "6" {
		t.Errorf("moved of what was left: %s", got)
	}
	eventually(m, "/api/shovels", none)
	m.ok(404, "DELETE", "/api/shovels/vhost/%2F/s", "")
}

// A message that the full destination refuses is not lost, and arrives once the destination has
// room.
func TestShovelToAFullQueue(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/queues/%2F/from", `{"durable":true}`)
	m.ok(201, "PUT", "/api/queues/%2F/to", `{"durable":true,"arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}`)
	publish := func(queue, body string) {
		t.Helper()
		m.ok(200, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"`+queue+`","payload":"`+body+`","payload_encoding":"string"}`)
	}
	publish("to", "in the way")
	publish("from", "1")
	m.ok(201, "PUT", "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to","src-delete-after":1}}`)
	eventually(m, "/api/queues/%2F?sort=name", func(all []object) bool { // the message was requeued
		stats, _ := all[0]["message_stats"].(object)
		again, _ := stats["redeliver"].(float64)
		return again > 0
	})
	m.ok(200, "POST", "/api/queues/%2F/to/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`)
	eventually(m, "/api/shovels", func(all []object) bool { return len(all) == 0 })
	got := m.ok(200, "POST", "/api/queues/%2F/to/get", `{"count":5,"ackmode":"ack_requeue_false","encoding":"auto"}`)
	if !strings.Contains(got, `"payload":"1"`) {
		t.Errorf("moved: %s", got)
	}
}

// A user who defines a shovel needs access to every vhost that the shovel connects to without a
// password.
func TestRightsOfShovels(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/mine", "{}")
	m.ok(201, "PUT", "/api/users/maker", `{"password":"p","tags":"policymaker"}`)
	m.ok(201, "PUT", "/api/permissions/mine/maker", `{"configure":"^q$","write":"","read":"^q$"}`)
	remote := "amqp://maker:wrong@" + m.node.(*server.Server).Address("amqp", false) // a URI with a host; it is this test's server
	maker := *m
	maker.user, maker.password = "maker", "p"
	value := func(uri string) string {
		return `{"value":{"src-uri":"` + uri + `","src-queue":"q","dest-uri":"` + remote + `","dest-queue":"q"}}`
	}
	for uri, want := range map[string]int{
		"amqp:///mine": 201, remote: 201, "amqp://guest@/mine": 201, "amqp://": 400, "amqp://guest@/%2F": 400, "amqp:///nowhere": 400,
	} {
		_, _ = m.do("DELETE", "/api/parameters/shovel/mine/s", "")
		maker.ok(want, "PUT", "/api/parameters/shovel/mine/s", value(uri))
	}
	maker.ok(401, "PUT", "/api/parameters/shovel/%2F/s", value("amqp:///mine"))
	maker.ok(401, "GET", "/api/shovels", "")
	m.ok(201, "PUT", "/api/parameters/shovel/%2F/s", value("amqp://"))
	maker.ok(401, "DELETE", "/api/shovels/vhost/%2F/s", "")
	m.ok(204, "DELETE", "/api/shovels/vhost/%2F/s", "")
	m.ok(201, "PUT", "/api/parameters/shovel/mine/t", value("amqp://"))
	maker.ok(204, "DELETE", "/api/shovels/vhost/mine/t", "")
}
