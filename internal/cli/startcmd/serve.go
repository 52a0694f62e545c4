package startcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cluster/membership"
	"github.com/polylog-mq/polylog/internal/lib/logqueue"
	"github.com/polylog-mq/polylog/internal/ops"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func (a *app) serveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "serve", Short: "Run the server", Args: command.Args(0, 0),
		Long: "Run the server until SIGTERM or Ctrl-C, which stop it within a second.\n" +
			"A cluster's node first hands over its shards, for up to 7 seconds.\n\n" +
			"Every setting is available as a flag, an environment variable and a YAML key:\n" +
			"for example --kafka-listen, POLYLOG_KAFKA_LISTEN and kafka.listen.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			loaded, err := a.LoadConfig(cmd)
			if err != nil {
				return err
			}
			return a.serveWithQueuedOutput(cmd.Context(), loaded)
		},
	}
	config.AddFlags(cmd.Flags())
	return cmd
}

// serveWithQueuedOutput is serve with a stdout and a stderr that never block for long. It also prints the error,
// because the process must exit even if its log is on a hung disk.
func (a *app) serveWithQueuedOutput(ctx context.Context, loaded *config.Loaded) error {
	stderr := queueLog(a.Err, &loaded.Config)
	defer stderr.Flush()
	queued := *a.Invocation
	queued.Err = stderr
	queued.Out = logqueue.New(a.Out, welcomeWait, func(int64) {}) // the only message always fits into the queue
	if a.Restart != nil {
		queued.Restart = func() error {
			stderr.Flush()
			return a.Restart()
		}
	}
	if err := (&app{&queued}).serve(ctx, loaded, stderr); err != nil {
		return command.ExitError(queued.PrintError(err))
	}
	return nil
}

// serve runs a server until ctx is done. queue is a.Err.
func (a *app) serve(ctx context.Context, loaded *config.Loaded, queue *logqueue.Writer) error {
	log := a.Logger(&loaded.Config)
	for _, w := range loaded.Warnings {
		log.Warn(w)
	}
	defer ignoreHangups(log)()
	opts := server.Options{Config: loaded.Config, Version: a.Version, Manual: a.Manual, Logger: log, LogQueue: queue}
	opts.Prepare = func(s *server.Server) error { return a.prepare(s, loaded.Definitions) }
	s, err := server.Start(ctx, opts)
	if errors.Is(err, context.Canceled) {
		return nil // interrupted during startup
	}
	if err != nil {
		return a.rebuildOrRefuse(ctx, opts, err)
	}
	if err := a.welcome(s, &loaded.Config); err != nil {
		log.Warn("cannot print the startup message", "error", err)
	}
	tellSystemd(log, daemon.SdNotifyReady)
	err = s.Wait(ctx)
	if end, ok := errors.AsType[*membership.TurnedAway](err); ok && end.Planned {
		log.Info("this node is retired; its data folder may be deleted")
	} else if err != nil {
		err = fmt.Errorf("the server has failed: %w", err)
		s.Stop()
		if s.StopError() != nil {
			return errors.Join(err, s.StopError())
		}
		return a.rebuildOrRefuse(ctx, opts, err)
	}
	tellSystemd(log, daemon.SdNotifyStopping)
	s.Stop()
	if s.StopError() != nil {
		return s.StopError()
	}
	log.Info("stopped")
	return nil
}

// rebuildOrRefuse restarts the program if the server has ended with damage that its cluster can
// repair. Otherwise it returns the error for the operator.
func (a *app) rebuildOrRefuse(ctx context.Context, opts server.Options, cause error) error {
	marked, err := server.MarkForRebuild(opts, cause)
	if !marked {
		return ExplainRefusal(errors.Join(cause, err))
	}
	if a.Restart != nil && ctx.Err() == nil {
		opts.Logger.Error("this node's data is unusable: it restarts to be rebuilt from the other nodes", "error", cause)
		err = a.Restart()
	}
	return command.Hinted(errors.Join(cause, err), "start the node again: it is then rebuilt from the other nodes", command.ExitFailed)
}

// ignoreHangups logs each SIGHUP, which would otherwise kill the process, until stop is called.
func ignoreHangups(log *slog.Logger) (stop func()) {
	hangups, stopped := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		defer close(stopped)
		for range hangups {
			log.Info("ignoring SIGHUP: certificates are reloaded when their files change, and other settings need a restart")
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-stopped
	}
}

// tellSystemd reports a state to systemd, if the server runs as a unit with Type=notify.
func tellSystemd(log *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		log.Warn("cannot notify systemd", "state", state, "error", err)
	}
}

// prepare creates the first user and imports the definitions file.
func (a *app) prepare(s *server.Server, definitions string) error {
	if user := a.Getenv(config.EnvFirstUser, ""); user != "" {
		if err := s.CreateFirstUser(user); err != nil {
			return command.Hinted(err, config.EnvFirstUser+" takes name:password", command.ExitUsage)
		}
	}
	if definitions == "" {
		return nil
	}
	f, err := os.Open(definitions)
	if err != nil {
		return badDefinitions(err)
	}
	defer f.Close()
	if err := s.ImportDefinitions(f); err != nil {
		s.Logger().Warn("some definitions were not imported", "file", definitions, "error", err)
	}
	return nil
}

