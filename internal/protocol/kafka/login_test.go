package kafka

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/state/access"
)

// foreign makes connections look as if they came from another machine.
type foreign struct{ net.Listener }

type foreignConn struct{ net.Conn }

func (foreignConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(10, 1, 2, 3), Port: 4}
}

func (l foreign) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return foreignConn{nc}, nil
}

// abroad starts a listener whose clients the server treats as remote, and returns its address.
func (r *rig) abroad() string {
	r.t.Helper()
	var lc net.ListenConfig
	l, err := lc.Listen(r.t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		r.t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- r.server.Serve(foreign{l}) }()
	r.t.Cleanup(func() {
		_ = l.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		r.server.Shutdown(ctx)
		<-served
	})
	return l.Addr().String()
}

// user creates a user with the given rules.
func (r *rig) user(name, password string, rules ...access.Rule) {
	r.t.Helper()
	done := make(chan error, 1)
	r.broker.Metadata.PutUser(nil, &metadata.UserSpec{Name: name, Password: password}, func(_ bool, err error) { done <- err })
	if err := <-done; err != nil {
		r.t.Fatal(err)
	}
	r.broker.Metadata.PutRules(nil, rules, func(err error) { done <- err })
	if err := <-done; err != nil {
		r.t.Fatal(err)
	}
}

func allow(user string, t access.Type, name string, o access.Operation) access.Rule {
	return access.Rule{Principal: user, Type: t, Matching: access.Literal, Name: name, Operation: o, Host: access.Any}
}

// chooses asks for a mechanism and returns the answer's code.
func (c *client) chooses(version int16, mechanism string) int16 {
	c.t.Helper()
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version, req.Mechanism = version, mechanism
	resp := c.ask(req).(*kmsg.SASLHandshakeResponse)
	if !slices.Contains(resp.SupportedMechanisms, "SCRAM-SHA-512") {
		c.t.Errorf("offered are %v", resp.SupportedMechanisms)
	}
	return resp.ErrorCode
}

func (c *client) says(token string) *kmsg.SASLAuthenticateResponse {
	c.t.Helper()
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version, req.SASLAuthBytes = 2, []byte(token)
	return c.ask(req).(*kmsg.SASLAuthenticateResponse)
}

// scramClient returns the client's part of a login.
func scramClient(t *testing.T, hash scram.HashGeneratorFcn, user, password string) *scram.ClientConversation {
	t.Helper()
	c, err := hash.NewClient(user, password, "")
	if err != nil {
		t.Fatal(err)
	}
	return c.NewConversation()
}

func next(t *testing.T, c *scram.ClientConversation, heard string) string {
	t.Helper()
	say, err := c.Step(heard)
	if err != nil {
		t.Fatal(err)
	}
	return say
}

func TestLogins(t *testing.T) {
	r := newRig(t)
	r.topic("t", 1)
	r.user("ann", "secret", allow("ann", access.Topic, "t", access.OpRead))
	there := r.abroad()

	plain := dial(t, there)
	plain.ask(apiVersionsRequest(3))
	if code := plain.chooses(1, "PLAIN"); code != errNone {
		t.Fatal(code)
	}
	if resp := plain.says("\x00ann\x00secret"); resp.ErrorCode != errNone || resp.SessionLifetimeMillis != 0 {
		t.Fatalf("%+v", resp)
	}
	for name, hash := range map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512} {
		c, dialogue := dial(t, there), scramClient(t, hash, "ann", "secret")
		c.chooses(1, name)
		first := c.says(next(t, dialogue, ""))
		last := c.says(next(t, dialogue, string(first.SASLAuthBytes)))
		next(t, dialogue, string(last.SASLAuthBytes))
		if last.ErrorCode != errNone || !dialogue.Valid() {
			t.Errorf("%s: %+v", name, last)
		}
		plain = c
	}
	resp := plain.ask(metadataRequest(8, "t", "u")).(*kmsg.MetadataResponse)
	if resp.Topics[0].ErrorCode != errNone || resp.Topics[1].ErrorCode != errTopicAuthorizationFailed {
		t.Errorf("ann may see t and nothing else: %+v", resp.Topics)
	}
	if p := r.produce(9, "t", [16]byte{}, nil); p[0].ErrorCode == errTopicAuthorizationFailed {
		t.Error("who comes from this machine and gives no name is not trusted")
	}
}

// After SaslHandshake version 0, tokens are sent raw, and then framed requests resume.
func TestBareTokens(t *testing.T) {
	r := newRig(t)
	r.user("a", "b")
	c := dial(t, r.abroad())
	if code := c.chooses(0, "PLAIN"); code != errNone {
		t.Fatal(code)
	}
	c.write([]byte("\x00\x00\x00\x04\x00a\x00b"))
	var answer [4]byte
	if _, err := io.ReadFull(c, answer[:]); err != nil || binary.BigEndian.Uint32(answer[:]) != 0 {
		t.Fatalf("%x, %v", answer, err)
	}
	if resp := c.ask(metadataRequest(8)).(*kmsg.MetadataResponse); len(resp.Brokers) != 1 {
		t.Errorf("%+v", resp)
	}
	c = dial(t, r.abroad())
	c.chooses(0, "PLAIN")
	c.write([]byte("\x00\x00\x00\x04\x00a\x00c"))
	c.closed()
}

