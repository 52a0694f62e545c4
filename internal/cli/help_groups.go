package cli

import (
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/accesscmd"
	"github.com/polylog-mq/polylog/internal/cli/admincmd"
	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/datacmd"
	"github.com/polylog-mq/polylog/internal/cli/monitorcmd"
	"github.com/polylog-mq/polylog/internal/cli/queuecmd"
	"github.com/polylog-mq/polylog/internal/cli/selfcmd"
	"github.com/polylog-mq/polylog/internal/cli/startcmd"
	"github.com/polylog-mq/polylog/internal/cli/topiccmd"
)

// ownGroup is the title of the group that also has cobra's commands, help and completion.
const ownGroup = "This command line"

// helpGroups sorts the top-level commands by task, for --help and for the manual. Each group is a package.
var helpGroups = []struct {
	title    string
	commands func(*command.Invocation) []*cobra.Command
}{
	{"Get started", startcmd.Commands},
	{"Topics and streams", topiccmd.Commands},
	{"Queues and routing", queuecmd.Commands},
	{"Process and move data", datacmd.Commands},
	{"Control access", accesscmd.Commands},
	{"Monitor and troubleshoot", monitorcmd.Commands},
	{"Configure, scale and back up", admincmd.Commands},
	{ownGroup, selfcmd.Commands},
}

// addCommands adds every group with its commands to root.
func addCommands(root *cobra.Command, inv *command.Invocation) {
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
		for _, cmd := range g.commands(inv) {
			cmd.GroupID = g.title
			root.AddCommand(cmd)
		}
	}
	root.SetHelpCommandGroupID(ownGroup)
	root.SetCompletionCommandGroupID(ownGroup)
}
