//go:build unix

package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// serveArguments is the environment variable that makes TestServeInChild run a server. It has one argument per line.
const serveArguments = "BLOCKED_LOG_TEST_ARGUMENTS"

// TestServeInChild is the server's process of the other tests in this file.
func TestServeInChild(*testing.T) {
	if arguments := os.Getenv(serveArguments); arguments != "" {
		os.Args = append([]string{"polylog"}, strings.Split(arguments, "\n")...)
		main()
	}
}

// serveCommand returns a server that is killed if it hangs.
func serveCommand(t *testing.T, flags ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	arguments := append([]string{
		"serve", "--data-dir", t.TempDir(), "--http-listen", "127.0.0.1:0", "--kafka-listen", "127.0.0.1:0", "--amqp-listen=",
		"--aws-listen=", "--redis-listen=", "--registry-listen=", "--sql-listen=",
	}, flags...)
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestServeInChild$")
	cmd.Env = append(os.Environ(), serveArguments+"="+strings.Join(arguments, "\n"))
	return cmd
}

// fullPipe returns a named pipe that takes no further byte, and that nobody reads.
func fullPipe(t *testing.T) *os.File {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	fd, err := syscall.Open(path, syscall.O_RDWR|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	for err == nil {
		_, err = syscall.Write(fd, []byte{'\n'})
	}
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
	if err := syscall.SetNonblock(fd, false); err != nil {
		t.Fatal(err)
	}
	pipe := os.NewFile(uintptr(fd), path)
	t.Cleanup(func() { pipe.Close() })
	return pipe
}

// startServing returns the URL of the server's HTTP port once it is ready.
func startServing(t *testing.T, cmd *exec.Cmd) (url string) {
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if words := strings.Fields(lines.Text()); len(words) > 1 && words[0] == "http" {
			url = "http://" + words[1]
		}
		if lines.Text() == "Ready." {
			return url
		}
	}
	t.Fatalf("the server did not become ready: %v", cmd.Wait())
	return ""
}

func request(t *testing.T, method, url, body string) string {
	t.Helper()
	r, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s %s: %s, %s", method, url, response.Status, text)
	}
	return string(text)
}

func stopServing(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Fatalf("stopping the server: %v", err)
	}
}

func TestServerServesAndStopsWithBlockedLog(t *testing.T) {
	t.Parallel()
	cmd := serveCommand(t)
	cmd.Stderr = fullPipe(t)
	url := startServing(t, cmd)
	request(t, http.MethodPut, url+"/v1/queues/orders", "{}") // audited, and so logged
	metrics := request(t, http.MethodGet, url+"/metrics", "")
	if !strings.Contains(metrics, `polylog_log_dropped_lines_total{log="server"} 0`) {
		t.Error("the metrics do not count the dropped lines")
	}
	stopServing(t, cmd)
}

func TestFailedServerExitsWithBlockedLog(t *testing.T) {
	t.Parallel()
	cmd := serveCommand(t, "--log-audit-file", filepath.Join(t.TempDir(), "missing", "audit"))
	cmd.Stderr = fullPipe(t)
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("the server ended with %v", err)
	}
}

// Only a server that has got past its startup message reacts to a signal or a failure.
func TestServerStopsWithBlockedStdout(t *testing.T) {
	t.Parallel()
	cmd := serveCommand(t)
	cmd.Stdout = fullPipe(t)
	log, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "cannot print the startup message") {
			break
		}
	}
	stopServing(t, cmd)
}

func TestBlockedAuditFileFallsBackToTheLog(t *testing.T) {
	t.Parallel()
	cmd := serveCommand(t, "--log-audit-file", fullPipe(t).Name())
	var log strings.Builder
	cmd.Stderr = &log
	url := startServing(t, cmd)
	queues := []string{"orders", "invoices"}
	for _, name := range queues {
		request(t, http.MethodPut, url+"/v1/queues/"+name, "{}")
	}
	stopServing(t, cmd)
	for _, name := range queues {
		if !strings.Contains(log.String(), name) {
			t.Errorf("the log lacks the audit line of the queue %s:\n%s", name, &log)
		}
	}
}
