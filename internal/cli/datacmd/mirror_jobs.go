package datacmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) mirrorStartJobs() *cobra.Command {
	var c command.APIClient
	var asked apitypes.MirrorJobsStart
	cmd := &cobra.Command{
		Use: "start-jobs NAME [JOB...]", Short: "Start the source's SQL and connectors here, after the switch", Args: command.Args(1, -1),
		Long: "Create the streams, tables, queries and connectors that the mirror has copied. Stop the source's first.\n" +
			"Tables are rebuilt, sinks continue, and PostgreSQL sources take a new snapshot. A job that fails stays\n" +
			"inactive, and the command can be repeated.",
		Example: "  polylog mirror start-jobs main --streams latest --dry-run",
		RunE: func(cmd *cobra.Command, args []string) error {
			var result apitypes.MirrorJobsResult
			asked.Jobs = args[1:]
			if err := c.Ask(cmd.Context(), "POST", c.Path("mirrors", args[0], "start-jobs"), &asked, &result); err != nil {
				return err
			}
			err := a.Show(result, func(w io.Writer, _ bool) error {
				if len(result.Jobs) == 0 {
					_, err := fmt.Fprintf(w, "mirror %s: no job is inactive\n", args[0])
					return err
				}
				return showMirrorJobs(w, result.Jobs)
			})
			if failed := result.Count(apitypes.JobFailed); err == nil && failed > 0 {
				return command.Hinted(fmt.Errorf("%s did not start", command.Plural(failed, "job")),
					"remove the cause and repeat the command, or use --discard", command.ExitFailed)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&asked.Streams, "streams", "", "where the queries of streams start: earliest repeats results, latest leaves a gap")
	f.BoolVar(&asked.AcceptRemovedInput, "accept-removed-input", false, "rebuild tables even if some of their input has been removed")
	f.BoolVar(&asked.Discard, "discard", false, "delete the copied definitions instead of starting them")
	f.BoolVar(&asked.DryRun, "dry-run", false, "show how each job would continue, and change nothing")
	command.VhostFlag(cmd, &c)
	return a.FormatFlag(a.APIFlags(cmd, &c))
}

func showMirrorJobs(w io.Writer, jobs []apitypes.MirrorJob) error {
	t := command.NewTable(w, "JOB", "KIND", "STATE", "REMARK")
	for _, j := range jobs {
		t.Row(j.Name+command.TextIf(" in "+j.Vhost, j.Vhost != "/"), j.Kind, j.Outcome+command.TextIf("inactive", j.Outcome == ""), j.Remark)
	}
	return t.Flush()
}
