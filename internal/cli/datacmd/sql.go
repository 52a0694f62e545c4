package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/sqlscript"
	"github.com/polylog-mq/polylog/internal/ops/ksqltypes"
	"github.com/polylog-mq/polylog/internal/sql/plan"
)

func (a *app) sqlCommand() *cobra.Command {
	s := &sqlSession{app: a, properties: ksqltypes.Values{}, variables: ksqltypes.Values{}}
	var texts, files, variables, properties []string
	cmd := &cobra.Command{
		Use: "sql", Short: "Run SQL statements, interactively or from a file",
		Long: "Run SQL statements: those of --execute, those of --file, or those on standard input. On a terminal, start a shell.\n\n" +
			"A script stops at the first statement that fails. A SELECT with EMIT CHANGES runs until its LIMIT or Ctrl-C.\n" +
			"With --format json, a SELECT prints one object per row, and other statements print the API's answer.",
		Example: "  polylog sql\n  polylog sql -e 'SELECT * FROM orders WHERE total > 100 LIMIT 10'\n" +
			"  polylog sql -f pipeline.sql --define region=eu\n  polylog sql test pipeline_test.sql",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return command.Hinted(fmt.Errorf("there is no 'polylog sql %.40s'", args[0]),
					"pass statements with -e, or a file with -f; see 'polylog sql --help'", command.ExitUsage)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(s.configure(variables, properties), a.checkFormat()); err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			if len(texts)+len(files) == 0 && command.IsTerminal(a.In) && command.IsTerminal(a.Out) {
				return s.shell(cmd.Context())
			}
			scripts, err := a.readScripts(cmd.Context(), texts, files)
			for i := 0; i < len(scripts) && err == nil; i++ {
				err = s.run(cmd.Context(), scripts[i])
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringArrayVarP(&texts, "execute", "e", nil, "statements to run; can be given several times")
	f.StringArrayVarP(&files, "file", "f", nil, "a file of statements to run before those of --execute, or - for standard input; can be given several times")
	f.StringArrayVarP(&variables, "define", "d", nil, "name=value, a variable as DEFINE sets it; can be given several times")
	f.StringArrayVar(&properties, "set", nil, "name=value, a property as SET sets it, such as auto.offset.reset=earliest; can be given several times")
	f.StringVarP(&a.Format, "format", "o", command.FormatText, "output format: text, wide, json or yaml")
	command.CompleteWords(cmd, "format", command.FormatText, command.FormatWide, command.FormatJSON, command.FormatYAML)
	command.VhostFlag(a.APIFlags(command.FormatAlias(cmd, ""), &s.client), &s.client)
	f.Lookup("user").Usage = "name:password; also " + command.UserEnv + ". Not needed on the server's machine"
	f.Lookup("timeout").Usage = "how long to wait for the server; if not given, statements have no time limit"
	s.client.KeepAlive, cmd.ValidArgsFunction = true, cobra.NoFileCompletions
	s.client.Progress = command.StatusLine{} // its line would get between the rows of a query
	cmd.AddCommand(a.sqlTestCommand())
	return cmd
}

// checkFormat refuses an unknown --format before a command has changed anything.
func (a *app) checkFormat() error {
	if a.Format == command.FormatJSON || a.Format == command.FormatYAML {
		return nil
	}
	return a.Show(nil, func(io.Writer, bool) error { return nil })
}

// configure sets variables and properties that are given as name=value.
func (s *sqlSession) configure(variables, properties []string) error {
	for i, pair := range append(variables, properties...) {
		name, value, ok := strings.Cut(pair, "=")
		switch {
		case !ok || name == "":
			return fmt.Errorf("%q is not name=value", pair)
		case i < len(variables):
			s.define(name, value)
		default:
			if err := plan.CheckProperty(name, value); err != nil {
				return err
			}
			s.properties[name] = value
		}
	}
	return nil
}

// readScripts reads all scripts before any runs. Without texts and files it reads standard input.
func (a *app) readScripts(ctx context.Context, texts, files []string) (scripts []*sqlscript.Script, err error) {
	if len(texts)+len(files) == 0 {
		files = []string{"-"}
	}
	for _, path := range files {
		var script *sqlscript.Script
		if path == "-" {
			script, err = sqlscript.Read(command.Interruptible(ctx, a.In))
		} else {
			script, err = sqlscript.ReadFile(path)
			if errors.Is(err, os.ErrNotExist) {
				return nil, command.Hinted(err, "--file takes a file of statements, --execute the statements themselves, and --format the output format", command.ExitFailed)
			}
		}
		if err != nil {
			return nil, err
		}
		scripts = append(scripts, script)
	}
	for _, text := range texts {
		if strings.TrimSpace(text) == "" {
			return nil, command.Usage(errors.New("--execute is empty; is a variable not set?"), "polylog sql")
		}
		scripts = append(scripts, &sqlscript.Script{Text: strings.ReplaceAll(text, "\r\n", "\n")})
	}
	return scripts, nil
}
