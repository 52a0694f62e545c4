package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) queueRedrive() *cobra.Command {
	var c adminClient
	var r apitypes.Redrive
	var edits []string
	cmd := &cobra.Command{
		Use: "redrive NAME --to QUEUE", Short: "Move the messages of a dead-letter queue to another queue", Args: arguments(1, 1),
		Long: "Move the ready messages of a queue to the end of another, in order and exactly once.\n\n" +
			"The redrive continues if this command is interrupted; see 'polylog operation'. " +
			"With --num, --filter, --edit or --stop-after, or to a Kinesis stream, or from a standard to a FIFO queue, " +
			"a crash of the server ends it, and can leave some messages in both queues.",
		Example: "  polylog queue redrive failed --to work --rate 100\n" +
			`  polylog queue redrive failed --to work --filter '$.currency=eur' --edit 'currency="EUR"'`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if r.To == "" {
				return usageError{errors.New("--to must name the destination queue"), cmd.CommandPath()}
			}
			if r.Max < 0 {
				return usageError{fmt.Errorf("--num is %d", r.Max), cmd.CommandPath()}
			}
			for _, text := range edits {
				path, value, ok := strings.Cut(text, "=")
				if !ok {
					return usageError{fmt.Errorf("--edit %q is not path=value", text), cmd.CommandPath()}
				}
				r.Edits = append(r.Edits, apitypes.Edit{Path: strings.Split(strings.TrimPrefix(path, "$."), "."), To: value})
			}
			var moved apitypes.Count
			if err := c.ask(cmd.Context(), "POST", c.path("queues", names[0], "redrive"), r, &moved); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "%s moved from queue %s to %s\n", plural(int(moved.Messages), "message"), names[0], r.To)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.To, "to", "", "the destination queue")
	f.Int64VarP(&r.Max, "num", "n", 0, "maximum number of messages; 0: all")
	f.Int64Var(&r.Rate, "rate", 0, "maximum messages per second; 0: no limit")
	f.StringVar(&r.Filter, "filter", "", "move only the messages that match: text, key:text, header.name:text or $.path=value")
	f.StringArrayVar(&edits, "edit", nil, "replace a field of each JSON message, path.to.field=JSON; can be given several times")
	f.Int64Var(&r.StopAfter, "stop-after", 0, "stop once this many messages are dead-lettered again; 0: never")
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

func (a *App) operationCommand() *cobra.Command {
	return noun("operation", "List, pause, resume and stop redrives", a.operationList(),
		a.operationChange("pause", "Pause a redrive", "paused"),
		a.operationChange("resume", "Resume a paused redrive", "resumed"),
		a.operationChange("stop", "Stop a redrive; the remaining messages stay in their queue", "stopped"))
}

func (a *App) operationList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List running and recent redrives", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			operations := []apitypes.Operation{}
			if err := c.ask(cmd.Context(), "GET", c.path("operations", "", ""), nil, &operations); err != nil {
				return err
			}
			return a.show(operations, func(w io.Writer, _ bool) error {
				t := newTable(w, "ID", "NODE", "QUEUE", "TO", "STATE", "DONE", "TOTAL", "SKIPPED", "AGAIN", "ERROR")
				for i := range operations {
					op := &operations[i]
					t.row(op.ID, op.Node, op.Queue, op.To, op.State, op.Done, op.Total, op.Skipped, op.Again, op.Error)
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(vhostFlag(a.adminFlags(cmd, &c), &c))
}

// operationChange returns the command 'operation pause', 'operation resume' or 'operation stop'.
func (a *App) operationChange(verb, short, done string) *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: verb + " ID", Short: short, Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := c.ask(cmd.Context(), "POST", c.path("operations", ids[0], verb), nil, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "operation %s %s\n", ids[0], done)
			return nil
		},
	}
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}
