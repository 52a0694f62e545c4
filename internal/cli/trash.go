package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) trashCommand() *cobra.Command {
	return noun("trash", "List, restore and erase deleted topics, queues and streams", a.trashList(), a.trashRestore(), a.trashErase())
}

func (a *App) trashList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List what can be restored, in all vhosts", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var list []apitypes.Trashed
			if err := c.ask(cmd.Context(), "GET", "/v1/trash", nil, &list); err != nil {
				return err
			}
			return a.show(list, func(w io.Writer, _ bool) error {
				t := newTable(w, "ID", "NAME", "TYPE", "VHOST", "OFFSETS", "SIZE", "DELETED", "EXPIRES", "NOTE")
				for _, x := range list {
					t.row(x.ID, x.Name, x.Type, x.Tenant, figure(x.Offsets, x.Unknown), figure(display.Size(x.Bytes), x.Unknown),
						x.Deleted.Format(time.RFC3339), x.Expires.Format(time.RFC3339), yes("name in use", x.NameTaken))
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

// trashChoice selects an object in the trash by a command's argument or its flags.
type trashChoice struct {
	api adminClient
	id  uint64
}

func (a *App) trashFlags(cmd *cobra.Command, c *trashChoice) *cobra.Command {
	cmd.Flags().Uint64Var(&c.id, "id", 0, "the id from 'polylog trash list', in place of NAME or if several objects have that name")
	return vhostFlag(a.adminFlags(cmd, &c.api), &c.api)
}

// find returns the one object that is meant.
func (c *trashChoice) find(cmd *cobra.Command, names []string) (*apitypes.Trashed, error) {
	if len(names) == 0 && c.id == 0 {
		return nil, usageError{errors.New("give a name or --id"), cmd.CommandPath()}
	}
	var list []apitypes.Trashed
	if err := c.api.ask(cmd.Context(), "GET", "/v1/trash", nil, &list); err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(x apitypes.Trashed) bool {
		return c.id != 0 && x.ID != c.id || len(names) > 0 && (x.Name != names[0] || c.id == 0 && x.Tenant != cmp.Or(c.api.tenant, "/"))
	})
	switch len(list) {
	case 0:
		return nil, hinted{errors.New("there is no such object in the trash"), "'polylog trash list' shows what it has", exitNotFound}
	case 1:
		return &list[0], nil
	}
	var choices []string
	for _, x := range list {
		choices = append(choices, fmt.Sprintf("--id %d (deleted %s, %s)", x.ID, x.Deleted.Format(time.RFC3339), plural(int(x.Offsets), "offset")))
	}
	return nil, hinted{fmt.Errorf("%d objects in the trash are called %s", len(list), names[0]), "choose " + strings.Join(choices, " or "), exitRefused}
}

func trashPath(x *apitypes.Trashed) string { return "/v1/trash/" + strconv.FormatUint(x.ID, 10) }

func (a *App) trashRestore() *cobra.Command {
	var c trashChoice
	var how apitypes.Restore
	cmd := &cobra.Command{
		Use: "restore [NAME]", Short: "Bring back a deleted topic, queue or stream", Args: arguments(0, 1),
		Long: "Bring back a deleted object with its messages, groups and bindings. Unacknowledged messages are delivered again.\n\n" +
			"Clients often create the name again within seconds. --replace then moves the new object to the trash.",
		Example: "  polylog trash restore orders --replace --resume",
		RunE: func(cmd *cobra.Command, names []string) error {
			x, err := c.find(cmd, names)
			if err != nil {
				return err
			}
			var r apitypes.Restored
			if err := c.api.ask(cmd.Context(), "POST", trashPath(x)+"/restore", &how, &r); err != nil {
				return err
			}
			return a.show(r, func(w io.Writer, _ bool) error { return writeRestored(w, &r, how.DryRun) })
		},
	}
	cmd.Flags().StringVar(&how.As, "as", "", "restore it under this name, without its bindings")
	cmd.Flags().BoolVar(&how.Replace, "replace", false, "move an object that has the name now to the trash")
	cmd.Flags().BoolVar(&how.Resume, "resume", false, "resume the queries and connectors that failed because of the deletion")
	cmd.Flags().BoolVar(&how.DryRun, "dry-run", false, "only show what would happen")
	return a.formatFlag(a.trashFlags(cmd, &c))
}

func writeRestored(w io.Writer, r *apitypes.Restored, dryRun bool) error {
	lines := append([]string{fmt.Sprintf("%s %s %srestored", r.Type, r.Name, yes("would be ", dryRun))}, r.Remarks(dryRun)...)
	for _, d := range r.Failed {
		switch {
		case dryRun:
		case d.Kind == "query":
			lines = append(lines, "to resume it: polylog sql -e 'RESUME "+d.Name+";'")
		default:
			lines = append(lines, "to resume it: polylog connector restart "+d.Name)
		}
	}
	if dryRun && len(r.Failed) > 0 {
		lines = append(lines, "--resume resumes the queries and connectors")
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n  "))
	return err
}

func (a *App) trashErase() *cobra.Command {
	var c trashChoice
	return a.trashFlags(&cobra.Command{
		Use: "erase [NAME]", Short: "Permanently delete an object in the trash, and free its space", Args: arguments(0, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			x, err := c.find(cmd, names)
			if err != nil {
				return err
			}
			return a.reportOn(c.api.ask(cmd.Context(), "DELETE", trashPath(x), nil, nil), "%s %s erased\n", x.Type, x.Name)
		},
	}, &c)
}

// deletion holds the flags that the delete commands of topics, queues and streams share.
type deletion struct{ dryRun, permanent bool }

func (d *deletion) addFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "only show what would be lost, what depends on it, and whether it goes to the trash")
	cmd.Flags().BoolVar(&d.permanent, "permanent", false, "do not keep it in the trash")
	return cmd
}

// path adds the flags to the path of a DELETE request.
func (d *deletion) path(path string) string {
	if d.permanent {
		return with(path, "permanent", "true")
	}
	return path
}

// reportDeletion prints the outcome of a deletion. If trash is not nil, it also says how to undo the deletion. That
// goes to stderr, because scripts compare the outcome.
func (a *App) reportDeletion(outcome string, trash *apitypes.InTrash) error {
	_, err := fmt.Fprintln(a.Out, outcome)
	if trash != nil {
		fmt.Fprintf(a.Err, "  it is in the trash until %s; an administrator can undo this with 'polylog trash restore --id %d'\n", trash.Expires.Format(time.RFC3339), trash.ID)
	}
	return err
}

// explain prints a headline, and below it what the deletion of a topic, queue or stream would do.
func (d *deletion) explain(ctx context.Context, w io.Writer, c *adminClient, kind, name, headline string) error {
	var plan apitypes.Deletion
	if err := c.ask(ctx, "GET", c.path("deletions", name, ""), nil, &plan); err != nil {
		return err
	}
	if as := plan.DeletableAs; len(as) > 0 && !slices.Contains(as, kind) { // older servers do not say
		_, err := fmt.Fprintf(w, "%s would not be deleted, because it is not a %s: use 'polylog %s delete'\n", name, kind, as[0])
		return err
	}
	lines := []string{headline, "it would go to the trash for " + (time.Duration(plan.TrashMs) * time.Millisecond).String()}
	if d.permanent || plan.Permanent != "" {
		lines[1] = "that cannot be undone: " + cmp.Or(plan.Permanent, "--permanent is given")
	}
	if plan.Messages > 0 {
		lines = append(lines, "it holds "+plural(int(plan.Messages), "message"))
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

// explainTopic is explain for a command that otherwise uses only Kafka's protocol. The server may be a Kafka, and
// the default HTTP address belongs only to the default brokers, so it succeeds without the explanation.
func (a *App) explainTopic(ctx context.Context, d *deletion, c *adminClient, name, headline string) error {
	err := errors.New("give --http as well as the brokers")
	if c.base != "" || slices.Equal(a.brokers, []string{defaultBrokers}) {
		c.base, c.user, c.secured, c.limit = cmp.Or(c.base, defaultHTTP), cmp.Or(a.user, a.env(userEnv, "")), a.secured, a.timeout
		if err = d.explain(ctx, a.Out, c, apitypes.TypeTopic, name, headline); err == nil {
			return nil
		}
	}
	fmt.Fprintf(a.Err, "what depends on %s, and whether it goes to the trash, is not known: %v\n", name, err)
	_, err = fmt.Fprintln(a.Out, headline)
	return err
}
