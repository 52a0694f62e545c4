// Package cli is the command line: the server and its tools in one binary. The tools use only
// public protocols, so they work against a remote server and against other Kafka servers.
//
// Commands have the form "noun verb". Results go to stdout in the form that --format selects;
// errors and hints go to stderr. The exit codes in errors.go are stable.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// App holds the environment and the flags of one invocation.
type App struct {
	Version string
	// Name is how the program was started ("./bin/polylog"); default "polylog".
	Name string
	In   io.Reader
	Out  io.Writer
	Err  io.Writer
	// Environ holds the environment as "NAME=value".
	Environ []string
	// Restart replaces the process with a new run of the same command, and returns only if that
	// fails. It may be nil.
	Restart func() error
	// DieOfInterrupt, if not nil, ends the process by SIGINT. bash continues a script after Ctrl-C unless its
	// command has died of that signal.
	DieOfInterrupt func()

	// httpTimeout is the default of --timeout for HTTP, 10 s if it is 0.
	httpTimeout time.Duration

	format  string
	brokers []string
	secured secured
	user    string // name:password for Kafka, "" for none
	timeout time.Duration
	// readCommitted is consume's --read-committed.
	readCommitted bool
	// deletesPermanently makes the topics that the Kafka client deletes bypass the trash.
	deletesPermanently bool
}

// Run executes one command line (without the program's name) and returns the exit code. It
// shuts down cleanly when ctx is done.
func (a *App) Run(ctx context.Context, args []string) int {
	stdout, stderr := a.Out, a.Err
	a.Out, a.Err = &escapingWriter{raw: stdout}, &escapingWriter{raw: stderr}
	defer func() { a.Out, a.Err = stdout, stderr }()
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	strictVerbs(root) // must follow SetOut: cobra's built-in commands capture the writer
	groupCommands(root)
	began := watchBegin(root)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if code, ok := errors.AsType[commandExit](err); ok {
		if code == exitInterrupted && ctx.Err() != nil && a.DieOfInterrupt != nil {
			a.DieOfInterrupt()
		}
		return int(code)
	}
	if _, ok := errors.AsType[usageError](err); !ok && !*began {
		err = usageError{err, cmd.CommandPath()}
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return exitInterrupted
	}
	return a.complain(err)
}

// complain prints an error and its hint, and returns the exit code.
func (a *App) complain(err error) int {
	message, hint, code := explain(err)
	fmt.Fprintf(a.Err, "polylog: %s\n", message)
	if hint != "" {
		fmt.Fprintf(a.Err, "  %s\n", hint)
	}
	return code
}

func (a *App) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "polylog",
		Short: "One durable log. Every messaging protocol.",
		Long: "One durable log. Every messaging protocol.\n\n" +
			"Start a server with no configuration:   polylog serve\n" +
			"and in another terminal:                echo hello | polylog produce greetings\n" +
			"                                        polylog consume greetings",
		Version:       a.Version,
		Args:          cobra.ArbitraryArgs,
		RunE:          needVerb,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkEmptyFlags(cmd); err != nil {
			return err
		}
		return a.applyProfile(cmd)
	}
	root.SetVersionTemplate(versionLine(a.Version))
	root.SetFlagErrorFunc(flagError)
	root.SuggestionsMinimumDistance = 2
	root.AddCommand(
		a.serveCommand(), a.runCommand(), a.topicCommand(), a.produceCommand(), a.consumeCommand(), a.groupCommand(), a.streamCommand(), a.benchCommand(),
		a.queueCommand(), a.exchangeCommand(), a.bindingCommand(), a.snsCommand(), a.vhostCommand(), a.userCommand(), a.permissionCommand(), a.accessKeyCommand(), a.tokenCommand(),
		a.sortedSetCommand(), a.messageCommand(), a.quotaCommand(), a.profileCommand(),
		a.scheduleCommand(), a.operationCommand(), a.policyCommand(), a.shovelCommand(), a.federationCommand(), a.definitionsCommand(), a.connectionCommand(), a.channelCommand(), a.clusterCommand(),
		a.connectorCommand(), a.mirrorCommand(), a.tierCommand(), a.backupCommand(), a.trashCommand(), a.mqttCommand(), a.schemaCommand(), a.sqlCommand(), a.healthCommand(), a.checkCommand(), a.generateCommand(),
		a.clockCommand(), a.configCommand(), a.envCommand(), a.debugCommand(), a.versionCommand(),
	)
	acceptDays(root)
	return root
}

