package queuecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) operationCommand() *cobra.Command {
	return command.Noun("operation", "List, pause, resume and stop redrives", a.operationList(),
		a.operationChange("pause", "Pause a redrive", "paused"),
		a.operationChange("resume", "Resume a paused redrive", "resumed"),
		a.operationChange("stop", "Stop a redrive; the remaining messages stay in their queue", "stopped"))
}

func (a *app) operationList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List running and recent redrives", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			operations := []apitypes.Operation{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("operations", "", ""), nil, &operations); err != nil {
				return err
			}
			defer a.WarnIfPartial(&c, "redrives")
			return a.Show(operations, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "ID", "NODE", "QUEUE", "TO", "STATE", "DONE", "TOTAL", "SKIPPED", "AGAIN", "ERROR")
				for i := range operations {
					op := &operations[i]
					t.Row(op.ID, op.Node, op.Queue, op.To, op.State, op.Done, op.Total, op.Skipped, op.Again, op.Error)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

// operationChange returns the command 'operation pause', 'operation resume' or 'operation stop'.
func (a *app) operationChange(verb, short, done string) *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: verb + " ID", Short: short, Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := c.Ask(cmd.Context(), "POST", c.Path("operations", ids[0], verb), nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "operation %s %s\n", ids[0], done)
			return nil
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}
