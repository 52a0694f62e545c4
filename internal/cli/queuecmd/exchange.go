package queuecmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/access"
)

func (a *app) exchangeCommand() *cobra.Command {
	return command.Noun("exchange", "Create, list, describe and delete exchanges, and publish to them",
		a.exchangeCreate(), a.exchangeList(), a.exchangeDescribe(), a.exchangeDelete(), a.exchangePublish())
}

func (a *app) exchangeCreate() *cobra.Command {
	var c command.APIClient
	var n apitypes.NewExchange
	var texts []string
	var transient bool
	cmd := &cobra.Command{
		Use: "create NAME...", Short: "Create exchanges", Args: command.Args(1, -1),
		Example: "  polylog exchange create orders --type topic --argument alternate-exchange=unrouted",
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			if n.Arguments, err = command.ParseArguments(texts); err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			n.Durable = !transient
			for _, name := range names {
				if err := c.Ask(cmd.Context(), "PUT", c.Path("exchanges", name, ""), n, nil); err != nil {
					return err
				}
				fmt.Fprint(a.Out, c.Declared("exchange", name, "exists already"))
			}
			return nil
		},
	}
	f := cmd.Flags()
	command.ArgumentFlag(cmd, &texts)
	f.StringVarP(&n.Type, "type", "t", "direct", "direct, fanout, topic, headers, x-consistent-hash or x-delayed-message")
	f.BoolVar(&n.AutoDelete, "auto-delete", false, "delete the exchange when its last binding is removed")
	f.BoolVar(&n.Internal, "internal", false, "clients cannot publish to it")
	f.BoolVar(&transient, "transient", false, "the exchange does not survive a restart")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) exchangeList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all exchanges", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			exchanges := []apitypes.Exchange{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("exchanges", "", ""), nil, &exchanges); err != nil {
				return err
			}
			return a.Show(exchanges, func(w io.Writer, wide bool) error { return writeExchanges(w, exchanges, wide) })
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) exchangeDescribe() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "describe NAME", Short: "Show an exchange",
		Long: "Show an exchange, and count its unroutable messages. The default exchange is called amq.default, or ''.",
		Args: func(cmd *cobra.Command, names []string) error {
			if len(names) == 1 { // it may be empty
				return nil
			}
			return command.Args(1, 1)(cmd, names)
		},
		RunE: func(cmd *cobra.Command, names []string) error {
			var x apitypes.Exchange
			if err := c.Ask(cmd.Context(), "GET", c.Path("exchanges", cmp.Or(names[0], access.DefaultExchange), ""), nil, &x); err != nil {
				return err
			}
			return a.Show(x, func(w io.Writer, _ bool) error {
				if err := writeExchanges(w, []apitypes.Exchange{x}, true); err != nil || x.Unroutable == nil && len(x.Warnings) == 0 {
					return err
				}
				fmt.Fprintln(w)
				if x.Unroutable != nil {
					fmt.Fprintf(w, "unroutable: %s\n", unroutableText(x.Unroutable))
				}
				for _, warning := range x.Warnings {
					fmt.Fprintf(w, "warning: %s\n", warning)
				}
				return nil
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

// unroutableText describes the counts and the latest message.
func unroutableText(u *apitypes.Unroutable) string {
	text := fmt.Sprintf("%s; the last at %s", u, time.UnixMilli(u.Last).UTC().Format(time.RFC3339))
	if u.LastKey != "" {
		text += fmt.Sprintf(", with the routing key %q", u.LastKey)
	}
	return text
}

func writeExchanges(w io.Writer, exchanges []apitypes.Exchange, wide bool) error {
	columns := []string{"NAME", "TYPE"}
	if wide {
		columns = append(columns, "FEATURES", "ARGUMENTS", "UNROUTABLE")
	}
	t := command.NewTable(w, columns...)
	for i := range exchanges {
		x := &exchanges[i]
		name := x.Name
		if name == "" {
			name = "(default)"
		}
		cells := []any{name, x.Type}
		if wide {
			features := command.JoinNonEmpty(command.TextIf("durable", x.Durable),
				command.TextIf("auto-delete", x.AutoDelete), command.TextIf("internal", x.Internal))
			cells = append(cells, features, command.ArgumentsText(x.Arguments), x.Unroutable.Total())
		}
		t.Row(cells...)
	}
	return t.Flush()
}

func (a *app) exchangeDelete() *cobra.Command {
	var c command.APIClient
	var ifUnused bool
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete exchanges with their bindings", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				path := command.WithQuery(c.Path("exchanges", name, ""), "if-unused", strconv.FormatBool(ifUnused))
				if err := c.Ask(cmd.Context(), "DELETE", path, nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "exchange %s deleted\n", name)
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&ifUnused, "if-unused", false, "delete only if it has no bindings")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) bindingCommand() *cobra.Command {
	return command.Noun("binding", "Create, list and delete bindings",
		a.bindingChange("create", "Bind queues or exchanges to an exchange", "bindings", "", "bound"), a.bindingList(),
		a.bindingChange("delete", "Remove bindings", "bindings", "remove", "unbound"))
}

// bindingChange returns the command 'binding create' or 'binding delete'.
func (a *app) bindingChange(verb, short, noun, action, done string) *cobra.Command {
	var c command.APIClient
	var b apitypes.Binding
	var texts []string
	var toExchange bool
	cmd := &cobra.Command{
		Use: verb + " EXCHANGE DESTINATION...", Short: short, Args: command.Args(2, -1),
		Example: "  polylog binding " + verb + " orders billing --key 'order.*.paid'",
		RunE: func(cmd *cobra.Command, names []string) (err error) {
			if b.Arguments, err = command.ParseArguments(texts); err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			b.DestinationType = "queue"
			if toExchange {
				b.DestinationType = "exchange"
			}
			b.Source = names[0]
			path := c.Path(noun, "", action)
			var existing []apitypes.Binding
			if verb == "delete" {
				if err := c.Ask(cmd.Context(), "GET", c.Path(noun, "", ""), nil, &existing); err != nil {
					return err
				}
			}
			for _, b.Destination = range names[1:] {
				if err := c.Ask(cmd.Context(), "POST", path, b, nil); err != nil {
					return err
				}
				outcome := done
				if verb == "delete" && !slices.ContainsFunc(existing, func(x apitypes.Binding) bool {
					return x.Source == b.Source && x.Destination == b.Destination && x.DestinationType == b.DestinationType && x.Key == b.Key
				}) {
					outcome = fmt.Sprintf("was not bound with the key %q", b.Key)
				}
				fmt.Fprintf(a.Out, "%s %s %s\n", b.DestinationType, b.Destination, outcome)
			}
			return nil
		},
	}
	command.ArgumentFlag(cmd, &texts)
	cmd.Flags().StringVarP(&b.Key, "key", "k", "", "the routing key, or a topic exchange's pattern")
	cmd.Flags().BoolVar(&toExchange, "to-exchange", false, "the destinations are exchanges")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) bindingList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all bindings", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			bindings := []apitypes.Binding{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("bindings", "", ""), nil, &bindings); err != nil {
				return err
			}
			return a.Show(bindings, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "EXCHANGE", "DESTINATION", "TYPE", "KEY", "ARGUMENTS")
				for i := range bindings {
					b := &bindings[i]
					t.Row(b.Source, b.Destination, b.DestinationType, b.Key, command.ArgumentsText(b.Arguments))
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}
