package queuecmd

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) mqttCommand() *cobra.Command {
	return command.Noun("mqtt", "List and delete MQTT sessions and retained messages",
		command.Noun("sessions", "List and delete the sessions of MQTT clients", a.mqttSessionList(),
			a.mqttDelete("sessions", "session", "CLIENT-ID", "Disconnect a client, publish its will, and permanently delete its session and queues")),
		command.Noun("retained", "List and delete retained messages", a.retainedList(),
			a.mqttDelete("retained", "retained message", "TOPIC", "Permanently delete a topic's retained message")))
}

// allPages returns the rows of a list whose pages name the parameter from of their successor.
func allPages[P, R any](ctx context.Context, c *command.APIClient, path string, split func(*P) (rows []R, next string)) ([]R, error) {
	all := []R{}
	for at := path; ; {
		var page P
		if err := c.Ask(ctx, "GET", at, nil, &page); err != nil {
			return nil, err
		}
		rows, next := split(&page)
		all = append(all, rows...)
		if next == "" {
			return all, nil
		}
		at = command.WithQuery(path, "from", next)
	}
}

func (a *app) mqttSessionList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the sessions, connected or not", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := allPages(cmd.Context(), &c, c.Path("mqtt/sessions", "", ""),
				func(p *apitypes.MQTTSessions) ([]apitypes.MQTTSession, string) { return p.Sessions, p.Next })
			if err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "CLIENT", "USER", "STATE", "NODE", "SINCE", "EXPIRY", "WILL")
				for _, s := range all {
					state, node := "offline", ""
					if s.Node != 0 {
						state, node = "connected", strconv.FormatUint(s.Node, 10)
					}
					t.Row(s.ClientID, s.User, state, node, s.Since.Format(time.RFC3339), time.Duration(s.ExpiryMs)*time.Millisecond, s.WillTopic)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) retainedList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list [FILTER]", Short: "List all retained messages, or those that match a topic filter", Args: command.Args(0, 1),
		Example: "  polylog mqtt retained list 'plant/+/heat'",
		RunE: func(cmd *cobra.Command, filter []string) error {
			path := c.Path("mqtt/retained", "", "")
			if len(filter) > 0 {
				path = command.WithQuery(path, "filter", filter[0])
			}
			all, err := allPages(cmd.Context(), &c, path,
				func(p *apitypes.RetainedMessages) ([]apitypes.RetainedMessage, string) { return p.Messages, p.Next })
			if err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "TOPIC", "CLIENT", "QOS", "SIZE", "PUBLISHED", "EXPIRES", "PAYLOAD")
				for _, m := range all {
					expires := ""
					if m.Expires != nil {
						expires = m.Expires.Format(time.RFC3339)
					}
					t.Row(m.Topic, m.ClientID, m.QoS, display.Size(m.Bytes), m.Published.Format(time.RFC3339), expires, m.Preview)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) mqttDelete(collection, what, argument, short string) *cobra.Command {
	var c command.APIClient
	return command.VhostFlag(a.APIFlags(&cobra.Command{
		Use: "delete " + argument, Short: short, Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.ReportOn(c.Ask(cmd.Context(), "DELETE", c.Path("mqtt/"+collection, names[0], ""), nil, nil), "%s %s deleted\n", what, names[0])
		},
	}, &c), &c)
}
