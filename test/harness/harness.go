// Package harness runs the real binary for tests: it builds it, starts it on
// free ports, waits for the addresses it prints, and stops, kills, freezes and
// restarts it. Nothing here sleeps.
package harness

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	// startTime and stopTime bound how long a server may take; a test that
	// runs into them has failed.
	startTime = 60 * time.Second
	stopTime  = 10 * time.Second
)

// Binary returns the path of the binary under test: POLYLOG_BINARY, or one
// that is built from the repository around this module.
func Binary(t testing.TB) string {
	t.Helper()
	if path := os.Getenv("POLYLOG_BINARY"); path != "" {
		return path
	}
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var build = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "polylog-test-")
	if err != nil {
		return "", fmt.Errorf("making a folder for the binary: %w", err)
	}
	path := filepath.Join(dir, "polylog")
	cmd := exec.Command("go", "build", "-o", path, "./cmd/polylog")
	cmd.Dir = repository()
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the binary: %w\n%s", err, out)
	}
	return path, nil
})

// repository returns the folder of the main module: the nearest above with a
// cmd/polylog.
func repository() string {
	dir := "."
	for range 6 {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "polylog")); err == nil {
			return dir
		}
		dir = filepath.Join(dir, "..")
	}
	return "."
}

// Server is a server process and the configuration needed to restart it.
type Server struct {
	t    testing.TB
	args []string
	dir  string
	// Machine is where the server runs. A change takes effect at the next start.
	Machine Machine
	// bound holds the addresses by protocol. A restart keeps them, so that
	// clients find the server again.
	bound map[string]string
	cmd   *exec.Cmd
	log   *tail
	took  time.Duration
	ended chan error
	// Welcome is the latest startup message.
	Welcome string
	// dataNode is the node behind a gateway that Start has returned, or nil.
	dataNode *Server
}

// Start starts a server, with the given flags added to the harness's own. The server is killed
// when the test ends, and its log is printed if the test failed. See also AtGateway.
func Start(t testing.TB, flags ...string) *Server {
	t.Helper()
	if AtGateway() && !formsCluster(flags) {
		return startGateway(t, flags)
	}
	return StartIn(t, t.TempDir(), flags...)
}

// StartIn is Start with the data in a folder of the caller's.
func StartIn(t testing.TB, dir string, flags ...string) *Server {
	t.Helper()
	return StartOn(t, Machine{}, dir, flags...)
}

// StartOn is StartIn on a machine of the caller's.
func StartOn(t testing.TB, m Machine, dir string, flags ...string) *Server {
	t.Helper()
	s := &Server{t: t, Machine: m, args: flags, dir: dir, bound: map[string]string{}, log: &tail{}}
	t.Cleanup(func() {
		s.Kill()
		if m.LogFile != "" {
			logged, _ := os.ReadFile(m.LogFile) // a server that never started has no log
			_, _ = s.log.Write(logged)
		}
		if line := s.log.panicked(); line != "" {
			t.Errorf("the server's log shows a panic: %s", line)
		}
		if t.Failed() && m.LogFile == "" {
			t.Logf("the server's log:\n%s", s.log.String())
		}
	})
	s.Restart()
	return s
}

// Refuses starts a server with an empty data folder, expects startup to fail, and returns the
// error output.
func Refuses(t testing.TB, flags ...string) string {
	t.Helper()
	return RefusesOn(t, Machine{}, flags...)
}

// RefusesOn is Refuses on a machine of the caller's.
func RefusesOn(t testing.TB, m Machine, flags ...string) string {
	t.Helper()
	s := &Server{t: t, Machine: m, args: flags, dir: t.TempDir(), bound: map[string]string{}, log: &tail{}}
	if err := s.TryRestart(); err != nil {
		if line := s.log.panicked(); line != "" {
			t.Errorf("the server's log shows a panic: %s", line)
		}
		return err.Error()
	}
	s.Kill()
	t.Fatalf("a server starts with %v", flags)
	return ""
}

// Restart starts the server again, on the same data folder and addresses, and
// waits until it is ready. The previous process must have ended.
func (s *Server) Restart() {
	s.t.Helper()
	if err := s.TryRestart(); err != nil {
		s.t.Fatal(err)
	}
}

