package queuecmd

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) queueCommand() *cobra.Command {
	return command.Noun("queue", "Create, list, describe, alter, delete, purge, peek, redrive and copy queues",
		a.queueCreate(), a.queueList(), a.queueDescribe(), a.queueAlter(),
		a.queueDelete(), a.queuePurge(), a.queuePeek(), a.queueRedrive(), a.queueCopy())
}

// queueArguments are the flags of 'queue create' that map to AMQP queue arguments.
type queueArguments struct {
	texts                                 []string
	ttl, expires                          time.Duration
	maxLength, deliveryLimit, maxPriority int64
	deadLetterQueue, deadLetterExchange   string
	singleActive, transient, autoDelete   bool
	kind                                  string
	settings, tags                        []string
}

func (q *queueArguments) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	command.ArgumentFlag(cmd, &q.texts)
	f.DurationVar(&q.ttl, "ttl", 0, "time to live of messages (x-message-ttl)")
	f.DurationVar(&q.expires, "expires", 0, "delete the queue after this long without use (x-expires)")
	f.Int64Var(&q.maxLength, "max-length", -1, "maximum number of waiting messages (x-max-length); -1: no limit")
	f.Int64Var(&q.maxPriority, "max-priority", 0, "number of priority levels above 0 (x-max-priority)")
	f.Int64Var(&q.deliveryLimit, "delivery-limit", -1, "dead-letter a message after this many requeues (x-delivery-limit); -1: never")
	f.StringVar(&q.deadLetterQueue, "dead-letter-queue", "", "the queue that receives dead letters")
	f.StringVar(&q.deadLetterExchange, "dead-letter-exchange", "", "the exchange that receives dead letters (x-dead-letter-exchange)")
	f.BoolVar(&q.singleActive, "single-active-consumer", false, "serve one consumer at a time (x-single-active-consumer)")
	f.BoolVar(&q.transient, "transient", false, "the queue does not survive a restart")
	f.BoolVar(&q.autoDelete, "auto-delete", false, "delete the queue when its last consumer leaves")
	f.StringVar(&q.kind, "type", "", "queue (the default), stream or sqs; an SQS queue whose name ends in .fifo is a FIFO queue")
	f.StringArrayVar(&q.settings, "set", nil, "a setting as for 'queue alter', name=value; can be given several times")
	f.StringArrayVar(&q.tags, "tag", nil, "a tag of an SQS queue, name=value; can be given several times")
	cmd.MarkFlagsMutuallyExclusive("dead-letter-queue", "dead-letter-exchange")
}

// declaration converts the flags to a request.
func (q *queueArguments) declaration() (n apitypes.NewQueue, err error) {
	n = apitypes.NewQueue{Type: q.kind, Durable: !q.transient, AutoDelete: q.autoDelete}
	if n.Settings, err = command.ParseWithUnits(command.QueueUnits, parseAssignments, q.settings); err != nil {
		return n, err
	}
	if n.Tags, err = parseAssignments(q.tags); err != nil {
		return n, err
	}
	if q.kind == apitypes.TypeSQS || q.kind == apitypes.TypeFIFO { // the dead-letter queue and delivery limit form an SQS redrive policy
		if q.deadLetterQueue != "" {
			n.Settings["dead-letter-target"] = q.deadLetterQueue
		}
		if q.deliveryLimit >= 0 {
			n.Settings["delivery-limit"] = strconv.FormatInt(q.deliveryLimit, 10)
		}
		q.deadLetterQueue, q.deliveryLimit = "", -1
	}
	n.Arguments, err = q.arguments()
	return n, err
}

// parseAssignments parses name=value pairs.
func parseAssignments(texts []string) (map[string]string, error) {
	values := map[string]string{}
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("%q is not name=value", text)
		}
		values[name] = value
	}
	return values, nil
}

// arguments converts the flags to AMQP queue arguments.
func (q *queueArguments) arguments() (apitypes.Arguments, error) {
	args, err := command.ParseWithUnits(command.ArgumentUnits, command.ParseArguments, q.texts)
	if err != nil {
		return nil, err
	}
	for _, n := range []struct {
		name  string
		given bool
		value any
	}{
		{"x-message-ttl", q.ttl > 0, q.ttl.Milliseconds()},
		{"x-expires", q.expires > 0, q.expires.Milliseconds()},
		{"x-max-length", q.maxLength >= 0, q.maxLength},
		{"x-max-priority", q.maxPriority > 0, q.maxPriority},
		{"x-delivery-limit", q.deliveryLimit >= 0, q.deliveryLimit},
		{"x-single-active-consumer", q.singleActive, true},
		{"x-dead-letter-exchange", q.deadLetterExchange != "" || q.deadLetterQueue != "", q.deadLetterExchange},
		{"x-dead-letter-routing-key", q.deadLetterQueue != "", q.deadLetterQueue},
	} {
		if n.given {
			args[n.name] = n.value
		}
	}
	return args, nil
}

