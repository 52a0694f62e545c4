package queuecmd

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) scheduleCommand() *cobra.Command {
	return command.Noun("schedule", "List, cancel and deliver scheduled messages", a.scheduleList(),
		a.scheduleChange("cancel", "Cancel scheduled messages: they will never be delivered", "cancelled"),
		a.scheduleChange("now", "Deliver scheduled messages at once", "delivered"))
}

func (a *app) scheduleList() *cobra.Command {
	var c command.APIClient
	var most int
	cmd := &cobra.Command{
		Use: "list QUEUE", Short: "List the scheduled messages of a queue", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			list := []apitypes.Scheduled{}
			path := command.WithQuery(c.Path("queues", names[0], "schedule"), "max", strconv.Itoa(most))
			if err := c.Ask(cmd.Context(), "GET", path, nil, &list); err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "OFFSET", "AT", "LEVEL")
				for _, x := range list {
					t.Row(x.Offset, time.UnixMilli(x.At).UTC().Format(time.RFC3339Nano), x.Level)
				}
				return t.Flush()
			})
		},
	}
	cmd.Flags().IntVarP(&most, "num", "n", 100, "maximum number of messages")
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

// scheduleChange returns the command 'schedule cancel' or 'schedule now'.
func (a *app) scheduleChange(verb, short, done string) *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: verb + " QUEUE OFFSET...", Short: short, Args: command.Args(2, -1),
		Example: "  polylog schedule list reminders\n  polylog schedule " + verb + " reminders 17",
		RunE: func(cmd *cobra.Command, args []string) error {
			list := []apitypes.Scheduled{}
			err := c.Ask(cmd.Context(), "GET", command.WithQuery(c.Path("queues", args[0], "schedule"), "max", "100000"), nil, &list)
			if err != nil {
				return err
			}
			for _, text := range args[1:] {
				offset, err := strconv.ParseInt(text, 10, 64)
				if err != nil {
					return command.Usage(fmt.Errorf("%q is not an offset", text), cmd.CommandPath())
				}
				x, ok := scheduledAt(list, offset)
				if !ok {
					return command.Hinted(fmt.Errorf("message %d of queue %s is not scheduled", offset, args[0]),
						"'polylog schedule list' lists the scheduled messages", command.ExitNotFound)
				}
				if err := c.Ask(cmd.Context(), "POST", c.Path("queues", args[0], "schedule/"+verb), x, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "message %d of queue %s %s\n", offset, args[0], done)
			}
			return nil
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func scheduledAt(list []apitypes.Scheduled, offset int64) (apitypes.Scheduled, bool) {
	for _, x := range list {
		if x.Offset == offset {
			return x, true
		}
	}
	return apitypes.Scheduled{}, false
}

// policySettings lists the settings that have an effect. RabbitMQ's storage and placement
// settings are accepted too.
const policySettings = "message-ttl, expires, max-length, max-length-bytes, overflow, delivery-limit (of quorum queues), consumer-timeout, " +
	"dead-letter-exchange, dead-letter-routing-key, dead-letter-strategy; max-age and stream-max-segment-size-bytes of streams; retry-first-ms, retry-cap-ms, retry-factor, retry-jitter, " +
	"retry-attempts, rate-limit, in-flight-limit, retention-ms; delayed-retry-type (all, failed or disabled), delayed-retry-min, delayed-retry-max; " +
	"alternate-exchange of exchanges; federation-upstream, federation-upstream-set or federation-upstream-pattern"