// TryRestart is like Restart, but returns the server's output as an error if startup fails.
func (s *Server) TryRestart() error {
	address := func(protocol string) string {
		if a := s.bound[protocol]; a != "" {
			return a
		}
		return Reserve(s.t)
	}
	args := append([]string{
		"serve", "--data-dir", filepath.Join(s.dir, "data"),
		"--kafka-listen", address("kafka"), "--amqp-listen", address("amqp"), "--aws-listen", address("aws"),
		"--redis-listen", address("redis"), "--http-listen", address("http"),
	}, s.args...)
	for option, name := range map[string]string{WithMQTT: "mqtt", WithSTOMP: "stomp"} {
		if i := slices.Index(args, option); i >= 0 {
			args = slices.Replace(args, i, i+1, "--"+name+"-listen", address(name), "--"+name+"-websocket-listen", address(name+"-ws"))
		}
	}
	s.cmd = s.command(args)
	// Releases without a schema registry or SQL would refuse the flags, but ignore the variables.
	s.cmd.Env = append(s.cmd.Environ(), "POLYLOG_REGISTRY_LISTEN="+address("registry"), "POLYLOG_SQL_LISTEN="+address("sql"))
	s.cmd.Env = slices.Concat(s.cmd.Env, s.processors(), s.Machine.Env)
	var said tail
	s.cmd.Stderr = io.MultiWriter(s.log, &said)
	if s.Machine.LogFile != "" {
		file, err := os.OpenFile(s.Machine.LogFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return fmt.Errorf("opening the server's log: %w", err)
		}
		defer file.Close()
		s.cmd.Stderr = file
	}
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("connecting to the server's output: %w", err)
	}
	began := time.Now()
	if err := s.cmd.Start(); err != nil {
		return fmt.Errorf("starting the server: %w", err)
	}
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		s.watch(out, ready)
		ended <- s.cmd.Wait()
	}()
	s.ended = ended
	select {
	case <-ready:
		s.took = time.Since(began)
		return nil
	case err := <-ended:
		s.cmd = nil
		return fmt.Errorf("the server ended before it was ready (%w):\n%s", err, said.String())
	case <-time.After(startTime):
		s.Kill()
		return fmt.Errorf("the server was not ready after %s:\n%s", startTime, said.String())
	}
}

// watch parses listener addresses from the server's output until "Ready.", then drains the
// rest.
func (s *Server) watch(out io.Reader, ready chan struct{}) {
	lines := bufio.NewScanner(out)
	for s.Welcome = ""; lines.Scan(); s.Welcome += lines.Text() + "\n" {
		fields := strings.Fields(lines.Text())
		switch {
		case len(fields) >= 2 && slices.Contains(protocols, fields[0]):
			s.bound[fields[0]] = fields[1]
		case lines.Text() == "Ready.":
			close(ready)
			_, _ = io.Copy(io.Discard, out)
			return
		}
	}
}

// protocols are the listener names in the server's startup output.
var protocols = []string{
	"kafka", "amqp", "http", "aws", "redis", "kafkas", "amqps", "awss", "rediss", "https", "registry", "registrys", "sql", "sqls", "connect",
	"mqtt", "mqtts", "mqtt-ws", "mqtt-wss", "stomp", "stomps", "stomp-ws", "stomp-wss", "kafka-internal",
}

// WithMQTT and WithSTOMP, among a server's flags, turn on the protocol's plain and WebSocket listeners.
// Address knows them as "mqtt" and "mqtt-ws", or "stomp" and "stomp-ws".
const (
	WithMQTT  = "--with-mqtt"
	WithSTOMP = "--with-stomp"
)

// Address returns the address of a listener, such as "kafka" or "http". Append "s" for the TLS
// listener.
func (s *Server) Address(protocol string) string { return s.bound[protocol] }

// Kafka returns the address of the Kafka listener.
func (s *Server) Kafka() string { return s.Address("kafka") }

// AMQP returns the URL of the AMQP listener, with the credentials of the one user.
func (s *Server) AMQP() string { return "amqp://guest:guest@" + s.Address("amqp") + "/" }

// HTTP returns the URL of the HTTP listener.
func (s *Server) HTTP() string { return "http://" + s.Address("http") }

// Data returns the data folder.
func (s *Server) Data() string { return filepath.Join(s.dir, "data") }

// Took returns how long the latest start took, to "Ready.".
func (s *Server) Took() time.Duration { return s.took }

