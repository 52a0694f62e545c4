package rabbitapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
)

// TestSeenVhosts: administrators see all vhosts, but need permissions to act in a vhost.
// Monitoring users see all vhosts, but see the contents only of vhosts in which they have
// permissions.
func TestSeenVhosts(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/hidden", `{}`)
	m.ok(201, "PUT", "/api/queues/hidden/q", `{"durable":true}`)
	m.ok(201, "PUT", "/api/vhosts/own", `{}`)
	m.ok(204, "DELETE", "/api/permissions/hidden/guest", "")
	all, own := []string{"/", "hidden", "own"}, []string{"own"}
	for _, c := range []struct {
		tag    string
		vhosts []string // the vhosts that the user sees listed
		inside int      // the status for listing the hidden vhost's objects
		about  int      // the status for getting the hidden vhost itself
	}{
		{"administrator", all, 200, 200}, {"monitoring", all, 401, 200}, {"policymaker", own, 401, 401}, {"management", own, 401, 401},
	} {
		m.ok(201, "PUT", "/api/users/"+c.tag, `{"password":"p","tags":"`+c.tag+`"}`)
		m.ok(201, "PUT", "/api/permissions/own/"+c.tag, `{"configure":".*","write":".*","read":".*"}`)
		as := *m
		as.user, as.password = c.tag, "p"
		if got := as.names("/api/vhosts"); !slices.Equal(got, c.vhosts) {
			t.Errorf("%s: vhosts %v, want %v", c.tag, got, c.vhosts)
		}
		for _, path := range []string{
			"queues/hidden", "queues/hidden/q", "queues/hidden/q/bindings",
			"exchanges/hidden", "bindings/hidden", "policies/hidden", "vhosts/hidden/connections",
		} {
			as.ok(c.inside, "GET", "/api/"+path, "")
		}
		as.ok(c.about, "GET", "/api/vhosts/hidden", "")
		as.ok(c.about, "GET", "/api/vhost-limits/hidden", "")
		if got := len(as.names("/api/queues")); (got == 1) != (c.inside == 200) {
			t.Errorf("%s: %d queues", c.tag, got)
		}
		as.ok(401, "PUT", "/api/queues/hidden/new", `{}`)
		as.ok(401, "POST", "/api/queues/hidden/q/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`)
		as.ok(401, "DELETE", "/api/queues/hidden/q", "")
	}
}

// TestProtectedVhost: a protected vhost cannot be deleted, also after its definitions are
// imported elsewhere.
func TestProtectedVhost(t *testing.T) {
	m, other := start(t), start(t)
	m.ok(201, "PUT", "/api/vhosts/v", `{}`)
	m.ok(404, "POST", "/api/vhosts/none/deletion/protection", "")
	m.ok(204, "DELETE", "/api/vhosts/v/deletion/protection", "")
	m.ok(204, "POST", "/api/vhosts/v/deletion/protection", "")
	if body := m.ok(412, "DELETE", "/api/vhosts/v", ""); !strings.Contains(body, "protected from deletion") {
		t.Error(body)
	}
	v := get[object](m, "/api/vhosts/v")
	if v["protected_from_deletion"] != true || v["metadata"].(object)["protected_from_deletion"] != true {
		t.Errorf("shown: %v", v)
	}
	if p := get[[]object](m, "/api/parameters"); len(p) != 0 {
		t.Errorf("parameters: %v", p)
	}
	other.ok(204, "POST", "/api/definitions", m.ok(200, "GET", "/api/definitions", ""))
	other.ok(412, "DELETE", "/api/vhosts/v", "")
	other.ok(204, "POST", "/api/definitions", `{"vhosts":[{"name":"v","metadata":{"protected_from_deletion":false}}]}`)
	other.ok(204, "DELETE", "/api/vhosts/v", "")
	m.ok(204, "DELETE", "/api/vhosts/v/deletion/protection", "")
	m.ok(204, "DELETE", "/api/vhosts/v", "")
}

// TestDurable: objects are transient by default, as in RabbitMQ. A redeclaration may omit
// durable.
func TestDurable(t *testing.T) {
	m := start(t)
	for _, kind := range []string{"queues", "exchanges"} {
		m.ok(201, "PUT", "/api/"+kind+"/%2F/silent", `{}`)
		m.ok(201, "PUT", "/api/"+kind+"/%2F/lasting", `{"durable":true}`)
		for name, want := range map[string]bool{"silent": false, "lasting": true} {
			m.ok(204, "PUT", "/api/"+kind+"/%2F/"+name, `{}`)
			if x := get[object](m, "/api/"+kind+"/%2F/"+name); x["durable"] != want {
				t.Errorf("%s %s: durable is %v", kind, name, x["durable"])
			}
		}
		m.ok(400, "PUT", "/api/"+kind+"/%2F/lasting", `{"durable":false}`)
	}
}

// TestSingleActiveConsumer: the API distinguishes the active consumer from the waiting ones.
func TestSingleActiveConsumer(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/queues/%2F/one", `{"durable":true,"arguments":{"x-single-active-consumer":true}}`)
	m.ok(201, "PUT", "/api/queues/%2F/all", `{"durable":true}`)
	c, err := m.node.AMQP().Connect(t.Context(), &client.Login{Vhost: "/", User: "guest", Password: "guest"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Abort)
	for _, tag := range []string{"b", "a", "c"} {
		for _, queue := range []string{"one", "all"} {
			if err := c.Call(&wire.BasicConsume{Queue: []byte(queue), ConsumerTag: []byte(queue + tag)}, &wire.BasicConsumeOk{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	want := func(active string) {
		t.Helper()
		for _, x := range get[[]object](m, "/api/consumers") {
			tag := x["consumer_tag"].(string)
			status := map[bool]string{true: "single_active", false: "waiting"}[tag == active]
			if x["queue"].(object)["name"] == "all" {
				status = "up"
			}
			if x["activity_status"] != status || x["active"] != (status != "waiting") {
				t.Errorf("consumer %s: %v, %v, want %s", tag, x["active"], x["activity_status"], status)
			}
		}
	}
	want("oneb")
	if err := c.Call(&wire.BasicCancel{ConsumerTag: []byte("oneb")}, &wire.BasicCancelOk{}); err != nil {
		t.Fatal(err)
	}
	want("onea")
}
