package cli

import (
	"bytes"
	"context"
	"net"
	"path/filepath"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// A systemd unit with Type=notify is notified when the server is ready and when it stops.
func TestSystemdIsTold(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"})
	if err != nil {
		t.Skip("no sockets of this kind:", err)
	}
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", socket.LocalAddr().String())
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var out, errs bytes.Buffer
	code := make(chan int, 1)
	go func() {
		app := &App{Version: "test", Out: &out, Err: &errs}
		c := app.Run(ctx, []string{
			"serve", "--data-dir", filepath.Join(dir, "data"), "--kafka-listen", "127.0.0.1:0", "--amqp-listen=",
			"--aws-listen=", "--redis-listen=", "--registry-listen=", "--sql-listen=", "--http-listen=",
		})
		code <- c
		if c != command.ExitOK {
			socket.Close() // unblocks the test, which waits for a notification
		}
	}()
	told := func() string {
		b := make([]byte, 100)
		n, err := socket.Read(b)
		if err != nil {
			t.Fatalf("%v; the server ended with %d, %s", err, <-code, errs.String())
		}
		return string(b[:n])
	}
	if got := told(); got != "READY=1" {
		t.Errorf("told %q first", got)
	}
	stop()
	if got := told(); got != "STOPPING=1" {
		t.Errorf("told %q at the end", got)
	}
	if c := <-code; c != command.ExitOK {
		t.Errorf("exit code %d, %s", c, errs.String())
	}
}
