package topiccmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) channelCommand() *cobra.Command {
	return command.Noun("channel", "List the channels of Redis' publish and subscribe", a.channelList())
}

func (a *app) channelList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the Redis channels and patterns that have subscribers at any node", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all apitypes.Channels
			if err := c.Ask(cmd.Context(), "GET", "/v1/channels", nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error { return writeChannels(w, &all) })
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func writeChannels(w io.Writer, all *apitypes.Channels) error {
	t := command.NewTable(w, "NAME", "KIND", "SUBSCRIBERS")
	for _, c := range all.Channels {
		t.Row(c.Name, c.Kind, c.Subscribers)
	}
	lines := all.Disconnects()
	if err := t.Flush(); err != nil || len(lines) == 0 {
		return err
	}
	_, err := fmt.Fprintf(w, "\nSubscribers that node %d has disconnected:\n  %s\n", all.Node, strings.Join(lines, "\n  "))
	return err
}
