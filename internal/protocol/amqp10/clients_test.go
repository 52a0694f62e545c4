package amqp10

import (
	"slices"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// These tests hold behaviour that particular clients depend on; test/suites runs the clients.

func TestRefusedAttachHasNoTerminus(t *testing.T) {
	p := start(t).open(t)
	sender, receiver := to("none"), from("none")
	sender.Source, receiver.Target = &wire.Source{}, &wire.Target{}
	for _, a := range []*wire.Attach{sender, receiver} {
		p.send(a)
		if answer := expect[wire.Attach](p); answer.Source != nil || answer.Target != nil {
			t.Errorf("the refusal has the source %+v and the target %+v", answer.Source, answer.Target)
		}
		p.detached(notFound)
	}
}

func TestRefusedOpen(t *testing.T) {
	n := start(t)
	for product, opens := range map[string]bool{"QpidJMS": true, "RabbitMQ": false} {
		p := n.dial(t)
		b := (&wire.SASLInit{Mechanism: "ANONYMOUS"}).Append([]byte(wire.HeaderSASL), 0)
		p.nc.Write(append(b, wire.HeaderAMQP...))
		p.send(&wire.Open{
			ContainerID: "test", Hostname: "vhost:none",
			Properties: wire.Map(wire.Symbol("product"), wire.String(product), wire.Symbol("platform"), wire.String("Java")),
		})
		expect[wire.SASLMechanisms](p)
		expect[wire.SASLOutcome](p)
		if opens {
			expect[wire.Open](p)
		}
		equal(t, expect[wire.Close](p).Error.Condition, notAllowed)
	}
}

func TestNewTokenRechecksPublishers(t *testing.T) {
	n := start(t)
	p := n.open(t)
	p.attach(to("/exchanges/amq.direct"))
	p.ask("204", "PUT", "/auth/tokens")
	p.declare("q") // no detach precedes the response
	done := make(chan error, 1)
	n.Metadata.SetPermission(nil, "guest", "/", ".*", "^$", ".*", func(err error) { done <- err })
	equal(t, <-done, nil)
	p.ask("204", "PUT", "/auth/tokens")
	p.detached(unauthorizedAccess)
}

func TestEmptyFilterValueIsUnfiltered(t *testing.T) {
	p := start(t).open(t)
	p.declare("s", texts("x-queue-type", "stream")...)
	a := from("s")
	values, unfiltered := wire.Symbol("rabbitmq:stream-filter"), wire.Symbol("rabbitmq:stream-match-unfiltered")
	a.Source.Filter = wire.Map(values, wire.Describe(values, wire.String("a")), unfiltered, wire.Describe(unfiltered, wire.Bool(true)))
	p.attach(a)
	p.attach(to("s"))
	for _, value := range texts("a", "b", "") {
		b := wire.Map(wire.Symbol("x-stream-filter-value"), value).Append(wire.AppendDescriptor(nil, wire.DescMessageAnnotations))
		p.send(p.transfer(sending, append(b, encode("", "", value)...)))
	}
	p.outcomes(3)
	equal(t, len(p.drain(0, 9)), 2)
}

func TestDeletingQueueDetachesOwnPublisher(t *testing.T) {
	p := start(t).open(t)
	p.declare("q")
	p.attach(to("q"))
	p.ask("200", "DELETE", "/queues/other")
	p.ask("200", "DELETE", "/queues/q")
	p.detached(resourceDeleted)
}

func TestReleasedReachesTheDeliveryLimit(t *testing.T) {
	p := start(t).open(t)
	p.declare("q", append(texts("x-queue-type", "quorum", "x-delivery-limit"), wire.Uint(2))...)
	p.put("q", "m")
	p.attach(from("q"))
	var seen []received
	for i := range uint32(5) {
		for _, r := range p.drain(i, 1) {
			seen = append(seen, r)
			p.settle(r, wire.State{Kind: wire.DescReleased})
		}
	}
	equal(t, seen, "[m m/1 m/2]")
}

func TestRequestMayStartWithItsBody(t *testing.T) {
	p := start(t).open(t)
	p.declare("q")
	b := encode("/queues/q", "DELETE", wire.Value{})
	p.send(p.transfer(asking, slices.Concat(b[len(b)-4:], b[:len(b)-4])))
	p.rest(expect[wire.Transfer](p))
	p.ask("404", "GET", "/queues/q")
}
