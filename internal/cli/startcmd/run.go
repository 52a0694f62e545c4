package startcmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/supervisor"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func (a *app) runCommand() *cobra.Command {
	var showLog bool
	cmd := &cobra.Command{
		Use:   "run [flags] -- COMMAND [ARGUMENT...]",
		Short: "Run a command, such as your tests, with a temporary server",
		Args:  command.Args(1, -1),
		Long: "Start an empty server in memory and on free ports, run the command with the variables of 'polylog env',\n" +
			"and return its exit code. Signals are passed on. Processes that the command leaves behind are ended.\n\n" +
			"Only the flags below configure the server; environment variables and configuration files do not.",
		Example: "  polylog run -- pytest\n  polylog run --definitions queues.json --kafka-default-partitions 3 -- npm test",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := config.LoadTemporary(cmd.Flags())
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			var kept logTail
			log := io.Writer(&kept)
			if showLog {
				queue := queueLog(a.Err, &c)
				defer queue.Flush()
				log = queue
			}
			code, err := a.runWithServer(cmd.Context(), a.temporaryOptions(&c, log), args)
			if err != nil {
				fmt.Fprint(a.Err, kept.String())
				return err
			}
			return command.ExitError(code)
		},
	}
	cmd.Flags().SetInterspersed(false) // flags after the command's name are the command's
	cmd.Flags().BoolVar(&showLog, "show-log", false, "print the server's log to stderr; otherwise it is printed only if the server fails")
	config.AddTemporaryFlags(cmd.Flags())
	return cmd
}

// temporaryOptions describes a server that keeps its data in memory, so that even SIGKILL leaves no
// folder. It is embedded, so that the command does not inherit a server's umask.
func (a *app) temporaryOptions(c *config.Config, log io.Writer) server.Options {
	return server.Options{
		Config: *c, Version: a.Version, Manual: a.Manual, FS: vfs.NewMem(), Embedded: true,
		Logger:  (&command.Invocation{Err: log}).Logger(c),
		Prepare: func(s *server.Server) error { return importAll(s, c.Definitions) },
	}
}

// importAll imports a file of definitions, if one is named. Unlike serve, it fails if any is refused:
// the warning would be in a log that nobody sees, and the tests would fail for no visible reason.
func importAll(s *server.Server, definitions string) error {
	if definitions == "" {
		return nil
	}
	f, err := os.Open(definitions)
	if err != nil {
		return badDefinitions(err)
	}
	defer f.Close()
	if err := s.ImportDefinitions(f); err != nil {
		return badDefinitions(err)
	}
	return nil
}

// runWithServer returns the command's exit code, or an error if the server has failed. ctx only
// interrupts the start: after that, the command decides what a signal means.
func (a *app) runWithServer(ctx context.Context, opts server.Options, args []string) (int, error) {
	signals := supervisor.CatchSignals()
	defer signals.Release()
	s, err := server.Start(ctx, opts)
	if err == nil {
		defer s.Stop()
	}
	if ctx.Err() != nil {
		return command.ExitInterrupted, nil // the interruption has caused the error, if any
	}
	if err != nil {
		return 0, err
	}
	child := supervisor.Command{
		Args:    args,
		Environ: a.commandEnviron(variables(ops.Addresses(s.Listening()), "")),
		In:      a.In,
		Out:     command.Unescaped(a.Out),
		Err:     command.Unescaped(a.Err),
	}
	return runUntilFailure(context.WithoutCancel(ctx), child, signals, s.Wait)
}

// runUntilFailure runs the command, and ends it if wait, which is Server.Wait, returns an error.
func runUntilFailure(
	ctx context.Context, child supervisor.Command, signals supervisor.Signals, wait func(context.Context) error,
) (int, error) {
	running, end := context.WithCancel(ctx)
	failure := make(chan error, 1)
	go func() {
		failure <- wait(running)
		end()
	}()
	code, err := supervisor.Run(running, child, signals)
	end()
	if failed := <-failure; failed != nil {
		return 0, fmt.Errorf("the server has failed: %w", failed)
	}
	return code, err
}

// logTailBytes is how much of the server's log is kept at least, in case the server fails.
const logTailBytes = 256 << 10

// logTail keeps the last lines of a log. It is safe for concurrent use.
type logTail struct {
	mu   sync.Mutex
	text []byte
}

// Write implements io.Writer.
func (l *logTail) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	if len(l.text) > 2*logTailBytes {
		start := bytes.LastIndexByte(l.text[:len(l.text)-logTailBytes], '\n') + 1
		l.text = l.text[start:]
	}
	return len(p), nil
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}
