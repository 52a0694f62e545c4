package cli

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) clockCommand() *cobra.Command {
	return noun("clock", "Show the cluster's time, and repair it after a wrong clock", a.clockStatus(), a.clockReset())
}

func (a *App) clockStatus() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show cluster time, and the nodes and shards that differ from it", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Clock
			if err := c.ask(cmd.Context(), "GET", "/v1/clock", nil, &s); err != nil {
				return err
			}
			return a.show(s, func(w io.Writer, _ bool) error {
				fmt.Fprintf(w, "%s: %s\n", s.Status, s.Message)
				return showClock(w, &s)
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) clockReset() *cobra.Command {
	var c adminClient
	var confirmed bool
	cmd := &cobra.Command{
		Use: "reset", Short: "Set log time back to the clock, so that retention and expiry resume", Args: arguments(0, 0),
		Long: "Set log time back to the clock in all shards in which a wrong clock has left it ahead.\n\n" +
			"Make sure that cluster time is right: if it is behind, messages will expire early once it is corrected.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var s apitypes.Clock
			if err := c.ask(cmd.Context(), "GET", "/v1/clock", nil, &s); err != nil {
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
			if !confirmed && (!terminal(a.In) || !a.agrees(cmd.Context(), question)) {
				return errors.New("nothing was changed; if cluster time is right, confirm with --yes")
			}
			if err := c.ask(cmd.Context(), "POST", "/v1/clock/reset", nil, &s); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "log time follows the clock again")
			return err
		},
	}
	cmd.Flags().BoolVar(&confirmed, "yes", false, "do not ask for confirmation")
	return a.adminFlags(cmd, &c)
}

func showClock(w io.Writer, s *apitypes.Clock) error {
	if _, err := fmt.Fprintf(w, "cluster time: %s\n", s.Time.Format(time.RFC3339)); err != nil || len(s.Nodes)+len(s.Shards) == 0 {
		return err
	}
	t := newTable(w, "TIME OF", "ERROR")
	for _, e := range s.Nodes {
		t.row(fmt.Sprint("node ", e.ID), e.Text())
	}
	for _, e := range s.Shards {
		t.row(fmt.Sprint("shard ", e.ID), e.Text())
	}
	return t.flush()
}
