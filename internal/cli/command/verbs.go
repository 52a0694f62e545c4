package command

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Noun returns a command that only groups verbs.
func Noun(use, short string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, RunE: NeedVerb}
	for _, verb := range verbs {
		if verb.Name() == "list" {
			verb.Aliases = []string{"ls"}
		}
	}
	cmd.AddCommand(verbs...)
	return cmd
}

// NeedVerb prints the help of a noun without a verb, and rejects an unknown verb.
func NeedVerb(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	err := fmt.Errorf("there is no '%s %s'", cmd.CommandPath(), args[0])
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		err = fmt.Errorf("%w; did you mean '%s %s'?", err, cmd.CommandPath(), near[0])
	}
	return UsageError{err, cmd.CommandPath()}
}

// Args checks that the number of arguments is in [least, most]; a maximum of -1 means no
// limit.
func Args(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || most >= 0 && len(args) > most {
			takes := strings.TrimPrefix(cmd.UseLine(), cmd.CommandPath()+" ")
			if most == 0 {
				takes = "no arguments"
			}
			return UsageError{fmt.Errorf("%s takes %s", cmd.CommandPath(), takes), cmd.CommandPath()}
		}
		if least > 0 && args[0] == "" { // no object has an empty name
			return UsageError{errors.New("the first argument is empty; is a variable not set?"), cmd.CommandPath()}
		}
		return nil
	}
}
