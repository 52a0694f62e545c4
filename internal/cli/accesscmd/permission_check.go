package accesscmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) permissionCheck() *cobra.Command {
	var c command.APIClient
	var topic, exchange string
	cmd := &cobra.Command{
		Use: "check USER", Short: "Show how a user can read or write an object's messages", Args: command.Args(1, 1),
		Long: "Show a user's own rights on an object, and the routes and grants through which it can also read or write\n" +
			"the object's messages. Routing keys and filters are not considered. The command changes nothing.",
		Example: "  polylog permission check app --topic secrets",
		RunE: func(cmd *cobra.Command, names []string) error {
			path := command.WithQuery(c.Path("users", names[0], "access"), "topic", topic)
			if exchange != "" {
				path = command.WithQuery(c.Path("users", names[0], "access"), "exchange", exchange)
			}
			var found apitypes.Access
			if err := c.Ask(cmd.Context(), "GET", path, nil, &found); err != nil {
				return err
			}
			return a.Show(found, func(w io.Writer, _ bool) error {
				fmt.Fprintf(w, "direct   %s\n", found.Direct())
				return printPaths(w, &found)
			})
		},
	}
	cmd.Flags().StringVar(&topic, "topic", "", "a topic, queue or stream")
	cmd.Flags().StringVar(&exchange, "exchange", "", "an exchange or SNS topic")
	cmd.MarkFlagsOneRequired("topic", "exchange")
	cmd.MarkFlagsMutuallyExclusive("topic", "exchange")
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}

func printPaths(w io.Writer, found *apitypes.Access) (err error) {
	for _, p := range found.Paths {
		_, err = fmt.Fprintf(w, "%-8s %s\n", p.Access, p.Text)
	}
	if found.Omitted > 0 {
		_, err = fmt.Fprintf(w, "and %s\n", command.Plural(found.Omitted, "further path"))
	}
	return err
}

// warnOfPaths prints the paths that lead around deny rules that were just stored. A failure is only
// a warning, because the rules are in effect.
func (a *app) warnOfPaths(ctx context.Context, c *command.APIClient, rules []apitypes.Rule) {
	var findings apitypes.Findings
	if err := c.Ask(ctx, "POST", "/v1/rules/check", rules, &findings); err != nil {
		fmt.Fprintf(a.Err, "warning: the routes around the denial were not checked: %v\n", err)
		return
	}
	for i := range findings.Found {
		found := &findings.Found[i]
		fmt.Fprintf(a.Err, "warning: %s still reaches the %s %s:\n", found.User, found.Object.Kind, found.Object.Name)
		_ = printPaths(a.Err, found) // like the other warnings
	}
	if findings.Incomplete {
		fmt.Fprintln(a.Err, "warning: not all users and objects were checked; 'polylog permission check' checks one")
	}
}
