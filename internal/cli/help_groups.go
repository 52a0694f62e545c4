package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// helpGroups sorts the top-level commands by task, for --help and for the manual.
var helpGroups = []struct {
	title    string
	commands []string
}{
	{"Get started", []string{"serve", "run", "produce", "consume", "env"}},
	{"Topics and streams", []string{"topic", "stream", "group", "schema", "channel", "sorted-set"}},
	{"Queues and routing", []string{"queue", "exchange", "binding", "sns", "mqtt", "policy", "schedule", "operation"}},
	{"Process and move data", []string{"sql", "connector", "mirror", "shovel", "federation"}},
	{"Control access", []string{"user", "permission", "token", "access-key", "vhost", "quota"}},
	{"Monitor and troubleshoot", []string{"health", "check", "message", "connection", "generate", "bench", "debug"}},
	{"Configure, scale and back up", []string{"config", "definitions", "cluster", "clock", "tier", "backup", "trash"}},
	{"This command line", []string{"profile", "completion", "version", "help"}},
}

// groupCommands assigns root's commands to their groups. Cobra's own commands must already exist.
func groupCommands(root *cobra.Command) {
	for _, g := range helpGroups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
		for _, cmd := range root.Commands() {
			if slices.Contains(g.commands, cmd.Name()) {
				cmd.GroupID = g.title
			}
		}
	}
}
