package guardtest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/convert"
	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/testkit/amqp10frames"
)

var amqp10Protocol = protocol{
	name: "amqp10", listener: "amqp", auditedAs: "amqp", operations: amqp10Operations, answer: amqp10Answer,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := amqp10LogIn(c, user, password); answer != amqp10Begun {
			n.t.Fatalf("logging in to AMQP 1.0: %q", answer)
		}
	},
	refusal: regexp.MustCompile(`amqp:unauthorized-access.*access to`),
	// These affect only the client's own connection and deliveries.
	open: regexp.MustCompile(`^(disposition|flow|management, PUT /auth/tokens)$`),
}

// What amqp10Answer reports for a login and for a stored message.
const (
	amqp10Begun    = "begun"
	amqp10Accepted = "amqp:accepted:list"
)

// amqp10End follows a request, so that the test gets a last frame.
var amqp10End = amqp10frames.Encode(&wire.End{})

func amqp10LogIn(c net.Conn, user, password string) string {
	_, _ = c.Write(amqp10frames.Login(user, password))
	return amqp10Answer(c, nil)
}

// amqp10Anonymous logs in as guest, without a password.
func amqp10Anonymous() []byte {
	return amqp10frames.LoginWith(&wire.SASLInit{Mechanism: "ANONYMOUS"})
}

// amqp10Answer returns the messages, outcomes and errors up to the end of a login, drain, link or session.
func amqp10Answer(c net.Conn, _ []byte) string {
	var text strings.Builder
	for {
		f, err := amqp10frames.Read(c)
		if err != nil {
			return text.String()
		}
		more, last := amqp10Text(f)
		text.WriteString(more)
		if last {
			return text.String()
		}
	}
}

func amqp10Text(f wire.Frame) (text string, last bool) {
	var (
		outcome     wire.SASLOutcome
		disposition wire.Disposition
		flow        wire.Flow
		detach      wire.Detach
		end         wire.End
		closed      wire.Close
	)
	switch {
	case f.Descriptor == wire.DescBegin:
		return amqp10Begun, true
	case outcome.Parse(f) == nil && outcome.Code != wire.SASLOK:
		return fmt.Sprint("sasl-outcome ", outcome.Code), true
	case disposition.Parse(f) == nil:
		return fmt.Sprintln(disposition.State.Kind, disposition.State.Error), false
	case flow.Parse(f) == nil && flow.Drain:
		return "drained", true
	case detach.Parse(f) == nil:
		return fmt.Sprint("detach ", detach.Error), true
	case end.Parse(f) == nil:
		return fmt.Sprint("end ", end.Error), true
	case closed.Parse(f) == nil:
		return fmt.Sprint("close ", closed.Error), true
	}
	return string(f.Payload), false
}

func (n *node) askAMQP10(request []byte) string {
	return n.ask(&amqp10Protocol, n.connect(&amqp10Protocol, root), request)
}

func amqp10Section(kind wire.Descriptor, v wire.Value) []byte {
	return v.Append(wire.AppendDescriptor(nil, kind))
}

// amqp10Publish sends a body, after the given sections, on a link to an address.
func amqp10Publish(address string, body []byte, sections ...[]byte) []byte {
	message := wire.AppendBinary(wire.AppendDescriptor(slices.Concat(sections...), wire.DescData), body)
	return slices.Concat(amqp10frames.Encode(amqp10frames.Sender(address)), amqp10frames.Transfer(message), amqp10End)
}

// amqp10To returns the section with a message's own address.
func amqp10To(address string) []byte {
	return amqp10Section(wire.DescProperties, wire.List([]wire.Value{convert.To: wire.String(address)}...))
}

// amqp10CC returns the section with a message's further routing keys.
func amqp10CC(keys ...string) []byte {
	var list []wire.Value
	for _, key := range keys {
		list = append(list, wire.String(key))
	}
	return amqp10Section(wire.DescMessageAnnotations, wire.Map(wire.Symbol("x-cc"), wire.List(list...)))
}

