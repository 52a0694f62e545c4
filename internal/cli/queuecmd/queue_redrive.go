package queuecmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) queueRedrive() *cobra.Command {
	var c command.APIClient
	var r apitypes.Redrive
	var edits []string
	cmd := &cobra.Command{
		Use: "redrive NAME --to QUEUE", Short: "Move the messages of a dead-letter queue to another queue", Args: command.Args(1, 1),
		Long: "Move the ready messages of a queue to the end of another, in order and exactly once.\n\n" +
			"The redrive continues if this command is interrupted; see 'polylog operation'. " +
			"With --num, --filter, --edit or --stop-after, or to a Kinesis stream, or from a standard to a FIFO queue, " +
			"a crash of the server ends it, and can leave some messages in both queues.",
		Example: "  polylog queue redrive failed --to work --rate 100\n" +
			`  polylog queue redrive failed --to work --filter '$.currency=eur' --edit 'currency="EUR"'`,
		RunE: func(cmd *cobra.Command, names []string) error {
			if r.To == "" {
				return command.Usage(errors.New("--to must name the destination queue"), cmd.CommandPath())
			}
			if r.Max < 0 {
				return command.Usage(fmt.Errorf("--num is %d", r.Max), cmd.CommandPath())
			}
			for _, text := range edits {
				path, value, ok := strings.Cut(text, "=")
				if !ok {
					return command.Usage(fmt.Errorf("--edit %q is not path=value", text), cmd.CommandPath())
				}
				r.Edits = append(r.Edits, apitypes.Edit{Path: strings.Split(strings.TrimPrefix(path, "$."), "."), To: value})
			}
			var moved apitypes.Count
			if err := c.Ask(cmd.Context(), "POST", c.Path("queues", names[0], "redrive"), r, &moved); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "%s moved from queue %s to %s\n", command.Plural(int(moved.Messages), "message"), names[0], r.To)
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
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}
