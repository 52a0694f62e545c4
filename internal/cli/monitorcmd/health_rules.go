package monitorcmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

const aboutHealthObjects = "OBJECT is KIND/NAME, as 'polylog health' prints it. A * at the end of the name stands for any text, and needs\nan administrator. A Redis group also needs --stream."

// ruleCommand completes a command whose last argument is the object of a rule. A first argument before it is the code.
func (a *app) ruleCommand(cmd *cobra.Command, r *apitypes.HealthRule, remove *bool) *cobra.Command {
	var c command.APIClient
	cmd.Long += "\n\n" + aboutHealthObjects
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r.Kind, r.Name, _ = strings.Cut(args[len(args)-1], "/")
		if len(args) == 2 {
			r.Mute = strings.ToUpper(args[0])
		}
		for flag, field := range map[string]*string{"for": &r.For, "max-lag": &r.MaxLag} {
			if cmd.Flags().Changed(flag) {
				*field = cmd.Flags().Lookup(flag).Value.String()
			}
		}
		if *remove {
			if err := c.Ask(cmd.Context(), "POST", c.Path("health/rules/remove", "", ""), r, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "%s is deleted\n", display.Escape(r.String(), ""))
			return err
		}
		var stored apitypes.HealthRule
		if err := c.Ask(cmd.Context(), "POST", c.Path("health/rules", "", ""), r, &stored); err != nil {
			return err
		}
		if stored.Warning != "" {
			fmt.Fprintf(a.Err, "warning: %s\n", display.Escape(stored.Warning, ""))
		}
		_, err := fmt.Fprintf(a.Out, "%s holds %s\n", display.Escape(stored.String(), ""), ruleTerm(&stored))
		return err
	}
	cmd.Flags().StringVar(&r.Stream, "stream", "", "the stream of a Redis group")
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

// ruleTerm says how long a rule lasts.
func ruleTerm(r *apitypes.HealthRule) string {
	if r.Until.IsZero() {
		return "permanently"
	}
	return "until " + r.Until.Format(time.RFC3339)
}

func (a *app) healthMute() *cobra.Command {
	var r apitypes.HealthRule
	cmd := &cobra.Command{
		Use: "mute CODE OBJECT", Short: "Keep a finding from failing its check and from alerting", Args: command.Args(2, 2),
		Long: "Keep a finding from failing its check and from alerting. It stays listed. A temporary mute does not hold while\n" +
			"the object has a newer finding of worse harm. Critical findings cannot be muted.",
		Example: "  polylog health mute READER_BEHIND group/audit --for 2h --reason migration",
	}
	cmd.Flags().Duration("for", 0, "how long the mute lasts; without it, until 'polylog health unmute'")
	cmd.Flags().StringVar(&r.Reason, "reason", "", "why, for other operators")
	return a.ruleCommand(cmd, &r, new(false))
}

func (a *app) healthUnmute() *cobra.Command {
	cmd := &cobra.Command{Use: "unmute CODE OBJECT", Short: "Delete a mute", Long: "Delete a mute.", Args: command.Args(2, 2)}
	return a.ruleCommand(cmd, new(apitypes.HealthRule), new(true))
}

func (a *app) healthExpect() *cobra.Command {
	var r apitypes.HealthRule
	cmd := &cobra.Command{
		Use: "expect OBJECT", Short: "Say that an object is read, and how long its messages may wait", Args: command.Args(1, 1),
		Long: "Say that an object is read, and how long its messages may wait. Its exemptions and notes then become warnings:\n" +
			"a queue with a TTL, for example, is reported even if it has never had a consumer.",
		Example: "  polylog health expect 'queue/nightly-*' --max-lag 26h",
	}
	cmd.Flags().Duration("max-lag", apitypes.DefaultMaxLag, "how long a message may wait")
	cmd.Flags().BoolVar(&r.Strict, "strict", false, "fail instead of warning if the expectation does not reach the object's readers")
	cmd.Flags().StringVar(&r.Reason, "reason", "", "why, for other operators")
	return a.ruleCommand(cmd, &r, cmd.Flags().Bool("remove", false, "delete the expectation"))
}

func (a *app) healthRules() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "rules", Short: "List the expectations and mutes of a vhost", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			rules := []apitypes.HealthRule{}
			if err := c.Ask(cmd.Context(), "GET", c.Path("health/rules", "", ""), nil, &rules); err != nil {
				return err
			}
			return a.Show(rules, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "OBJECT", "STREAM", "RULE", "HOLDS", "REASON")
				for i := range rules {
					r := &rules[i]
					what := "mute " + r.Mute
					if r.Mute == "" {
						what = "expect a max lag of " + cmp.Or(r.MaxLag, apitypes.DefaultMaxLag.String())
					}
					t.Row(r.Object(), r.Stream, what, ruleTerm(r), r.Reason)
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(command.VhostFlag(a.APIFlags(cmd, &c), &c))
}
