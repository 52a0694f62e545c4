package rabbit_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"strings"
	"testing"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/protocol/amqp"
	"github.com/polylog-mq/polylog/internal/protocol/amqp/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/refusal"
)

func TestProtocolHeader(t *testing.T) {
	s := server(t, openBroker(t), nil)
	for _, junk := range []string{"GET / HTTP/1.1\r\n", "AMQP\x00\x01\x00\x00", "AMQP\x01\x01\x09\x01", "\x16\x03\x01"} {
		p := connect(t, s)
		p.raw([]byte(junk))
		if !errors.Is(p.err, rabbit.ErrClosed) {
			t.Errorf("%q: %v", junk, p.err)
		}
		if got := string(p.s.TakeOutput(nil)); got != wire.ProtocolHeader {
			t.Errorf("%q is answered by %q", junk, got)
		}
	}
	p := connect(t, s)
	if n, _, err := p.s.Feed([]byte("AMQP\x00")); n != 0 || err != nil {
		t.Errorf("half a header: %d, %v", n, err)
	}
}

func TestServerProperties(t *testing.T) {
	p := connect(t, server(t, openBroker(t), nil))
	p.raw([]byte(wire.ProtocolHeader))
	m := expect[wire.ConnectionStart](p, 0)
	get := func(name string) string {
		v, _ := m.ServerProperties.Get(name)
		s, _ := v.Str()
		return string(s)
	}
	if get("product") != amqp.DefaultProduct || get("version") != amqp.DefaultVersion || get("platform") != "Polylog test" {
		t.Errorf("product %q, version %q, platform %q", get("product"), get("version"), get("platform"))
	}
	if string(m.Mechanisms) != "PLAIN AMQPLAIN" || string(m.Locales) != "en_US" {
		t.Errorf("mechanisms %q, locales %q", m.Mechanisms, m.Locales)
	}
	v, _ := m.ServerProperties.Get("capabilities")
	if b, _ := mustGet(t, field.Table(v.Raw), "publisher_confirms").Bool(); !b {
		t.Error("no publisher_confirms")
	}
}

func mustGet(t *testing.T, tab field.Table, name string) field.Value {
	t.Helper()
	v, ok := tab.Get(name)
	if !ok {
		t.Fatalf("no field %s", name)
	}
	return v
}

func TestLogin(t *testing.T) {
	s := server(t, openBroker(t), nil)
	amqplain := string(field.Table(nil).AppendString("LOGIN", "guest").AppendString("PASSWORD", "guest"))
	for _, c := range []struct {
		name, mechanism, response string
		remote, ok                bool
	}{
		{"plain", "PLAIN", "\x00guest\x00guest", false, true},
		{"plain with an authorization id", "PLAIN", "x\x00guest\x00guest", false, true},
		{"amqplain", "AMQPLAIN", amqplain, false, true},
		{"from another machine", "PLAIN", "\x00guest\x00guest", true, false},
		{"wrong password", "PLAIN", "\x00guest\x00Guest", false, false},
		{"wrong user", "PLAIN", "\x00root\x00guest", false, false},
		{"no password", "PLAIN", "\x00guest", false, false},
		{"no table", "AMQPLAIN", "guest", false, false},
		{"half a table", "AMQPLAIN", amqplain[:12], false, false},
		{"a certificate", "EXTERNAL", "", false, false},
		{"nobody, over a socket", "INSIDE", "", false, false},
		{"guest, over a socket", "INSIDE", "guest", false, false},
	} {
		for _, told := range []bool{true, false} {
			p := connect(t, s)
			p.s.SetLoopback(!c.remote)
			p.raw([]byte(wire.ProtocolHeader))
			expect[wire.ConnectionStart](p, 0)
			p.send(0, &wire.ConnectionStartOk{
				Mechanism: []byte(c.mechanism), Response: []byte(c.response),
				ClientProperties: field.Table(nil).AppendTable("capabilities", field.Table(nil).AppendBool("authentication_failure_close", told)),
			})
			switch {
			case c.ok:
				expect[wire.ConnectionTune](p, 0)
			case told:
				m := expect[wire.ConnectionClose](p, 0)
				if m.ReplyCode != uint16(refusal.AccessRefused) || !strings.HasPrefix(string(m.ReplyText), "ACCESS_REFUSED - ") {
					t.Errorf("%s: %d %s", c.name, m.ReplyCode, m.ReplyText)
				}
			case !errors.Is(p.err, rabbit.ErrSilent):
				t.Errorf("%s: %v", c.name, p.err)
			default:
				p.quiet()
			}
		}
	}
}

// subject returns a client certificate that has only a subject, in both raw and parsed form.
func subject(t *testing.T, name pkix.Name) *x509.Certificate {
	t.Helper()
	raw, err := asn1.Marshal(name.ToRDNSequence())
	if err != nil {
		t.Fatal(err)
	}
	return &x509.Certificate{RawSubject: raw, Subject: name}
}

