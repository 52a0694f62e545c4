package datacmd

import (
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
)

func (a *app) shovelCommand() *cobra.Command {
	return command.Noun("shovel", "Set, list and delete shovels, which move messages between servers",
		a.shovelSet(), a.shovelList(), a.shovelDelete())
}

// shovelInfo is a shovel as RabbitMQ's management API shows it.
type shovelInfo struct {
	Name        string `json:"name"`
	Vhost       string `json:"vhost"`
	State       string `json:"state"`
	Since       string `json:"timestamp"`
	Moved       uint64 `json:"forwarded"`
	Source      string `json:"src_uri,omitempty"`
	Destination string `json:"dest_uri,omitempty"`
	Reason      string `json:"reason,omitempty"`
}

func (a *app) shovelSet() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "set NAME SETTING=VALUE...", Short: "Move messages from one server to another", Args: command.Args(2, -1),
		Long: "Move messages from one AMQP server to another, or within this one, as RabbitMQ's dynamic shovels do.\n" +
			"amqp:// is this server. A message leaves its queue when the destination has confirmed it.\n\n" +
			"Settings are RabbitMQ's: src-uri, src-queue or src-exchange, src-exchange-key, src-prefetch-count, src-delete-after,\n" +
			"dest-uri, dest-queue or dest-exchange, dest-exchange-key, dest-add-forward-headers, dest-publish-properties, ack-mode,\n" +
			"reconnect-delay and more.",
		Example: "  polylog shovel set orders src-uri=amqp://mover:secret@rabbit src-queue=orders dest-uri=amqp:// dest-queue=orders\n" +
			"  polylog shovel set back src-uri=amqp:// src-queue=failed dest-uri=amqp:// dest-queue=work src-delete-after=queue-length",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := setParameter(cmd, &c, "shovel", args); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "shovel %s set\n", args[0])
			return nil
		},
	}
	return command.VhostFlag(a.ManagementFlags(cmd, &c), &c)
}

// setParameter sets a runtime parameter of a component. args holds its name, then its
// name=value settings.
func setParameter(cmd *cobra.Command, c *command.APIClient, component string, args []string) error {
	value, err := command.ParseWithUnits(command.RabbitUnits, command.ParseArguments, args[1:])
	if err != nil {
		return command.Usage(err, cmd.CommandPath())
	}
	return c.Ask(cmd.Context(), "PUT", parameterPath(c, component, args[0]), map[string]any{"value": value}, nil)
}

func parameterPath(c *command.APIClient, component, name string) string {
	return "/api/parameters/" + component + "/" + url.PathEscape(c.Tenant) + "/" + url.PathEscape(name)
}

func (a *app) shovelList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all shovels with their state", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			shovels := []shovelInfo{}
			if err := c.Ask(cmd.Context(), "GET", "/api/shovels", nil, &shovels); err != nil {
				return err
			}
			return a.Show(shovels, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "VHOST", "NAME", "STATE", "SINCE", "MOVED", "FROM", "TO", "REASON")
				for _, s := range shovels {
					t.Row(s.Vhost, s.Name, s.State, s.Since, s.Moved, s.Source, s.Destination, s.Reason)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.ManagementFlags(cmd, &c))
}

func (a *app) shovelDelete() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Stop and delete shovels", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				path := "/api/shovels/vhost/" + url.PathEscape(c.Tenant) + "/" + url.PathEscape(name)
				if err := c.Ask(cmd.Context(), "DELETE", path, nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "shovel %s deleted\n", name)
			}
			return nil
		},
	}
	return command.VhostFlag(a.ManagementFlags(cmd, &c), &c)
}
