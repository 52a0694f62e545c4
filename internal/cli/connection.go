package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) connectionCommand() *cobra.Command {
	return noun("connection", "List and close the connections of all protocols", a.connectionList(), a.connectionClose())
}

func (a *App) connectionList() *cobra.Command {
	var c adminClient
	var protocol string
	protocols := []string{"kafka", "amqp", "mqtt", "stomp", "redis", "aws"}
	cmd := &cobra.Command{
		Use: "list", Short: "List the connections of all protocols and nodes", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if protocol != "" && !slices.Contains(protocols, protocol) {
				return usageError{fmt.Errorf("there is no protocol %q: kafka, amqp, mqtt, stomp, redis or aws", protocol), cmd.CommandPath()}
			}
			connections := []apitypes.Connection{}
			if err := c.ask(cmd.Context(), "GET", "/v1/connections", nil, &connections); err != nil {
				return err
			}
			connections = slices.DeleteFunc(connections, func(x apitypes.Connection) bool { return protocol != "" && x.Protocol != protocol })
			return a.show(connections, func(w io.Writer, wide bool) error { return writeConnections(w, connections, wide) })
		},
	}
	cmd.Flags().StringVar(&protocol, "protocol", "", "list only kafka, amqp, mqtt, stomp, redis or aws (SQS and Kinesis) connections")
	offers(cmd, "protocol", protocols...)
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func writeConnections(w io.Writer, connections []apitypes.Connection, wide bool) error {
	columns := []string{"NAME", "USER", "VHOST", "CHANNELS", "SINCE", "CLIENT"}
	if wide {
		columns = append(columns, "STATE", "RECEIVED", "SENT", "LIBRARY")
	}
	columns = append(columns, "PROTOCOL", "NODE")
	racks := wide && slices.ContainsFunc(connections, func(x apitypes.Connection) bool { return x.Rack != "" })
	if racks {
		columns = append(columns, "RACK", "CROSS-RACK")
	}
	t := newTable(w, columns...)
	for i := range connections {
		x := &connections[i]
		ifAMQP := func(n int64) string { return yes(strconv.FormatInt(n, 10), x.Deliveries != nil) }
		cells := []any{x.Name, x.User, x.Vhost, ifAMQP(int64(x.Channels)), time.UnixMilli(x.Connected).UTC().Format(time.RFC3339), cmp.Or(x.GivenName, x.Client)}
		if wide {
			cells = append(cells, x.State, ifAMQP(x.Received), ifAMQP(x.Sent), x.Software)
		}
		cells = append(cells, x.Protocol+yes("1.0", x.ProtocolVersion == "AMQP 1-0")+yes("+ws", strings.HasPrefix(x.ProtocolVersion, "Web "))+yes("+tls", x.TLS), x.Node)
		if racks {
			cells = append(cells, x.Rack, yes(strconv.FormatInt(x.CrossRack, 10), x.Rack != ""))
		}
		t.row(cells...)
	}
	return t.flush()
}

func (a *App) connectionClose() *cobra.Command {
	var c adminClient
	var node uint64
	cmd := &cobra.Command{
		Use: "close NAME...", Short: "Close connections; most clients reconnect", Args: arguments(1, -1),
		Example: "  polylog connection close '127.0.0.1:40112 -> 127.0.0.1:5672'",
		RunE: func(cmd *cobra.Command, names []string) error {
			var open []apitypes.Connection
			if err := c.ask(cmd.Context(), "GET", "/v1/connections", nil, &open); err != nil {
				return err
			}
			return several(names, func(name string) error {
				if !slices.ContainsFunc(open, func(x apitypes.Connection) bool { return x.Name == name && (node == 0 || x.Node == node) }) {
					return about("connection", name, hinted{errors.New("no open connection has this name"), "'polylog connection list' shows the open ones", exitNotFound})
				}
				return nil
			}, func(name string) error {
				path := c.path("connections", name, "")
				if node != 0 {
					path = with(path, "node", strconv.FormatUint(node, 10))
				}
				if err := c.ask(cmd.Context(), "DELETE", path, nil, nil); err != nil {
					return about("connection", name, err)
				}
				_, err := fmt.Fprintf(a.Out, "connection %s closed\n", name)
				return err
			})
		},
	}
	cmd.Flags().Uint64Var(&node, "node", 0, "the connection's node, if several nodes have a connection of this name")
	a.adminFlags(cmd, &c)
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return cmd
}
