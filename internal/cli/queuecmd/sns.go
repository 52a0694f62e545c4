package queuecmd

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

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) snsCommand() *cobra.Command {
	return command.Noun("sns", "Manage SNS topics and their subscriptions",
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

func (a *app) snsCreate() *cobra.Command {
	var c command.APIClient
	n := apitypes.NewSNSTopic{Attributes: map[string]string{}, Tags: map[string]string{}}
	cmd := &cobra.Command{
		Use: "create TOPIC", Short: "Create a topic; a name that ends in .fifo creates a FIFO topic", Args: command.Args(1, 1),
		Example: "  polylog sns create orders --tag team=shop\n  polylog sns create payments.fifo --attribute ContentBasedDeduplication=true",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.Ask(cmd.Context(), "PUT", c.Path(command.SNSTopics, args[0], ""), n, nil)
			return a.ReportOn(err, "%s", c.Declared("SNS topic", args[0], "exists already"))
		},
	}
	cmd.Flags().Var(pairsFlag(n.Attributes), "attribute", "an attribute of CreateTopic; can be given several times")
	cmd.Flags().Var(pairsFlag(n.Tags), "tag", "a tag; can be given several times")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func snsType(t *apitypes.SNSTopic) string {
	if t.FIFO {
		return "fifo"
	}
	return "standard"
}

func (a *app) snsList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List all topics", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []apitypes.SNSTopic
			if err := c.Ask(cmd.Context(), "GET", c.Path(command.SNSTopics, "", ""), nil, &all); err != nil {
				return err
			}
			for i := range all {
				a.PrintRemarks("warning", all[i].Warnings)
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "NAME", "TYPE", "SUBSCRIPTIONS", "TAGS")
				for i := range all {
					t.Row(all[i].Name, snsType(&all[i]), all[i].SubscriptionCount, pairsFlag(all[i].Tags).String())
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) snsDescribe() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "describe TOPIC", Short: "Show a topic with its subscriptions", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var t apitypes.SNSTopic
			if err := c.Ask(cmd.Context(), "GET", c.Path(command.SNSTopics, args[0], ""), nil, &t); err != nil {
				return err
			}
			a.PrintRemarks("warning", t.Warnings)
			return a.Show(t, func(w io.Writer, _ bool) error { return writeSNSTopic(w, &t) })
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func writeSNSTopic(w io.Writer, topic *apitypes.SNSTopic) error {
	t := command.NewTable(w, "name", topic.Name)
	t.Row("type", snsType(topic))
	t.Row("tags", pairsFlag(topic.Tags).String())
	for _, name := range slices.Sorted(maps.Keys(topic.Attributes)) {
		t.Row(name, oneLineJSON(topic.Attributes[name]))
	}
	if topic.Unroutable != nil {
		t.Row("unroutable", unroutableText(topic.Unroutable))
	}
	for _, name := range topic.Exchanges {
		t.Row("bound exchange", name)
	}
	if err := t.Flush(); err != nil || len(topic.Subscriptions) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = command.NewTable(w, "QUEUE", "ID", "DELIVERY", "SCOPE", "FILTER")
	for _, s := range topic.Subscriptions {
		delivery, scope := "wrapped", "attributes"
		if s.Raw() {
			delivery = "raw"
		}
		if s.FiltersBody() {
			scope = "body"
		}
		t.Row(s.Queue, s.ID, delivery, command.TextIf(scope, s.Filter() != ""), oneLineJSON(s.Filter()))
	}
	return t.Flush()
}

// oneLineJSON removes the layout of a text that is JSON.
func oneLineJSON(text string) string {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) != nil {
		return text
	}
	return compact.String()
}

func (a *app) snsAlter() *cobra.Command {
	var c command.APIClient
	change := apitypes.SNSTopicChange{Attributes: map[string]string{}, Tags: map[string]string{}}
	cmd := &cobra.Command{
		Use: "alter TOPIC", Short: "Change a topic's attributes and tags", Args: command.Args(1, 1),
		Example: "  polylog sns alter orders --attribute DisplayName=Orders --untag team",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ReportOn(c.Ask(cmd.Context(), "PATCH", c.Path(command.SNSTopics, args[0], ""), change, nil), "SNS topic %s changed\n", args[0])
		},
	}
	cmd.Flags().Var(pairsFlag(change.Attributes), "attribute", "an attribute to set, or without a value to reset; can be given several times")
	cmd.Flags().Var(pairsFlag(change.Tags), "tag", "a tag to set; can be given several times")
	cmd.Flags().StringArrayVar(&change.Untag, "untag", nil, "the key of a tag to remove; can be given several times")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) snsDelete() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with their subscriptions; the queues stay", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return command.CheckThenApply(names, func(name string) error {
				return c.Ask(cmd.Context(), "GET", c.Path(command.SNSTopics, name, ""), nil, nil)
			}, func(name string) error {
				return a.ReportOn(c.Ask(cmd.Context(), "DELETE", c.Path(command.SNSTopics, name, ""), nil, nil), "SNS topic %s deleted\n", name)
			})
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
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
	command.CompleteWords(cmd, "filter-scope", "attributes", "body")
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
		return nil, command.Usage(fmt.Errorf("--filter-scope is attributes or body, not %q", f.scope), cmd.CommandPath())
	}
	return set, nil
}

