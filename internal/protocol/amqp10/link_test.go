package amqp10

import (
	"errors"
	"io"
	"math"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
)

// Outcomes keep the order of their messages, also where the delivery ids wrap around.
func TestPublishOutcomes(t *testing.T) {
	p := start(t).open(t)
	p.declare("q")
	p.declare("full", append(texts("x-overflow", "reject-publish", "x-max-length"), wire.Uint(1))...)
	p.attach(to(""))
	var burst []wire.Performative
	for _, address := range []string{
		"q", "/queues/q", "/queues/none", "/exchanges/none", "", "/topic/a", "full", "full", "/exchanges/amq.topic/a", "q",
	} {
		burst = append(burst, p.transfer(sending, encode(address, "", wire.String("m"))))
	}
	p.send(burst...)
	equal(t, p.outcomes(len(burst)), "acc acc rel rej rej rej acc rej rel acc")
	p.attach(from("q"))
	equal(t, p.drain(0, 10), "[m m m]")
}

func TestConsumerOutcomes(t *testing.T) {
	p := start(t).open(t)
	p.declare("dead")
	p.declare("q", texts("x-queue-type", "quorum", "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")...)
	p.put("q", "a", "b", "c", "d", "e", "f")
	p.attach(from("q"))
	note := func(key string) wire.Value { return wire.Map(wire.Symbol(key), wire.String("v")) }
	got := p.drain(0, 5)
	for i, s := range []wire.State{
		{Kind: wire.DescAccepted},
		{Kind: wire.DescReleased},
		{Kind: wire.DescModified, DeliveryFailed: true, Annotations: note("x-1")},
		{Kind: wire.DescRejected},
		{},
	} {
		p.settle(got[i], s)
	}
	got = p.drain(5, 10)
	equal(t, got, "[b/0 c/1 e/0 f]")
	p.settle(got[1], wire.State{Kind: wire.DescModified, UndeliverableHere: true, Annotations: note("x-2")})
	p.detach(receiving)
	p.attach(from("q"))
	equal(t, p.drain(0, 10), "[b/1 e/1 f/1]")
	p.detach(receiving)
	p.attach(from("dead"))
	got = p.drain(0, 10)
	equal(t, got, "[d/1 c/1]")
	for _, key := range []string{"x-1", "x-2", "x-opt-deaths"} {
		if _, ok := got[1].MessageAnnotations.Get(key); !ok {
			t.Errorf("the dead letter lacks %s", key)
		}
	}
}

// A drain delivers more than one portion of credit, and no more than the client has allowed.
func TestDrain(t *testing.T) {
	n := start(t)
	p := n.open(t)
	p.declare("queue")
	p.declare("stream", texts("x-queue-type", "stream")...)
	created := make(chan struct{})
	n.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "topic", Partitions: 4, Replication: -1}},
		false, func([]metadata.TopicResult) { close(created) })
	<-created
	for _, a := range []*wire.Attach{from("queue"), from("topic"), filtered("stream", "rabbitmq:stream-offset-spec", wire.String("first"))} {
		for range 5 {
			p.put(a.Source.Address.Value, slices.Repeat([]string{"m"}, 1000)...)
		}
		p.attach(a)
		equal(t, []int{len(p.drain(0, 0)), len(p.drain(0, 3)), len(p.drain(3, math.MaxUint32)), len(p.drain(2, 1))}, "[0 3 4997 0]")
		p.detach(receiving)
	}
}

// A window that closes within a message stops the transfer there. Presettled messages that were not
// sent go to another consumer.
func TestSessionWindow(t *testing.T) {
	n := start(t)
	p, other := n.open(t), n.open(t)
	p.declare("q")
	large := strings.Repeat("x", 2000)
	p.put("q", large, "b")
	a := from("q")
	a.SenderSettleMode = wire.Some(wire.SendSettled)
	p.attach(a)
	p.window = 1
	p.flow(receiving, 0, 10, false)
	first := expect[wire.Transfer](p)
	p.send(&wire.Flow{NextIncomingID: wire.Some(p.received), Echo: true})
	equal(t, expect[wire.Flow](p).NextOutgoingID, p.received)

	other.attach(from("q"))
	other.flow(receiving, 0, 1, false)
	equal(t, string(other.rest(expect[wire.Transfer](other)).Body.Bytes()), "b")

	p.window = 100
	p.flow(receiving, 0, 10, false)
	equal(t, p.rest(first), large)
	p.detach(receiving)
	equal(t, other.drain(1, 5), "[]")
}

func TestRefusedLinks(t *testing.T) {
	p := start(t).open(t)
	p.declare("q")
	p.put("q", "kept")
	coordinator, browser, topic := to(""), from("q"), from("q")
	coordinator.Target.Coordinator, browser.Source.DistributionMode, topic.Source.Capabilities = true, "copy", []string{"topic"}
	for condition, links := range map[string][]*wire.Attach{
		notFound:           {to("none"), to("/exchanges/none"), from("/queues/none")},
		invalidField:       {to("/queues/%zz"), to("/exchanges//q"), to("/exchanges/%0A/q"), to("/amq/queue/q"), from("/exchanges/amq.topic"), from("")},
		unauthorizedAccess: {to("/exchanges/amq.rabbitmq.trace")},
		notImplemented: {
			coordinator, browser, topic,
			filtered("q", "apache.org:selector-filter:string", wire.String("a = 1")), filtered("q", "amqp:sql-filter", wire.String("a = 1")),
		},
	} {
		for _, a := range links {
			p.send(a)
			if answer := expect[wire.Attach](p); answer.Source != nil || answer.Target != nil {
				t.Fatalf("%+v %+v was accepted", a.Source, a.Target)
			}
			p.detached(condition)
		}
	}
	p.attach(from("q"))
	equal(t, p.drain(0, 2), "[kept]")
}

