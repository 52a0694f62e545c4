//go:build unix

// Package pgtest starts a real PostgreSQL for a test of the modules test and examples. The main
// module's tests do not use it, since they need nothing but Go.
package pgtest

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/postgres"
)

// The superuser's login.
const (
	User     = "postgres"
	Password = "secret"
)

// Server is a PostgreSQL with wal_level=logical that listens only on a loopback port.
type Server struct {
	// Bin is the folder of its programs.
	Bin  string
	Port uint16

	t        testing.TB
	dir      string
	settings []string
	cmd      *exec.Cmd
	ended    chan struct{}
}

// nobody is the user and group that the server runs as under root, which PostgreSQL refuses.
const nobody = 65534

// Start starts an empty server at a free address, with more settings as NAME=VALUE, until the test
// ends. It takes the programs from PATH or from Debian's folder. Without them the test is skipped,
// or fails if CI is set.
func Start(t testing.TB, address string, settings ...string) *Server {
	t.Helper()
	bin := programs()
	if bin == "" && os.Getenv("CI") == "" {
		t.Skip("PostgreSQL is not installed here")
	}
	return start(t, bin, address, settings)
}

// StartNewest is Start for PostgreSQL 18, whose programs are in the folder that POSTGRES_18_BIN names.
func StartNewest(t testing.TB, address string, settings ...string) *Server {
	t.Helper()
	const missing = "set POSTGRES_18_BIN to the folder with the programs of PostgreSQL 18, as .ci/run does"
	bin := os.Getenv("POSTGRES_18_BIN")
	if bin == "" && os.Getenv("CI") == "" {
		t.Skip(missing)
	} else if bin == "" {
		t.Fatal(missing)
	}
	return start(t, bin, address, settings)
}

func start(t testing.TB, bin, address string, settings []string) *Server {
	t.Helper()
	s := &Server{t: t, Bin: bin, settings: settings}
	_, err := fmt.Sscanf(address, "127.0.0.1:%d", &s.Port)
	s.check(err)
	s.dir, err = os.MkdirTemp("", "polylog-postgres-") //nolint:usetesting // only its owner can enter the parent of t.TempDir
	s.check(err)
	t.Cleanup(func() {
		s.Crash()
		_ = os.RemoveAll(s.dir)
	})
	s.check(os.WriteFile(filepath.Join(s.dir, "password"), []byte(Password), 0o644))
	if os.Geteuid() == 0 {
		s.check(os.Chown(s.dir, nobody, nobody))
	}
	s.initData()
	s.Restart()
	return s
}

func (s *Server) initData() {
	s.t.Helper()
	out, err := s.command("initdb", "-D", "data", "-U", User, "--pwfile=password",
		"-A", "scram-sha-256", "-E", "UTF8", "--locale=C", "--no-sync").CombinedOutput()
	if err != nil {
		s.t.Fatalf("initdb of PostgreSQL 14 or later: %v\n%s", err, out)
	}
}

// Installed reports whether Start will find PostgreSQL's programs.
func Installed() bool { return programs() != "" }

func programs() string {
	if path, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(path)
	}
	versions, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if versions == nil {
		return ""
	}
	return filepath.Dir(versions[len(versions)-1])
}

func (s *Server) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *Server) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.Background(), filepath.Join(s.Bin, program), args...) //nolint:gosec // the installed PostgreSQL
	cmd.Dir = s.dir
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

// Data returns the data folder.
func (s *Server) Data() string { return filepath.Join(s.dir, "data") }

// WriteFile replaces a file in the data folder. Only the server's user can read it.
func (s *Server) WriteFile(name, text string) {
	s.t.Helper()
	path := filepath.Join(s.Data(), name)
	s.check(os.WriteFile(path, []byte(text), 0o600))
	if os.Geteuid() == 0 {
		s.check(os.Chown(path, nobody, nobody))
	}
}

// Restart starts a server that has ended, and waits until it accepts connections.
func (s *Server) Restart() {
	s.t.Helper()
	args := []string{"-D", "data", "-p", fmt.Sprint(s.Port), "-h", "127.0.0.1", "-k", ""}
	for _, setting := range append([]string{
		"wal_level=logical", "fsync=off", "max_replication_slots=50", "max_wal_senders=50",
	}, s.settings...) {
		args = append(args, "-c", setting)
	}
	cmd, ended := s.command("postgres", args...), make(chan struct{})
	output, err := cmd.StderrPipe()
	s.check(err)
	s.check(cmd.Start())
	s.cmd, s.ended = cmd, ended
	lines, log := bufio.NewReader(output), ""
	for err == nil && !strings.Contains(log, "ready to accept connections") {
		var line string
		line, err = lines.ReadString('\n')
		log += line
	}
	go func() {
		_, _ = lines.WriteTo(io.Discard)
		_ = cmd.Wait()
		close(ended)
	}()
	if err != nil {
		s.t.Fatalf("PostgreSQL has not started:\n%s", log)
	}
}

// Crash ends the server at once and without a checkpoint, so that it recovers at its next start.
func (s *Server) Crash() { s.end(syscall.SIGQUIT) }

// Stop shuts the server down, which waits until the readers of slots have confirmed all of its log.
func (s *Server) Stop() { s.end(syscall.SIGINT) }

func (s *Server) end(signal os.Signal) {
	if s.cmd != nil {
		_ = s.cmd.Process.Signal(signal) // it may have ended by itself
		<-s.ended
		s.cmd = nil
	}
}

// Connect opens a session of the superuser, which the caller closes.
func (s *Server) Connect(ctx context.Context, database string) (*postgres.Conn, error) {
	e := postgres.Endpoint{Host: "127.0.0.1", Port: s.Port, Database: database, User: User, Password: Password, SSLMode: "disable"}
	return e.Connect(ctx, &plugin.Host{Dial: new(net.Dialer).DialContext}, nil)
}

// Query runs statements as one transaction in a new session. It returns the rows of the last as
// lines, with "|" between columns.
func (s *Server) Query(ctx context.Context, database, sql string) (string, error) {
	conn, err := s.Connect(ctx, database)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	results, err := conn.Driver.Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 {
		return "", err
	}
	var lines []string
	for _, row := range results[len(results)-1].Rows {
		lines = append(lines, string(bytes.Join(row, []byte("|"))))
	}
	return strings.Join(lines, "\n"), nil
}

// Environment returns the variables that lead PostgreSQL's own clients to a database of the server.
func (s *Server) Environment(database string) []string {
	return []string{"PGHOST=127.0.0.1", fmt.Sprint("PGPORT=", s.Port), "PGUSER=" + User, "PGPASSWORD=" + Password, "PGDATABASE=" + database}
}