func TestLoginByCertificate(t *testing.T) {
	b := openBroker(t)
	for _, name := range []string{"bob", "CN=bob,O=a\\,b,C=DE"} {
		created := make(chan error, 1)
		b.Metadata.PutUser(nil, &metadata.UserSpec{Name: name, Password: "x"}, func(_ bool, err error) { created <- err })
		if err := <-created; err != nil {
			t.Fatal(err)
		}
	}
	bob := pkix.Name{CommonName: "bob", Organization: []string{"a,b"}, Country: []string{"DE"}}
	for _, c := range []struct {
		name   string
		from   rabbit.LoginFrom
		cert   pkix.Name
		remote bool
		user   string // "": refused
	}{
		{"common name", rabbit.FromCommonName, bob, true, "bob"},
		{"distinguished name", rabbit.FromDistinguishedName, bob, true, `CN=bob,O=a\,b,C=DE`},
		{"nobody's name", rabbit.FromDistinguishedName, pkix.Name{CommonName: "bob"}, false, ""},
		{"guest", rabbit.FromCommonName, pkix.Name{CommonName: "guest"}, false, "guest"},
		{"guest from another machine", rabbit.FromCommonName, pkix.Name{CommonName: "guest"}, true, ""},
		{"no common name", rabbit.FromCommonName, pkix.Name{Country: []string{"DE"}}, false, ""},
		{"not offered", rabbit.FromNothing, bob, false, ""},
	} {
		s := server(t, b, nil)
		p := connect(t, s)
		p.s.SetLoginFrom(c.from)
		p.s.SetLoopback(!c.remote)
		p.s.SetCertificate(subject(t, c.cert))
		p.raw([]byte(wire.ProtocolHeader))
		offer := "PLAIN AMQPLAIN EXTERNAL"
		if c.from == rabbit.FromNothing {
			offer = "PLAIN AMQPLAIN"
		}
		if m := expect[wire.ConnectionStart](p, 0); string(m.Mechanisms) != offer {
			t.Errorf("%s: offered %q", c.name, m.Mechanisms)
		}
		p.send(0, &wire.ConnectionStartOk{Mechanism: []byte("EXTERNAL"), Response: []byte("guest")})
		if c.user == "" {
			if !errors.Is(p.err, rabbit.ErrSilent) {
				t.Errorf("%s: %v", c.name, p.err)
			}
			continue
		}
		expect[wire.ConnectionTune](p, 0)
		if p.s.Principal().Name != c.user {
			t.Errorf("%s: logged in as %q", c.name, p.s.Principal().Name)
		}
	}
}

func TestTune(t *testing.T) {
	s := server(t, openBroker(t), nil)
	for _, c := range []struct {
		m    wire.ConnectionTuneOk
		text string
	}{
		{wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131072, Heartbeat: 60}, ""},
		{wire.ConnectionTuneOk{ChannelMax: 1, FrameMax: 4096}, ""},
		{wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 4095}, "NOT_ALLOWED - negotiated frame_max = 4095 is lower than the minimum allowed value (4096)"},
		{wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131073}, "NOT_ALLOWED - negotiated frame_max = 131073 is higher than the maximum allowed value (131072)"},
		{wire.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 0}, "NOT_ALLOWED - negotiated frame_max = 0 (no limit) is higher than the maximum allowed value (131072)"},
		{wire.ConnectionTuneOk{ChannelMax: 2048, FrameMax: 131072}, "NOT_ALLOWED - negotiated channel_max = 2048 is higher than the maximum allowed value (2047)"},
		{wire.ConnectionTuneOk{ChannelMax: 0, FrameMax: 131072}, "NOT_ALLOWED - negotiated channel_max = 0 (no limit) is higher than the maximum allowed value (2047)"},
	} {
		p := connect(t, s)
		p.raw([]byte(wire.ProtocolHeader))
		expect[wire.ConnectionStart](p, 0)
		p.send(0, &wire.ConnectionStartOk{Mechanism: []byte("PLAIN"), Response: []byte("\x00guest\x00guest")})
		expect[wire.ConnectionTune](p, 0)
		p.send(0, &c.m)
		if c.text != "" {
			p.dropped(refusal.NotAllowed, c.text)
			continue
		}
		p.send(0, &wire.ConnectionOpen{VirtualHost: []byte("nowhere")})
		p.dropped(refusal.NotAllowed, "NOT_ALLOWED - vhost nowhere not found")
	}
}