// amqp10Manage returns a management request. Its body has the arguments, and pairs of a name and a text.
func amqp10Manage(route string, arguments field.Table, pairs ...string) []byte {
	body := []wire.Value{wire.String("arguments"), wire.ValueOf(convert.AppendMap(nil, arguments))}
	for _, text := range pairs {
		body = append(body, wire.String(text))
	}
	method, path, _ := strings.Cut(route, " ")
	properties := []wire.Value{
		convert.MessageID: wire.Ulong(1),
		convert.To:        wire.String(path),
		convert.Subject:   wire.String(method),
		convert.ReplyTo:   wire.String("$me"),
	}
	message := append(amqp10Section(wire.DescProperties, wire.List(properties...)), amqp10Section(wire.DescValue, wire.Map(body...))...)
	requests, responses := amqp10frames.Sender("/management"), amqp10frames.Receiver("/management")
	paired := wire.Map(wire.Symbol("paired"), wire.Bool(true))
	requests.Properties, responses.Properties = paired, paired
	return slices.Concat(amqp10frames.Encode(requests, responses, amqp10frames.Credit(1)), amqp10frames.Transfer(message), amqp10End)
}

// amqp10Request returns a management request of the server's table, about the queue or exchange called name.
func amqp10Request(route, name string, arguments field.Table) []byte {
	switch route {
	case "GET /bindings":
		route += "?src=amq.direct&dstq=*&key=k"
	case "DELETE /bindings":
		route += "/src=amq.direct;dstq=*;key=k;args="
	}
	return amqp10Manage(strings.ReplaceAll(route, "*", name), arguments, "source", "amq.direct", "destination_queue", name, "binding_key", "k")
}

// amqp10Operations returns the uses of links, and every request in the server's table of management operations.
func amqp10Operations(n *node, _ string) []operation {
	name, long := n.or(queue), strings.Repeat("x", longText)
	var table field.Table
	for i := 0; n.target == "" && i < longList; i++ {
		table = table.AppendBool(strconv.Itoa(i), true)
	}
	all := amqp10LinkOperations("/queues/"+name, long, wire.ValueOf(convert.AppendMap(nil, table)))
	source, err := os.ReadFile("../../protocol/amqp10/management.go")
	routes := regexp.MustCompile(`(?m)^\t"([A-Z]+ /\S+)":`).FindAllStringSubmatch(string(source), -1)
	if len(routes) == 0 {
		n.t.Fatalf("the management requests of AMQP 1.0 were not found: %v", err)
	}
	for _, route := range routes {
		all = append(all, operation{name: "management, " + route[1], plain: amqp10Request(route[1], name, nil), oversized: map[string][]byte{
			"name": amqp10Request(route[1], long, nil), "arguments": amqp10Request(route[1], name, table),
		}})
	}
	for i := range all {
		if op := &all[i]; op.unfinished == nil {
			op.unfinished = bytes.Clone(op.plain)
			binary.BigEndian.PutUint32(op.unfinished, amqp10frames.MaxFrame)
		}
	}
	return all
}

func amqp10LinkOperations(address, long string, large wire.Value) []operation {
	ended := func(all ...wire.Performative) []byte { return append(amqp10frames.Encode(all...), amqp10End...) }
	sender, receiver := amqp10frames.Sender, amqp10frames.Receiver
	dynamicTarget, dynamicSource, filtered := sender(""), receiver(""), receiver(address)
	dynamicTarget.Target.Dynamic, dynamicSource.Source.Dynamic, filtered.Source.Filter = true, true, large
	nulls := wire.ValueOf([]byte("\xf0\x00\x00\x00\x05\x7f\xff\xff\xff\x40")) // an array of 2^31-1 elements without bytes
	accept := func(last uint32) []byte {
		return ended(&wire.Disposition{Role: wire.Receiver, Last: wire.Some(last), Settled: true, State: wire.State{Kind: wire.DescAccepted}})
	}
	return []operation{
		{name: "attach, sender", plain: amqp10Publish(address, nil), oversized: map[string][]byte{"address": ended(sender(long))}},
		{name: "attach, exchange", plain: amqp10Publish("/exchanges/amq.direct/k", nil)},
		{name: "attach, dynamic target", plain: ended(dynamicTarget)},
		{name: "attach, dynamic source", plain: ended(dynamicSource)},
		{
			name: "attach, receiver", plain: amqp10frames.Encode(receiver(address), amqp10frames.Drain(1)),
			oversized: map[string][]byte{"address": ended(receiver(long)), "filters": ended(filtered)},
		},
		{name: "flow", plain: ended(&wire.Flow{Echo: true}), oversized: map[string][]byte{"credit": ended(receiver(address), amqp10frames.Credit(1<<32-1))}},
		{name: "disposition", plain: accept(0), oversized: map[string][]byte{"range": accept(1<<31 - 1)}},
		{
			name: "transfer", plain: amqp10Publish("", nil, amqp10To(address)),
			unfinished: amqp10frames.Encode(sender(address), &wire.Transfer{
				DeliveryID: wire.Some[uint32](0), More: true, Payload: wire.AppendBinaryHead(wire.AppendDescriptor(nil, wire.DescData), 100<<20),
			}),
			oversized: map[string][]byte{
				"to":         amqp10Publish("", nil, amqp10To(long)),
				"x-cc":       amqp10Publish(address, nil, amqp10CC(slices.Repeat([]string{queue}, longList)...)),
				"properties": amqp10Publish(address, nil, amqp10Section(wire.DescApplicationProperties, large)),
				"array":      amqp10Publish(address, nil, amqp10Section(wire.DescMessageAnnotations, wire.Map(wire.Symbol("x-nulls"), nulls))),
			},
		},
	}
}