func (a *app) snsSubscribe() *cobra.Command {
	var c command.APIClient
	var flags subscriptionFlags
	cmd := &cobra.Command{
		Use: "subscribe TOPIC QUEUE", Short: "Subscribe a queue to a topic", Args: command.Args(2, 2),
		Example: `  polylog sns subscribe orders billing --raw --filter '{"kind": ["paid"]}'`,
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := flags.attributes(cmd)
			if err != nil {
				return err
			}
			var s apitypes.Subscription
			err = c.Ask(cmd.Context(), "POST", c.Path(command.SNSTopics, args[0], "subscriptions"),
				apitypes.NewSubscription{Queue: args[1], Attributes: set}, &s)
			return a.ReportOn(err, "queue %s subscribed, with the id %s\n", s.Queue, s.ID)
		},
	}
	flags.addTo(cmd)
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func subscriptionPath(c *command.APIClient, topic, idOrQueue string) string {
	return command.WithQuery(c.Path(command.SNSTopics, topic, "subscriptions"), "subscription", idOrQueue)
}

func (a *app) snsAlterSubscription() *cobra.Command {
	var c command.APIClient
	var flags subscriptionFlags
	var noFilter bool
	cmd := &cobra.Command{
		Use: "alter-subscription TOPIC QUEUE|ID", Short: "Change a subscription's filter or delivery", Args: command.Args(2, 2),
		Example: "  polylog sns alter-subscription orders billing --raw=false --no-filter",
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := flags.attributes(cmd)
			if err != nil {
				return err
			}
			if noFilter {
				set[apitypes.FilterPolicy] = ""
			}
			err = c.Ask(cmd.Context(), "PATCH", subscriptionPath(&c, args[0], args[1]), apitypes.SubscriptionChange{Attributes: set}, nil)
			return a.ReportOn(err, "subscription %s changed\n", args[1])
		},
	}
	flags.addTo(cmd)
	cmd.Flags().BoolVar(&noFilter, "no-filter", false, "remove the filter policy")
	cmd.MarkFlagsMutuallyExclusive("filter", "no-filter")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) snsUnsubscribe() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "unsubscribe TOPIC QUEUE|ID", Short: "Delete a subscription; the queue stays", Args: command.Args(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ReportOn(c.Ask(cmd.Context(), "DELETE", subscriptionPath(&c, args[0], args[1]), nil, nil), "subscription %s deleted\n", args[1])
		},
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}
