package rabbitapi_test

import (
	"fmt"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/server"
)

// upstreamed returns a server whose vhost "up" is a federation upstream of the default vhost.
func upstreamed(t *testing.T, fields string) *managed {
	t.Helper()
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/up", `{}`)
	m.ok(201, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp:///up"`+fields+`}}`)
	return m
}

// publish publishes to an exchange in a vhost, and reports whether the message was routed.
func publish(m *managed, vhost, exchange, key, body string) bool {
	m.t.Helper()
	return strings.Contains(m.ok(200, "POST", "/api/exchanges/"+vhost+"/"+exchange+"/publish",
		`{"properties":{},"routing_key":"`+key+`","payload":"`+body+`","payload_encoding":"string"}`), "true")
}

func linked(status string) func([]object) bool {
	return func(all []object) bool { return len(all) == 1 && all[0]["status"] == status }
}

func none(all []object) bool { return len(all) == 0 }

// A federated exchange receives the upstream messages that match its bindings, while those
// exist.
func TestFederatedExchange(t *testing.T) {
	m := upstreamed(t, "")
	m.ok(201, "PUT", "/api/exchanges/%2F/x", `{"type":"topic"}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^x$","definition":{"federation-upstream-set":"all"}}`)
	l := eventually(m, "/api/federation-links/%2F", linked("running"))[0]
	for field, want := range map[string]any{
		"exchange": "x", "upstream_exchange": "x", "type": "exchange", "vhost": "/", "upstream": "u", "uri": "amqp:///up",
	} {
		if l[field] != want {
			t.Errorf("%s is %v, want %v", field, l[field], want)
		}
	}
	c := get[object](m, "/api/connections/"+url.PathEscape(l["local_connection"].(string)))
	if c["user_provided_name"] != "Federation link (upstream: u, policy: p)" {
		t.Errorf("the connection: %v", c)
	}
	if c := l["local_channel"].(object); c["confirm"] != true {
		t.Errorf("the channel: %v", c)
	}
	if publish(m, "up", "x", "a.b", "0") {
		t.Error("what nobody here wants leaves the upstream")
	}
	here := consumer(m, "q")
	bind := func(key string) {
		m.ok(201, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"`+key+`"}`)
		for !publish(m, "up", "x", key, key) { // retry until the binding reaches the upstream
		}
		if got := delivered(m, here, 1); got != key {
			t.Errorf("bound by %s: %s", key, got)
		}
	}
	bind("a")
	bind("b")
	m.ok(204, "DELETE", "/api/federation-links/vhost/%2F/"+l["id"].(string)+"/node/restart", "")
	m.ok(404, "DELETE", "/api/federation-links/vhost/%2F/0/node/restart", "")
	if !publish(m, "up", "x", "a", "during the restart") || delivered(m, here, 1) != "during the restart" {
		t.Error("a restart loses bindings, or messages")
	}
	m.ok(204, "DELETE", "/api/bindings/%2F/e/x/q/q/a", "")
	for publish(m, "up", "x", "a", "a") {
	}
	if !publish(m, "up", "x", "b", "b") {
		t.Error("with one binding went another")
	}
	m.ok(204, "DELETE", "/api/policies/%2F/p", "")
	eventually(m, "/api/federation-links", none)
	eventually(m, "/api/queues/up", none)
	eventually(m, "/api/exchanges/up", func(all []object) bool { return len(all) == 8 }) // exchange x and the built-in exchanges
}

// An exchange's backlog survives each change of its upstream, and the change still takes effect.
func TestChangedUpstreamKeepsItsBacklog(t *testing.T) {
	m := upstreamed(t, `,"reconnect-delay":0.1`)
	m.ok(201, "PUT", "/api/vhosts/other", `{}`)
	m.ok(201, "PUT", "/api/queues/%2F/q", `{"durable":true}`)
	m.ok(201, "PUT", "/api/exchanges/%2F/x", `{"type":"topic"}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"k"}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^x$","definition":{"federation-upstream":"u"}}`)
	eventually(m, "/api/federation-links", linked("running"))
	vhost, exchange, address := "up", "x", m.node.(*server.Server).Address("amqp", false)
	for round, c := range []struct{ fields, shown, vhost, exchange string }{
		{`"uri":"amqp:///up"`, "keeps its former expires", "up", "x"},
		{`"uri":"amqp://guest:guest@` + address + `/up"`, address, "up", "x"},
		{`"uri":"amqp:///up","exchange":"y"`, "upstream_exchange:y", "up", "y"},
		{`"uri":"amqp:///other"`, "amqp:///other", "other", "x"},
	} {
		m.ok(201, "PUT", "/api/policies/%2F/full", `{"pattern":"^q$","definition":{"max-length":1,"overflow":"reject-publish"}}`)
		missing := map[string]bool{}
		for i := range 5 {
			body := fmt.Sprint(i, c.shown)
			missing[body] = true
			if !publish(m, vhost, exchange, "k", body) {
				t.Fatalf("before %s, the upstream routes nothing to the link", c.fields)
			}
		}
		m.ok(204, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"reconnect-delay":0.1,"message-ttl":3600000,`+c.fields+`}}`)
		eventually(m, "/api/federation-links", func(all []object) bool {
			return linked("running")(all) && strings.Contains(fmt.Sprint(all), c.shown)
		})
		late := fmt.Sprint("late-", round) // a binding that is added while the backlog cannot move
		m.ok(201, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"`+late+`"}`)
		eventually(m, "/api/bindings/"+c.vhost, func(all []object) bool {
			return slices.ContainsFunc(all, func(b object) bool { return b["source"] == c.exchange && b["routing_key"] == late })
		})
		m.ok(204, "DELETE", "/api/policies/%2F/full", "")
		here := consumer(m, "q")
		for len(missing) > 0 {
			delete(missing, delivered(m, here, 1))
		}
		here.Abort()
		vhost, exchange = c.vhost, c.exchange
		eventually(m, "/api/queues", func(all []object) bool { // q, and the link's only queue
			return len(all) == 2 && slices.ContainsFunc(all, func(q object) bool { return q["name"] == "q" && q["consumers"] == 0.0 }) &&
				slices.ContainsFunc(all, func(q object) bool {
					return q["vhost"] == vhost && q["consumers"] == 1.0 && q["arguments"].(object)["x-message-ttl"] == 3600000.0
				})
		})
		eventually(m, "/api/federation-links", func(all []object) bool { return linked("running")(all) && all[0]["error"] == nil })
	}
}

