package guardtest

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"

	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

var amqpProtocol = protocol{
	name: "amqp", operations: amqpOperations, answer: amqpAnswer,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := amqpLogIn(c, user, password); answer != "basic.qos-ok " {
			n.t.Fatalf("logging in to AMQP: %q", answer)
		}
	},
	refusal: regexp.MustCompile(`(?s)^channel.close .*ACCESS_REFUSED - access to`),
	// These methods affect only the client's own connection and deliveries.
	open: regexp.MustCompile(`^((connection|channel|access|confirm|tx)\..*|basic\.(qos|cancel.*|ack|nack|reject|recover.*))$`),
}

const frameMax = 128 << 10

// amqpEnd is sent after each request, so that the test gets a reply even for methods that have
// none.
var amqpEnd = wire.AppendMethod(nil, 1, &wire.BasicQos{})

func amqpLogIn(c net.Conn, user, password string) string {
	b := wire.AppendMethod([]byte(wire.ProtocolHeader), 0, &wire.ConnectionStartOk{
		Mechanism: []byte("PLAIN"), Response: []byte("\x00" + user + "\x00" + password),
		ClientProperties: field.Table(nil).AppendTable("capabilities", field.Table(nil).AppendBool("authentication_failure_close", true)),
	})
	b = wire.AppendMethod(b, 0, &wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: frameMax})
	b = wire.AppendMethod(b, 0, &wire.ConnectionOpen{VirtualHost: []byte("/")})
	_, _ = c.Write(append(wire.AppendMethod(b, 1, &wire.ChannelOpen{}), amqpEnd...))
	return amqpAnswer(c, nil)
}

func amqpAnswer(c net.Conn, _ []byte) string {
	for {
		var head [7]byte
		if _, err := io.ReadFull(c, head[:]); err != nil {
			return ""
		}
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		if _, err := io.ReadFull(c, payload); err != nil {
			return ""
		}
		switch id, args, _ := wire.SplitMethod(payload[:len(payload)-1]); id {
		case wire.IDBasicQosOk, wire.IDChannelClose, wire.IDConnectionClose, wire.IDConnectionCloseOk:
			return id.String() + " " + string(args)
		}
	}
}

func amqpOperations(n *node, _ string) (all []operation) {
	served := n.promised("amqp")
	for i := range 1 << 14 {
		id := wire.ID(i>>7<<16 | i&127)
		if wire.New(id) == nil || !slices.Contains(served, id.String()) {
			continue
		}
		op := operation{name: id.String(), plain: amqpRequest(id, n.or(queue), ""), oversized: map[string][]byte{}}
		for f := range reflect.TypeOf(wire.New(id)).Elem().Fields() {
			if n.target == "" {
				op.oversized[f.Name] = amqpRequest(id, queue, f.Name)
			}
		}
		op.unfinished = bytes.Clone(op.plain)
		binary.BigEndian.PutUint32(op.unfinished[3:], frameMax-8)
		if id == wire.IDBasicPublish { // a body may be far larger than a frame
			op.unfinished = wire.AppendContentHeader(wire.AppendMethod(nil, 1, &wire.BasicPublish{RoutingKey: []byte(queue)}),
				1, 100<<20, &field.Properties{})
			op.unfinished = wire.AppendBody(op.unfinished, 1, []byte("x"), frameMax)
		}
		all = append(all, op)
	}
	if len(all) != len(served) {
		n.t.Fatalf("%d of the %d methods of AMQP were found", len(all), len(served))
	}
	return all
}

// amqpRequest returns an AMQP method frame that refers to the object called name. The field
// that the parameter oversize names gets a large value.
func amqpRequest(id wire.ID, name, oversize string) []byte {
	m := wire.New(id)
	for f, v := range reflect.ValueOf(m).Elem().Fields() {
		switch large := f.Name == oversize; {
		case v.Type() == reflect.TypeFor[field.Table]():
			for i := 0; large && i < longList; i++ {
				v.SetBytes(field.Table(v.Bytes()).AppendBool(strconv.Itoa(i), true))
			}
		case v.Kind() == reflect.Slice && large:
			v.SetBytes(bytes.Repeat([]byte("x"), 255))
		case f.Name == "Type":
			v.SetBytes([]byte("headers"))
		case v.Kind() == reflect.Slice:
			v.SetBytes([]byte(name))
		case v.CanUint() && large:
			v.SetUint(1<<v.Type().Bits() - 1)
		}
	}
	channel := uint16(1)
	if id.Class() == wire.IDConnectionOpen.Class() {
		channel = 0
	}
	b := wire.AppendMethod(nil, channel, m)
	if id == wire.IDBasicPublish {
		b = wire.AppendContentHeader(b, channel, 0, &field.Properties{})
	}
	return append(b, amqpEnd...)
}
