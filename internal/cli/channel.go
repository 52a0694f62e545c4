package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) channelCommand() *cobra.Command {
	return noun("channel", "List the channels of Redis' publish and subscribe", a.channelList())
}

func (a *App) channelList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the Redis channels and patterns that have subscribers at any node", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all apitypes.Channels
			if err := c.ask(cmd.Context(), "GET", "/v1/channels", nil, &all); err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error { return writeChannels(w, &all) })
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func writeChannels(w io.Writer, all *apitypes.Channels) error {
	t := newTable(w, "NAME", "KIND", "SUBSCRIBERS")
	for _, c := range all.Channels {
		t.row(c.Name, c.Kind, c.Subscribers)
	}
	lines := all.Disconnects()
	if err := t.flush(); err != nil || len(lines) == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "\nSubscribers that node %d has disconnected:\n  %s\n", all.Node, strings.Join(lines, "\n  "))
	return err
}
