package monitorcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) checkProduction() *cobra.Command {
	var c command.APIClient
	var skip []string
	cmd := &cobra.Command{
		Use: "production", Short: "Review the cluster against the production checklist; this is no part of health", Args: command.Args(0, 0),
		Long: "Review the settings of all nodes, and the queues and topics of all vhosts, against the production checklist.\n" +
			"The exit code is 1 if a check has failed, and 6 if none has but something could not be checked.",
		Example: "  polylog check production\n  polylog check production --skip racks,tls --format json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var r apitypes.Review
			if err := c.Ask(cmd.Context(), "GET", command.WithQuery("/v1/production-check", "skip", strings.Join(skip, ",")), nil, &r); err != nil {
				return err
			}
			if err := a.Show(r, func(w io.Writer, wide bool) error { return showReview(w, &r, wide) }); err != nil {
				return err
			}
			return reviewOutcome(&r)
		},
	}
	cmd.Flags().StringSliceVar(&skip, "skip", nil, "checks to leave out, because you accept their findings")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// showReview prints each finding with its advice below it. The wide form adds the objects that the server has listed.
func showReview(w io.Writer, r *apitypes.Review, wide bool) error {
	var text strings.Builder
	line := func(check, status, detail string) {
		fmt.Fprintln(&text, strings.TrimRight(fmt.Sprintf("%-10s %-9s %s", check, status, display.Escape(detail, "")), " "))
	}
	line("CHECK", "STATUS", "DETAIL")
	for _, c := range r.Checks {
		if len(c.Findings) == 0 {
			line(c.Name, c.Status, c.Message)
		}
		for _, f := range c.Findings {
			line(c.Name, f.Status, f.Problem)
			line("", "", "to do: "+f.Advice)
			if wide {
				for _, x := range f.Objects {
					line("", "", fmt.Sprintf("%q in vhost %q", x.Name, x.Vhost))
				}
			}
		}
	}
	_, err := fmt.Fprintf(w, "%s\nChecked %s. Check the rest yourself: %s.\n",
		text.String(), command.Plural(len(r.Nodes), "node"), apitypes.NotReviewed)
	return err
}

// reviewOutcome returns nil if a review has passed, and otherwise an error with its exit code.
func reviewOutcome(r *apitypes.Review) error {
	if r.Status == apitypes.ReviewPassed {
		return nil
	}
	var names []string
	for _, c := range r.Checks {
		if c.Status == r.Status {
			names = append(names, c.Name)
		}
	}
	if r.Status == apitypes.ReviewUnknown {
		return command.Hinted(errors.New("not fully checked: "+strings.Join(names, ", ")), "", command.ExitIncomplete)
	}
	return command.Hinted(errors.New("not ready for production: "+strings.Join(names, ", ")),
		"--skip leaves out the checks whose findings you accept", command.ExitFailed)
}
