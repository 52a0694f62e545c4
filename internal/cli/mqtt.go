package cli

import (
	"context"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) mqttCommand() *cobra.Command {
	return noun("mqtt", "List and delete MQTT sessions and retained messages",
		noun("sessions", "List and delete the sessions of MQTT clients", a.mqttSessionList(),
			a.mqttDelete("sessions", "session", "CLIENT-ID", "Disconnect a client, publish its will, and permanently delete its session and queues")),
		noun("retained", "List and delete retained messages", a.retainedList(),
			a.mqttDelete("retained", "retained message", "TOPIC", "Permanently delete a topic's retained message")))
}

// allPages returns the rows of a list whose pages name the parameter from of their successor.
func allPages[P, R any](ctx context.Context, c *adminClient, path string, split func(*P) (rows []R, next string)) ([]R, error) {
	all := []R{}
	for at := path; ; {
		var page P
		if err := c.ask(ctx, "GET", at, nil, &page); err != nil {
			return nil, err
		}
		rows, next := split(&page)
		if all = append(all, rows...); next == "" {
			return all, nil
		}
		at = with(path, "from", next)
	}
}

func (a *App) mqttSessionList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the sessions, connected or not", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := allPages(cmd.Context(), &c, c.path("mqtt/sessions", "", ""),
				func(p *apitypes.MQTTSessions) ([]apitypes.MQTTSession, string) { return p.Sessions, p.Next })
			if err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				t := newTable(w, "CLIENT", "USER", "STATE", "NODE", "SINCE", "EXPIRY", "WILL")
				for _, s := range all {
					state, node := "offline", ""
					if s.Node != 0 {
						state, node = "connected", strconv.FormatUint(s.Node, 10)
					}
					t.row(s.ClientID, s.User, state, node, s.Since.Format(time.RFC3339), time.Duration(s.ExpiryMs)*time.Millisecond, s.WillTopic)
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(vhostFlag(a.adminFlags(cmd, &c), &c))
}

func (a *App) retainedList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list [FILTER]", Short: "List all retained messages, or those that match a topic filter", Args: arguments(0, 1),
		Example: "  polylog mqtt retained list 'plant/+/heat'",
		RunE: func(cmd *cobra.Command, filter []string) error {
			path := c.path("mqtt/retained", "", "")
			if len(filter) > 0 {
				path = with(path, "filter", filter[0])
			}
			all, err := allPages(cmd.Context(), &c, path,
				func(p *apitypes.RetainedMessages) ([]apitypes.RetainedMessage, string) { return p.Messages, p.Next })
			if err != nil {
				return err
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				t := newTable(w, "TOPIC", "CLIENT", "QOS", "SIZE", "PUBLISHED", "EXPIRES", "PAYLOAD")
				for _, m := range all {
					expires := ""
					if m.Expires != nil {
						expires = m.Expires.Format(time.RFC3339)
					}
					t.row(m.Topic, m.ClientID, m.QoS, display.Size(m.Bytes), m.Published.Format(time.RFC3339), expires, m.Preview)
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(vhostFlag(a.adminFlags(cmd, &c), &c))
}

func (a *App) mqttDelete(collection, what, argument, short string) *cobra.Command {
	var c adminClient
	return vhostFlag(a.adminFlags(&cobra.Command{
		Use: "delete " + argument, Short: short, Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return a.reportOn(c.ask(cmd.Context(), "DELETE", c.path("mqtt/"+collection, names[0], ""), nil, nil), "%s %s deleted\n", what, names[0])
		},
	}, &c), &c)
}
