package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const snsTopics = "sns-topics"

func (a *App) snsCommand() *cobra.Command {
	return noun("sns", "Manage SNS topics and their subscriptions",
		a.snsCreate(), a.snsList(), a.snsDescribe(), a.snsAlter(), a.snsDelete(), a.snsSubscribe(), a.snsAlterSubscription(), a.snsUnsubscribe())
}

// pairsFlag is a flag of the form name=value that can be given several times.
type pairsFlag map[string]string

// Set implements pflag.Value.
func (p pairsFlag) Set(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok || name == "" {
		return errors.New("it is not name=value")
	}
	p[name] = value
	return nil
}

// String implements pflag.Value.
func (p pairsFlag) String() string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(p)) {
		pairs = append(pairs, name+"="+p[name])
	}
	return strings.Join(pairs, ",")
}

// Type implements pflag.Value.
func (pairsFlag) Type() string { return "name=value" }

func (a *App) snsCreate() *cobra.Command {
	var c adminClient
	n := apitypes.NewSNSTopic{Attributes: map[string]string{}, Tags: map[string]string{}}
	cmd := &cobra.Command{
		Use: "create TOPIC", Short: "Create a topic; a name that ends in .fifo creates a FIFO topic", Args: arguments(1, 1),
		Example: "  polylog sns create orders --tag team=shop\n  polylog sns create payments.fifo --attribute ContentBasedDeduplication=true",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.ask(cmd.Context(), "PUT", c.path(snsTopics, args[0], ""), n, nil)
			return a.reportOn(err, "%s", c.declared("SNS topic", args[0], "exists already"))
		},
	}
	cmd.Flags().Var(pairsFlag(n.Attributes), "attribute", "an attribute of CreateTopic; can be given several times")
	cmd.Flags().Var(pairsFlag(n.Tags), "tag", "a tag; can be given several times")
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

func snsType(t *apitypes.SNSTopic) string {
	if t.FIFO {
		return "fifo"
	}
	return "standard"
}

func (a *App) snsList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all topics", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []apitypes.SNSTopic
			if err := c.ask(cmd.Context(), "GET", c.path(snsTopics, "", ""), nil, &all); err != nil {
				return err
			}
			for i := range all {
				a.remarks("warning", all[i].Warnings)
			}
			return a.show(all, func(w io.Writer, _ bool) error {
				t := newTable(w, "NAME", "TYPE", "SUBSCRIPTIONS", "TAGS")
				for i := range all {
					t.row(all[i].Name, snsType(&all[i]), all[i].SubscriptionCount, pairsFlag(all[i].Tags).String())
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(vhostFlag(a.adminFlags(cmd, &c), &c))
}

func (a *App) snsDescribe() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "describe TOPIC", Short: "Show a topic with its subscriptions", Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var t apitypes.SNSTopic
			if err := c.ask(cmd.Context(), "GET", c.path(snsTopics, args[0], ""), nil, &t); err != nil {
				return err
			}
			a.remarks("warning", t.Warnings)
			return a.show(t, func(w io.Writer, _ bool) error { return writeSNSTopic(w, &t) })
		},
	}
	return a.formatFlag(vhostFlag(a.adminFlags(cmd, &c), &c))
}

func writeSNSTopic(w io.Writer, topic *apitypes.SNSTopic) error {
	t := newTable(w, "name", topic.Name)
	t.row("type", snsType(topic))
	t.row("tags", pairsFlag(topic.Tags).String())
	for _, name := range slices.Sorted(maps.Keys(topic.Attributes)) {
		t.row(name, oneLineJSON(topic.Attributes[name]))
	}
	if topic.Unroutable != nil {
		t.row("unroutable", unroutableText(topic.Unroutable))
	}
	for _, name := range topic.Exchanges {
		t.row("bound exchange", name)
	}
	if err := t.flush(); err != nil || len(topic.Subscriptions) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = newTable(w, "QUEUE", "ID", "DELIVERY", "SCOPE", "FILTER")
	for _, s := range topic.Subscriptions {
		delivery, scope := "wrapped", "attributes"
		if s.Raw() {
			delivery = "raw"
		}
		if s.FiltersBody() {
			scope = "body"
		}
		t.row(s.Queue, s.ID, delivery, yes(scope, s.Filter() != ""), oneLineJSON(s.Filter()))
	}
	return t.flush()
}

// oneLineJSON removes the layout of a text that is JSON.
func oneLineJSON(text string) string {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) != nil {
		return text
	}
	return compact.String()
}