// badDefinitions adds a hint to an error about the file of --definitions.
func badDefinitions(err error) error {
	return command.Hinted(fmt.Errorf("reading definitions: %w", err),
		"--definitions names a definitions file in RabbitMQ's format", command.ExitUsage)
}

// ExplainRefusal adds a hint to an error that prevents the server from starting.
func ExplainRefusal(err error) error {
	if r, ok := errors.AsType[*server.Refusal](err); ok {
		return command.Hinted(err, r.Way, command.ExitFailed)
	}
	return err
}

// onLoopback returns an address that a client can use for a listener, which may be bound to all addresses.
func onLoopback(listening string) string {
	if at, err := netip.ParseAddrPort(listening); err == nil && at.Addr().IsUnspecified() {
		return fmt.Sprint("127.0.0.1:", at.Port())
	}
	return listening
}

// welcome prints where the server listens, one protocol a line ("kafka
// 127.0.0.1:9092"; programs read these too), and what a person can try next.
func (a *app) welcome(s *server.Server, c *config.Config) error {
	var text strings.Builder
	fmt.Fprintf(&text, "Polylog %s, data in %s\n\n", s.Version(), c.Data.Dir)
	text.WriteString(listenerLines(s.Listening(), s.Broker().Metadata.AccessSnapshot(), c.RequireLogin))
	if b := s.Broker(); b.Gateway() {
		fmt.Fprintf(&text, "\nNode %d is a gateway: it holds no messages, and Kafka clients can only bootstrap here.\n", b.NodeID())
	}
	kafka := s.Address("kafka", false)
	if kafka != "" && !c.RequireLogin {
		local, own := onLoopback(kafka), ""
		if local != command.DefaultBrokers {
			own = " -b " + local
		}
		fmt.Fprintf(&text, "\nTry, in another terminal:\n"+
			"  echo hello | kcat -P -b %[1]s -t greetings\n"+
			"  kcat -C -b %[1]s -t greetings -o beginning\n"+
			"  %[3]s topic list%[2]s\n", local, own, cmp.Or(a.Name, "polylog"))
	}
	text.WriteString(forwarding(kafka, c.Kafka.Advertise, "--kafka-advertise"))
	text.WriteString(forwarding(s.Address("kafka", true), c.Kafka.TLSAdvertise, "--kafka-tls-advertise"))
	_, err := fmt.Fprint(a.Out, text.String()+"\nReady.\n")
	return err
}

// listenerLines returns a line for each listener, first for those without TLS.
func listenerLines(listeners []ops.Listener, users *access.Snapshot, requireLogin bool) string {
	// localhost is bound to two addresses; the first is shown.
	listeners = slices.CompactFunc(listeners, func(a, b ops.Listener) bool { return listenerName(a) == listenerName(b) })
	width := len("stomp-wss")
	for _, l := range listeners {
		width = max(width, len(listenerName(l)))
	}
	var plain, secure strings.Builder
	for _, l := range listeners {
		text, hint := &plain, l.Hint
		switch {
		case l.TLS:
			text, hint = &secure, "TLS"
		case l.Protocol == "amqp":
			hint = loginHint(l, users, requireLogin)
		}
		fmt.Fprintln(text, strings.TrimRight(fmt.Sprintf("  %-*s %s   %s", width, listenerName(l), l.Address, hint), " "))
	}
	return plain.String() + secure.String()
}

// listenerName returns a name such as mqtt, mqtts or mqtt-wss. An internal listener has the same name with and without TLS.
func listenerName(l ops.Listener) string {
	if l.Internal {
		return l.Protocol + "-internal"
	}
	return l.Protocol + command.TextIf("-ws", l.WebSocket) + command.TextIf("s", l.TLS)
}

// loginHint says how the clients of the AMQP listener log in. The listener's own hint offers guest, which is right
// only if guest is the only user, has its default password, and is accepted from every client that can connect.
func loginHint(l ops.Listener, users *access.Snapshot, requireLogin bool) string {
	if slices.ContainsFunc(users.Users(), func(u *access.User) bool { return u.Name != access.GuestName }) {
		return "log in with your user and password"
	}
	at, _ := netip.ParseAddrPort(l.Address) // the zero address is not loopback
	if users.Authenticate(access.GuestName, access.GuestName, at.Addr().IsLoopback() && !requireLogin) {
		return l.Hint
	}
	return "needs a user: set " + config.EnvFirstUser + "=name:password"
}

// forwarding returns advice for Kafka clients that connect through a forwarded port, as with a
// container. The server cannot detect port forwarding, because a request does not carry the
// address that the client dialled.
func forwarding(listen, advertise, flag string) string {
	at, err := netip.ParseAddrPort(listen)
	if err != nil || at.Addr().IsLoopback() || advertise != "" {
		return ""
	}
	return fmt.Sprintf("\nKafka advertises the local address of each connection. If a port is\n"+
		"forwarded to this one (docker run -p), set the address that clients can reach:\n"+
		"  %s localhost:%d\n", flag, at.Port())
}
