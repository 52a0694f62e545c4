package definitions_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

// managed is a server in this process with its HTTP port.
type managed struct {
	t    *testing.T
	node ops.Node
	// url is that of the HTTP port, and amqp the address of the AMQP listener.
	url, amqp      string
	user, password string
}

func start(t *testing.T) *managed {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 2
	c.ListenOn("127.0.0.1:0")
	s, err := server.Start(t.Context(), server.Options{Config: c, Version: "test", FS: vfs.NewMem(), Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return &managed{t, s, "http://" + s.Address("http", false), s.Address("amqp", false), "guest", "guest"}
}

// as returns the same server with clients that log in as another user.
func (m *managed) as(user, password string) *managed {
	other := *m
	other.user, other.password = user, password
	return &other
}

// do makes a request and returns the status and the body.
func (m *managed) do(method, path, body string) (int, string) {
	m.t.Helper()
	r, err := http.NewRequestWithContext(m.t.Context(), method, m.url+path, strings.NewReader(body))
	if err != nil {
		m.t.Fatal(err)
	}
	r.SetBasicAuth(m.user, m.password)
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		m.t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// ok makes a request that must answer with a status.
func (m *managed) ok(status int, method, path, body string) string {
	m.t.Helper()
	got, b := m.do(method, path, body)
	if got != status {
		m.t.Fatalf("%s %s: %d %s, want %d", method, path, got, b, status)
	}
	return b
}
