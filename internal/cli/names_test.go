package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// Completion offers existing objects, and the error for an unknown name explains how to list
// them.
func TestNamesFromTheServer(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + r.URL.Path {
		case "GET/v1/queues":
			_, _ = w.Write([]byte(`[{"name":"failed"},{"name":"work"}]`))
		default:
			w.WriteHeader(http.StatusNotFound)
			_, _ = w.Write([]byte(`{"error":"no queue 'wrk' in vhost '/'"}`))
		}
	}))
	defer s.Close()
	environ := []string{command.HTTPEnv + "=" + s.URL}
	for command, want := range map[string]bool{
		"queue describe":  true,
		"queue redrive":   true,
		"schedule list":   true,
		"queue create":    false,
		"exchange delete": false,
	} {
		out, _, _ := run(t, environ, append(append([]string{"__complete"}, strings.Fields(command)...), "")...)
		if got := strings.Contains(out, "failed\nwork\n"); got != want {
			t.Errorf("%s: %q", command, out)
		}
	}
	_, errs, code := run(t, environ, "queue", "describe", "wrk")
	if code != command.ExitNotFound || !strings.Contains(errs, "'polylog queue list' shows the existing ones") {
		t.Errorf("exit %d: %s", code, errs)
	}
}

// A refused request and an unreachable server both give a hint.
func TestRefusals(t *testing.T) {
	answer := ""
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = w.Write([]byte(answer))
	}))
	defer s.Close()
	for _, x := range []struct {
		server, answer, says string
		code                 int
	}{
		{s.URL, `{"error":"inequivalent arg 'x-max-priority' for queue 'q'"}`, "'polylog policy set'", command.ExitRefused},
		{s.URL, `{"error":"not recognised as policy settings: max-lengt"}`, "'polylog policy set --help' lists", command.ExitRefused},
		{s.URL, "Client sent an HTTP request to an HTTPS server.\n", "--tls, or https://", command.ExitRefused},
		{"http://127.0.0.1:1", "", "cannot reach the server at http://127.0.0.1:1: dial tcp", command.ExitUnreachable},
		{"ftp://x", "", "--http takes host:port or a URL", command.ExitUsage},
	} {
		answer = x.answer
		_, errs, code := run(t, []string{command.HTTPEnv + "=" + x.server}, "queue", "create", "q")
		if code != x.code || !strings.Contains(errs, x.says) {
			t.Errorf("%s %s: exit %d: %s", x.server, x.answer, code, errs)
		}
	}
}

// TestInputInterrupted: Ctrl-C ends a command that waits for its input.
func TestInputInterrupted(t *testing.T) {
	for _, line := range []string{"user create app", "definitions import -"} {
		in, w := io.Pipe()
		defer w.Close()
		ctx, cancel := context.WithCancel(t.Context())
		app := &App{In: in, Out: io.Discard, Err: io.Discard}
		code := make(chan int, 1)
		go func() { code <- app.Run(ctx, strings.Fields(line)) }()
		if _, err := w.Write([]byte("{")); err != nil { // returns once the command is reading
			t.Fatal(err)
		}
		cancel()
		if got := <-code; got != command.ExitInterrupted {
			t.Errorf("%s: exit %d", line, got)
		}
	}
}

// An import ends when the response ends, or when the server is silent for too long. RabbitMQ
// sends no progress reports.
func TestImportOfAnyLength(t *testing.T) {
	for _, c := range []struct {
		name, answer string
		status, code int
		says         string
	}{
		{"everything", `{"kind":"queues","done":1,"total":3}` + "\n" + `{"report":{"definitions":3,"leftOut":[{"what":"queue 'a'","why":"it stays"}]}}`, 200, command.ExitOK, "imported -: 3 definitions\nqueue 'a': it stays\n"},
		{"a part", `{"report":{"definitions":1,"failed":1,"leftOut":[{"what":"queue 'a'","why":"it cannot be","failed":true}]}}`, 200, command.ExitRefused, "queue 'a': it cannot be"},
		{"an end", `{"report":{"error":"the storage has failed","leftOut":[]}}`, 200, command.ExitRefused, "the storage has failed"},
		{"RabbitMQ", "", 204, command.ExitOK, "imported -\n"},
		{"a refusal", `{"error":"bad_request","reason":"no"}`, 400, command.ExitRefused, "no"},
		{"silence", "", 0, command.ExitUnreachable, "has not responded for 50ms"},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c.status == 0 {
				_, _ = io.Copy(io.Discard, r.Body) // otherwise the server does not notice the disconnect
				w.WriteHeader(http.StatusOK)
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
				return
			}
			w.WriteHeader(c.status)
			_, _ = w.Write([]byte(c.answer))
		}))
		var out, errs strings.Builder
		app := &App{In: strings.NewReader("{}"), Out: &out, Err: &errs, Environ: []string{command.HTTPEnv + "=" + s.URL}}
		args := []string{"definitions", "import", "-"}
		if c.status == 0 {
			args = append(args, "--timeout", "50ms")
		}
		if code := app.Run(t.Context(), args); code != c.code || !strings.Contains(out.String()+errs.String(), c.says) {
			t.Errorf("%s: exit %d: %s%s", c.name, code, out.String(), errs.String())
		}
		s.Close()
	}
}

// Without --timeout, a command that changes something waits as long as the server is alive. A
// read-only command always has a time limit.
func TestChangesAreWaitedFor(t *testing.T) {
	for _, c := range []struct {
		name string
		args []string
		dies bool
		code int
	}{
		{"a change", []string{"vhost", "delete", "big"}, false, command.ExitOK},
		{"a change with a limit", []string{"vhost", "delete", "big", "--timeout", "20ms"}, false, command.ExitUnreachable},
		{"a change on a server that dies", []string{"vhost", "delete", "big"}, true, command.ExitUnreachable},
		{"a question", []string{"vhost", "list"}, false, command.ExitUnreachable},
	} {
		var asked atomic.Int32
		enough := make(chan struct{})
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/livez":
				select {
				case <-enough:
					w.WriteHeader(http.StatusNoContent)
				case <-r.Context().Done():
				}
			case c.dies:
				<-r.Context().Done()
			case asked.Add(1) == 3:
				close(enough)
			}
		}))
		var out, errs strings.Builder
		app := &App{Out: &out, Err: &errs, Environ: []string{command.HTTPEnv + "=" + s.URL}, HTTPTimeout: 20 * time.Millisecond}
		if code := app.Run(t.Context(), c.args); code != c.code {
			t.Errorf("%s: exit %d: %s%s", c.name, code, out.String(), errs.String())
		}
		s.Close()
	}
}
