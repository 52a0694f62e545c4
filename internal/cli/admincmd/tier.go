package admincmd

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

// noObjectStorage is the status of a cluster without a bucket.
const noObjectStorage = "the cluster has no object storage; 'polylog serve --tier-url' adds it"

func (a *app) tierCommand() *cobra.Command {
	return command.Noun("tier", "Show and verify the records in object storage", a.tierStatus(), a.tierVerify(), a.tierTakeOver())
}

func (a *app) tierStatus() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show how much is in object storage, and whether this node can use it", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var t apitypes.Tier
			if err := c.Ask(cmd.Context(), "GET", "/v1/tier", nil, &t); err != nil {
				return err
			}
			return a.Show(t, func(w io.Writer, _ bool) error { return showTier(w, &t) })
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func showTier(w io.Writer, s *apitypes.Tier) error {
	if !s.Enabled {
		return showDisabled(w, s.Warnings)
	}
	t := command.NewTable(w, "bucket", s.URL)
	t.Row("timeline", s.Timeline)
	t.Row("tiered", command.BytesIn(s.Bytes, s.Objects, "object"))
	t.Row("to be deleted", command.Plural(int(s.ReleasedObjects), "object"))
	t.Row("node", s.Node)
	t.Row("  waiting", display.Size(s.WaitingBytes))
	t.Row("  uploaded", fmt.Sprintf("%s, %d failed", command.BytesIn(s.UploadedBytes, s.Uploads, "object"), s.FailedUploads))
	t.Row("  downloaded", fmt.Sprintf("%s, %d failed", command.BytesIn(s.ReadBytes, s.Reads, "request"), s.FailedReads))
	t.Row("  cache", display.Size(s.CacheBytes)+" of "+display.Size(s.CacheLimitBytes))
	return command.FlushWithWarnings(t, s.Warnings)
}

// showDisabled prints the status of a cluster without a bucket. A warning says why a tier.url is
// not in effect.
func showDisabled(w io.Writer, warnings []string) error {
	if len(warnings) > 0 {
		return command.FlushWithWarnings(command.NewTable(w, "bucket", "none"), warnings)
	}
	_, err := fmt.Fprintln(w, noObjectStorage)
	return err
}

func (a *app) tierVerify() *cobra.Command {
	var c command.APIClient
	var asked apitypes.VerifyTier
	cmd := &cobra.Command{
		Use: "verify", Short: "Check that the bucket has every tiered object", Args: command.Args(0, 0),
		Long: "Compare the names and sizes of the cluster's tiered objects with a listing of the bucket. Nothing is changed.\n\n" +
			"The exit code is 1 if an object is missing or damaged. Objects that the cluster does not know are only listed.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			r, err := command.AskWithProgress[apitypes.TierReport](cmd.Context(), a.Invocation, &c, "POST", "/v1/tier/verify", &asked, "verifying")
			if err == nil {
				err = a.Show(r, func(w io.Writer, _ bool) error { return showTierReport(w, r) })
			}
			if err != nil || r.OK {
				return err
			}
			err = fmt.Errorf("the records of %s cannot be read from the bucket", command.Plural(r.MissingCount+r.DamagedCount, "object"))
			hint := "put back earlier versions of the objects"
			if listed := slices.Concat(r.Missing, r.Damaged); len(listed) > 0 {
				err = fmt.Errorf("%w, starting with %s", err, listed[0].Key)
				if listed[0].Remedy != "" {
					hint += "; or, to give up the first and all records before it, " + listed[0].Remedy
				}
			}
			return command.Hinted(err, hint, command.ExitFailed)
		},
	}
	cmd.Flags().BoolVar(&asked.Read, "read", false, "also download every object and check its content")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func showTierReport(w io.Writer, r *apitypes.TierReport) error {
	_, err := fmt.Fprintf(w, "checked %s: %d missing, %d damaged, %d unknown\n",
		command.BytesIn(r.Bytes, r.Objects, "object"), r.MissingCount, r.DamagedCount, r.UnknownCount)
	if r.OK && r.UnknownCount == 0 {
		return err
	}
	fmt.Fprintln(w)
	t := command.NewTable(w, "STATE", "KEY", "SIZE", "OFFSETS", "OF")
	add := func(state string, objects []apitypes.TieredObject) {
		for _, o := range objects {
			t.Row(state, o.Key, display.Size(o.Bytes), fmt.Sprintf("%d-%d", o.First, o.Last), o.Of)
		}
	}
	add("missing", r.Missing)
	add("damaged", r.Damaged)
	for _, o := range r.Unknown {
		t.Row("unknown", o.Key, display.Size(o.Bytes), "", "")
	}
	return t.Flush()
}

func (a *app) tierTakeOver() *cobra.Command {
	var c command.APIClient
	var asked apitypes.TakeOver
	cmd := &cobra.Command{
		Use: "take-over", Short: "Let this cluster delete objects again, after two clusters have shared them", Args: command.Args(0, 0),
		Long: "When a second cluster runs on a copy of a data folder, both stop deleting the objects that they share.\n" +
			"Run this command on the cluster that you keep. It then deletes the objects that it no longer needs,\n" +
			"and the other cluster permanently loses those records.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var taken apitypes.TakenOver
			if err := c.Ask(cmd.Context(), "POST", "/v1/tier/take-over", &asked, &taken); err != nil {
				return err
			}
			return a.Show(taken, func(w io.Writer, _ bool) error {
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
	return a.FormatFlag(a.APIFlags(cmd, &c))
}
