package admincmd

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) backupCommand() *cobra.Command {
	cmd := command.Noun("backup", "Show, trigger and verify the backup in object storage",
		a.backupStatus(), a.backupList(), a.backupNow(), a.backupVerify(), a.backupResume())
	cmd.Long = "A cluster with tier.url continuously copies itself to its bucket. A cut is a moment to which it can be restored:\n\n" +
		"  polylog serve --restore-from URL --restore-mode copy|take-over"
	return cmd
}

// cutTime formats the time of a cut as --restore-at takes it.
func cutTime(t time.Time) string { return t.UTC().Format(apitypes.CutTimeLayout) }

func (a *app) backupStatus() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show how current the backup is, and how large a restore would be", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var b apitypes.Backup
			if err := c.Ask(cmd.Context(), "GET", "/v1/backup", nil, &b); err != nil {
				return err
			}
			return a.Show(b, func(w io.Writer, _ bool) error { return showBackup(w, &b) })
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func showBackup(w io.Writer, b *apitypes.Backup) error {
	if !b.Enabled {
		return showDisabled(w, b.Warnings)
	}
	t := command.NewTable(w, "timeline", b.Timeline)
	t.Row("cuts", b.Cuts)
	if b.Cuts > 0 {
		t.Row("oldest", cutTime(b.Oldest))
		t.Row("newest", cutTime(b.Newest))
		t.Row("a restore downloads", display.Size(b.BaseBytes)+" of snapshots and "+display.Size(b.LogBytes)+" of log")
	}
	behind := "nothing"
	if b.BehindMs > 0 {
		behind = "the last " + command.Age(new(float64(b.BehindMs)/1000))
	}
	t.Row("not backed up", behind)
	t.Row("encrypted", b.Encrypted)
	if b.Encrypted {
		t.Row("this node's key", b.Key)
	}
	return command.FlushWithWarnings(t, b.Warnings)
}

func (a *app) backupList() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the cuts in the bucket, with the values for --restore-timeline and --restore-at", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cuts, err := command.AskWithProgress[[]apitypes.Cut](cmd.Context(), a.Invocation, &c, "GET", "/v1/backup/cuts", nil, "listing")
			if err != nil {
				return err
			}
			return a.Show(*cuts, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "TIMELINE", "CUT", "TIME", "KEY")
				for _, cut := range *cuts {
					t.Row(cut.Timeline, cut.Sequence, cutTime(cut.Time), cmp.Or(cut.Key, "unknown"))
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) backupNow() *cobra.Command {
	var c command.APIClient
	var asked apitypes.NewCut
	cmd := &cobra.Command{
		Use: "now", Short: "Back up everything that has been acknowledged, and wait until it can be restored", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cut, err := command.AskWithProgress[apitypes.Cut](cmd.Context(), a.Invocation, &c, "POST", "/v1/backup/cuts", &asked, "uploading")
			if err != nil {
				return err
			}
			return a.Show(cut, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintf(w, "cut %d of timeline %s is in the bucket: %s\n", cut.Sequence, cut.Timeline, cutTime(cut.Time))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asked.Full, "full", false, "upload all untiered data again, which replaces missing or damaged objects, and confirms a changed backup key")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func (a *app) backupVerify() *cobra.Command {
	var c command.APIClient
	var at string
	cmd := &cobra.Command{
		Use: "verify", Short: "Download and check everything that a restore would download", Args: command.Args(0, 0),
		Long: "Let the server download and check the snapshots and the log of one cut, and look for the tiered\n" +
			"objects whose records were deleted since. If the newest cut is incomplete, the cluster creates a complete one.\n\n" +
			"The exit code is 1 if an object is missing or damaged. 'polylog tier verify' checks the tiered records.",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var asked apitypes.VerifyBackup
			if cmd.Flags().Changed("at") {
				if asked.At, err = time.Parse(time.RFC3339, at); err != nil {
					return command.Hinted(fmt.Errorf("--at %q is not a time", at),
						"write it like 2026-01-02T15:04:05Z; 'polylog backup list' shows the cuts", command.ExitUsage)
				}
			}
			r, err := command.AskWithProgress[apitypes.BackupReport](cmd.Context(),
				a.Invocation, &c, "POST", "/v1/backup/verify", &asked, "verifying")
			if err == nil {
				err = a.Show(r, func(w io.Writer, _ bool) error { return showBackupReport(w, r) })
			}
			if err != nil || len(r.Problems) == 0 {
				return err
			}
			hint := "'polylog backup now --full' creates a complete one"
			if !r.Newest {
				hint = "this says nothing about the newest cut, which 'polylog backup verify' checks"
			}
			return command.Hinted(fmt.Errorf("cut %d %s: %s", r.Cut.Sequence, apitypes.CutDamage(r.Restorable), r.Problems[0]),
				hint, command.ExitFailed)
		},
	}
	cmd.Flags().StringVar(&at, "at", "", "check the newest cut at or before this time, like 2026-01-02T15:04:05Z; default: the newest of all")
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func showBackupReport(w io.Writer, r *apitypes.BackupReport) error {
	_, err := fmt.Fprintf(w, "checked %s of the cut at %s: %s\n",
		command.BytesIn(r.Bytes, int64(r.Objects), "object"), cutTime(r.Cut.Time), command.Plural(len(r.Problems), "problem"))
	for _, problem := range r.Problems {
		fmt.Fprintf(w, "  %s\n", problem)
	}
	return err
}

func (a *app) backupResume() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "resume", Short: "End the pause of a restored cluster", Args: command.Args(0, 0),
		Long: "A restored cluster serves clients, but runs no SQL queries, connectors, mirrors, shovels or federation, and lets\n" +
			"nothing expire. This command ends that pause. Records that have expired meanwhile are then deleted; the\n" +
			"backup that was restored stays for another backup.retention.\n\n" +
			"First move back the readers that store their own offsets: this command also ends the warning about them.\n" +
			"Do not resume a drill: its connectors, shovels and federation would connect to your production systems.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.Ask(cmd.Context(), "POST", "/v1/backup/resume", nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "the cluster has resumed")
			return err
		},
	}
	return a.APIFlags(cmd, &c)
}