func TestMethodsOutOfTurn(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p := open(t, s)
	p.send(0, &wire.ConnectionTuneOk{})
	p.dropped(refusal.ChannelError, "CHANNEL_ERROR - unexpected method in connection state running")

	p = open(t, s)
	p.send(0, &wire.BasicQos{})
	p.dropped(refusal.ChannelError, "CHANNEL_ERROR - unexpected method in connection state running")

	p = open(t, s)
	p.send(1, &wire.BasicQos{})
	p.dropped(refusal.ChannelError, "CHANNEL_ERROR - expected 'channel.open'")

	p = open(t, s)
	p.channel(1)
	p.send(1, &wire.ChannelOpen{})
	p.dropped(refusal.ChannelError, "CHANNEL_ERROR - second 'channel.open' seen")

	p = open(t, s)
	p.channel(1)
	p.send(1, &wire.ConnectionOpen{})
	p.dropped(refusal.CommandInvalid, "COMMAND_INVALID - unimplemented method")

	p = open(t, s)
	p.channel(1)
	p.send(1, &wire.BasicDeliver{})
	p.dropped(refusal.FrameError, "FRAME_ERROR - basic.deliver is not for servers")

	p = connect(t, s)
	p.raw([]byte(wire.ProtocolHeader))
	p.send(1, &wire.ChannelOpen{})
	if !errors.Is(p.err, rabbit.ErrSilent) {
		t.Errorf("a channel before the login: %v", p.err)
	}
}

func TestChannelNumbers(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p := open(t, s)
	p.channel(2047)
	p.send(2047, &wire.ChannelClose{})
	expect[wire.ChannelCloseOk](p, 2047)
	p.channel(2047) // the channel number can be reused
	for n := range uint16(offerChannelMax - 1) {
		p.channel(n + 1)
	}
	p.send(2048, &wire.ChannelOpen{})
	p.dropped(refusal.NotAllowed, "NOT_ALLOWED - number of channels opened (2047) has reached the negotiated channel_max (2047)")
}

// After channel.close is sent, all frames are discarded until close-ok, which frees the channel
// number.
func TestClosingChannelDiscards(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.channel(1)
	p.send(1, &wire.BasicAck{DeliveryTag: 1})
	m := expect[wire.ChannelClose](p, 1)
	if m.FailedClass != 60 || m.FailedMethod != 80 {
		t.Errorf("the fault was of method %d of class %d", m.FailedMethod, m.FailedClass)
	}
	p.send(1, &wire.BasicAck{DeliveryTag: 1})
	p.publish(1, &wire.BasicPublish{}, field.Properties{}, "x")
	p.send(1, &wire.ChannelOpen{})
	p.quiet()
	p.send(1, &wire.ChannelClose{}) // both sides close at once
	expect[wire.ChannelCloseOk](p, 1)
	p.send(1, &wire.ChannelCloseOk{})
	p.channel(1)
}

func TestConnectionClose(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p := open(t, s)
	p.channel(1)
	p.send(0, &wire.ConnectionClose{ReplyCode: 200})
	expect[wire.ConnectionCloseOk](p, 0)
	if !errors.Is(p.err, rabbit.ErrClosed) {
		t.Errorf("the connection goes on: %v", p.err)
	}
	p = open(t, s)
	p.channel(1)
	p.s.ForceClose("test")
	p.send(1, &wire.BasicQos{}) // discarded
	p.raw(wire.AppendHeartbeat(nil))
	p.dropped(refusal.ConnectionForced, "CONNECTION_FORCED - test")

	p = open(t, s)
	p.send(0, &wire.ConnectionUpdateSecret{NewSecret: []byte("guest")})
	expect[wire.ConnectionUpdateSecretOk](p, 0)
}

// A client that receives connection.close can redeclare its exclusive queues on a new
// connection immediately.
func TestExclusiveQueuesEndBeforeTheErrorIsTold(t *testing.T) {
	s := server(t, openBroker(t), nil)
	p := open(t, s)
	p.channel(1)
	p.queue(1, wire.QueueDeclare{Queue: []byte("mine"), Exclusive: true})
	p.publish(1, &wire.BasicPublish{RoutingKey: []byte("mine"), Immediate: true}, field.Properties{}, "1")
	expect[wire.ConnectionClose](p, 0)

	next := open(t, s)
	next.channel(1)
	next.queue(1, wire.QueueDeclare{Queue: []byte("mine"), Exclusive: true})
}

// After an oversized frame the next frame boundary is unknown. The client receives one error,
// and its further input is dropped.
func TestFramesLost(t *testing.T) {
	p := open(t, server(t, openBroker(t), nil))
	p.raw([]byte{byte(wire.FrameMethod), 0, 0, 0x7f, 0xff, 0xff, 0xff, 1, 2, 3})
	if m := expect[wire.ConnectionClose](p, 0); m.ReplyCode != uint16(refusal.FrameError) {
		t.Errorf("closed with %d %s", m.ReplyCode, m.ReplyText)
	}
	for range 3 {
		p.raw(make([]byte, rabbit.MaxReadBuffer))
	}
	if f, ok := p.next(false); ok {
		t.Errorf("it says more: %v", f)
	}
}
