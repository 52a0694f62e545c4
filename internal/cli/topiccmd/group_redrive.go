package topiccmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) groupRedrive() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "redrive NAME", Short: "Redeliver the records that a share group has given up on", Args: command.Args(1, 1),
		Long: "Redeliver the records that a share group has rejected or that reached its delivery limit,\n" +
			"if their topics still have them. Other groups are not affected, and\nthe dead-letter topic is unchanged.",
		RunE: func(cmd *cobra.Command, names []string) error {
			var n apitypes.Count
			if err := c.Ask(cmd.Context(), "POST", c.Path("groups", names[0], "redrive"), nil, &n); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "group %s gets %s again\n", names[0], command.Plural(int(n.Messages), "record"))
			return nil
		},
	}
	return a.APIFlags(cmd, &c)
}
