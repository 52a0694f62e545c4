package rabbit_test

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/store"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// The limits and names that AMQP 0-9-1 clients see.
const (
	offerFrameMax   = 131_072
	offerChannelMax = 2047
	offerHeartbeat  = 60
	maxFrameBody    = 512 << 20

	argOffset     = "x-stream-offset"
	argFilter     = "x-stream-filter"
	argUnfiltered = "x-stream-match-unfiltered"
	headerFilter  = "x-stream-filter-value"
	fieldKey      = "key"
	traceExchange = "amq.rabbitmq.trace"
)

// openBroker runs a broker on a store in memory until the test ends.
func openBroker(tb testing.TB) *broker.Broker {
	tb.Helper()
	return openBrokerWith(tb, nil)
}

// openBrokerWith is openBroker with other options.
func openBrokerWith(tb testing.TB, change func(*broker.Options)) *broker.Broker {
	tb.Helper()
	st, err := store.Open(store.Options{FS: vfs.NewMem(), Dir: "data", WALFileSize: 4 << 20})
	if err != nil {
		tb.Fatal(err)
	}
	host := replica.New(replica.Options{Node: 1, Store: st, GroupBytes: broker.DefaultInFlight, Fatal: func(err error) { tb.Error(err) }})
	o := broker.Options{Store: st, Host: host, Shards: 3, AutoCreate: true, Policy: access.Policy{Insecure: true}}
	if change != nil {
		change(&o)
	}
	ready := brokertest.ForceTrash(tb, &o)
	b, err := broker.Open(o)
	if err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{}, 2)
	go func() { host.Run(ctx); stopped <- struct{}{} }()
	go func() { _ = st.Run(ctx); stopped <- struct{}{} }()
	tb.Cleanup(func() {
		drain, done := context.WithTimeout(context.Background(), 5*time.Second)
		defer done()
		if err := b.Close(drain); err != nil {
			tb.Error(err)
		}
		cancel()
		<-stopped
		<-stopped
		host.Close()
		if err := st.Close(); err != nil {
			tb.Error(err)
		}
	})
	select {
	case <-b.Ready():
	case <-time.After(20 * time.Second):
		tb.Fatal("the broker does not get ready")
	}
	ready(b)
	return b
}

// server creates a server for loopback clients.
func server(tb testing.TB, b *broker.Broker, a rabbit.Authorizer) *amqp.Server {
	tb.Helper()
	if a == nil {
		a = b
	}
	log := slog.New(slog.DiscardHandler)
	return amqp.New(rabbit.New(rabbit.Options{Broker: b, Access: a, Logger: log}), amqp.Options{Logger: log, Software: "Polylog test"})
}

// peer is a test client without a socket: it feeds bytes to a session and reads the session's
// outbox.
type peer struct {
	tb     testing.TB
	server *amqp.Server
	s      rabbit.Driver
	in     []byte // written by the session, not yet read
	err    error  // what ended the session

	breaths int  // how often the session waited for the broker to have room
	polled  bool // the last burst went through the poller's code path
}

// connect returns a peer that has sent nothing.
func connect(tb testing.TB, s *amqp.Server) *peer {
	tb.Helper()
	p := &peer{tb: tb, server: s}
	p.s = s.NewDriver(func() bool {
		p.breaths++
		runtime.Gosched()
		return true
	})
	tb.Cleanup(func() {
		if p.err == nil {
			p.s.End()
		}
	})
	return p
}

// open returns a peer whose connection is open.
func open(tb testing.TB, s *amqp.Server) *peer {
	tb.Helper()
	p := connect(tb, s)
	p.raw([]byte(wire.ProtocolHeader))
	expect[wire.ConnectionStart](p, 0)
	p.send(0, &wire.ConnectionStartOk{
		Mechanism: []byte("PLAIN"), Response: []byte("\x00guest\x00guest"), Locale: []byte("en_US"),
		ClientProperties: field.Table(nil).AppendTable("capabilities", field.Table(nil).
			AppendBool("authentication_failure_close", true).AppendBool("consumer_cancel_notify", true).
			AppendBool("connection.blocked", true)),
	})
	tune := expect[wire.ConnectionTune](p, 0)
	p.send(0, &wire.ConnectionTuneOk{ChannelMax: tune.ChannelMax, FrameMax: tune.FrameMax, Heartbeat: tune.Heartbeat})
	p.send(0, &wire.ConnectionOpen{VirtualHost: []byte("/")})
	expect[wire.ConnectionOpenOk](p, 0)
	return p
}

// channel opens a channel.
func (p *peer) channel(number uint16) {
	p.tb.Helper()
	p.send(number, &wire.ChannelOpen{})
	expect[wire.ChannelOpenOk](p, number)
}

// raw feeds bytes as one burst. Every second burst goes through the poller's path first, which
// must not change the result.
func (p *peer) raw(b []byte) {
	p.tb.Helper()
	if p.err != nil {
		p.tb.Fatalf("the session has ended: %v", p.err)
	}
	p.polled = !p.polled
	if p.polled {
		b = b[p.s.Poll(b):]
	}
	n, _, err := p.s.Feed(b)
	p.s.EndBurst()
	p.s.RunPosted()
	p.err = err
	if err == nil && n != len(b) {
		p.tb.Fatalf("%d of %d bytes were taken", n, len(b))
	}
}

