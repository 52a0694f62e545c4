//go:build unix

package cli

import (
	"bufio"
	"context"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func TestServerSurvivesSIGHUP(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	output, w := io.Pipe()
	code := make(chan int, 1)
	go func() {
		defer w.Close()
		app := &App{Version: "test", Out: w, Err: w}
		code <- app.Run(ctx, []string{
			"serve", "--data-dir", t.TempDir(), "--kafka-listen", "127.0.0.1:0", "--amqp-listen=",
			"--aws-listen=", "--redis-listen=", "--registry-listen=", "--sql-listen=", "--http-listen=",
		})
	}()
	logged := false
	for lines := bufio.NewScanner(output); lines.Scan(); {
		switch line := lines.Text(); {
		case line == "Ready.":
			if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
				t.Fatal(err)
			}
		case strings.Contains(line, "ignoring SIGHUP"):
			logged = true
			stop()
		}
	}
	if c := <-code; c != command.ExitOK || !logged {
		t.Errorf("exit code %d; the signal was logged: %t", c, logged)
	}
}
