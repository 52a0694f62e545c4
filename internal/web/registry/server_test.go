package registry_test

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
	"github.com/polylog-mq/polylog/internal/testkit/testlog"
)

// testServer is a node with a client for its HTTP ports.
type testServer struct {
	t testing.TB
	*server.Server
}

func start(t testing.TB, fs vfs.FS, log *slog.Logger, changes ...func(*config.Config)) testServer {
	t.Helper()
	c := config.Default()
	c.Data.Dir, c.Data.Shards = "data", 1
	c.ListenOn("")
	c.HTTP.Listen, c.Registry.Listen = "127.0.0.1:0", "127.0.0.1:0"
	for _, change := range changes {
		change(&c)
	}
	s, err := server.Start(t.Context(), server.Options{Config: c, Logger: log, Version: "test", FS: fs, Embedded: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return testServer{t, s}
}

// startEmpty starts a server without data. With brokertest.AtGateway it returns a gateway of that server.
func startEmpty(t testing.TB) testServer {
	s := start(t, vfs.NewMem(), testlog.New(t))
	if !brokertest.AtGateway() {
		return s
	}
	token, err := s.Members().Invite(t.Context(), membership.Addresses{Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	return start(t, vfs.NewMem(), testlog.New(t), func(c *config.Config) {
		c.Cluster.Listen, c.Cluster.Join, c.Cluster.Gateway = "127.0.0.1:0", token.String(), true
	})
}

// send sends a request to a listener. The password of every user is "secret".
func (s testServer) send(listener, user, method, path, body string, headers ...string) (status int, response string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.Address(listener, false)+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	all, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return answer.StatusCode, strings.TrimSpace(string(all))
}

// must sends a request as a trusted client, and ends the test unless it succeeds.
func (s testServer) must(listener, method, path, body string) string {
	s.t.Helper()
	status, response := s.send(listener, "", method, path, body, "Content-Type", "application/json")
	if status/100 != 2 {
		s.t.Fatalf("%s %s: %d %s", method, path, status, response)
	}
	return response
}

// manage sends a PUT to RabbitMQ's management API.
func (s testServer) manage(path, body string) {
	s.t.Helper()
	r := "Basic Z3Vlc3Q6Z3Vlc3Q=" // guest:guest
	status, response := s.send("http", "", "PUT", "/api"+path, body, "Authorization", r, "Content-Type", "application/json")
	if status/100 != 2 {
		s.t.Fatalf("PUT %s: %d %s", path, status, response)
	}
}

// record returns the request that registers an Avro record with one optional field.
func record(n int) string {
	body, _ := json.Marshal(map[string]string{"schema": recordText(n)})
	return string(body)
}

func recordText(n int) string {
	return `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long","doc":"the number of the order"},` +
		`{"name":"customer","type":"string"},{"name":"note` + strconv.Itoa(n) + `","type":["null","string"],"default":null}]}`
}