// waitOnLink attaches a receiver with credit, and waits for the echo of that credit.
func waitOnLink(presettled bool) func(*node, net.Conn, string, named) func() string {
	return func(n *node, c net.Conn, _ string, o named) func() string {
		attach, credit := amqp10frames.Receiver("/queues/"+o.own), amqp10frames.Credit(10)
		attach.SenderSettleMode, credit.Echo = wire.Optional[uint8]{Value: wire.SendSettled, Set: presettled}, true
		_, _ = c.Write(amqp10frames.Encode(attach, credit))
		n.readUntil(c, string(wire.AppendDescriptor(nil, wire.DescFlow)))
		return nil
	}
}

// acceptOnLink receives and accepts an object's next message, if there is one.
func (n *node) acceptOnLink(name string) string {
	c := n.connect(&amqp10Protocol, root)
	_, _ = c.Write(amqp10frames.Encode(amqp10frames.Receiver("/queues/"+name), amqp10frames.Drain(1)))
	settle := amqp10frames.Encode(&wire.Disposition{
		Role:    wire.Receiver,
		Settled: true,
		State:   wire.State{Kind: wire.DescAccepted},
	}, &wire.End{})
	return amqp10Answer(c, nil) + n.ask(&amqp10Protocol, c, settle)
}

func amqp10Removal(harms objectClass, route string) removal {
	return removal{
		[]string{"amqp10 management, " + route},
		harms,
		func(n *node, name string) string { return n.askAMQP10(amqp10Request(route, name, nil)) },
	}
}

// amqp10Step publishes, or sends a management request.
func (d *dialogue) amqp10Step(route string) pending {
	request, success := amqp10Publish("/queues/"+d.name, []byte("m")), amqp10Accepted
	if route != "transfer" {
		request, success = amqp10Request(route, d.name, nil), "\xa1\x0320" // a string of three digits: the status
	}
	c := d.connect(&amqp10Protocol, "")
	amqp10LogIn(c, "guest", "guest")
	return pending{conn: c, request: request, confirmed: func(c net.Conn) (string, bool) {
		answer := amqp10Answer(c, nil)
		return answer, strings.Contains(answer, success)
	}}
}

// A link is authorized when it attaches, but that does not cover its messages.
func TestAMQP10MessagesAreAuthorized(t *testing.T) {
	t.Parallel()
	n, o := start(t), namedQueue(queue)
	asRoot := amqp10Section(wire.DescProperties, wire.List([]wire.Value{
		convert.UserID: wire.ValueOf(wire.AppendBinary(nil, []byte(root))),
	}...))
	attach := amqp10frames.Encode(amqp10frames.Sender("/queues/" + queue))
	publish := func(user string, change func(*node, string), sections ...[]byte) string {
		n.addUser(user, topicRule(user, queue, false))
		c := n.connect(&amqp10Protocol, user)
		_, _ = c.Write(attach)
		n.readUntil(c, string(wire.AppendDescriptor(nil, wire.DescFlow)))
		change(n, user)
		return n.ask(&amqp10Protocol, c, amqp10Publish("/queues/"+queue, nil, sections...)[len(attach):])
	}
	unchanged := func(*node, string) {}
	refused := map[string]string{"x-cc": publish("copier", unchanged, amqp10CC(topic)), "user-id": publish("impostor", unchanged, asRoot)}
	for i, w := range withdrawals(&reader{}, o) {
		refused[w.name] = publish(fmt.Sprint("case", i), w.do)
	}
	for name, answer := range refused {
		if !amqp10Closed.MatchString(answer) && !strings.Contains(answer, "user_id") {
			t.Errorf("%s: %q", name, answer)
		}
	}
	if answer := publish("ann", unchanged); !strings.Contains(answer, amqp10Accepted) || n.recordsIn(queue)+n.recordsIn(topic) != 1 {
		t.Errorf("only the permitted message must be stored: %q", answer)
	}
}
