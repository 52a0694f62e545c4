// Command polylog is the server and its command line in one binary.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"
	"time"

	_ "golang.org/x/crypto/x509roots/fallback" // certificate authorities where the system has none, as in a container of the binary alone

	"github.com/polylog-mq/polylog/docs"
	"github.com/polylog-mq/polylog/internal/cli"
	"github.com/polylog-mq/polylog/internal/cli/supervisor"
)

// restart runs the same command anew in this process, so that a supervisor notices nothing.
func restart() error {
	program, err := os.Executable()
	if err == nil {
		err = syscall.Exec(program, os.Args, os.Environ()) //nolint:gosec // this program and its own arguments
	}
	return fmt.Errorf("restarting: %w", err)
}

// dieOfInterrupt returns only if SIGINT cannot end this process, as on Windows.
func dieOfInterrupt() {
	signal.Reset(os.Interrupt)
	if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(os.Interrupt) == nil {
		time.Sleep(time.Second) // another thread may receive the signal
	}
}

func main() {
	supervisor.Main()
	abortOnCrash()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	info, _ := debug.ReadBuildInfo()
	app := &cli.App{
		Version: release(info), Name: os.Args[0], In: os.Stdin, Out: os.Stdout, Err: os.Stderr, Environ: os.Environ(),
		Manual: docs.Pages, Restart: restart, DieOfInterrupt: dieOfInterrupt,
	}
	code := app.Run(ctx, os.Args[1:])
	stop()
	os.Exit(code)
}
