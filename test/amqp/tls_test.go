package amqp

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/polylog-mq/polylog/test/harness"
	"github.com/polylog-mq/polylog/test/pki"
)

// TestTLS connects clients of all protocols over TLS, one of them authenticated by its
// certificate, and has the server load a renewed certificate.
func TestTLS(t *testing.T) {
	p, err := pki.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	guest := issue(t, p, "guest", "guest")
	nobody := issue(t, p, "nobody", "nobody")
	flags := append(p.Flags("amqp", true), "--amqp-tls-login-from=common_name")
	flags = append(flags, p.Flags("kafka", false)...)
	s := harness.Start(t, append(flags, p.Flags("http", true)...)...)

	t.Run("amqp", func(t *testing.T) {
		url := "amqps://guest:guest@" + s.Address("amqps") + "/"
		c, err := amqp.DialTLS(url, p.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		carries(t, c)
	})
	t.Run("amqp by certificate", func(t *testing.T) {
		c, err := amqp.DialTLS_ExternalAuth("amqps://"+s.Address("amqps")+"/", p.Client(guest))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		carries(t, c)
		for name, config := range map[string]*tls.Config{"an unknown name": p.Client(nobody), "no certificate": p.Client()} {
			if c, err := amqp.DialTLS_ExternalAuth("amqps://"+s.Address("amqps")+"/", config); err == nil {
				c.Close()
				t.Errorf("%s is let in", name)
			}
		}
	})
	t.Run("amqp 1.0 by certificate", func(t *testing.T) { external10(t, p, s, guest, nobody) })
	t.Run("kafka", func(t *testing.T) {
		cl, err := kgo.NewClient(kgo.SeedBrokers(s.Address("kafkas")), kgo.DialTLSConfig(p.Client()), kgo.ConsumeTopics("secret"),
			kgo.AllowAutoTopicCreation())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "secret", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if got := cl.PollFetches(ctx).Records(); len(got) != 1 || string(got[0].Value) != "x" {
			t.Errorf("fetched %v", got)
		}
	})
	t.Run("http", func(t *testing.T) { browse(t, p, s, guest) })
	t.Run("command line", func(t *testing.T) { types(t, p, s) })
	t.Run("shovel", func(t *testing.T) { shovels(t, p, s) })
	t.Run("a renewed certificate", func(t *testing.T) {
		issue(t, p, "renewed", "server")
		nc, err := tls.Dial("tcp", s.Address("amqps"), p.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		if name := nc.ConnectionState().PeerCertificates[0].Subject.CommonName; name != "renewed" {
			t.Errorf("the server is %q", name)
		}
	})
}

// browse sends HTTPS requests with and without a client certificate.
func browse(t *testing.T, p *pki.Authority, s *harness.Server, guest tls.Certificate) {
	t.Helper()
	for _, own := range [][]tls.Certificate{{guest}, nil} {
		h := &http.Client{Transport: &http.Transport{TLSClientConfig: p.Client(own...), ForceAttemptHTTP2: true}}
		resp, err := h.Get("https://" + s.Address("https") + "/readyz")
		if (err == nil) != (own != nil) {
			t.Fatalf("with %d certificates: %v", len(own), err)
		}
		if err == nil {
			if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.ProtoMajor != 2 {
				t.Errorf("%s: %v", resp.Proto, err)
			}
			resp.Body.Close()
		}
		h.CloseIdleConnections()
	}
}

// types runs CLI commands against the TLS listeners.
func types(t *testing.T, p *pki.Authority, s *harness.Server) {
	t.Helper()
	ca := "--tls-ca=" + p.Path("ca")
	kafka, https := "--brokers="+s.Address("kafkas"), "--http=https://"+s.Address("https")
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"topic", "create", "typed", kafka, ca}, 0, "typed"},
		{[]string{"topic", "list", kafka}, 3, "add or remove --tls"},
		{[]string{"topic", "list", kafka, "--tls"}, 3, "--tls-ca"},
		{[]string{"topic", "list", ca}, 3, "add or remove --tls"},
		{[]string{"topic", "list", kafka, "--tls-ca=" + p.Path("server-key")}, 2, "no PEM certificate"},
		{[]string{"queue", "create", "typed-q", https, ca, "--tls-cert=" + p.Path("guest"), "--tls-key=" + p.Path("guest-key"), "--user=guest:guest"}, 0, "typed-q"},
		{[]string{"queue", "list", https, ca, "--user=guest:guest"}, 3, ""},
		{[]string{"queue", "list", "--http=" + s.Address("https"), ca, "--tls-cert=" + p.Path("guest"), "--tls-key=" + p.Path("guest-key")}, 0, "typed-q"},
	} {
		out, errs, code := s.CLI("", c.args...)
		if code != c.code || !strings.Contains(out+errs, c.says) {
			t.Errorf("polylog %s: exit %d, want %d with %q; %s%s", strings.Join(c.args, " "), code, c.code, c.says, out, errs)
		}
	}
}

// shovels checks that a shovel can fetch a message over TLS, authenticated by its client
// certificate.
func shovels(t *testing.T, p *pki.Authority, s *harness.Server) {
	t.Helper()
	ch := channel(t, dial(t, s))
	declare(t, ch, "there", nil)
	declare(t, ch, "here", nil)
	publish(t, ch, "there", "x")
	uri := "amqps://" + s.Address("amqps") + "?auth_mechanism=external&cacertfile=" + p.Path("ca") +
		"&certfile=" + p.Path("guest") + "&keyfile=" + p.Path("guest-key")
	_, errs, code := s.CLI("", "shovel", "set", "secure", "src-uri="+uri, "src-queue=there", "dest-uri=amqp://", "dest-queue=here")
	if code != 0 {
		t.Fatal(errs)
	}
	if d := next(t, consume(t, ch, "here", 1)); string(d.Body) != "x" {
		t.Errorf("fetched %q", d.Body)
	}
}

// carries publishes a large message and reads it back.
func carries(t *testing.T, c *amqp.Connection) {
	t.Helper()
	ch := channel(t, c)
	declare(t, ch, "secret", amqp.Table{"x-queue-type": "quorum"})
	body := string(make([]byte, 300_000))
	publish(t, ch, "secret", body)
	d := <-consume(t, ch, "secret", 1)
	if string(d.Body) != body {
		t.Errorf("a body of %d bytes", len(d.Body))
	}
	if err := d.Ack(false); err != nil {
		t.Fatal(err)
	}
}

func issue(t *testing.T, p *pki.Authority, name, file string) tls.Certificate {
	t.Helper()
	c, err := p.Issue(name, file)
	if err != nil {
		t.Fatal(err)
	}
	return c
}
