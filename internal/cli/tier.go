package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// noObjectStorage is the status of a cluster without a bucket.
const noObjectStorage = "the cluster has no object storage; 'polylog serve --tier-url' adds it"

func (a *App) tierCommand() *cobra.Command {
	return noun("tier", "Show and verify the records in object storage", a.tierStatus(), a.tierVerify(), a.tierTakeOver())
}

func (a *App) tierStatus() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show how much is in object storage, and whether this node can use it", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var t apitypes.Tier
			if err := c.ask(cmd.Context(), "GET", "/v1/tier", nil, &t); err != nil {
				return err
			}
			return a.show(t, func(w io.Writer, _ bool) error { return showTier(w, &t) })
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func showTier(w io.Writer, s *apitypes.Tier) error {
	if !s.Enabled {
		return showDisabled(w, s.Warnings)
	}
	t := newTable(w, "bucket", s.URL)
	t.row("timeline", s.Timeline)
	t.row("tiered", bytesIn(s.Bytes, s.Objects, "object"))
	t.row("to be deleted", plural(int(s.ReleasedObjects), "object"))
	t.row("node", s.Node)
	t.row("  waiting", display.Size(s.WaitingBytes))
	t.row("  uploaded", fmt.Sprintf("%s, %d failed", bytesIn(s.UploadedBytes, s.Uploads, "object"), s.FailedUploads))
	t.row("  downloaded", fmt.Sprintf("%s, %d failed", bytesIn(s.ReadBytes, s.Reads, "request"), s.FailedReads))
	t.row("  cache", display.Size(s.CacheBytes)+" of "+display.Size(s.CacheLimitBytes))
	return flushWithWarnings(t, s.Warnings)
}

// showDisabled prints the status of a cluster without a bucket. A warning says why a tier.url is
// not in effect.
func showDisabled(w io.Writer, warnings []string) error {
	if len(warnings) > 0 {
		return flushWithWarnings(newTable(w, "bucket", "none"), warnings)
	}
	_, err := fmt.Fprintln(w, noObjectStorage)
	return err
}

func flushWithWarnings(t *table, warnings []string) error {
	for _, text := range warnings {
		t.row("warning", text)
	}
	return t.flush()
}

func (a *App) tierVerify() *cobra.Command {
	var c adminClient
	var asked apitypes.VerifyTier
	cmd := &cobra.Command{
		Use: "verify", Short: "Check that the bucket has every tiered object", Args: arguments(0, 0),
		Long: "Compare the names and sizes of the cluster's tiered objects with a listing of the bucket. Nothing is changed.\n\n" +
			"The exit code is 1 if an object is missing or damaged. Objects that the cluster does not know are only listed.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := askWithProgress[apitypes.TierReport](cmd.Context(), a, &c, "POST", "/v1/tier/verify", &asked, "verifying")
			if err == nil {
				err = a.show(r, func(w io.Writer, _ bool) error { return showTierReport(w, r) })
			}
			if err != nil || r.OK {
				return err
			}
			err = fmt.Errorf("the records of %s cannot be read from the bucket", plural(r.MissingCount+r.DamagedCount, "object"))
			hint := "put back earlier versions of the objects"
			if listed := slices.Concat(r.Missing, r.Damaged); len(listed) > 0 {
				err = fmt.Errorf("%w, starting with %s", err, listed[0].Key)
				if listed[0].Remedy != "" {
					hint += "; or, to give up the first and all records before it, " + listed[0].Remedy
				}
			}
			return hinted{err, hint, exitFailed}
		},
	}
	cmd.Flags().BoolVar(&asked.Read, "read", false, "also download every object and check its content")
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func showTierReport(w io.Writer, r *apitypes.TierReport) error {
	_, err := fmt.Fprintf(w, "checked %s: %d missing, %d damaged, %d unknown\n",
		bytesIn(r.Bytes, r.Objects, "object"), r.MissingCount, r.DamagedCount, r.UnknownCount)
	if r.OK && r.UnknownCount == 0 {
		return err
	}
	fmt.Fprintln(w)
	t := newTable(w, "STATE", "KEY", "SIZE", "OFFSETS", "OF")
	add := func(state string, objects []apitypes.TieredObject) {
		for _, o := range objects {
			t.row(state, o.Key, display.Size(o.Bytes), fmt.Sprintf("%d-%d", o.First, o.Last), o.Of)
		}
	}
	add("missing", r.Missing)
	add("damaged", r.Damaged)
	for _, o := range r.Unknown {
		t.row("unknown", o.Key, display.Size(o.Bytes), "", "")
	}
	return t.flush()
}

func (a *App) tierTakeOver() *cobra.Command {
	var c adminClient
	var asked apitypes.TakeOver
	cmd := &cobra.Command{
		Use: "take-over", Short: "Let this cluster delete objects again, after two clusters have shared them", Args: arguments(0, 0),
		Long: "When a second cluster runs on a copy of a data folder, both stop deleting the objects that they share.\n" +
			"Run this command on the cluster that you keep. It then deletes the objects that it no longer needs,\n" +
			"and the other cluster permanently loses those records.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var taken apitypes.TakenOver
			if err := c.ask(cmd.Context(), "POST", "/v1/tier/take-over", &asked, &taken); err != nil {
				return err
			}
			return a.show(taken, func(w io.Writer, _ bool) error {
				text := "this cluster now owns timeline " + strings.Join(taken.Timelines, ", ")
				if len(taken.Timelines) == 0 {
					text = "nothing was changed: there is no timeline to take over"
				}
				_, err := fmt.Fprintln(w, text)
				return err
			})
		},
	}
	cmd.Flags().StringVar(&asked.Timeline, "timeline", "", "take this timeline, even from another cluster; default: all that have no owner")
	return a.formatFlag(a.adminFlags(cmd, &c))
}
