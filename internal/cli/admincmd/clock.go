package admincmd

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) clockCommand() *cobra.Command {
	return command.Noun("clock", "Show the cluster's time, and repair it after a wrong clock", a.clockStatus(), a.clockReset())
}

func (a *app) clockStatus() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show cluster time, and the nodes and shards that differ from it", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Clock
			if err := c.Ask(cmd.Context(), "GET", "/v1/clock", nil, &s); err != nil {
				return err
			}
			return a.Show(s, func(w io.Writer, _ bool) error {
				fmt.Fprintf(w, "%s: %s\n", s.Status, s.Message)
				return showClock(w, &s)
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) clockReset() *cobra.Command {
	var c command.APIClient
	var confirmed bool
	cmd := &cobra.Command{
		Use: "reset", Short: "Set log time back to the clock, so that retention and expiry resume", Args: command.Args(0, 0),
		Long: "Set log time back to the clock in all shards in which a wrong clock has left it ahead.\n\n" +
			"Make sure that cluster time is right: if it is behind, messages will expire early once it is corrected.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Clock
			if err := c.Ask(cmd.Context(), "GET", "/v1/clock", nil, &s); err != nil {
				return err
			}
			if len(s.Shards) == 0 {
				_, err := fmt.Fprintln(a.Out, "log time is not ahead in any shard")
				return err
			}
			if err := showClock(a.Out, &s); err != nil {
				return err
			}
			const question = "Is cluster time right, and should log time be set back to it?"
			if !confirmed && (!command.IsTerminal(a.In) || !a.Confirm(cmd.Context(), question)) {
				return errors.New("nothing was changed; if cluster time is right, confirm with --yes")
			}
			if err := c.Ask(cmd.Context(), "POST", "/v1/clock/reset", nil, &s); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "log time follows the clock again")
			return err
		},
	}
	cmd.Flags().BoolVar(&confirmed, "yes", false, "do not ask for confirmation")
	return a.APIFlags(cmd, &c)
}

func showClock(w io.Writer, s *apitypes.Clock) error {
	if _, err := fmt.Fprintf(w, "cluster time: %s\n", s.Time.Format(time.RFC3339)); err != nil || len(s.Nodes)+len(s.Shards) == 0 {
		return err
	}
	t := command.NewTable(w, "TIME OF", "ERROR")
	for _, e := range s.Nodes {
		t.Row(fmt.Sprint("node ", e.ID), e.Text())
	}
	for _, e := range s.Shards {
		t.Row(fmt.Sprint("shard ", e.ID), e.Text())
	}
	return t.Flush()
}
