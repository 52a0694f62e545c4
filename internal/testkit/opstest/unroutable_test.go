package opstest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/client"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// amqp opens an in-process connection with the server's rights.
func (n *node) amqp() *client.Conn {
	n.t.Helper()
	c, err := n.AMQP().ConnectFor(n.t.Context(), "", &client.Login{Vhost: "/", Mechanisms: []string{client.Inside}, Name: "test"})
	n.must(err)
	n.t.Cleanup(c.Abort)
	return c
}

func (n *node) publishAMQP(exchange, key string, mandatory bool) {
	n.t.Helper()
	_, err := n.amqp().Publish(
		&wire.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key), Mandatory: mandatory},
		&field.Properties{},
		[]byte("x"),
	)
	n.must(err)
}

// unroutable returns an exchange's counts and last routing key.
func (n *node) unroutable(exchange string) string {
	n.t.Helper()
	if u := decoded[apitypes.Exchange](n, n.api("GET", "/v1/exchanges/_?name="+exchange, "")).Unroutable; u != nil {
		return strings.TrimSpace(fmt.Sprint(u, " ", u.LastKey))
	}
	return ""
}

func TestUnroutable(t *testing.T) {
	t.Parallel()
	first := single(t)
	n := followerOf(first)
	n.cli("queue", "create", "bound")
	n.cli("exchange", "create", "orders")
	n.api("POST", "/v1/bindings", `{"source":"orders","destination":"bound","key":"paid"}`)
	n.cli("sns", "create", "lonely")
	n.cli("sns", "create", "picky")
	n.cli("sns", "subscribe", "picky", "bound", "--filter", `{"kind":["paid"]}`)
	n.publishAMQP("orders", "paid", false)
	n.publishAMQP("orders", "pay", true)
	n.publishAMQP("orders", "payd", false)
	n.publishAMQP("orders", "paied", false)
	n.publishAMQP("", "bound", false)
	n.publishAMQP("", "bond", false)
	n.publishSNS("lonely", "x", "paid")
	n.publishSNS("picky", "x", "paid")
	n.publishSNS("picky", "x", "other")
	want := map[string]string{
		"orders":     "2 dropped, 1 returned paied",
		"":           "1 dropped bond",
		"lonely":     "1 dropped",
		"picky":      "1 filtered out",
		"amq.direct": "",
	}
	agrees := func(x *node) bool {
		for exchange, counts := range want {
			if x.unroutable(exchange) != counts {
				return false
			}
		}
		return true
	}
	if !agrees(n) {
		t.Fatalf("the publishers' node shows:\n%s", n.api("GET", "/v1/exchanges", ""))
	}
	n.eventually("another node has the counts", func() bool {
		n.Broker().Metadata.LogUnroutable()
		if !agrees(n) {
			t.Fatal("logging has changed the counts")
		}
		return agrees(first)
	})

	n.contains(first.cli("exchange", "describe", "orders"), "unroutable: 2 dropped, 1 returned", `routing key "paied"`)
	for _, name := range texts("amq.default", "") {
		n.contains(first.cli("exchange", "describe", name), "unroutable: 1 dropped", `routing key "bond"`)
	}
	n.contains(first.cli("sns", "describe", "picky"), "1 filtered out")
	n.contains(first.page("/exchange", "name", "orders"), "No queue has received 3 messages", "<code>paied</code>")
	n.contains(first.page("/exchanges"), "the last routing key: bond")
	n.contains(first.api("GET", "/metrics/per-object", ""), `polylog_exchange_unroutable_messages_total{vhost="/",exchange="orders",outcome="dropped"} 2`)
	n.contains(n.api("GET", "/metrics", ""), `polylog_unroutable_messages_total{outcome="dropped"} 4`)

	n.addUser("writer", "management")
	n.cli("permission", "set", "writer", "--only", "--write", "^orders$")
	if got := n.as("writer:secret").unroutable("orders"); got != "2 dropped, 1 returned" {
		t.Errorf("a user who may not read sees %q", got)
	}
	n.cli("exchange", "delete", "orders")
	n.cli("exchange", "create", "orders")
	if got := n.unroutable("orders"); got != "" {
		t.Errorf("a new exchange has inherited %q", got)
	}
}
