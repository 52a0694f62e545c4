package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/selfcmd"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// App is one run of the command line. Its caller sets the fields that describe the environment.
type App command.Invocation

func (a *App) invocation() *command.Invocation { return (*command.Invocation)(a) }

// Run executes one command line (without the program's name) and returns the exit code. It
// shuts down cleanly when ctx is done.
func (a *App) Run(ctx context.Context, args []string) int {
	stdout, stderr := a.Out, a.Err
	a.Out, a.Err = &command.EscapingWriter{Raw: stdout}, &command.EscapingWriter{Raw: stderr}
	defer func() { a.Out, a.Err = stdout, stderr }()
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	strictVerbs(root) // must follow SetOut: cobra's built-in commands capture the writer
	began := watchBegin(root)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return command.ExitOK
	}
	if code, ok := errors.AsType[command.ExitError](err); ok {
		if code == command.ExitInterrupted && ctx.Err() != nil && a.DieOfInterrupt != nil {
			a.DieOfInterrupt()
		}
		return int(code)
	}
	if _, ok := errors.AsType[command.UsageError](err); !ok && !*began {
		err = command.Usage(err, cmd.CommandPath())
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return command.ExitInterrupted
	}
	return a.invocation().PrintError(err)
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
		RunE:          command.NeedVerb,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if err := checkEmptyFlags(cmd); err != nil {
			return err
		}
		return a.invocation().ApplyProfile(cmd)
	}
	root.SetVersionTemplate(selfcmd.VersionLine(a.Version))
	root.SetFlagErrorFunc(flagError)
	root.SuggestionsMinimumDistance = 2
	addCommands(root, a.invocation())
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
			cmd.Args, cmd.RunE = cobra.ArbitraryArgs, command.NeedVerb
		case "help":
			cmd.Run = nil
			cmd.RunE = func(_ *cobra.Command, args []string) error {
				found, rest, err := root.Find(args)
				if err != nil {
					return command.Usage(err, root.CommandPath())
				}
				return command.NeedVerb(found, rest)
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
	return command.Usage(err, cmd.CommandPath())
}