// Bad input ends its link or connection after the outcomes of earlier messages, which stay stored.
func TestBadInput(t *testing.T) {
	n := start(t)
	p := n.open(t)
	p.declare("q")
	good, nested := encode("", "", wire.String("m")), wire.List()
	for range 200 {
		nested = wire.List(nested)
	}
	p.attach(to("q"))
	aborted := p.transfer(sending, good[:5])
	split := p.transfer(sending, good[:5])
	aborted.More, split.More = true, true
	p.send(aborted, &wire.Transfer{Handle: sending, Aborted: true}, split,
		&wire.Transfer{Handle: sending, Payload: good[5:]}, p.transfer(sending, encode("", "", nested)))
	equal(t, p.outcomes(2), "acc rej")
	p.detached(decodeError)

	p.attach(to("q"))
	endless := p.transfer(sending, make([]byte, 100_000))
	endless.More = true
	p.send(slices.Repeat([]wire.Performative{endless}, 12)...)
	p.detached(messageTooLarge)

	p.attach(to("q"))
	p.nc.Write(append(p.transfer(sending, good).Append(nil, 0), 0x7f, 0, 0, 0, 2, 0, 0, 0))
	equal(t, p.outcomes(1), "acc")
	equal(t, expect[wire.Close](p).Error.Condition, framingError)

	p = n.open(t)
	small := from("q")
	small.MaxMessageSize, small.SenderSettleMode = wire.Some[uint64](5), wire.Some(wire.SendSettled)
	p.attach(small)
	p.flow(receiving, 0, 5, false)
	p.detached(messageTooLarge)
	p.attach(from("q"))
	equal(t, len(p.drain(0, 5)), 2)
}

func TestDynamicSources(t *testing.T) {
	n := start(t)
	p, other := n.open(t), n.open(t)
	for _, capabilities := range [][]string{nil, {volatileQueue}} {
		a := from("")
		a.Source.Dynamic, a.Source.Capabilities, a.SenderSettleMode = true, capabilities, wire.Some(wire.SendSettled)
		address := p.attach(a).Source.Address.Value
		other.put(address, "reply") // before the link has credit
		equal(t, p.drain(0, 2), "[reply]")
		p.ask("200", "GET", address)
		p.detach(receiving)
		p.ask("404", "GET", address)
	}
}

func TestStreamFilter(t *testing.T) {
	p := start(t).open(t)
	p.declare("s", texts("x-queue-type", "stream")...)
	p.put("s", "a0")
	equal(t, p.attach(filtered("s", "amqp:sql-filter", wire.String("p.subject = 'a'"))).Source.Filter.Len(), 1)
	p.put("s", "a1", "b1", "a2")
	var bodies []string
	for _, r := range p.drain(0, 9) {
		bodies = append(bodies, string(r.Body.Bytes()))
	}
	equal(t, bodies, "[a1 a2]")
}

func TestManagement(t *testing.T) {
	n := start(t)
	p, other := n.open(t), n.open(t)
	p.declare("a%2Fb")
	p.ask("200", "PUT", "/queues/a%2Fb")
	p.ask("409", "PUT", "/queues/a%2Fb", wire.String("auto_delete"), wire.Bool(true))
	p.ask("400", "PUT", "/queues/c", texts("durable", "yes")...)
	p.ask("400", "GET", "/nodes")
	p.ask("204", "PUT", "/exchanges/x")
	p.ask("204", "POST", "/bindings",
		append(texts("source", "x", "destination_queue", "a/b", "binding_key", "k;&+ =", "arguments"), wire.Map(texts("n", "v")...))...)
	p.put("/exchanges/x/"+url.PathEscape("k;&+ ="), "m")
	query := "/bindings?src=x&dstq=a%2Fb&key=" + url.QueryEscape("k;&+ =")
	location, _ := slices.Collect(p.ask("200", "GET", query).Elements())[0].Get("location")
	p.ask("204", "DELETE", string(location.Bytes()))
	equal(t, p.ask("200", "GET", query).Len(), 0)

	other.attach(from("a/b"))
	other.attach(to("a/b"))
	count, _ := p.ask("200", "DELETE", "/queues/a%2Fb").Get("message_count")
	equal(t, count.Append(nil), wire.AppendUlong(nil, 1))
	other.detached(resourceDeleted)
	other.send(other.transfer(sending, encode("", "", wire.String("m"))))
	equal(t, other.outcomes(1), "rel")
	other.detached(resourceDeleted)
}

// FuzzConnection sends arbitrary bytes in an open session. The server must not panic, and must end
// the connection when the client does.
func FuzzConnection(f *testing.F) {
	n := start(f)
	var p peer
	var work []byte
	in, out := managementLinks()
	for _, m := range []wire.Performative{
		in, out, p.transfer(asking, encode("/queues/q", "PUT", wire.Map(wire.String("exclusive"), wire.Bool(true)))),
		to("q"), from("q"), p.transfer(sending, encode("q", "s", wire.String("m"))),
		&wire.Flow{IncomingWindow: 1, Handle: wire.Some(receiving), LinkCredit: wire.Some[uint32](5), Drain: true},
		&wire.Disposition{Role: wire.Receiver, Last: wire.Some[uint32](9), State: wire.State{Kind: wire.DescModified}},
		&wire.Detach{Handle: receiving}, &wire.End{}, &wire.Close{},
	} {
		work = m.Append(work, 0)
		f.Add(work)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		nc := n.dial(t).nc
		nc.Write(append(greeting(2), b...))
		nc.(*net.TCPConn).CloseWrite()
		if _, err := io.Copy(io.Discard, nc); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("the connection does not end")
		}
	})
}