// Pid returns the process id.
func (s *Server) Pid() int { return s.cmd.Process.Pid }

// Log returns the last part of what the server has logged.
func (s *Server) Log() string { return s.log.String() }

// Kill ends the process at once (SIGKILL) and waits for its end. It does
// nothing when there is none.
func (s *Server) Kill() {
	if s.cmd == nil {
		return
	}
	_ = s.cmd.Process.Kill() // it may have ended by itself
	<-s.ended
	s.cmd = nil
}

// Stop asks the process to end (SIGTERM), waits for it, and returns how long
// that took. Any exit code but 0 fails the test.
func (s *Server) Stop() time.Duration {
	s.t.Helper()
	began := time.Now()
	if err := s.TryStop(); err != nil {
		s.t.Fatal(err)
	}
	return time.Since(began)
}

// TryStop is like Stop, but returns an error instead of failing the test. A process that takes too long is ended,
// and its log then has its goroutines.
func (s *Server) TryStop() error {
	if err := s.cmd.Process.Signal(s.stopSignal()); err != nil {
		return fmt.Errorf("stopping the server: %w", err)
	}
	select {
	case err := <-s.ended:
		s.cmd = nil
		if err != nil {
			return fmt.Errorf("the server did not end well: %w", err)
		}
		return nil
	case <-time.After(stopTime):
		_ = s.cmd.Process.Signal(syscall.SIGQUIT) // Go prints the goroutines and exits; it may have ended by itself
		select {
		case <-s.ended:
			s.cmd = nil
		case <-time.After(stopTime):
			s.Kill()
		}
		return fmt.Errorf("the server did not stop within %s", stopTime)
	}
}

// Freeze stops the process from running (SIGSTOP); Thaw lets it go on. On a busy machine threads
// keep running for a while after the signal, so on Linux Freeze waits until all have stopped.
func (s *Server) Freeze() {
	s.signal(syscall.SIGSTOP)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for hasRunningThread(s.cmd.Process.Pid) {
		<-tick.C
	}
}

// hasRunningThread reports whether /proc lists a thread of the process that is neither stopped
// nor dead.
func hasRunningThread(pid int) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	for _, file := range files {
		// The state follows the program's name, which is in parentheses.
		stat, err := os.ReadFile(file)
		if state := stat[bytes.LastIndexByte(stat, ')')+1:]; err == nil && !bytes.ContainsAny(state[:min(2, len(state))], "TtZX") {
			return true
		}
	}
	return false
}

// Thaw undoes Freeze.
func (s *Server) Thaw() { s.signal(syscall.SIGCONT) }

func (s *Server) signal(sig os.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatalf("sending %v to the server: %v", sig, err)
	}
}

// CLI runs a command of the binary against the server and returns its stdout,
// its stderr and its exit code.
func (s *Server) CLI(stdin string, args ...string) (out, errs string, code int) {
	s.t.Helper()
	return s.CLIWith([]string{"POLYLOG_BROKERS=" + s.Kafka(), "POLYLOG_HTTP=" + s.HTTP()}, stdin, args...)
}

// CLIWith is CLI with the caller's variables, as NAME=VALUE, which must name the server's addresses.
func (s *Server) CLIWith(env []string, stdin string, args ...string) (out, errs string, code int) {
	s.t.Helper()
	cmd := s.command(args)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdin = strings.NewReader(stdin)
	var o, e bytes.Buffer
	cmd.Stdout, cmd.Stderr = &o, &e
	err := cmd.Run()
	var exited *exec.ExitError
	if err != nil && !errors.As(err, &exited) {
		s.t.Fatalf("running polylog %v: %v", args, err)
	}
	return o.String(), e.String(), cmd.ProcessState.ExitCode()
}

// tail keeps the last part of what is written to it, and the first panic in it.
type tail struct {
	mu    sync.Mutex
	buf   []byte
	panic string
}

const tailBytes = 64 << 10

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	line := bytes.LastIndexByte(t.buf, '\n') + 1
	t.buf = append(t.buf, b...)
	if t.panic == "" {
		t.panic = findPanic(t.buf[line:])
	}
	if len(t.buf) > 2*tailBytes {
		t.buf = append(t.buf[:0], t.buf[len(t.buf)-tailBytes:]...)
	}
	return len(b), nil
}

func (t *tail) panicked() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.panic
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.buf)
}
