package cli

import (
	"fmt"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"
)

func (a *App) connectionCommand() *cobra.Command {
	return noun("connection", "List and close AMQP connections", a.connectionList(), a.connectionClose())
}

// connectionLine is a connection as RabbitMQ's management API returns it.
type connectionLine struct {
	Name      string `json:"name" yaml:"name"`
	User      string `json:"user" yaml:"user"`
	Vhost     string `json:"vhost" yaml:"vhost"`
	State     string `json:"state" yaml:"state"`
	Channels  int    `json:"channels" yaml:"channels"`
	Connected int64  `json:"connected_at" yaml:"connected_at"` // ms
	Given     string `json:"user_provided_name,omitempty" yaml:"user_provided_name,omitempty"`
	Received  int64  `json:"recv_oct" yaml:"recv_oct"` // bytes, from the client
	Sent      int64  `json:"send_oct" yaml:"send_oct"`
}

func (a *App) connectionList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List AMQP connections", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			connections := []connectionLine{}
			if err := c.ask(cmd.Context(), "GET", "/api/connections", nil, &connections); err != nil {
				return err
			}
			return a.show(connections, func(w io.Writer, wide bool) error { return writeConnections(w, connections, wide) })
		},
	}
	return a.formatFlag(a.managementFlags(cmd, &c))
}

func writeConnections(w io.Writer, connections []connectionLine, wide bool) error {
	columns := []string{"NAME", "USER", "VHOST", "CHANNELS", "SINCE", "CLIENT"}
	if wide {
		columns = append(columns, "STATE", "RECEIVED", "SENT")
	}
	t := newTable(w, columns...)
	for i := range connections {
		x := &connections[i]
		cells := []any{x.Name, x.User, x.Vhost, x.Channels, time.UnixMilli(x.Connected).UTC().Format(time.RFC3339), x.Given}
		if wide {
			cells = append(cells, x.State, x.Received, x.Sent)
		}
		t.row(cells...)
	}
	return t.flush()
}

func (a *App) connectionClose() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "close NAME...", Short: "Close connections; most clients reconnect", Args: arguments(1, -1),
		Example: "  polylog connection close '127.0.0.1:40112 -> 127.0.0.1:5672'",
		RunE: func(cmd *cobra.Command, names []string) error {
			path := func(name string) string { return "/api/connections/" + url.PathEscape(name) }
			return several(names, func(name string) error {
				return about("connection", name, c.ask(cmd.Context(), "GET", path(name), nil, nil))
			}, func(name string) error {
				if err := c.ask(cmd.Context(), "DELETE", path(name), nil, nil); err != nil {
					return about("connection", name, err)
				}
				_, err := fmt.Fprintf(a.Out, "connection %s closed\n", name)
				return err
			})
		},
	}
	a.managementFlags(cmd, &c)
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return cmd
}
