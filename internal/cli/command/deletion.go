package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// Deletion holds the flags that the delete commands of topics, queues and streams share.
type Deletion struct{ DryRun, Permanent bool }

// AddFlags adds --dry-run and --permanent.
func (d *Deletion) AddFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&d.DryRun, "dry-run", false, "only show what would be lost, what depends on it, and whether it goes to the trash")
	cmd.Flags().BoolVar(&d.Permanent, "permanent", false, "do not keep it in the trash")
	return cmd
}

// Path adds the flags to the path of a DELETE request.
func (d *Deletion) Path(path string) string {
	if d.Permanent {
		return WithQuery(path, "permanent", "true")
	}
	return path
}

// ReportDeletion prints the outcome of a deletion. If trash is not nil, it also says how to undo the deletion. That
// goes to stderr, because scripts compare the outcome.
func (a *Invocation) ReportDeletion(outcome string, trash *apitypes.InTrash) error {
	_, err := fmt.Fprintln(a.Out, outcome)
	if trash != nil {
		fmt.Fprintf(a.Err, "  it is in the trash until %s; an administrator can undo this with 'polylog trash restore --id %d'\n",
			trash.Expires.Format(time.RFC3339), trash.ID)
	}
	return err
}

// Explain prints a headline, and below it what the deletion of a topic, queue or stream would do.
func (d *Deletion) Explain(ctx context.Context, w io.Writer, c *APIClient, kind, name, headline string) error {
	var plan apitypes.Deletion
	if err := c.Ask(ctx, "GET", c.Path("deletions", name, ""), nil, &plan); err != nil {
		return err
	}
	if as := plan.DeletableAs; len(as) > 0 && !slices.Contains(as, kind) { // older servers do not say
		_, err := fmt.Fprintf(w, "%s would not be deleted, because it is not a %s: use 'polylog %s delete'\n", name, kind, as[0])
		return err
	}
	lines := []string{headline, "it would go to the trash for " + (time.Duration(plan.TrashMs) * time.Millisecond).String()}
	if d.Permanent || plan.Permanent != "" {
		lines[1] = "that cannot be undone: " + cmp.Or(plan.Permanent, "--permanent is given")
	}
	if plan.Messages > 0 {
		lines = append(lines, "it holds "+Plural(int(plan.Messages), "message"))
	}
	for _, x := range plan.Dependents {
		lines = append(lines, x.String()+" "+x.Effect)
	}
	if plan.Incomplete != "" {
		lines = append(lines, "more may depend on it: "+plan.Incomplete)
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n  "))
	return err
}
