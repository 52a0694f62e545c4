package accesscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) permissionCommand() *cobra.Command {
	return command.Noun("permission", "Set, list and clear permissions", a.permissionSet(), a.permissionClear(), a.permissionList(),
		a.permissionRule("allow", "Allow a user operations on topics, exchanges, groups or the cluster, like a Kafka ACL", "rules", "allow"),
		a.permissionRule("deny", "Deny a user an operation, even if another rule allows it", "rules", "deny"),
		a.permissionRule("revoke", "Remove an allow rule", "rules/remove", "allow"),
		a.permissionRule("undeny", "Remove a deny rule", "rules/remove", "deny"),
		a.permissionRules(), a.permissionCheck())
}

func (a *app) permissionSet() *cobra.Command {
	var c command.APIClient
	var p apitypes.Permission
	var only bool
	cmd := &cobra.Command{
		Use: "set USER", Short: "Set a user's permissions in a vhost", Args: command.Args(1, 1),
		Long: "Set what a user may do in a vhost. Each permission covers the queues and exchanges whose names match " +
			"an unanchored regular expression. An empty expression matches nothing.\n\n" +
			"A permission that is not given covers everything, or nothing if --only is set.",
		Example: "  polylog permission set reports --only --read '^work$'",
		RunE: func(cmd *cobra.Command, names []string) error {
			var defaults []string
			for i, pattern := range [...]*string{&p.Configure, &p.Write, &p.Read} {
				if right := [...]string{"configure", "write", "read"}[i]; !cmd.Flags().Changed(right) {
					defaults = append(defaults, right)
					if only {
						*pattern = ""
					}
				}
			}
			if !only && len(defaults) > 0 {
				fmt.Fprintf(a.Err, "by default this grants %s on everything in vhost %s; --only grants just what is named\n",
					strings.Join(defaults, ", "), c.Tenant)
				if command.IsTerminal(a.In) && command.IsTerminal(a.Err) && !a.Confirm(cmd.Context(), "Grant that to "+names[0]+"?") {
					return errors.New("the permissions were not changed")
				}
			}
			if err := c.Ask(cmd.Context(), "PUT", c.Path("users", names[0], "permission"), p, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "permissions of user %s set in vhost %s\n", names[0], c.Tenant)
			return nil
		},
	}
	cmd.Flags().StringVar(&p.Configure, "configure", ".*", "pattern of the names that the user may declare, delete and bind")
	cmd.Flags().StringVar(&p.Write, "write", ".*", "pattern of the names that the user may publish to")
	cmd.Flags().StringVar(&p.Read, "read", ".*", "pattern of the names that the user may consume from")
	cmd.Flags().BoolVar(&only, "only", false, "an omitted --configure, --write or --read grants nothing")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) permissionList() *cobra.Command {
	cmd := a.users("list", "List what users may do", func(w io.Writer, users []apitypes.User) error {
		t := command.NewTable(w, "USER", "VHOST", "CONFIGURE", "WRITE", "READ")
		rules := 0
		for _, u := range users {
			for _, p := range u.Permissions {
				t.Row(u.Name, p.Tenant, p.Configure, p.Write, p.Read)
			}
			rules += u.Rules
		}
		if err := t.Flush(); err != nil || rules == 0 {
			return err
		}
		_, err := fmt.Fprintf(w, "\nAlso in effect: %s. 'polylog permission rules' lists them.\n", command.Plural(rules, "rule"))
		return err
	})
	cmd.Long = "List what users may do in each vhost, as patterns of names. 'polylog permission rules' lists\n" +
		"these together with the individual rules and Kafka ACLs."
	return cmd
}

