//go:build unix

// Package run tests `polylog run` with the real binary.
package run

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/test/harness"
)

// patience ends a run that hangs.
const patience = 2 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell returns a script that finds polylog in PATH. Its working, home and temporary folder is a new one.
func shell(t *testing.T, script string, env ...string) *exec.Cmd {
	binary, err := filepath.Abs(harness.Binary(t))
	check(t, err)
	bin, dir := t.TempDir(), t.TempDir()
	check(t, os.Symlink(binary, filepath.Join(bin, "polylog")))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir, cmd.WaitDelay = dir, patience
	cmd.Env = append([]string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + dir, "TMPDIR=" + dir}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // away from the developer's terminal
	return cmd
}

func expect(t *testing.T, cmd *exec.Cmd, code int, stdout, inStderr string) {
	t.Helper()
	var errs strings.Builder
	cmd.Stderr = &errs
	out, _ := cmd.Output()
	if cmd.ProcessState.ExitCode() != code || string(out) != stdout ||
		!strings.Contains(errs.String(), inStderr) || inStderr == "" && errs.Len() > 0 {
		t.Errorf("%s\ngot %v, stdout %q, stderr %q\nwant exit code %d, stdout %q, %q in stderr",
			cmd.Args[2], cmd.ProcessState, out, &errs, code, stdout, inStderr)
	}
}

func TestExitCodesAndStreams(t *testing.T) {
	for _, c := range []struct {
		script         string
		code           int
		stdout, stderr string
	}{
		{`polylog run -- true; ls -A`, 0, "", ""},
		{`polylog run sh -c 'echo no >&2; exit 7'`, 7, "", "no\n"},
		{`polylog run -- sh -c 'kill -KILL $$'`, 137, "", ""},
		{`polylog run -- no-such-program`, 127, "", `cannot run "no-such-program"`},
		{`polylog run -- ./missing`, 127, "", "no such file"},
		{`touch plain; polylog run -- ./plain`, 126, "", "permission denied"},
		{`printf '#!/bin/sh\necho here' >local; chmod +x local; PATH=.:$PATH polylog run -- local`, 0, "here\n", ""},
		{`printf 'a\033b' | polylog run -- cat`, 0, "a\033b", ""},
		{`polylog run -- sh -c 'echo three >&3' 3>&1`, 0, "three\n", ""},
		{`umask 022; polylog run -- sh -c umask`, 0, "0022\n", ""},
		{`trap '' HUP; polylog run -- sh -c 'kill -HUP $$; echo alive'`, 0, "alive\n", ""},
		{`polylog run --show-log -- true`, 0, "", "level=INFO"},
		{`polylog run`, 2, "", "COMMAND"},
		{`polylog run --data-shards 0 -- echo ran`, 2, "", "data.shards"},
		{`polylog run --data-dir data -- echo ran`, 2, "", "unknown flag"},
		{`polylog run --definitions missing -- echo ran`, 2, "", "reading definitions"},
		{`echo '{"queues":[{"name":"q","vhost":"missing"}]}' >d; polylog run --definitions d -- echo ran`, 2, "", "level=INFO"},
	} {
		expect(t, shell(t, c.script), c.code, c.stdout, c.stderr)
	}
}

func TestRealClients(t *testing.T) {
	for _, program := range []string{"kcat", "redis-cli"} {
		if _, err := exec.LookPath(program); err != nil {
			harness.Missing(t, "%s is not installed", program)
		}
	}
	expect(t, shell(t, `polylog run --kafka-default-partitions 3 -- sh -c '
		echo espresso | kcat -P -b "$KAFKA_BOOTSTRAP_SERVERS" -t orders -p 2
		redis-cli -u "$REDIS_URL" XRANGE "orders:{2}" - + | grep espresso'`), 0, "espresso\n", "")
}

// The second run is inside the first, so that both are certain to run at once.
func TestRunsAreSeparate(t *testing.T) {
	expect(t, shell(t, `polylog run -- sh -c '
		echo outer | polylog produce t
		polylog run -- sh -c "echo inner | polylog produce t; polylog consume t --exit"
		polylog consume t --exit' 2>/dev/null`), 0, "inner\nouter\n", "")
}

