package monitorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

var errUnhealthy = errors.New("the server is not healthy")

func (a *app) healthCommand() *cobra.Command {
	var c command.APIClient
	var watch, untilHealthy bool
	cmd := &cobra.Command{
		Use: "health", Short: "Show whether the server is healthy and its consumers keep up", Args: command.Args(0, 0),
		Long: "Run all health checks. The exit code is 1 if any is critical; warnings do not affect it.\n" +
			"The worst findings follow the table, each with its cause, evidence and next step. -o wide and -o json list\n" +
			"all findings and notes. 'polylog check' runs one check, with thresholds of your own, and shows all its findings.",
		Example: "  polylog health --watch\n  polylog health --exit-when-healthy     in a script, after a restart",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch || untilHealthy {
				return a.watchHealth(cmd.Context(), &c, untilHealthy)
			}
			return a.reportHealth(cmd.Context(), &c, nil, errUnhealthy)
		},
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "keep polling, and print a report whenever a status changes")
	cmd.Flags().BoolVarP(&untilHealthy, "exit-when-healthy", "e", false, "watch until the server is healthy")
	cmd.AddCommand(a.healthMute(), a.healthUnmute(), a.healthExpect(), a.healthRules())
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// reportHealth prints the health checks that the query selects. If they fail, it returns the
// error that the caller has passed.
func (a *app) reportHealth(ctx context.Context, c *command.APIClient, query url.Values, failure error) error {
	var h apitypes.Health
	if err := c.Ask(ctx, "GET", "/v1/health?"+query.Encode(), nil, &h); err != nil {
		return err
	}
	if err := a.showHealth(h, ""); err != nil || h.Healthy {
		return err
	}
	return failure
}

func (a *app) showHealth(h apitypes.Health, heading string) error {
	return a.Show(h, func(w io.Writer, wide bool) error {
		fmt.Fprint(w, heading)
		t := command.NewTable(w, "CHECK", "STATUS", "DETAIL")
		worstFirst := func(x, y apitypes.Check) int { return y.Harm.Compare(x.Harm) }
		for _, c := range slices.SortedStableFunc(slices.Values(h.Checks), worstFirst) {
			t.Row(c.Name, c.Status, c.Message)
		}
		if err := t.Flush(); err != nil {
			return err
		}
		showFindings(w, &h, wide)
		return nil
	})
}

// shownFindings is how many findings 'health' explains without -o wide. A report of one check has them all.
const shownFindings = 5

func showFindings(w io.Writer, h *apitypes.Health, wide bool) {
	var found []apitypes.Finding
	for _, c := range h.Checks {
		found = append(found, c.Findings...)
	}
	critical := func(f *apitypes.Finding) int { return strings.Count(f.Severity, apitypes.StatusCritical) }
	slices.SortStableFunc(found, func(x, y apitypes.Finding) int { return cmp.Or(critical(&y)-critical(&x), y.Harm.Compare(x.Harm)) })
	all := slices.Concat(found, h.Muted, h.Notes)
	problems := len(found) + len(h.Muted)
	shown := all
	if !wide && len(h.Checks) == 1 {
		shown = all[:problems]
	} else if !wide {
		shown = all[:min(problems, shownFindings)]
	}
	for i := range shown {
		showFinding(w, &shown[i])
	}
	switch {
	case len(shown) < problems:
		fmt.Fprintf(w, "\nThese are the worst %d of %d findings. Add -o wide to see all, or run 'polylog check %s' for those of one check.\n",
			len(shown), problems, cmp.Or(all[len(shown)].Check, "NAME"))
	case len(shown) < len(all):
		fmt.Fprintf(w, "\nAdd -o wide to see %s.\n", command.Plural(len(h.Notes), "note"))
	}
}

// showFinding omits what a finding lacks, as those of an older server do.
func showFinding(w io.Writer, f *apitypes.Finding) {
	title := f.Code + " " + apitypes.HealthRule{Kind: f.Object.Kind, Name: f.Object.Name}.Object()
	switch {
	case f.MutedBy != nil:
		title += " (muted " + ruleTerm(f.MutedBy) + ")"
	case f.Severity == "note":
		title += " (note)"
	}
	var evidence []string
	for _, e := range f.Evidence {
		evidence = append(evidence, e.Name+" "+e.Value)
	}
	fmt.Fprintln(w)
	title = strings.TrimSpace(title)
	if title != "" {
		fmt.Fprintln(w, display.Escape(title, ""))
	}
	for _, line := range [][2]string{
		{"problem", f.Message},
		{"cause", f.Cause},
		{"evidence", strings.Join(evidence, ", ")},
		{"next", f.Remedy},
	} {
		if line[1] != "" {
			fmt.Fprintf(w, "  %-10s%s\n", line[0], display.Escape(line[1], ""))
		}
	}
}

