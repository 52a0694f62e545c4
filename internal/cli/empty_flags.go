package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

var (
	// destructiveVerbs name the commands that delete, move, copy or overwrite something.
	destructiveVerbs = []string{
		"ack", "allow", "alter", "alter-subscription", "cancel", "claim", "clear", "close",
		"copy", "delete", "delete-consumer", "deny", "import", "merge", "now",
		"purge", "redrive", "remove", "revoke", "seek", "set", "split", "subscribe", "take-over", "trim", "unsubscribe",
	}
	// selectorFlags name the flags that select what such a command acts on.
	selectorFlags = []string{
		"apply-to", "default", "exchange", "filter", "from", "group", "name", "stream", "timeline", "topic", "transactional-id", "vhost",
	}
)

// checkEmptyFlags returns a usage error if a destructive command is given an empty selector. That
// is usually an unset shell variable, and without the flag the command would act on more objects,
// or on others.
func checkEmptyFlags(cmd *cobra.Command) error {
	if !slices.Contains(destructiveVerbs, cmd.Name()) {
		return nil
	}
	for _, name := range selectorFlags {
		f := cmd.Flags().Lookup(name)
		if f == nil || !f.Changed {
			continue
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if len(values) == 0 || slices.Contains(values, "") {
			return command.Usage(fmt.Errorf("--%s is empty; is a variable not set?", name), cmd.CommandPath())
		}
	}
	return nil
}