func (a *app) queueCreate() *cobra.Command {
	var c command.APIClient
	var q queueArguments
	cmd := &cobra.Command{
		Use: "create NAME...", Short: "Create queues", Args: command.Args(1, -1),
		Long: "Create queues.\n\nA queue that exists already, with the same settings, is not an error.",
		Example: "  polylog queue create failed\n" +
			"  polylog queue create work --dead-letter-queue failed --delivery-limit 5 --max-priority 9\n" +
			"  polylog queue create orders.fifo --type sqs --set visibility-timeout=2m --set retention=24h",
		RunE: func(cmd *cobra.Command, names []string) error {
			n, err := q.declaration()
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			for _, name := range names {
				var made apitypes.Queue
				if err := c.Ask(cmd.Context(), "PUT", c.Path("queues", name, ""), n, &made); err != nil {
					return err
				}
				if made.Topic {
					fmt.Fprintf(a.Out, "%s is a topic already, and can be used as a queue\n", name)
					continue
				}
				fmt.Fprint(a.Out, c.Declared("queue", name, "exists already"))
				for _, warning := range made.Warnings {
					fmt.Fprintf(a.Err, "warning: %s\n", warning)
				}
			}
			return nil
		},
	}
	q.flags(cmd)
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) queueList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all queues", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			queues := []apitypes.Queue{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("queues", "", ""), nil, &queues); err != nil {
				return err
			}
			return a.Show(queues, func(w io.Writer, wide bool) error { return writeQueues(w, queues, wide) })
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func writeQueues(w io.Writer, queues []apitypes.Queue, wide bool) error {
	columns := []string{"NAME", "READY", "UNACKED", "CONSUMERS"}
	if wide {
		columns = append(columns, "SCHEDULED", "DYING", "BYTES", "FEATURES", "ARGUMENTS", "TYPE")
	}
	remarks := command.MirrorRemarks(slices.ContainsFunc(queues, func(q apitypes.Queue) bool { return q.Mirrored }))
	t := command.NewTable(w, remarks.Columns(columns...)...)
	for i := range queues {
		q := &queues[i]
		cells := []any{
			q.Name,
			command.OrUnknown(q.Ready, q.Unknown),
			command.OrUnknown(q.Unacked, q.Unknown),
			command.OrUnknown(q.Consumers, q.Unknown),
		}
		if wide {
			features := command.JoinNonEmpty(command.TextIf("durable", q.Durable),
				command.TextIf("auto-delete", q.AutoDelete), command.TextIf("exclusive", q.Exclusive))
			cells = append(cells, command.OrUnknown(q.Scheduled, q.Unknown), command.OrUnknown(q.Dying, q.Unknown),
				command.OrUnknown(q.Bytes, q.Unknown), features, command.ArgumentsText(q.Arguments), q.Type)
		}
		t.Row(remarks.Cells(q.Mirrored, cells...)...)
	}
	return t.Flush()
}

func (a *app) queueDescribe() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "describe NAME", Short: "Show a queue's settings and counts", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			var q apitypes.Queue
			if err := c.Ask(cmd.Context(), "GET", c.Path("queues", names[0], ""), nil, &q); err != nil {
				return err
			}
			return a.Show(q, command.WithAccount(func(w io.Writer, _ bool) error { return writeQueue(w, &q) }, q.Account))
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func writeQueue(w io.Writer, q *apitypes.Queue) error {
	t := command.NewTable(w, "name", q.Name)
	if q.Mirrored {
		t.Row("mirror", command.MirrorNotice+command.TextIf(", and delivers nothing before", q.Type != apitypes.TypeStream && !q.Topic))
	}
	for _, row := range [][2]any{
		{"vhost", q.Tenant},
		{"type", q.Type},
		{"policies", command.JoinNonEmpty(q.Policies...)},
		{"features", command.JoinNonEmpty(command.TextIf("durable", q.Durable), command.TextIf("auto-delete", q.AutoDelete), command.TextIf("exclusive", q.Exclusive), command.TextIf("at-least-once", q.AtLeastOnce))},
		{"arguments", command.ArgumentsText(q.Arguments)},
	} {
		t.Row(row[0], row[1])
	}
	for _, row := range [][2]any{
		{"ready", q.Ready},
		{"unacked", q.Unacked},
		{"scheduled", q.Scheduled},
		{"dying", q.Dying},
		{"bytes", q.Bytes},
		{"consumers", q.Consumers},
		{"published", q.Published},
		{"delivered", q.Delivered},
		{"redelivered", q.Redelivered},
		{"settled", q.Settled},
		{"offsets", fmt.Sprintf("%d to %d", q.FirstOffset, q.NextOffset)},
	} {
		t.Row(row[0], command.OrUnknown(row[1], q.Unknown))
	}
	if q.Stalled != "" {
		t.Row("stalled", q.Stalled)
	}
	if q.DeadLettersStuck != "" {
		t.Row("stuck", q.DeadLettersStuck)
	}
	for _, s := range q.Settings {
		t.Row(s.Name, cmp.Or(s.Value, s.Default)+map[string]string{"default": " (default)", "policy": " (by a policy)"}[s.Source])
	}
	for _, name := range slices.Sorted(maps.Keys(q.Attributes)) {
		t.Row(name, q.Attributes[name])
	}
	for _, name := range slices.Sorted(maps.Keys(q.Tags)) {
		t.Row("tag "+name, q.Tags[name])
	}
	return command.FlushWithWarnings(t, q.Warnings)
}

