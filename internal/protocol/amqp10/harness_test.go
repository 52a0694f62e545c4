package amqp10

import (
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// node is a server on a loopback port.
type node struct {
	*broker.Broker
	address string
}

func start(tb testing.TB) *node {
	tb.Helper()
	b, log := brokertest.Running(tb), slog.New(slog.DiscardHandler)
	l := rabbit.New(rabbit.Options{Broker: b, Access: b, Logger: log, MaxMessage: 1 << 20}).NewListener(log, rabbit.FromNothing,
		new(Options).Speak)
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	go l.Serve(socket)
	tb.Cleanup(func() {
		socket.Close()
		l.Shutdown(tb.Context())
	})
	return &node{b, socket.Addr().String()}
}

// peer is a client with one session, on channel 0.
type peer struct {
	testing.TB
	nc       net.Conn
	in       []byte
	next     uint32 // delivery id
	received uint32 // transfer frames
	window   uint32
}

// The handles of the management links, and of the tests' publisher and consumer.
const (
	asking uint32 = iota
	answering
	sending
	receiving
)

// greeting returns a client's bytes up to begin.
func greeting(window uint32) []byte {
	b := (&wire.SASLInit{Mechanism: "ANONYMOUS"}).Append([]byte(wire.HeaderSASL), 0)
	b = (&wire.Open{ContainerID: "test", MaxFrameSize: wire.Some[uint32](512)}).Append(append(b, wire.HeaderAMQP...), 0)
	return (&wire.Begin{IncomingWindow: window}).Append(b, 0)
}

func (n *node) dial(tb testing.TB) *peer {
	tb.Helper()
	nc, err := net.Dial("tcp", n.address)
	if err != nil {
		tb.Fatal(err)
	}
	nc.SetDeadline(time.Now().Add(time.Minute))
	tb.Cleanup(func() { nc.Close() })
	return &peer{TB: tb, nc: nc, window: 1 << 20, next: math.MaxUint32 - 3}
}

func managementLinks() (_, _ *wire.Attach) {
	in, out := to(managementAddress), from(managementAddress)
	paired := wire.Map(wire.Symbol("paired"), wire.Bool(true))
	in.Handle, in.Properties, out.Handle, out.Properties = asking, paired, answering, paired
	return in, out
}

// open returns a client with a session and management links.
func (n *node) open(tb testing.TB) *peer {
	tb.Helper()
	p := n.dial(tb)
	p.nc.Write(greeting(p.window))
	expect[wire.SASLMechanisms](p)
	expect[wire.SASLOutcome](p)
	expect[wire.Open](p)
	expect[wire.Begin](p)
	in, out := managementLinks()
	p.attach(in)
	p.attach(out)
	p.flow(answering, 0, 1000, false)
	return p
}

func (p *peer) send(frames ...wire.Performative) {
	var b []byte
	for _, f := range frames {
		b = f.Append(b, 0)
	}
	p.nc.Write(b)
}

// frame returns the next frame, but skips protocol headers and the credit of publishers.
func (p *peer) frame() wire.Frame {
	p.Helper()
	for {
		if len(p.in) >= 8 && string(p.in[:4]) == "AMQP" {
			p.in = p.in[8:]
		}
		f, n, ok, _ := wire.ParseFrame(p.in, 0)
		if !ok {
			buf := make([]byte, 1<<16)
			n, err := p.nc.Read(buf)
			if err != nil {
				p.Fatal(err)
			}
			p.in = append(p.in, buf[:n]...)
			continue
		}
		var flow wire.Flow
		p.in = p.in[n:]
		if f.Descriptor == wire.DescTransfer {
			p.received++
		}
		if flow.Parse(f) != nil || flow.Available.Set || !flow.Handle.Set {
			return f
		}
	}
}

func expect[T any, P interface {
	*T
	wire.Performative
}](p *peer) P {
	p.Helper()
	m, f := P(new(T)), p.frame()
	if err := m.Parse(f); err != nil {
		p.Fatalf("%s instead of %T: %v", f.Descriptor, m, err)
	}
	return m
}

func to(address string) *wire.Attach {
	return &wire.Attach{
		Name:   "l",
		Handle: sending,
		Role:   wire.Sender,
		Target: &wire.Target{Address: wire.Optional[string]{Value: address, Set: address != ""}},
	}
}

func from(address string) *wire.Attach {
	return &wire.Attach{
		Name:   "l",
		Handle: receiving,
		Role:   wire.Receiver,
		Source: &wire.Source{Address: wire.Optional[string]{Value: address, Set: address != ""}},
	}
}

func filtered(address, name string, v wire.Value) *wire.Attach {
	a := from(address)
	a.Source.Filter = wire.Map(wire.Symbol(name), wire.Describe(wire.Symbol(name), v))
	return a
}

func (p *peer) attach(a *wire.Attach) *wire.Attach {
	p.Helper()
	p.send(a)
	answer := expect[wire.Attach](p)
	if answer.Source == nil && answer.Target == nil {
		p.Fatal(expect[wire.Detach](p).Error)
	}
	return answer
}

func (p *peer) detach(handle uint32) {
	p.Helper()
	p.send(&wire.Detach{Handle: handle, Closed: true})
	expect[wire.Detach](p)
}

// detached expects the server's detach, and answers it.
func (p *peer) detached(condition string) {
	p.Helper()
	d := expect[wire.Detach](p)
	if d.Error == nil || d.Error.Condition != condition {
		p.Errorf("detached with %v, want %s", d.Error, condition)
	}
	p.send(&wire.Detach{Handle: d.Handle, Closed: true})
}

func (p *peer) flow(handle, count, credit uint32, drain bool) {
	p.send(&wire.Flow{
		NextIncomingID: wire.Some(p.received), IncomingWindow: p.window,
		Handle: wire.Some(handle), DeliveryCount: wire.Some(count), LinkCredit: wire.Some(credit), Drain: drain,
	})
}

// encode returns a message with the properties to and subject.
func encode(to, subject string, body wire.Value) []byte {
	properties := [...]wire.Value{convert.To: wire.String(to), convert.Subject: wire.String(subject)}
	return body.Append(wire.AppendDescriptor(
		wire.List(properties[:]...).Append(wire.AppendDescriptor(nil, wire.DescProperties)),
		wire.DescValue,
	))
}

func (p *peer) transfer(handle uint32, payload []byte) *wire.Transfer {
	p.next++
	return &wire.Transfer{Handle: handle, DeliveryID: wire.Some(p.next), DeliveryTag: []byte{1}, Payload: payload, Settled: handle == asking}
}

// outcomes returns the outcomes of the last n messages, each as its initial letters.
func (p *peer) outcomes(n int) string {
	p.Helper()
	var all []string
	for id := p.next + 1 - uint32(n); len(all) < n; {
		d := expect[wire.Disposition](p)
		if d.First != id || d.Last.Or(id) < id {
			p.Fatalf("an outcome for %d to %v instead of %d", d.First, d.Last, id)
		}
		for ; id != d.Last.Or(d.First)+1; id++ {
			all = append(all, d.State.Kind.String()[5:8])
		}
	}
	return strings.Join(all, " ")
}

// put stores messages through a link of their own.
func (p *peer) put(address string, bodies ...string) {
	p.Helper()
	p.attach(to(address))
	for _, body := range bodies {
		p.send(p.transfer(sending, encode("", body[:1], wire.String(body))))
	}
	equal(p, strings.Count(p.outcomes(len(bodies)), "acc"), len(bodies))
	p.detach(sending)
}

// received is a delivery.
type received struct {
	convert.Sections
	id uint32
}

// String returns the body, with the delivery-count if the message may have been delivered before.
func (r received) String() string {
	var header [5]wire.Value
	r.Header.Fields(header[:])
	if first, _ := header[3].Bool(); first {
		return string(r.Body.Bytes())
	}
	n, _ := header[4].Uint()
	return fmt.Sprintf("%s/%d", r.Body.Bytes(), n)
}

// rest reads the message that starts with the frame t.
func (p *peer) rest(t *wire.Transfer) received {
	p.Helper()
	payload, id := bytes.Clone(t.Payload), t.DeliveryID.Value
	for t.More {
		t = expect[wire.Transfer](p)
		payload = append(payload, t.Payload...)
	}
	s, err := convert.Split(payload)
	if err != nil {
		p.Fatal(err)
	}
	return received{s, id}
}

// drain returns the messages that a drain of the consumer delivers.
func (p *peer) drain(count, credit uint32) (all []received) {
	p.Helper()
	p.flow(receiving, count, credit, true)
	for {
		var t wire.Transfer
		var end wire.Flow
		f := p.frame()
		if t.Parse(f) == nil {
			all = append(all, p.rest(&t))
			continue
		}
		if end.Parse(f) != nil || end.DeliveryCount.Value != count+credit || end.LinkCredit.Value != 0 || !end.Drain {
			p.Fatalf("the drain ends with %s %+v", f.Descriptor, end)
		}
		return all
	}
}

func (p *peer) settle(r received, s wire.State) {
	p.send(&wire.Disposition{Role: wire.Receiver, First: r.id, Settled: true, State: s})
}

// ask runs a management request, whose body is a map of texts, and checks its status.
func (p *peer) ask(status, method, path string, body ...wire.Value) wire.Value {
	p.Helper()
	p.send(p.transfer(asking, encode(path, method, wire.Map(body...))))
	r := p.rest(expect[wire.Transfer](p))
	var properties [convert.PropertyFields]wire.Value
	r.Properties.Fields(properties[:])
	if got := string(properties[convert.Subject].Bytes()); got != status {
		p.Errorf("%s %s: %s %s, want %s", method, path, got, r.Body.Bytes(), status)
	}
	return r.Body
}

func texts(all ...string) (values []wire.Value) {
	for _, s := range all {
		values = append(values, wire.String(s))
	}
	return values
}

func (p *peer) declare(queue string, arguments ...wire.Value) {
	p.Helper()
	p.ask("201", "PUT", "/queues/"+queue, wire.String("arguments"), wire.Map(arguments...))
}

func equal(tb testing.TB, got, want any) {
	tb.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		tb.Errorf("got %v, want %v", got, want)
	}
}