func (a *app) permissionRules() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "rules", Short: "List what is allowed and denied in the vhost /, as Kafka ACLs", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			rules := []apitypes.Rule{}
			if err := c.Ask(cmd.Context(), "GET", command.WithQuery(c.Path("rules", "", ""), "all", "true"), nil, &rules); err != nil {
				return err
			}
			return a.Show(rules, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "USER", "PERMISSION", "OPERATION", "RESOURCE", "PATTERN", "NAME", "HOST")
				for _, r := range rules {
					if r.PrincipalType != "" {
						r.Principal = r.PrincipalType + ":" + r.Principal
					}
					t.Row(r.Principal, r.Permission, r.Operation, r.Resource, r.Pattern, r.Name, r.Host)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// permissionRule returns a command that adds or removes rules.
func (a *app) permissionRule(verb, short, path, permission string) *cobra.Command {
	var c command.APIClient
	var topics, exchanges, groups, ids []string
	var prefixed, regex, cluster bool
	var host string
	cmd := &cobra.Command{
		Use: verb + " USER OPERATION...", Short: short, Args: command.Args(2, -1),
		Long: short + ".\n\nOperations are read, write, create, delete, alter, describe, describe-configs, alter-configs,\n" +
			"cluster-action, idempotent-write and all. Read, write, delete and alter imply describe.\n" +
			"* stands for every user and for every name.",
		Example: "  polylog permission " + verb + " app read --topic orders --group billing\n" +
			"  polylog permission " + verb + " app write create --topic logs. --prefix",
		RunE: func(cmd *cobra.Command, words []string) error {
			var rules []apitypes.Rule
			add := func(resource string, names []string) {
				for _, name := range names {
					for _, operation := range words[1:] {
						r := apitypes.Rule{Principal: words[0], Permission: permission, Operation: operation, Resource: resource, Name: name, Host: host}
						if prefixed && resource != "cluster" {
							r.Pattern = "prefixed"
						} else if regex && resource != "cluster" {
							r.Pattern = "regex"
						}
						rules = append(rules, r)
					}
				}
			}
			add("topic", topics)
			add("exchange", exchanges)
			add("group", groups)
			add("transactional-id", ids)
			if cluster {
				add("cluster", []string{""})
			}
			if len(rules) == 0 {
				return command.Usage(fmt.Errorf("no resource is named: give --topic, --exchange, --group, --transactional-id or --cluster"), cmd.CommandPath())
			}
			if path == "rules/remove" {
				return a.removeRules(cmd.Context(), &c, verb, rules)
			}
			if err := c.Ask(cmd.Context(), "POST", "/v1/"+path, rules, nil); err != nil {
				return err
			}
			a.warnOfRules(cmd.Context(), &c, rules)
			_, err := fmt.Fprintf(a.Out, "%s: %s\n", verb, command.Plural(len(rules), "rule"))
			if permission == "deny" {
				a.warnOfPaths(cmd.Context(), &c, rules)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&topics, "topic", nil, "a topic or queue of the vhost /; can be given several times, as can the other names")
	f.StringArrayVar(&exchanges, "exchange", nil, "an exchange or SNS topic of the vhost /; the default exchange is amq.default")
	f.StringArrayVar(&groups, "group", nil, "a consumer group")
	f.StringArrayVar(&ids, "transactional-id", nil, "a transactional id")
	f.BoolVar(&cluster, "cluster", false, "the cluster")
	f.BoolVar(&prefixed, "prefix", false, "treat the names as prefixes")
	f.BoolVar(&regex, "regex", false, "treat the names as unanchored regular expressions")
	cmd.MarkFlagsMutuallyExclusive("prefix", "regex")
	f.StringVar(&host, "from", "*", "the IP address that the user must connect from")
	return a.APIFlags(cmd, &c)
}

// warnOfRules prints the server's warnings about rules that it has stored. Earlier releases have none.
func (a *app) warnOfRules(ctx context.Context, c *command.APIClient, rules []apitypes.Rule) {
	var warnings []string
	if c.Ask(ctx, "POST", "/v1/rules/warnings", rules, &warnings) == nil {
		for _, text := range warnings {
			fmt.Fprintln(a.Err, "warning:", text)
		}
	}
}

// removeRules removes rules and reports how many of them existed. A principal may be written as
// 'permission rules' shows it, such as Group:ops.
func (a *app) removeRules(ctx context.Context, c *command.APIClient, verb string, rules []apitypes.Rule) error {
	var before, after []apitypes.Rule
	if err := c.Ask(ctx, "GET", "/v1/rules?all=true", nil, &before); err != nil {
		return err
	}
	named := len(rules)
	kind, name, _ := strings.Cut(rules[0].Principal, ":")
	if kind != "" && slices.ContainsFunc(before, func(r apitypes.Rule) bool { return r.PrincipalType == kind && r.Principal == name }) {
		for _, r := range rules[:named] {
			r.PrincipalType, r.Principal = kind, name
			rules = append(rules, r)
		}
	}
	if err := c.Ask(ctx, "POST", "/v1/rules/remove", rules, nil); err != nil {
		return err
	}
	if err := c.Ask(ctx, "GET", "/v1/rules?all=true", nil, &after); err != nil {
		return err
	}
	removed := map[apitypes.Rule]bool{}
	for _, r := range before {
		removed[r] = true
	}
	for _, r := range after {
		delete(removed, r)
	}
	if len(removed) < named {
		fmt.Fprintf(a.Err, "%s not found; 'polylog permission rules' lists those that exist\n", command.Plural(named-len(removed), "rule"))
	}
	_, err := fmt.Fprintf(a.Out, "%s: %s\n", verb, command.Plural(len(removed), "rule"))
	return err
}