func TestUnreachableFormerUpstreamIsReported(t *testing.T) {
	m := upstreamed(t, `,"reconnect-delay":0.1`)
	m.ok(201, "PUT", "/api/vhosts/other", `{}`)
	m.ok(201, "PUT", "/api/exchanges/%2F/x", `{"type":"topic"}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^x$","definition":{"federation-upstream":"u"}}`)
	eventually(m, "/api/federation-links", linked("running"))
	m.ok(204, "DELETE", "/api/vhosts/up", "")
	m.ok(204, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp:///other"}}`)
	var id any
	eventually(m, "/api/federation-links", func(all []object) bool {
		if !linked("running")(all) {
			return false
		}
		id = all[0]["id"]
		return strings.Contains(fmt.Sprint(all[0]["error"]), `could not be reached, and keeps the backlog of "x"`)
	})
	m.ok(204, "DELETE", fmt.Sprintf("/api/federation-links/vhost/%%2F/%s/node/restart", id), "")
	eventually(m, "/api/federation-links", func(all []object) bool { return linked("running")(all) && all[0]["error"] == nil })
}

// The upstream's queue is named after the cluster, so a new name would lose its messages.
func TestFederatedClusterKeepsItsName(t *testing.T) {
	m := upstreamed(t, "")
	const definitions = `{"global_parameters":[{"name":"cluster_name","value":"one"}],"exchanges":[{"vhost":"/","name":"x","type":"topic"}],
		"policies":[{"vhost":"/","name":"p","pattern":"^x$","definition":{"federation-upstream":"u"}}]}`
	for range 2 {
		m.ok(204, "POST", "/api/definitions", definitions)
	}
	for _, rename := range [][3]string{
		{"PUT", "/api/cluster-name", `{"name":"two"}`},
		{"PUT", "/api/global-parameters/cluster_name", `{"value":"two"}`},
		{"DELETE", "/api/global-parameters/cluster_name"},
		{"POST", "/api/definitions", strings.Replace(definitions, "one", "two", 1)},
	} {
		if got := m.ok(400, rename[0], rename[1], rename[2]); !strings.Contains(got, "federated exchange 'x'") {
			t.Errorf("%s: %s", rename, got)
		}
	}
	eventually(m, "/api/queues/up", func(all []object) bool { return len(all) == 1 && all[0]["name"] == "federation: x -> one:/:x" })
	m.ok(204, "DELETE", "/api/policies/%2F/p", "")
	m.ok(204, "PUT", "/api/cluster-name", `{"name":"two"}`)
}

// A federated queue with idle consumers pulls from the upstream queue, whose own consumers have
// priority.
func TestFederatedQueue(t *testing.T) {
	m := upstreamed(t, `,"queue":"there","consumer-tag":"tag","prefetch-count":1`)
	m.ok(201, "PUT", "/api/queues/%2F/here", `{"durable":true,"arguments":{"x-max-length":9}}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^here","apply-to":"queues","definition":{"federation-upstream":"u"}}`)
	l := eventually(m, "/api/federation-links", linked("running"))[0]
	if l["queue"] != "here" || l["upstream_queue"] != "there" || l["consumer_tag"] != "tag" {
		t.Errorf("the link: %v", l)
	}
	q := get[object](m, "/api/queues/up/there")
	if q["durable"] != true || q["arguments"].(object)["x-max-length"] != 9.0 || q["consumers"] != 0.0 {
		t.Errorf("made at the upstream: %v", q)
	}
	publish(m, "up", "amq.default", "there", "1")
	publish(m, "up", "amq.default", "there", "2")
	if q := get[object](m, "/api/queues/up/there"); q["messages"] != 2.0 {
		t.Errorf("without consumers here there are %v messages left", q["messages"])
	}
	m.ok(204, "DELETE", "/api/queues/%2F/here", "")
	eventually(m, "/api/federation-links", none)
	here := consumer(m, "here")
	if got := delivered(m, here, 2); got != "1 2" {
		t.Errorf("fetched: %s", got)
	}
	here.Abort()
	eventually(m, "/api/queues/up", func(all []object) bool { return all[0]["consumers"] == 0.0 && all[0]["messages"] == 0.0 })
}

// In every ack mode, messages arrive and are removed upstream.
func TestFederationAckModes(t *testing.T) {
	m := upstreamed(t, "")
	here := consumer(m, "q")
	m.ok(201, "PUT", "/api/exchanges/%2F/x", `{"type":"topic"}`)
	m.ok(201, "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"k"}`)
	m.ok(201, "PUT", "/api/policies/%2F/p", `{"pattern":"^[xq]$","definition":{"federation-upstream":"u"}}`)
	eventually(m, "/api/queues/up", func(all []object) bool { return len(all) == 2 }) // queue q, and the link's queue for exchange x
	for _, mode := range []string{"on-confirm", "on-publish", "no-ack"} {
		m.ok(204, "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp:///up","ack-mode":"`+mode+`"}}`)
		for from, key := range map[string]string{"amq.default": "q", "x": "k"} {
			for !publish(m, "up", from, key, mode+" from "+from) { // retry until the binding reaches the upstream
			}
			if got := delivered(m, here, 1); got != mode+" from "+from {
				t.Errorf("with %s from %s: %s", mode, from, got)
			}
		}
		eventually(m, "/api/queues/up", func(all []object) bool { return all[0]["messages"] == 0.0 && all[1]["messages"] == 0.0 })
	}
}

// Deleting the upstream or the vhost, or stopping the server, stops the links completely.
func TestFederationEnds(t *testing.T) {
	m := start(t)
	m.ok(201, "PUT", "/api/vhosts/up", `{}`)
	for _, end := range []func(){
		func() { m.ok(204, "DELETE", "/api/parameters/federation-upstream/here/u", "") },
		func() { m.ok(204, "DELETE", "/api/vhosts/here", "") },
		m.node.(*server.Server).Stop,
	} {
		m.do("PUT", "/api/vhosts/here", `{}`)
		m.do("PUT", "/api/exchanges/here/x", `{"type":"topic"}`)
		m.do("PUT", "/api/queues/here/q", `{"durable":true}`)
		m.do("PUT", "/api/policies/here/p", `{"pattern":"^[xq]$","definition":{"federation-upstream":"u"}}`)
		m.ok(201, "PUT", "/api/parameters/federation-upstream/here/u", `{"value":{"uri":"amqp:///up"}}`)
		eventually(m, "/api/federation-links", func(all []object) bool {
			return len(all) == 2 && all[0]["status"] == "running" && all[1]["status"] == "running"
		})
		end()
		stacks := make([]byte, 1<<22)
		for began := time.Now(); ; <-time.After(5 * time.Millisecond) {
			all := string(stacks[:runtime.Stack(stacks, true)])
			if !strings.Contains(all, "/internal/bridge/link.") && !strings.Contains(all, "/internal/bridge/federation.(*queueEnd)") {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatal(all)
			}
		}
	}
}