func TestSettingsOfARealServerAreIgnored(t *testing.T) {
	other := harness.Start(t)
	const script = `set -e
		polylog profile create real --brokers "$POLYLOG_BROKERS" --http "$POLYLOG_HTTP" --tls >/dev/null
		export POLYLOG_PROFILE=real POLYLOG_CONFIG=real.yaml POLYLOG_DATA_DIR=data POLYLOG_TIER_URL=file://$PWD/bucket
		echo 'log.audit-file: audit' >real.yaml
		polylog run -- sh -ec 'polylog topic create t; polylog queue create q' >/dev/null
		polylog run -- printenv | grep secret || ls`
	expect(t, shell(t, script, "POLYLOG_BROKERS="+other.Kafka(), "POLYLOG_HTTP="+other.HTTP(), "POLYLOG_KAFKA_LISTEN="+other.Kafka(),
		"POLYLOG_CLUSTER_JOIN=invitation", "POLYLOG_REQUIRE_LOGIN=true", "POLYLOG_DEFINITIONS=missing", "POLYLOG_TLS=1",
		"POLYLOG_USER=ops:secret", "AWS_PROFILE=secret", "AWS_SESSION_TOKEN=secret", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=secret"), 0, "real.yaml\n", "")
	if out, errs, code := other.CLI("", "topic", "list", "-o", "json"); code != 0 || strings.Contains(out, "name") {
		t.Errorf("the other server has topics: %s%s", out, errs)
	}
}

// session is a script that is running.
type session struct {
	t   *testing.T
	cmd *exec.Cmd
	out *bufio.Reader
}

// start runs a script with a pipe as stdout. All its processes hold that pipe, so the output ends
// only when they are all gone.
func start(t *testing.T, script string) *session {
	r, w, err := os.Pipe()
	check(t, err)
	t.Cleanup(func() { r.Close() })
	defer w.Close()
	check(t, r.SetReadDeadline(time.Now().Add(patience)))
	cmd := shell(t, script)
	cmd.Stdout, cmd.Stderr = w, t.Output()
	check(t, cmd.Start())
	return &session{t, cmd, bufio.NewReader(r)}
}

// await reads the output up to the given text.
func (s *session) await(text string) {
	s.t.Helper()
	var seen []byte
	for !strings.HasSuffix(string(seen), text) {
		b, err := s.out.ReadByte()
		if err != nil {
			s.t.Fatalf("waiting for %q after %q: %v", text, seen, err)
		}
		seen = append(seen, b)
	}
}

// finish checks the rest of the output and the exit code, and that no process or file is left.
func (s *session) finish(rest string, code int) {
	s.t.Helper()
	out, err := io.ReadAll(s.out)
	if err != nil {
		s.t.Fatalf("a process is left: %v", err)
	}
	s.cmd.Wait()
	files, _ := os.ReadDir(s.cmd.Dir)
	if string(out) != rest || s.cmd.ProcessState.ExitCode() != code || len(files) > 0 {
		s.t.Errorf("got %q, %v and the files %v; want %q and exit code %d", out, s.cmd.ProcessState, files, rest, code)
	}
}

func TestServerOutlastsASignal(t *testing.T) {
	for name, signal := range map[string]syscall.Signal{
		"INT":  syscall.SIGINT,
		"TERM": syscall.SIGTERM,
		"HUP":  syscall.SIGHUP,
		"QUIT": syscall.SIGQUIT,
		"USR1": syscall.SIGUSR1,
	} {
		s := start(t, `exec polylog run -- bash -c '
			trap "echo last | polylog produce t 2>/dev/null; polylog consume t --exit; exit 9" `+name+`
			echo ready; while :; do tail -f /dev/null & wait; done'`)
		s.await("ready\n")
		check(t, s.cmd.Process.Signal(signal))
		s.finish("last\n", 9)
	}
}

// While polylog is stopped it passes nothing on, so a SIGINT that arrives then has come directly,
// and would arrive a second time later.
func TestSignalToTheGroupArrivesOnce(t *testing.T) {
	s := start(t, `exec polylog run -- bash -c '
		trap "echo interrupt" INT; trap "echo marker" USR2; trap "exit 0" TERM
		echo "ready $$"; while :; do tail -f /dev/null & wait; done'`)
	s.await("ready ")
	line, err := s.out.ReadString('\n')
	check(t, err)
	check(t, s.cmd.Process.Signal(syscall.SIGSTOP))
	check(t, syscall.Kill(-s.cmd.Process.Pid, syscall.SIGINT))
	check(t, shell(t, "kill -USR2 "+line).Run())
	if line, _ := s.out.ReadString('\n'); line != "marker\n" {
		t.Errorf("got %q while polylog was stopped", line)
	}
	check(t, s.cmd.Process.Signal(syscall.SIGCONT))
	s.await("interrupt\n")
	check(t, s.cmd.Process.Signal(syscall.SIGTERM))
	s.finish("", 0)
}

func TestChildrenAreEnded(t *testing.T) {
	const stubborn = `trap "" TERM; tail -f /dev/null & echo ready`
	s := start(t, `exec polylog run -- sh -c '`+stubborn+`'`)
	s.finish("ready\n", 0)

	s = start(t, `exec polylog run -- sh -c '`+stubborn+`; wait'`)
	s.await("ready\n")
	check(t, syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL))
	s.finish("", -1)
}

// bash continues a script after Ctrl-C if its command merely exits with 130.
func TestCtrlCEndsTheCallingScript(t *testing.T) {
	s := start(t, `polylog run -- sh -c 'echo ready; exec tail -f /dev/null'; echo next step`)
	s.await("ready\n")
	check(t, syscall.Kill(-s.cmd.Process.Pid, syscall.SIGINT))
	s.finish("", -1) // bash has died of the signal too
}
