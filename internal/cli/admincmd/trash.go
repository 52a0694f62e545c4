package admincmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) trashCommand() *cobra.Command {
	return command.Noun("trash", "List, restore and erase deleted topics, queues and streams", a.trashList(), a.trashRestore(), a.trashErase())
}

func (a *app) trashList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List what can be restored, in all vhosts", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var list []apitypes.Trashed
			if err := c.Ask(cmd.Context(), "GET", "/v1/trash", nil, &list); err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "ID", "NAME", "TYPE", "VHOST", "OFFSETS", "SIZE", "DELETED", "EXPIRES", "NOTE")
				for _, x := range list {
					t.Row(x.ID, x.Name, x.Type, x.Tenant, command.OrUnknown(x.Offsets, x.Unknown), command.OrUnknown(display.Size(x.Bytes), x.Unknown),
						x.Deleted.Format(time.RFC3339), x.Expires.Format(time.RFC3339), command.TextIf("name in use", x.NameTaken))
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

// trashChoice selects an object in the trash by a command's argument or its flags.
type trashChoice struct {
	api command.APIClient
	id  uint64
}

func (a *app) trashFlags(cmd *cobra.Command, c *trashChoice) *cobra.Command {
	cmd.Flags().Uint64Var(&c.id, "id", 0, "the id from 'polylog trash list', in place of NAME or if several objects have that name")
	return command.VhostFlag(a.APIFlags(cmd, &c.api), &c.api)
}

// find returns the one object that is meant.
func (c *trashChoice) find(cmd *cobra.Command, names []string) (*apitypes.Trashed, error) {
	if len(names) == 0 && c.id == 0 {
		return nil, command.Usage(errors.New("give a name or --id"), cmd.CommandPath())
	}
	var list []apitypes.Trashed
	if err := c.api.Ask(cmd.Context(), "GET", "/v1/trash", nil, &list); err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(x apitypes.Trashed) bool {
		return c.id != 0 && x.ID != c.id || len(names) > 0 && (x.Name != names[0] || c.id == 0 && x.Tenant != cmp.Or(c.api.Tenant, "/"))
	})
	switch len(list) {
	case 0:
		return nil, command.Hinted(errors.New("there is no such object in the trash"),
			"'polylog trash list' shows what it has", command.ExitNotFound)
	case 1:
		return &list[0], nil
	}
	var choices []string
	for _, x := range list {
		choices = append(choices, fmt.Sprintf("--id %d (deleted %s, %s)",
			x.ID, x.Deleted.Format(time.RFC3339), command.Plural(int(x.Offsets), "offset")))
	}
	return nil, command.Hinted(fmt.Errorf("%d objects in the trash are called %s", len(list), names[0]),
		"choose "+strings.Join(choices, " or "), command.ExitRefused)
}

func trashPath(x *apitypes.Trashed) string { return "/v1/trash/" + strconv.FormatUint(x.ID, 10) }

func (a *app) trashRestore() *cobra.Command {
	var c trashChoice
	var how apitypes.Restore
	cmd := &cobra.Command{
		Use: "restore [NAME]", Short: "Bring back a deleted topic, queue or stream", Args: command.Args(0, 1),
		Long: "Bring back a deleted object with its messages, groups and bindings. Unacknowledged messages are delivered again.\n\n" +
			"Clients often create the name again within seconds. --replace then moves the new object to the trash.",
		Example: "  polylog trash restore orders --replace --resume",
		RunE: func(cmd *cobra.Command, names []string) error {
			x, err := c.find(cmd, names)
			if err != nil {
				return err
			}
			var r apitypes.Restored
			if err := c.api.Ask(cmd.Context(), "POST", trashPath(x)+"/restore", &how, &r); err != nil {
				return err
			}
			return a.Show(r, func(w io.Writer, _ bool) error { return writeRestored(w, &r, how.DryRun) })
		},
	}
	cmd.Flags().StringVar(&how.As, "as", "", "restore it under this name, without its bindings")
	cmd.Flags().BoolVar(&how.Replace, "replace", false, "move an object that has the name now to the trash")
	cmd.Flags().BoolVar(&how.Resume, "resume", false, "resume the queries and connectors that failed because of the deletion")
	cmd.Flags().BoolVar(&how.DryRun, "dry-run", false, "only show what would happen")
	return a.FormatFlag(a.trashFlags(cmd, &c))
}

func writeRestored(w io.Writer, r *apitypes.Restored, dryRun bool) error {
	lines := append([]string{fmt.Sprintf("%s %s %srestored", r.Type, r.Name, command.TextIf("would be ", dryRun))}, r.Remarks(dryRun)...)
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

func (a *app) trashErase() *cobra.Command {
	var c trashChoice
	return a.trashFlags(&cobra.Command{
		Use: "erase [NAME]", Short: "Permanently delete an object in the trash, and free its space", Args: command.Args(0, 1),
		RunE: func(cmd *cobra.Command, names []string) error {
			x, err := c.find(cmd, names)
			if err != nil {
				return err
			}
			return a.ReportOn(c.api.Ask(cmd.Context(), "DELETE", trashPath(x), nil, nil), "%s %s erased\n", x.Type, x.Name)
		},
	}, &c)
}