// watchHealth polls the health checks. It treats an unreachable server as a status, so it
// continues across restarts.
func (a *app) watchHealth(ctx context.Context, c *command.APIClient, untilHealthy bool) error {
	var shown []apitypes.Check
	for {
		var h apitypes.Health
		if err := c.Ask(ctx, "GET", "/v1/health", nil, &h); err != nil {
			message, _, code := command.Explain(err)
			if code != command.ExitUnreachable || ctx.Err() != nil {
				return err
			}
			h.Checks = []apitypes.Check{{Name: "ready", Status: apitypes.StatusCritical, Message: message}}
		}
		if !slices.EqualFunc(shown, h.Checks, func(x, y apitypes.Check) bool { return x.Status == y.Status }) {
			if err := a.showHealth(h, "\n"+time.Now().Format(time.DateTime)+"\n"); err != nil {
				return err
			}
			shown = h.Checks
		}
		if untilHealthy && h.Healthy {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(command.WatchInterval):
		}
	}
}

func (a *app) checkCommand() *cobra.Command {
	return command.Noun("check", "Run one health check; the exit code is 1 unless it is ok",
		a.checkProduction(),
		a.check("ready", "Succeed if the server is ready for clients", nil),
		a.check("disk", "Succeed if the disk works and has more free space than disk.warn-free", nil),
		a.check("memory", "Succeed if the server uses less memory than memory.refuse-above", nil),
		a.check("cluster", "Succeed on a single node, or if the cluster can lose one", nil),
		a.check("nodes", "Succeed if no node has a memory alarm, a hung disk, a poor link or a crash loop, or is left behind", nil),
		a.check("placement", "Succeed if every shard has three living replicas, and no move is blocked", nil),
		a.check("records", "Succeed if no node lacks records that it should have", nil),
		a.check("clock", "Succeed if the nodes' clocks agree, and log time follows them", nil),
		a.check("tier", "Succeed if object storage works, or is not used", nil),
		a.check("backup", "Succeed if the backup is current and encrypted, or if there is no object storage", nil),
		a.check("certificates", "Succeed if no TLS certificate expires soon", func(f *pflag.FlagSet) {
			f.Uint16("days", apitypes.DefaultCertificateDays, "how many days they must stay valid")
		}),
		a.check("schemas", "Succeed if the schema registry is below 80 % of its limits", nil),
		a.check("log", "Succeed if neither the server's log nor the audit file is blocked", nil),
		a.check("queries", "Succeed if no persistent SQL query has failed or is stuck", func(f *pflag.FlagSet) {
			f.Duration("max-lag", apitypes.DefaultMaxLag, "how long a query with lag may make no progress")
		}),
		a.check("mirrors", "Succeed if no mirror has an error, a stopped or lagging topic, or late writes", func(f *pflag.FlagSet) {
			f.Duration("max-lag", apitypes.DefaultMaxLag, "how far a topic may be behind")
		}),
		a.check("connectors", "Succeed if no connector has failed or has a problem", nil),
		a.check("shovels", "Succeed if no shovel has failed or is blocked", nil),
		a.check("federation", "Succeed if no federation link is refused, has failed or is blocked", nil),
		a.check("redrives", "Succeed if no redrive is stuck or has just failed", nil),
		a.check("permissions", "Succeed if no denial on a topic makes SNS refuse other users", nil),
		a.check("queues [QUEUE]", "Succeed if no queue is full", nil),
		a.check("lag [GROUP]", "Succeed if no record has waited long for a group", func(f *pflag.FlagSet) {
			f.Duration("max-lag", apitypes.DefaultMaxLag, "how long a record may wait; if given, it overrides the rules")
		}),
		a.check("losses [NAME]", "Succeed if no group has missed records, no dead letter was lost, and no FIFO topic was out of order, in the last hour", nil),
		a.check("dead-letters [QUEUE]", "Succeed if no queue or share group has dead letters", func(f *pflag.FlagSet) {
			f.Uint32("max-messages", 0, "how many messages each may hold")
			f.Duration("max-lag", apitypes.DefaultMaxLag, "has no effect: the check flows reports messages that wait for a consumer")
		}),
		a.check("flows [NAME]", "Succeed if queues, sinks and queries keep up, no queue has lost messages, and no routing key keeps being dropped", func(f *pflag.FlagSet) {
			f.Duration("max-lag", apitypes.DefaultMaxLag, "how long a message may wait; if given, it overrides the rules")
		}),
	)
}

// check returns the command for one health check. Each threshold flag has the name of a query
// parameter.
func (a *app) check(use, short string, define func(thresholds *pflag.FlagSet)) *cobra.Command {
	var c command.APIClient
	thresholds := pflag.NewFlagSet(use, pflag.ContinueOnError)
	if define != nil {
		define(thresholds)
	}
	cmd := &cobra.Command{
		Use: use, Short: short, Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"checks": {cmd.Name()}, "name": args}
			thresholds.VisitAll(func(f *pflag.Flag) {
				if f.Changed { // a threshold in the request overrides the rules
					query.Set(f.Name, f.Value.String())
				}
			})
			return a.reportHealth(cmd.Context(), &c, query, fmt.Errorf("the check %s has failed", cmd.Name()))
		},
	}
	if use != cmd.Name() {
		cmd.Args = command.Args(0, 1)
	}
	cmd.Flags().AddFlagSet(thresholds)
	return a.FormatFlag(a.APIFlags(cmd, &c))
}