// hasty is a clock that shortens all delays.
type hasty struct{ clock.Clock }

func (h hasty) AfterFunc(_ time.Duration, f func()) clock.Timer { return h.Clock.AfterFunc(0, f) }

func TestRefusedLogins(t *testing.T) {
	r := newRig(t, func(s *Server) { s.opts.Clock = hasty{s.opts.Clock} })
	r.user("ann", "secret")
	r.user("bob", "secret")
	there := r.abroad()
	refused := func(name string, c *client, resp *kmsg.SASLAuthenticateResponse, code int16) {
		t.Helper()
		if resp.ErrorCode != code || resp.ErrorMessage == nil {
			t.Errorf("%s: %+v", name, resp)
		}
		c.closed()
	}
	for name, token := range map[string]string{
		"password": "\x00ann\x00wrong", "user": "\x00nobody\x00secret", "guest from elsewhere": "\x00guest\x00guest",
		"for another": "bob\x00ann\x00secret", "no token": "", "parts": "\x00ann",
	} {
		c := dial(t, there)
		c.chooses(1, "PLAIN")
		refused(name, c, c.says(token), errSASLAuthenticationFailed)
	}
	for _, user := range []string{"ann", "nobody"} { // a wrong password and an unknown user must look the same
		c, dialogue := dial(t, there), scramClient(t, scram.SHA256, user, "wrong")
		c.chooses(1, "SCRAM-SHA-256")
		first := c.says(next(t, dialogue, ""))
		refused(user, c, c.says(next(t, dialogue, string(first.SASLAuthBytes))), errSASLAuthenticationFailed)
	}
	c := dial(t, there)
	refused("no handshake", c, c.says("\x00ann\x00secret"), errIllegalSASLState)
	c = dial(t, there)
	if code := c.chooses(1, "GSSAPI"); code != errUnsupportedSASLMechanism {
		t.Errorf("code %d", code)
	}
	c.closed()
	c = dial(t, there)
	c.send(metadataRequest(8))
	c.closed() // before any login
	c = dial(t, there)
	c.write(binary.BigEndian.AppendUint32(nil, maxLoginFrame+1))
	c.write([]byte{0, 0, 0, 9}) // a Produce
	c.closed()

	c = dial(t, there)
	c.chooses(1, "PLAIN")
	c.says("\x00ann\x00secret")
	c.chooses(1, "PLAIN")
	refused("another user", c, c.says("\x00bob\x00secret"), errSASLAuthenticationFailed)
}

// hands is a clock whose wall time is set by the test.
type hands struct {
	clock.Clock
	now chan time.Time
}

func (h hands) Now() time.Time {
	now := <-h.now
	h.now <- now
	return now
}

func TestLoginsExpire(t *testing.T) {
	h := hands{clock.System(), make(chan time.Time, 1)}
	begin := time.Now()
	h.now <- begin
	r := newRig(t, func(s *Server) { s.opts.LoginLifetime, s.opts.Clock = time.Minute, h })
	r.user("ann", "secret")
	c := dial(t, r.abroad())
	login := func() {
		t.Helper()
		c.chooses(1, "PLAIN")
		if resp := c.says("\x00ann\x00secret"); resp.SessionLifetimeMillis != 60_000 {
			t.Fatalf("%+v", resp)
		}
	}
	login()
	<-h.now
	h.now <- begin.Add(59 * time.Second)
	c.ask(metadataRequest(8))
	login()
	<-h.now
	h.now <- begin.Add(118 * time.Second)
	c.ask(metadataRequest(8))
	<-h.now
	h.now <- begin.Add(120 * time.Second)
	c.send(metadataRequest(8))
	c.closed()
}

func TestAllowWithoutRules(t *testing.T) {
	r := newRig(t, func(s *Server) { s.opts.AllowWithoutRules = true })
	others := allow("bob", access.Topic, "bob-", access.OpRead)
	others.Matching, others.Host = access.Prefixed, "192.0.2.1"
	r.user("ann", "pw", others)
	c := dial(t, r.abroad())
	c.chooses(1, "PLAIN")
	c.says("\x00ann\x00pw")
	for name, want := range map[string]int16{"free": errUnknownTopicOrPartition, "bob-1": errTopicAuthorizationFailed} {
		if got := c.ask(metadataRequest(8, name)).(*kmsg.MetadataResponse).Topics[0].ErrorCode; got != want {
			t.Errorf("%s: code %d, want %d", name, got, want)
		}
	}
}