// watchBegin returns a pointer to a boolean that becomes true when a command's RunE starts.
// Errors before that point are usage errors.
func watchBegin(root *cobra.Command) *bool {
	began := new(bool)
	var watch func(*cobra.Command)
	watch = func(cmd *cobra.Command) {
		if run := cmd.RunE; run != nil {
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				*began = true
				return run(cmd, args)
			}
		}
		for _, verb := range cmd.Commands() {
			watch(verb)
		}
	}
	watch(root)
	return began
}

// strictVerbs makes cobra's help and completion commands fail on an unknown argument. By
// default they print their help and succeed.
func strictVerbs(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "completion":
			cmd.Args, cmd.RunE = cobra.ArbitraryArgs, needVerb
		case "help":
			cmd.Run = nil
			cmd.RunE = func(_ *cobra.Command, args []string) error {
				found, rest, err := root.Find(args)
				if err != nil {
					return usageError{err, root.CommandPath()}
				}
				return needVerb(found, rest)
			}
		}
	}
}

// flagError turns a flag error into a usage error, and suggests the nearest name for an unknown
// flag.
func flagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		var known []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
		if near := textfile.Nearest(unknown.GetSpecifiedName(), known); near != "" {
			err = fmt.Errorf("%w; did you mean --%s?", err, near)
		}
	}
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if _, number := errors.AsType[*strconv.NumError](err); ok && number {
		err = fmt.Errorf("--%s %q is not a valid number", invalid.GetFlag().Name, invalid.GetValue())
	}
	return usageError{err, cmd.CommandPath()}
}

// noun returns a command that only groups verbs.
func noun(use, short string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, RunE: needVerb}
	for _, verb := range verbs {
		if verb.Name() == "list" {
			verb.Aliases = []string{"ls"}
		}
	}
	cmd.AddCommand(verbs...)
	return cmd
}

// needVerb prints the help of a noun without a verb, and rejects an unknown verb.
func needVerb(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	err := fmt.Errorf("there is no '%s %s'", cmd.CommandPath(), args[0])
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		err = fmt.Errorf("%w; did you mean '%s %s'?", err, cmd.CommandPath(), near[0])
	}
	return usageError{err, cmd.CommandPath()}
}

// arguments checks that the number of arguments is in [least, most]; a maximum of -1 means no
// limit.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || most >= 0 && len(args) > most {
			takes := strings.TrimPrefix(cmd.UseLine(), cmd.CommandPath()+" ")
			if most == 0 {
				takes = "no arguments"
			}
			return usageError{fmt.Errorf("%s takes %s", cmd.CommandPath(), takes), cmd.CommandPath()}
		}
		if least > 0 && args[0] == "" { // no object has an empty name
			return usageError{errors.New("the first argument is empty; is a variable not set?"), cmd.CommandPath()}
		}
		return nil
	}
}

const (
	defaultBrokers = "127.0.0.1:9092"
	brokersEnv     = "POLYLOG_BROKERS"
)

// clientFlags adds the flags of commands that use the Kafka protocol.
func (a *App) clientFlags(cmd *cobra.Command) *cobra.Command {
	brokers := defaultBrokers
	for _, kv := range a.Environ {
		if v, ok := strings.CutPrefix(kv, brokersEnv+"="); ok && v != "" {
			brokers = v
		}
	}
	cmd.Flags().StringSliceVarP(&a.brokers, "brokers", "b", strings.Split(brokers, ","), "Kafka addresses of the server, host:port; also "+brokersEnv)
	cmd.Flags().DurationVar(&a.timeout, "timeout", 10*time.Second, "how long to wait for the server, retries included")
	cmd.Flags().StringVarP(&a.user, "user", "u", "", "name:password; also "+userEnv+". Not needed on the server's machine")
	a.tlsFlags(cmd, &a.secured)
	return cmd
}

