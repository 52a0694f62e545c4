package cli

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/lib/display"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) backupCommand() *cobra.Command {
	cmd := noun("backup", "Show, trigger and verify the backup in object storage",
		a.backupStatus(), a.backupList(), a.backupNow(), a.backupVerify(), a.backupResume())
	cmd.Long = "A cluster with tier.url continuously copies itself to its bucket. A cut is a moment to which it can be restored:\n\n" +
		"  polylog serve --restore-from URL --restore-mode copy|take-over"
	return cmd
}

// cutTime formats the time of a cut as --restore-at takes it.
func cutTime(t time.Time) string { return t.UTC().Format(apitypes.CutTimeLayout) }

func (a *App) backupStatus() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "status", Short: "Show how current the backup is, and how large a restore would be", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var b apitypes.Backup
			if err := c.ask(cmd.Context(), "GET", "/v1/backup", nil, &b); err != nil {
				return err
			}
			return a.show(b, func(w io.Writer, _ bool) error { return showBackup(w, &b) })
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func showBackup(w io.Writer, b *apitypes.Backup) error {
	if !b.Enabled {
		return showDisabled(w, b.Warnings)
	}
	t := newTable(w, "timeline", b.Timeline)
	t.row("cuts", b.Cuts)
	if b.Cuts > 0 {
		t.row("oldest", cutTime(b.Oldest))
		t.row("newest", cutTime(b.Newest))
		t.row("a restore downloads", display.Size(b.BaseBytes)+" of snapshots and "+display.Size(b.LogBytes)+" of log")
	}
	behind := "nothing"
	if b.BehindMs > 0 {
		behind = "the last " + ago(new(float64(b.BehindMs)/1000))
	}
	t.row("not backed up", behind)
	t.row("encrypted", b.Encrypted)
	if b.Encrypted {
		t.row("this node's key", b.Key)
	}
	return flushWithWarnings(t, b.Warnings)
}

func (a *App) backupList() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "list", Short: "List the cuts in the bucket, with the values for --restore-timeline and --restore-at", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cuts, err := askWithProgress[[]apitypes.Cut](cmd.Context(), a, &c, "GET", "/v1/backup/cuts", nil, "listing")
			if err != nil {
				return err
			}
			return a.show(*cuts, func(w io.Writer, _ bool) error {
				t := newTable(w, "TIMELINE", "CUT", "TIME", "KEY")
				for _, cut := range *cuts {
					t.row(cut.Timeline, cut.Sequence, cutTime(cut.Time), cmp.Or(cut.Key, "unknown"))
				}
				return t.flush()
			})
		},
	}
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) backupNow() *cobra.Command {
	var c adminClient
	var asked apitypes.NewCut
	cmd := &cobra.Command{
		Use: "now", Short: "Back up everything that has been acknowledged, and wait until it can be restored", Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cut, err := askWithProgress[apitypes.Cut](cmd.Context(), a, &c, "POST", "/v1/backup/cuts", &asked, "uploading")
			if err != nil {
				return err
			}
			return a.show(cut, func(w io.Writer, _ bool) error {
				_, err := fmt.Fprintf(w, "cut %d of timeline %s is in the bucket: %s\n", cut.Sequence, cut.Timeline, cutTime(cut.Time))
				return err
			})
		},
	}
	cmd.Flags().BoolVar(&asked.Full, "full", false, "upload all untiered data again, which replaces missing or damaged objects, and confirms a changed backup key")
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func (a *App) backupVerify() *cobra.Command {
	var c adminClient
	var at string
	cmd := &cobra.Command{
		Use: "verify", Short: "Download and check everything that a restore would download", Args: arguments(0, 0),
		Long: "Let the server download and check the snapshots and the log of one cut, and look for the tiered\n" +
			"objects whose records were deleted since. If the newest cut is incomplete, the cluster creates a complete one.\n\n" +
			"The exit code is 1 if an object is missing or damaged. 'polylog tier verify' checks the tiered records.",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var asked apitypes.VerifyBackup
			if cmd.Flags().Changed("at") {
				if asked.At, err = time.Parse(time.RFC3339, at); err != nil {
					return hinted{fmt.Errorf("--at %q is not a time", at), "write it like 2026-01-02T15:04:05Z; 'polylog backup list' shows the cuts", exitUsage}
				}
			}
			r, err := askWithProgress[apitypes.BackupReport](cmd.Context(), a, &c, "POST", "/v1/backup/verify", &asked, "verifying")
			if err == nil {
				err = a.show(r, func(w io.Writer, _ bool) error { return showBackupReport(w, r) })
			}
			if err != nil || len(r.Problems) == 0 {
				return err
			}
			hint := "'polylog backup now --full' creates a complete one"
			if !r.Newest {
				hint = "this says nothing about the newest cut, which 'polylog backup verify' checks"
			}
			return hinted{fmt.Errorf("cut %d %s: %s", r.Cut.Sequence, apitypes.CutDamage(r.Restorable), r.Problems[0]), hint, exitFailed}
		},
	}
	cmd.Flags().StringVar(&at, "at", "", "check the newest cut at or before this time, like 2026-01-02T15:04:05Z; default: the newest of all")
	return a.formatFlag(a.adminFlags(cmd, &c))
}

func showBackupReport(w io.Writer, r *apitypes.BackupReport) error {
	_, err := fmt.Fprintf(w, "checked %s of the cut at %s: %s\n",
		bytesIn(r.Bytes, int64(r.Objects), "object"), cutTime(r.Cut.Time), plural(len(r.Problems), "problem"))
	for _, problem := range r.Problems {
		fmt.Fprintf(w, "  %s\n", problem)
	}
	return err
}

func (a *App) backupResume() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "resume", Short: "End the pause of a restored cluster", Args: arguments(0, 0),
		Long: "A restored cluster serves clients, but runs no SQL queries, connectors, mirrors, shovels or federation, and lets\n" +
			"nothing expire. This command ends that pause. Records that have expired meanwhile are then deleted; the\n" +
			"backup that was restored stays for another backup.retention.\n\n" +
			"First move back the readers that store their own offsets: this command also ends the warning about them.\n" +
			"Do not resume a drill: its connectors, shovels and federation would connect to your production systems.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.ask(cmd.Context(), "POST", "/v1/backup/resume", nil, nil); err != nil {
				return err
			}
			_, err := fmt.Fprintln(a.Out, "the cluster has resumed")
			return err
		},
	}
	return a.adminFlags(cmd, &c)
}
