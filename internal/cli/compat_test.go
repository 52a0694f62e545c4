package cli

import (
	"flag"
	"io"
	"regexp"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/testkit/compat"
)

var rewrite = flag.Bool("rewrite", false, "add what is new to the list of commands and flags")

// No released command, flag, flag type, shorthand or environment variable is removed.
func TestNothingLeavesTheCommandLine(t *testing.T) {
	app := &App{Out: io.Discard, Err: io.Discard}
	root := app.root()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	variable := regexp.MustCompile(`\bPOLYLOG_[A-Z_]+`)
	var has []string
	var list func(parent string, cmd *cobra.Command)
	list = func(parent string, cmd *cobra.Command) {
		path := parent + cmd.Name()
		has = append(has, path)
		for _, alias := range cmd.Aliases {
			has = append(has, parent+alias)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			has = append(has, path+" --"+f.Name+" "+f.Value.Type())
			if f.Shorthand != "" {
				has = append(has, path+" -"+f.Shorthand+" = --"+f.Name)
			}
			for _, name := range variable.FindAllString(f.Usage, -1) {
				has = append(has, path+" "+name)
			}
		})
		for _, verb := range cmd.Commands() {
			list(path+" ", verb)
		}
	}
	list("", root)
	compat.Keep(t, "../testkit/compat/commands.txt", has, *rewrite)
}
