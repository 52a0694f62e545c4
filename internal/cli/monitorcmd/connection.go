package monitorcmd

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

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) connectionCommand() *cobra.Command {
	return command.Noun("connection", "List and close the connections of all protocols", a.connectionList(), a.connectionClose())
}

func (a *app) connectionList() *cobra.Command {
	var c command.APIClient
	var protocol string
	protocols := []string{"kafka", "amqp", "mqtt", "stomp", "redis", "aws"}
	cmd := &cobra.Command{
		Use: "list", Short: "List the connections of all protocols and nodes", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if protocol != "" && !slices.Contains(protocols, protocol) {
				return command.Usage(fmt.Errorf("there is no protocol %q: kafka, amqp, mqtt, stomp, redis or aws", protocol), cmd.CommandPath())
			}
			connections := []apitypes.Connection{}
			if err := c.Ask(cmd.Context(), "GET", "/v1/connections", nil, &connections); err != nil {
				return err
			}
			connections = slices.DeleteFunc(connections, func(x apitypes.Connection) bool { return protocol != "" && x.Protocol != protocol })
			defer a.WarnIfPartial(&c, "connections")
			return a.Show(connections, func(w io.Writer, wide bool) error { return writeConnections(w, connections, wide) })
		},
	}
	cmd.Flags().StringVar(&protocol, "protocol", "", "list only kafka, amqp, mqtt, stomp, redis or aws (SQS and Kinesis) connections")
	command.CompleteWords(cmd, "protocol", protocols...)
	return a.FormatFlag(a.APIFlags(cmd, &c))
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
	t := command.NewTable(w, columns...)
	for i := range connections {
		x := &connections[i]
		ifAMQP := func(n int64) string { return command.TextIf(strconv.FormatInt(n, 10), x.Deliveries != nil) }
		cells := []any{
			x.Name, x.User, x.Vhost, ifAMQP(int64(x.Channels)),
			time.UnixMilli(x.Connected).UTC().Format(time.RFC3339), cmp.Or(x.GivenName, x.Client),
		}
		if wide {
			cells = append(cells, x.State, ifAMQP(x.Received), ifAMQP(x.Sent), x.Software)
		}
		cells = append(cells, x.Protocol+command.TextIf("1.0", x.ProtocolVersion == "AMQP 1-0")+
			command.TextIf("+ws", strings.HasPrefix(x.ProtocolVersion, "Web "))+command.TextIf("+tls", x.TLS), x.Node)
		if racks {
			cells = append(cells, x.Rack, command.TextIf(strconv.FormatInt(x.CrossRack, 10), x.Rack != ""))
		}
		t.Row(cells...)
	}
	return t.Flush()
}

// connectionNotListed returns the error for a connection that the server's list lacks. node is 0 for any node.
func connectionNotListed(node uint64, missing []uint64) error {
	if node == 0 && len(missing) > 0 || slices.Contains(missing, node) {
		return command.Hinted(fmt.Errorf("it was not found, but there is no answer from %s", command.NameNodes(missing)),
			"try again when 'polylog cluster status' shows all nodes alive", command.ExitRefused)
	}
	return command.Hinted(errors.New("no open connection has this name"),
		"'polylog connection list' shows the open ones", command.ExitNotFound)
}

func (a *app) connectionClose() *cobra.Command {
	var c command.APIClient
	var node uint64
	cmd := &cobra.Command{
		Use: "close NAME...", Short: "Close connections; most clients reconnect", Args: command.Args(1, -1),
		Example: "  polylog connection close '127.0.0.1:40112 -> 127.0.0.1:5672'",
		RunE: func(cmd *cobra.Command, names []string) error {
			var open []apitypes.Connection
			if err := c.Ask(cmd.Context(), "GET", "/v1/connections", nil, &open); err != nil {
				return err
			}
			return command.CheckThenApply(names, func(name string) error {
				if !slices.ContainsFunc(open, func(x apitypes.Connection) bool { return x.Name == name && (node == 0 || x.Node == node) }) {
					return command.ErrorAbout("connection", name, connectionNotListed(node, c.Missing))
				}
				return nil
			}, func(name string) error {
				path := c.Path("connections", name, "")
				if node != 0 {
					path = command.WithQuery(path, "node", strconv.FormatUint(node, 10))
				}
				if err := c.Ask(cmd.Context(), "DELETE", path, nil, nil); err != nil {
					return command.ErrorAbout("connection", name, err)
				}
				_, err := fmt.Fprintf(a.Out, "connection %s closed\n", name)
				return err
			})
		},
	}
	cmd.Flags().Uint64Var(&node, "node", 0, "the connection's node, if several nodes have a connection of this name")
	a.APIFlags(cmd, &c)
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	return cmd
}
