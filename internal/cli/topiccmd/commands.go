package topiccmd

import (
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/schemacmd"
)

// app is the receiver of this package's commands.
type app struct{ *command.Invocation }

// Commands returns the commands that the help lists under "Topics and streams".
func Commands(inv *command.Invocation) []*cobra.Command {
	a := &app{inv}
	return []*cobra.Command{
		a.topicCommand(), a.streamCommand(), a.groupCommand(), schemacmd.Command(inv), a.channelCommand(), a.sortedSetCommand(),
	}
}
