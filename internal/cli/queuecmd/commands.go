package queuecmd

import (
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

// app is the receiver of this package's commands.
type app struct{ *command.Invocation }

// Commands returns the commands that the help lists under "Queues and routing".
func Commands(inv *command.Invocation) []*cobra.Command {
	a := &app{inv}
	return []*cobra.Command{
		a.queueCommand(), a.exchangeCommand(), a.bindingCommand(), a.snsCommand(), a.mqttCommand(),
		a.policyCommand(), a.scheduleCommand(), a.operationCommand(),
	}
}
