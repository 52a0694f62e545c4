package startcmd

import (
	"bytes"
	"cmp"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// The suggested commands use the name under which the program was started.
func TestWelcome(t *testing.T) {
	c := config.Default()
	c.Data.Dir, c.Data.Shards, c.Kafka.Listen, c.AMQP.Listen, c.HTTP.Listen = "data", 2, "127.0.0.1:0", "", ""
	c.AWS.Listen, c.Redis.Listen, c.Registry.Listen, c.SQL.Listen = "", "", "", ""
	s, err := server.Start(t.Context(), server.Options{Config: c, FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	for _, name := range []string{"", "./bin/polylog"} {
		var out bytes.Buffer
		a := &app{&command.Invocation{Name: name, Out: &out}}
		if err := a.welcome(s, &c); err != nil {
			t.Fatal(err)
		}
		want := "\n  " + cmp.Or(name, "polylog") + " topic list -b " + s.Address("kafka", false) + "\n"
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in %s", want, out.String())
		}
	}
}

// welcomeOf starts a server that has only the listeners that adjust gives it, and returns its startup message.
func welcomeOf(t *testing.T, firstUser string, adjust func(*config.Config)) string {
	t.Helper()
	c := config.Temporary()
	c.ListenOn("")
	adjust(&c)
	var out bytes.Buffer
	a := &app{&command.Invocation{Out: &out, Environ: []string{config.EnvFirstUser + "=" + firstUser}}}
	s, err := server.Start(t.Context(), server.Options{
		Config: c, FS: vfs.NewMem(), Prepare: func(s *server.Server) error { return a.prepare(s, "") },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop()
	if err := a.welcome(s, &c); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestWelcomeOffersGuestOnlyAtADefaultLocalStart(t *testing.T) {
	const needsUser, hasUser = "needs a user: set POLYLOG_FIRST_USER=name:password", "log in with your user and password"
	for _, c := range []struct {
		listen, firstUser string
		requireLogin      bool
		want              string
	}{
		{"localhost:0", "", false, "guest, guest"},
		{"localhost:0", "", true, needsUser},
		{"localhost:0", "admin:secret", false, hasUser},
		{"0.0.0.0:0", "", false, needsUser},
		{"0.0.0.0:0", "admin:secret", false, hasUser},
	} {
		got := welcomeOf(t, c.firstUser, func(s *config.Config) { s.AMQP.Listen, s.RequireLogin = c.listen, c.requireLogin })
		if !regexp.MustCompile(`\n  amqp      \S+   ` + c.want + `\n\n`).MatchString(got) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestWelcomeNamesTheInternalListener(t *testing.T) {
	got := welcomeOf(t, "", func(c *config.Config) { c.Kafka.Listen, c.Kafka.Internal.Listen = "localhost:0", "localhost:0" })
	if !regexp.MustCompile(`\n  kafka          127.0.0.1:\d+\n  kafka-internal 127.0.0.1:\d+\n\n`).MatchString(got) {
		t.Error(got)
	}
}

// A server that listens for other machines prints advice on port forwarding.
func TestForwarding(t *testing.T) {
	for _, c := range []struct{ listen, advertise, want string }{
		{"", "", ""},
		{"127.0.0.1:9092", "", ""},
		{"[::1]:9092", "", ""},
		{"[::]:9092", "", "--kafka-advertise localhost:9092\n"},
		{"10.0.0.7:19092", "", "--kafka-advertise localhost:19092\n"},
		{"[::]:9092", "localhost:9092", ""},
	} {
		if got := forwarding(c.listen, c.advertise, "--kafka-advertise"); (got == "") != (c.want == "") || !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
