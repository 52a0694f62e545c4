package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) sortedSetCommand() *cobra.Command {
	return noun("sorted-set", "Show Redis sorted sets", a.sortedSetList())
}

func (a *App) sortedSetList() *cobra.Command {
	var c adminClient
	return a.formatFlag(a.adminFlags(&cobra.Command{
		Use: "list", Short: "List the sorted sets, and how full they are", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []apitypes.SortedSet
			if err := c.ask(cmd.Context(), "GET", c.path("sorted-sets", "", ""), nil, &all); err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				remarks := mirrorRemarks(slices.ContainsFunc(all, func(s apitypes.SortedSet) bool { return s.Mirrored }))
				t := newTable(w, remarks.columns("NAME", "MEMBERS", "BYTES", "LIMIT", "USED")...)
				for _, s := range all {
					t.row(remarks.cells(s.Mirrored, s.Name, s.Members, s.Bytes, s.LimitBytes, fmt.Sprintf("%d%%", s.Percent()))...)
				}
				return t.flush()
			})
		},
	}, &c))
}
