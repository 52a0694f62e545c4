package topiccmd

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) sortedSetCommand() *cobra.Command {
	return command.Noun("sorted-set", "Show Redis sorted sets", a.sortedSetList())
}

func (a *app) sortedSetList() *cobra.Command {
	var c command.APIClient
	return a.FormatFlag(a.APIFlags(&cobra.Command{
		Use: "list", Short: "List the sorted sets, and how full they are", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []apitypes.SortedSet
			if err := c.Ask(cmd.Context(), "GET", c.Path("sorted-sets", "", ""), nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				remarks := command.MirrorRemarks(slices.ContainsFunc(all, func(s apitypes.SortedSet) bool { return s.Mirrored }))
				t := command.NewTable(w, remarks.Columns("NAME", "MEMBERS", "BYTES", "LIMIT", "USED")...)
				for _, s := range all {
					t.Row(remarks.Cells(s.Mirrored, s.Name, s.Members, s.Bytes, s.LimitBytes, fmt.Sprintf("%d%%", s.Percent()))...)
				}
				return t.Flush()
			})
		},
	}, &c))
}