func (p *peer) send(channel uint16, m wire.Method) {
	p.tb.Helper()
	p.raw(wire.AppendMethod(nil, channel, m))
}

// publish sends a message.
func (p *peer) publish(channel uint16, m *wire.BasicPublish, props field.Properties, body string) {
	p.tb.Helper()
	p.raw(message0(channel, m, props, body))
}

func message0(channel uint16, m *wire.BasicPublish, props field.Properties, body string) []byte {
	b := wire.AppendMethod(nil, channel, m)
	b = wire.AppendContentHeader(b, channel, uint64(len(body)), &props)
	return wire.AppendBody(b, channel, []byte(body), offerFrameMax)
}

// next returns the next frame that the session has written, waiting for it if
// wait is set.
func (p *peer) next(wait bool) (f wire.Frame, ok bool) {
	p.tb.Helper()
	for timeout := time.After(10 * time.Second); ; {
		f, n, ok, err := wire.ParseFrame(p.in, 0)
		if err != nil {
			p.tb.Fatal(err)
		}
		if ok {
			p.in = p.in[n:]
			return f, true
		}
		if b := p.s.TakeOutput(nil); len(b) > 0 {
			p.in = append(p.in, b...)
			continue
		}
		p.s.RunPosted()
		p.s.GrantCredit()
		if !wait {
			return f, false
		}
		select {
		case <-p.s.Woken():
		case <-timeout:
			p.tb.Fatal("nothing comes")
		}
	}
}

// quiet fails if the session has written anything more.
func (p *peer) quiet() {
	p.tb.Helper()
	if f, ok := p.next(false); ok {
		p.tb.Fatalf("a frame too many: %s", describe(f))
	}
}

func describe(f wire.Frame) string {
	if id, args, ok := wire.SplitMethod(f.Payload); ok && f.Type == wire.FrameMethod {
		m := wire.New(id)
		if m != nil && wire.Parse(m, args) == nil {
			if c, ok := m.(*wire.ChannelClose); ok {
				return "channel.close: " + string(c.ReplyText)
			}
			if c, ok := m.(*wire.ConnectionClose); ok {
				return "connection.close: " + string(c.ReplyText)
			}
		}
		return id.String()
	}
	return "frame " + string(rune('0'+f.Type))
}

// expect reads the next method, which must be of type T.
func expect[T any, M interface {
	*T
	wire.Method
}](p *peer, channel uint16) M {
	p.tb.Helper()
	m := M(new(T))
	f, _ := p.next(true)
	id, args, ok := wire.SplitMethod(f.Payload)
	if f.Type != wire.FrameMethod || !ok || id != m.ID() || f.Channel != channel {
		p.tb.Fatalf("%s on channel %d instead of %s on %d", describe(f), f.Channel, reflect.TypeOf(m).Elem().Name(), channel)
	}
	if err := wire.Parse(m, args); err != nil {
		p.tb.Fatal(err)
	}
	return m
}

// content reads the header and the body of a message.
func (p *peer) content(channel uint16) (props field.Properties, body string) {
	p.tb.Helper()
	f, _ := p.next(true)
	var h wire.ContentHeader
	if f.Type != wire.FrameHeader || f.Channel != channel || h.Parse(f.Payload) != nil || props.Parse(h.Properties) != nil {
		p.tb.Fatalf("%s instead of a content header", describe(f))
	}
	for uint64(len(body)) < h.Size {
		f, _ := p.next(true)
		if f.Type != wire.FrameBody || f.Channel != channel {
			p.tb.Fatalf("%s instead of a body", describe(f))
		}
		body += string(f.Payload)
	}
	return props, body
}

// refused reads channel.close, answers it, and checks its code and text.
func (p *peer) refused(channel uint16, c refusal.Code, text string) {
	p.tb.Helper()
	m := expect[wire.ChannelClose](p, channel)
	if m.ReplyCode != uint16(c) || string(m.ReplyText) != text {
		p.tb.Fatalf("%d %q instead of %d %q", m.ReplyCode, m.ReplyText, c, text)
	}
	p.send(channel, &wire.ChannelCloseOk{})
}

// dropped reads connection.close, answers it, and checks its code and text.
func (p *peer) dropped(c refusal.Code, text string) {
	p.tb.Helper()
	m := expect[wire.ConnectionClose](p, 0)
	if m.ReplyCode != uint16(c) || string(m.ReplyText) != text {
		p.tb.Fatalf("%d %q instead of %d %q", m.ReplyCode, m.ReplyText, c, text)
	}
	p.send(0, &wire.ConnectionCloseOk{})
	if !errors.Is(p.err, rabbit.ErrClosed) {
		p.tb.Fatalf("the connection goes on after close-ok: %v", p.err)
	}
	p.s.End()
}
