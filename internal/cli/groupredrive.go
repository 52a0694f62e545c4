package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) groupRedrive() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "redrive NAME", Short: "Redeliver the records that a share group has given up on", Args: arguments(1, 1),
		Long: "Redeliver the records that a share group has rejected or that reached its delivery limit,\n" +
			"if their topics still have them. Other groups are not affected, and\nthe dead-letter topic is unchanged.",
		RunE: func(cmd *cobra.Command, names []string) error {
			var n apitypes.Count
			if err := c.ask(cmd.Context(), "POST", c.path("groups", names[0], "redrive"), nil, &n); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "group %s gets %s again\n", names[0], plural(int(n.Messages), "record"))
			return nil
		},
	}
	return a.adminFlags(cmd, &c)
}