func (a *App) snsAlter() *cobra.Command {
	var c adminClient
	change := apitypes.SNSTopicChange{Attributes: map[string]string{}, Tags: map[string]string{}}
	cmd := &cobra.Command{
		Use: "alter TOPIC", Short: "Change a topic's attributes and tags", Args: arguments(1, 1),
		Example: "  polylog sns alter orders --attribute DisplayName=Orders --untag team",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.reportOn(c.ask(cmd.Context(), "PATCH", c.path(snsTopics, args[0], ""), change, nil), "SNS topic %s changed\n", args[0])
		},
	}
	cmd.Flags().Var(pairsFlag(change.Attributes), "attribute", "an attribute to set, or without a value to reset; can be given several times")
	cmd.Flags().Var(pairsFlag(change.Tags), "tag", "a tag to set; can be given several times")
	cmd.Flags().StringArrayVar(&change.Untag, "untag", nil, "the key of a tag to remove; can be given several times")
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

func (a *App) snsDelete() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with their subscriptions; the queues stay", Args: arguments(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return several(names, func(name string) error {
				return c.ask(cmd.Context(), "GET", c.path(snsTopics, name, ""), nil, nil)
			}, func(name string) error {
				return a.reportOn(c.ask(cmd.Context(), "DELETE", c.path(snsTopics, name, ""), nil, nil), "SNS topic %s deleted\n", name)
			})
		},
	}
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

// subscriptionFlags holds the flags that set a subscription's attributes.
type subscriptionFlags struct {
	raw           bool
	filter, scope string
}

func (f *subscriptionFlags) addTo(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.raw, "raw", false, "deliver the message itself, without SNS's JSON envelope")
	cmd.Flags().StringVar(&f.filter, "filter", "", "a filter policy, as JSON")
	cmd.Flags().StringVar(&f.scope, "filter-scope", "", "what the filter applies to: attributes (at first) or body")
	offers(cmd, "filter-scope", "attributes", "body")
}

// attributes returns the attributes whose flags were given.
func (f *subscriptionFlags) attributes(cmd *cobra.Command) (map[string]string, error) {
	set := map[string]string{}
	if cmd.Flags().Changed("raw") {
		set[apitypes.RawMessageDelivery] = strconv.FormatBool(f.raw)
	}
	if f.filter != "" {
		set[apitypes.FilterPolicy] = f.filter
	}
	switch f.scope {
	case "":
	case "attributes":
		set[apitypes.FilterPolicyScope] = apitypes.ScopeAttributes
	case "body":
		set[apitypes.FilterPolicyScope] = apitypes.ScopeBody
	default:
		return nil, usageError{fmt.Errorf("--filter-scope is attributes or body, not %q", f.scope), cmd.CommandPath()}
	}
	return set, nil
}

func (a *App) snsSubscribe() *cobra.Command {
	var c adminClient
	var flags subscriptionFlags
	cmd := &cobra.Command{
		Use: "subscribe TOPIC QUEUE", Short: "Subscribe a queue to a topic", Args: arguments(2, 2),
		Example: `  polylog sns subscribe orders billing --raw --filter '{"kind": ["paid"]}'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := flags.attributes(cmd)
			if err != nil {
				return err
			}
			var s apitypes.Subscription
			err = c.ask(cmd.Context(), "POST", c.path(snsTopics, args[0], "subscriptions"), apitypes.NewSubscription{Queue: args[1], Attributes: set}, &s)
			return a.reportOn(err, "queue %s subscribed, with the id %s\n", s.Queue, s.ID)
		},
	}
	flags.addTo(cmd)
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

func (c *adminClient) subscriptionPath(topic, idOrQueue string) string {
	return with(c.path(snsTopics, topic, "subscriptions"), "subscription", idOrQueue)
}

func (a *App) snsAlterSubscription() *cobra.Command {
	var c adminClient
	var flags subscriptionFlags
	var noFilter bool
	cmd := &cobra.Command{
		Use: "alter-subscription TOPIC QUEUE|ID", Short: "Change a subscription's filter or delivery", Args: arguments(2, 2),
		Example: "  polylog sns alter-subscription orders billing --raw=false --no-filter",
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := flags.attributes(cmd)
			if err != nil {
				return err
			}
			if noFilter {
				set[apitypes.FilterPolicy] = ""
			}
			err = c.ask(cmd.Context(), "PATCH", c.subscriptionPath(args[0], args[1]), apitypes.SubscriptionChange{Attributes: set}, nil)
			return a.reportOn(err, "subscription %s changed\n", args[1])
		},
	}
	flags.addTo(cmd)
	cmd.Flags().BoolVar(&noFilter, "no-filter", false, "remove the filter policy")
	cmd.MarkFlagsMutuallyExclusive("filter", "no-filter")
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}

func (a *App) snsUnsubscribe() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "unsubscribe TOPIC QUEUE|ID", Short: "Delete a subscription; the queue stays", Args: arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.reportOn(c.ask(cmd.Context(), "DELETE", c.subscriptionPath(args[0], args[1]), nil, nil), "subscription %s deleted\n", args[1])
		},
	}
	return vhostFlag(a.adminFlags(cmd, &c), &c)
}