func (a *app) queueAlter() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "alter NAME SETTING=VALUE...", Short: "Change a queue's settings", Args: command.Args(2, -1),
		Long: "Change a queue's settings, at once and whatever its clients declare.\n\n" +
			"'polylog queue describe' lists the settings. An empty value restores the default. SQS attributes can also be set under Amazon's names.",
		Example: "  polylog queue alter work delivery-limit=5 dead-letter-target=failed\n  polylog queue alter orders.fifo visibility-timeout=2m",
		RunE: func(cmd *cobra.Command, args []string) error {
			settings, err := command.ParseWithUnits(command.QueueUnits, parseAssignments, args[1:])
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			var q apitypes.Queue
			if err := c.Ask(cmd.Context(), "PATCH", c.Path("queues", args[0], ""), apitypes.QueueChange{Settings: settings}, &q); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "queue %s altered\n", args[0])
			for _, s := range q.Settings {
				if _, changed := settings[s.Name]; changed && s.Source == "policy" {
					fmt.Fprintf(a.Err, "warning: a policy overrides %s with %q\n", s.Name, s.Value)
				}
			}
			return nil
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) queueDelete() *cobra.Command {
	var c command.APIClient
	var d command.Deletion
	var ifUnused, ifEmpty bool
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete queues with their messages", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return command.CheckThenApply(names, func(name string) error {
				return disposable(cmd.Context(), &c, name, ifUnused, ifEmpty)
			}, func(name string) error {
				if d.DryRun {
					return d.Explain(cmd.Context(), a.Out, &c, apitypes.TypeQueue, name, "queue "+name+" would be deleted")
				}
				path := command.WithQuery(
					command.WithQuery(d.Path(c.Path("queues", name, "")), "if-unused", strconv.FormatBool(ifUnused)),
					"if-empty",
					strconv.FormatBool(ifEmpty),
				)
				var n apitypes.Count
				if err := c.Ask(cmd.Context(), "DELETE", path, nil, &n); err != nil {
					return err
				}
				messages := command.Plural(int(n.Messages), "message")
				if n.Unknown {
					messages = "an unknown number of messages"
				}
				return a.ReportDeletion("queue "+name+" deleted, with "+messages, n.Trash)
			})
		},
	}
	cmd.Flags().BoolVar(&ifUnused, "if-unused", false, "delete only if it has no consumers")
	cmd.Flags().BoolVar(&ifEmpty, "if-empty", false, "delete only if no message waits; as in RabbitMQ, those in flight do not count")
	return command.VhostFlag(a.APIFlags(d.AddFlags(cmd), &c), &c)
}

// disposable finds out in advance whether the server would refuse to delete or
// purge a queue.
func disposable(ctx context.Context, c *command.APIClient, name string, ifUnused, ifEmpty bool) error {
	var q apitypes.Queue
	if err := c.Ask(ctx, "GET", c.Path("queues", name, ""), nil, &q); err != nil {
		return err
	}
	switch {
	case ifUnused && q.Consumers > 0:
		return command.HintedError{
			Err:  fmt.Errorf("queue %s has %s", name, command.Plural(int(q.Consumers), "consumer")),
			Code: command.ExitRefused,
		}
	case ifEmpty && q.Ready+q.Dying > 0:
		return command.HintedError{
			Err:  fmt.Errorf("queue %s has %s", name, command.Plural(int(q.Ready+q.Dying), "message")),
			Code: command.ExitRefused,
		}
	}
	return nil
}

