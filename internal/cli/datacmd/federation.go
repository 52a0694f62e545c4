package datacmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func (a *app) federationCommand() *cobra.Command {
	return command.Noun("federation", "Set and delete federation upstreams, and list the links",
		a.federationSet(), a.federationList(), a.federationDelete())
}

// upstreamComponent is the component under which RabbitMQ's runtime parameters store upstreams.
const upstreamComponent = "federation-upstream"

func (a *app) federationSet() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use:   "set UPSTREAM uri=URI SETTING=VALUE...",
		Short: "Define an upstream: another server to fetch messages from",
		Args:  command.Args(2, -1),
		Long: "Define another AMQP server as an upstream, as in RabbitMQ's federation. Exchanges and queues under a policy with\n" +
			"federation-upstream=UPSTREAM fetch messages from their namesakes on the upstream. An exchange fetches the messages\n" +
			"that match its bindings; a queue fetches only while its consumers are idle.\n\n" +
			"Settings are RabbitMQ's: uri, exchange, queue, expires, message-ttl, max-hops, prefetch-count, reconnect-delay, ack-mode,\n" +
			"trust-user-id, consumer-tag, queue-type, resource-cleanup-mode.",
		Example: "  polylog federation set old uri=amqp://mover:secret@rabbit expires=1h\n" +
			"  polylog policy set fetch '^orders$' --apply-to all federation-upstream=old",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := setParameter(cmd, &c, upstreamComponent, args); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "upstream %s set\n", args[0])
			return nil
		},
	}
	return command.VhostFlag(a.ManagementFlags(cmd, &c), &c)
}

// federationLink is a link as RabbitMQ's management API shows it.
type federationLink struct {
	Vhost    string `json:"vhost"`
	Type     string `json:"type"`
	Exchange string `json:"exchange,omitempty"`
	Queue    string `json:"queue,omitempty"`
	Upstream string `json:"upstream"`
	Status   string `json:"status"`
	Since    string `json:"timestamp"`
	Moved    uint64 `json:"forwarded"`
	URI      string `json:"uri"`
	Error    string `json:"error,omitempty"`
}

func (a *app) federationList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the federated exchanges and queues with the state of their links", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			links := []federationLink{}
			if err := c.Ask(cmd.Context(), "GET", "/api/federation-links", nil, &links); err != nil {
				return err
			}
			return a.Show(links, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "VHOST", "TYPE", "NAME", "UPSTREAM", "STATUS", "SINCE", "MOVED", "FROM", "ERROR")
				for _, l := range links {
					t.Row(l.Vhost, l.Type, l.Exchange+l.Queue, l.Upstream, l.Status, l.Since, l.Moved, l.URI, l.Error)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.ManagementFlags(cmd, &c))
}

func (a *app) federationDelete() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use:   "delete UPSTREAM...",
		Short: "Delete upstreams, and the messages still queued there for federated exchanges",
		Args:  command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				if err := c.Ask(cmd.Context(), "DELETE", parameterPath(&c, upstreamComponent, name), nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "upstream %s deleted\n", name)
			}
			return nil
		},
	}
	return command.VhostFlag(a.ManagementFlags(cmd, &c), &c)
}
