package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// addresses has the host:port of each listener, by its name in the server's flags.
type addresses map[string]string

// defaultListeners names 127.0.0.1 instead of localhost. The server would otherwise start
// without Redis, for example, if that port is taken.
func defaultListeners() addresses {
	return addresses{
		"http": "127.0.0.1:15672", "kafka": "127.0.0.1:9092", "amqp": "127.0.0.1:5672", "aws": "127.0.0.1:4566",
		"redis": "127.0.0.1:6379", "registry": "127.0.0.1:8081", "sql": "127.0.0.1:8088", "mqtt": "127.0.0.1:1883",
	}
}

// moveTo gives the listeners consecutive ports, or free ones if first is "0".
func (a addresses) moveTo(first string) error {
	port, err := strconv.Atoi(first)
	if highest := math.MaxUint16 + 1 - len(a); err != nil || port < 0 || port > highest {
		return fmt.Errorf("give a number from 0 to %d", highest)
	}
	for _, name := range slices.Sorted(maps.Keys(a)) {
		a[name] = fmt.Sprint("127.0.0.1:", port)
		if port != 0 {
			port++
		}
	}
	return nil
}

// server is a running polylog process.
type server struct {
	// at has the addresses that the process has bound and printed. Clients use no others, so they
	// cannot reach another program.
	at addresses
}

// withServer starts a server with its files in dir, calls use when it is ready, and stops it
// when use returns. The context of use ends if the server exits.
func withServer(ctx context.Context, binary, dir string, listeners addresses, use func(context.Context, *server) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd, err := serveCommand(ctx, binary, dir, listeners)
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start the server: %w", err)
	}
	bound, ready := readAddresses(out, listeners)
	if !ready {
		_ = cmd.Wait() // the server has printed the reason
		return fmt.Errorf("the server did not start (%s); if a port is taken, choose others: make demo PORTS=20000", cmd.ProcessState)
	}

	exited := make(chan error, 1)
	go func() {
		_, _ = io.Copy(io.Discard, out) // returns when the process ends
		unexpected := ctx.Err() == nil
		stop()
		if err := cmd.Wait(); unexpected && !cmd.ProcessState.Success() {
			exited <- fmt.Errorf("the server has stopped: %w", err)
		}
		close(exited)
	}()
	err = use(ctx, &server{at: bound})
	stop()
	return errors.Join(<-exited, err)
}

// serveCommand returns the server's command, which is killed when ctx ends. A folder plays the
// object store.
func serveCommand(ctx context.Context, binary, dir string, listeners addresses) (*exec.Cmd, error) {
	bucket, keyFile, key := filepath.Join(dir, "bucket"), filepath.Join(dir, "backup.key"), make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	if err := errors.Join(os.Mkdir(bucket, 0o700), os.WriteFile(keyFile, []byte(hex.EncodeToString(key)), 0o600)); err != nil {
		return nil, fmt.Errorf("prepare the backup: %w", err)
	}
	args := []string{
		"serve", "--data-dir", filepath.Join(dir, "data"), "--log-level", "warn",
		"--tier-url", (&url.URL{Scheme: "file", Path: filepath.ToSlash(bucket)}).String(),
		"--backup-key-file", keyFile, "--backup-retention", "1h",
	}
	for name, address := range listeners {
		args = append(args, "--"+name+"-listen", address)
	}
	cmd := exec.CommandContext(ctx, binary, args...) //nolint:gosec // the user names the binary
	cmd.Stderr = os.Stderr
	// The user's own settings could make this server join a real cluster.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "POLYLOG_") })
	return cmd, nil
}

// readAddresses reads the server's output until it is ready. Each listener has a line such as
// "kafka 127.0.0.1:9092".
func readAddresses(out io.Reader, listeners addresses) (bound addresses, ready bool) {
	bound = addresses{}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == "Ready." {
			return bound, true
		}
		if words := strings.Fields(lines.Text()); len(words) >= 2 && listeners[words[0]] != "" {
			bound[words[0]] = words[1]
		}
	}
	return nil, false
}
