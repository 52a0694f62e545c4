package rabbit_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

// A client that speaks another protocol receives the AMQP protocol header and then EOF,
// regardless of the linger time.
func TestOtherProtocol(t *testing.T) {
	s := server(t, openBroker(t), nil)
	s.SetLingerTime(time.Hour)
	nc, err := net.Dial("tcp", listening(t, s))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := nc.Write([]byte("GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(nc); string(answer) != wire.ProtocolHeader || err != nil {
		t.Errorf("%q, %v", answer, err)
	}
}

// TestDeletedUser: the connections of a user who is deleted end.
func TestDeletedUser(t *testing.T) {
	b := openBroker(t)
	s := server(t, b, nil)
	answer := make(chan error, 1)
	b.Metadata.PutUser(nil, &metadata.UserSpec{Name: "app", Password: "secret"}, func(_ bool, err error) { answer <- err })
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
	b.Metadata.SetPermission(nil, "app", "/", ".*", ".*", ".*", func(err error) { answer <- err })
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
	addr := listening(t, s)
	stays, goes := dial(t, addr), dialAs(t, addr, "\x00app\x00secret")
	s.EndUser("app")
	var m wire.ConnectionClose
	err := wire.Parse(&m, goes.until(wire.IDConnectionClose))
	if err != nil || string(m.ReplyText) != "CONNECTION_FORCED - user 'app' was deleted" {
		t.Errorf("%s, %v", m.ReplyText, err)
	}
	stays.write(wire.AppendMethod(nil, 1, &wire.BasicQos{}))
	stays.until(wire.IDBasicQosOk)
}

// x-delay is negated on delivery, so that a client that forwards the message does not delay it
// again.
func TestDelayIsNegated(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.ExchangeDeclare{
		Exchange:  []byte("later"),
		Type:      []byte("x-delayed-message"),
		Arguments: field.Table(nil).AppendString("x-delayed-type", "fanout"),
	})
	expect[wire.ExchangeDeclareOk](p, 1)
	q := p.queue(1, wire.QueueDeclare{})
	p.send(1, &wire.QueueBind{Queue: []byte(q), Exchange: []byte("later")})
	expect[wire.QueueBindOk](p, 1)
	p.consume(1, q, nil)
	for _, delay := range []field.Value{
		{Tag: field.TagInt32, Raw: []byte{0, 0, 0, 5}},
		{Tag: field.TagUint8, Raw: []byte{5}},
		{Tag: field.TagInt64, Raw: []byte{0, 0, 0, 0, 0, 0, 0, 0}},
	} {
		headers := field.Table(nil).AppendValue("x-delay", delay)
		p.publish(1, &wire.BasicPublish{Exchange: []byte("later")}, field.Properties{Flags: field.HasHeaders, Headers: headers}, "m")
		expect[wire.BasicDeliver](p, 1)
		props, _ := p.content(1)
		got := mustGet(t, props.Headers, "x-delay")
		was, _ := delay.Int()
		if n, _ := got.Int(); n != -was || delay.Tag == field.TagInt32 && got.Tag != delay.Tag {
			t.Errorf("%c %d came as %c %d", delay.Tag, was, got.Tag, n)
		}
	}
}

// A passive declaration needs any one permission, not necessarily configure.
func TestPassiveDeclarations(t *testing.T) {
	b := openBroker(t)
	answer := make(chan error, 1)
	b.Metadata.SetPermission(nil, "guest", "/", "^$", "^amq.direct$", "^$", func(err error) { answer <- err })
	if err := <-answer; err != nil {
		t.Fatal(err)
	}
	p := open(t, server(t, b, nil))
	p.channel(1)
	p.send(1, &wire.ExchangeDeclare{Exchange: []byte("amq.direct"), Passive: true})
	expect[wire.ExchangeDeclareOk](p, 1)
	p.send(1, &wire.ExchangeDeclare{Exchange: []byte("amq.fanout"), Passive: true})
	if m := expect[wire.ChannelClose](p, 1); m.ReplyCode != uint16(refusal.AccessRefused) {
		t.Errorf("%d %s", m.ReplyCode, m.ReplyText)
	}
}
