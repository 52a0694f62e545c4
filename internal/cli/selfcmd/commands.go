package selfcmd

import (
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// app is the receiver of this package's commands.
type app struct{ *command.Invocation }

// Commands returns the commands that the help lists under "This command line".
func Commands(inv *command.Invocation) []*cobra.Command {
	a := &app{inv}
	return []*cobra.Command{a.manualCommand(), a.profileCommand(), a.versionCommand()}
}