func (a *app) queuePurge() *cobra.Command {
	var c command.APIClient
	var all bool
	cmd := &cobra.Command{
		Use: "purge NAME...", Short: "Delete the ready messages of queues", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return command.CheckThenApply(names, func(name string) error {
				return disposable(cmd.Context(), &c, name, false, false)
			}, func(name string) error {
				var n apitypes.Purged
				path := c.Path("queues", name, "purge")
				if all {
					path = command.WithQuery(path, "all", "true")
				}
				if err := c.Ask(cmd.Context(), "POST", path, nil, &n); err != nil {
					return err
				}
				if n.Retained {
					_, err := fmt.Fprintf(a.Out, "no record was deleted: %s is a topic or Kinesis stream. Its queue consumers skip %s; "+
						"'polylog topic trim' deletes records\n", name, command.Plural(int(n.Messages), "message"))
					return err
				}
				var q apitypes.Queue
				if c.Ask(cmd.Context(), "GET", c.Path("queues", name, ""), nil, &q) != nil {
					q = apitypes.Queue{} // the purge itself succeeded
				}
				if left := q.Unacked + q.Scheduled; left > 0 && !all {
					fmt.Fprintf(a.Err, "not purged: %s in flight or delayed in %s; --all deletes those too\n", command.Plural(int(left), "message"), name)
				}
				_, err := fmt.Fprintln(a.Out, purgeReport(name, n.Messages, q.Dying))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&all, "all", false, "also delete messages that are in flight, delayed or being dead-lettered")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

// purgeReport describes how many messages a purge removed and how many dead letters remain.
func purgeReport(queue string, purged, deadLetters int64) string {
	report := fmt.Sprintf("queue %s purged of %s", queue, command.Plural(int(purged), "message"))
	if deadLetters > 0 {
		report += fmt.Sprintf("\nnot purged: %s waiting for the dead-letter target. If \"polylog check dead-letters\" shows a refusal, "+
			"change the target's settings or the route, or delete the queue", command.Plural(int(deadLetters), "dead letter"))
	}
	return report
}

func (a *app) queuePeek() *cobra.Command {
	var c command.APIClient
	var most int
	cmd := &cobra.Command{
		Use: "peek NAME", Short: "Show the first messages of a queue", Args: command.Args(1, 1),
		Long: "Show the first messages of a queue.\n\nThey are read from the log, oldest first. Nothing changes: no delivery is counted.",
		RunE: func(cmd *cobra.Command, names []string) error {
			if most < 1 {
				return command.Usage(fmt.Errorf("--num is %d", most), cmd.CommandPath())
			}
			messages := []apitypes.Message{}
			path := command.WithQuery(c.Path("queues", names[0], "peek"), "max", strconv.Itoa(most))
			if err := c.Ask(cmd.Context(), "POST", path, nil, &messages); err != nil {
				return err
			}
			return a.Show(messages, func(w io.Writer, wide bool) error { return writeMessages(w, messages, wide) })
		},
	}
	cmd.Flags().IntVarP(&most, "num", "n", 10, "maximum number of messages")
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func writeMessages(w io.Writer, messages []apitypes.Message, wide bool) error {
	columns := []string{"OFFSET", "TIME", "VALUE"}
	if wide {
		columns = []string{"OFFSET", "TIME", "LEVEL", "REDELIVERED", "ATTEMPTS", "HEADERS", "VALUE"}
	}
	anyInFlight := slices.ContainsFunc(messages, func(m apitypes.Message) bool { return m.InFlight })
	if anyInFlight {
		columns = slices.Insert(columns, len(columns)-1, "STATE")
	}
	t := command.NewTable(w, columns...)
	for i := range messages {
		m := &messages[i]
		at := ""
		if m.Timestamp >= 0 {
			at = time.UnixMilli(m.Timestamp).UTC().Format(time.RFC3339)
		}
		cells := []any{m.Offset, at}
		if wide {
			var headers []string
			for _, h := range m.Headers {
				headers = append(headers, h.Key+"="+legible(h.Value))
			}
			cells = append(cells, m.Level, m.Redelivered, m.Attempts, command.JoinNonEmpty(headers...))
		}
		if m.InFlight {
			cells = append(cells, "in flight")
		} else if anyInFlight {
			cells = append(cells, "ready")
		}
		t.Row(append(cells, legible(m.Value))...)
	}
	return t.Flush()
}

// legible formats bytes for display on one line.
func legible(b *apitypes.Bytes) string {
	switch {
	case b == nil:
		return ""
	case b.Base64 != nil:
		return "base64:" + base64.StdEncoding.EncodeToString(b.Base64)
	}
	if quoted := strconv.Quote(b.Text); quoted != `"`+b.Text+`"` {
		return quoted
	}
	return b.Text
}
