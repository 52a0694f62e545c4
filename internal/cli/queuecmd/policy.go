package queuecmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) policyCommand() *cobra.Command {
	return command.Noun("policy", "Set, list and delete policies", a.policySet(), a.policyList(), a.policyDelete())
}

// operatorFlag adds --operator.
func operatorFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "operator", false, "use operator policies, which set limits that override ordinary policies")
}

func (a *app) policySet() *cobra.Command {
	var c command.APIClient
	var p apitypes.Policy
	var operator bool
	cmd := &cobra.Command{
		Use: "set NAME PATTERN SETTING=VALUE...", Short: "Set defaults and limits for queues and exchanges", Args: command.Args(3, -1),
		Long: "Apply settings to the queues and exchanges whose names match an unanchored regular expression, unless they were declared with their own. " +
			"If both set a limit, the lower one applies. Changes take effect at once.\n\n" +
			"Settings: " + policySettings + ".",
		Example: "  polylog policy set retries '^work' retry-first-ms=1s retry-factor=2000 retry-attempts=8 dead-letter-exchange=failed\n" +
			"  polylog policy set limits '.*' max-length=1000000 --operator",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			p.Pattern = args[1]
			if p.Definition, err = command.ParseWithUnits(command.RabbitUnits, command.ParseArguments, args[2:]); err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			path := command.WithQuery(c.Path("policies", args[0], ""), "operator", strconv.FormatBool(operator))
			if err := c.Ask(cmd.Context(), "PUT", path, p, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "policy %s set\n", args[0])
			return nil
		},
	}
	cmd.Flags().StringVar(&p.ApplyTo, "apply-to", "queues", "queues, classic_queues, quorum_queues, streams, exchanges or all")
	cmd.Flags().Int32Var(&p.Priority, "priority", 0, "if several policies match, only the one with the highest priority applies")
	operatorFlag(cmd, &operator)
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func (a *app) policyList() *cobra.Command {
	var c command.APIClient
	var operator bool
	cmd := &cobra.Command{
		Use: "list", Short: "List all policies", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			policies := []apitypes.Policy{}
			path := command.WithQuery(c.Path("policies", "", ""), "operator", strconv.FormatBool(operator))
			if err := c.Ask(cmd.Context(), "GET", path, nil, &policies); err != nil {
				return err
			}
			return a.Show(policies, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "NAME", "PATTERN", "APPLY-TO", "PRIORITY", "DEFINITION")
				for i := range policies {
					p := &policies[i]
					t.Row(p.Name, p.Pattern, p.ApplyTo, p.Priority, command.ArgumentsText(p.Definition))
					a.PrintRemarks("warning: policy "+p.Name, p.Warnings)
				}
				return t.Flush()
			})
		},
	}
	operatorFlag(cmd, &operator)
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func (a *app) policyDelete() *cobra.Command {
	var c command.APIClient
	var operator bool
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete policies", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			for _, name := range names {
				path := command.WithQuery(c.Path("policies", name, ""), "operator", strconv.FormatBool(operator))
				if err := c.Ask(cmd.Context(), "DELETE", path, nil, nil); err != nil {
					return err
				}
				fmt.Fprintf(a.Out, "policy %s deleted\n", name)
			}
			return nil
		},
	}
	operatorFlag(cmd, &operator)
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}