// loginFor returns the name:password to log in with. --user always applies; the environment
// variable applies only to remote servers, because local clients need no login.
func (a *App) loginFor(brokers []string) string {
	if a.user != "" {
		return a.user
	}
	for _, b := range brokers {
		host, _, err := net.SplitHostPort(b)
		if ip, bad := netip.ParseAddr(host); err != nil || host == "localhost" || bad == nil && ip.IsLoopback() {
			return ""
		}
	}
	return a.env(userEnv, "")
}

// formatFlag adds --format for commands that show a list or an object.
func (a *App) formatFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVarP(&a.format, "format", "o", formatText, "output format: text, wide, json or yaml; also -f")
	offers(cmd, "format", formatText, formatWide, formatJSON, formatYAML)
	return sameFormat(cmd, "f")
}

// sameFormat adds --output as a hidden alias of --format, with the given shorthand. This lets
// both -o and -f select the format in commands that have no other use for those letters.
func sameFormat(cmd *cobra.Command, letter string) *cobra.Command {
	f := *cmd.Flags().Lookup("format")
	f.Name, f.Shorthand, f.Hidden = "output", letter, true
	cmd.Flags().AddFlag(&f)
	return cmd
}

// connect validates the connection flags and returns a Kafka client.
func (a *App) connect(ctx context.Context) (*kafkaclient.Client, error) {
	brokers, err := addresses(ctx, a.brokers)
	if err != nil {
		return nil, hinted{err, "--brokers and " + brokersEnv + " take a comma-separated list of host:port", exitUsage}
	}
	if a.timeout <= 0 {
		return nil, hinted{fmt.Errorf("--timeout is %s", a.timeout), "it must be positive", exitUsage}
	}
	secure, err := a.secured.config()
	if err != nil {
		return nil, err
	}
	id := metadata.CommandLineID
	if a.deletesPermanently {
		id = metadata.PermanentCommandLineID
	}
	options := kafkaclient.Options{
		Brokers: brokers, ClientID: id, Timeout: a.timeout, TLS: secure, User: a.loginFor(brokers), ReadCommitted: a.readCommitted,
	}
	client, err := kafkaclient.Connect(ctx, options)
	if options.User = a.env(userEnv, ""); options.User != "" && errors.Is(err, kafkaclient.ErrLoginRequired) { // a local server with require-login
		return kafkaclient.Connect(ctx, options)
	}
	return client, err
}

// addresses validates broker addresses. It skips empty ones, which come from unset shell
// variables.
func addresses(ctx context.Context, brokers []string) ([]string, error) {
	var given []string
	for _, b := range brokers {
		if b == "" {
			continue
		}
		_, port, err := net.SplitHostPort(b) // the port is optional
		if err == nil {
			var n int
			if n, err = net.DefaultResolver.LookupPort(ctx, "tcp", port); n == 0 {
				err = errors.New("no port")
			}
		} else if !strings.Contains(b, "/") {
			err = nil
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not the address of a server", b)
		}
		given = append(given, b)
	}
	if len(given) == 0 {
		return nil, errors.New("no server is named")
	}
	return given, nil
}

// withClient runs fn with a connected client.
func (a *App) withClient(ctx context.Context, fn func(*kafkaclient.Client) error) error {
	client, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return fn(client)
}

// until is a reader that returns when ctx ends, so that Ctrl-C interrupts a read from a
// terminal. The underlying read continues and its result is dropped.
type until struct {
	ctx context.Context //nolint:containedctx // Read takes none
	r   io.Reader
}

func (u until) Read(p []byte) (int, error) {
	type outcome struct {
		n   int
		err error
	}
	own, read := make([]byte, len(p)), make(chan outcome, 1)
	go func() {
		n, err := u.r.Read(own)
		read <- outcome{n, err}
	}()
	select {
	case <-u.ctx.Done():
		return 0, u.ctx.Err()
	case o := <-read:
		return copy(p, own[:o.n]), o.err
	}
}

// terminal reports whether a stream is a terminal.
func terminal(stream any) bool {
	if w, ok := stream.(io.Writer); ok {
		stream = unescaped(w)
	}
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	if err != nil || info.Mode()&os.ModeCharDevice == 0 {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}
