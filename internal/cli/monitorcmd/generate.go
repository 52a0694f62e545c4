package monitorcmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/web/dashboards"
)

func (a *app) generateCommand() *cobra.Command {
	return command.Noun("generate", "Generate dashboards and alerts for the server's metrics", a.generateDashboards(), a.generateAlerts())
}

func (a *app) generateAlerts() *cobra.Command {
	var compact bool
	cmd := &cobra.Command{
		Use: "alerts", Short: "Print alerting rules for Prometheus", Args: command.Args(0, 0),
		Long:    "Print a rule for each kind of problem. They need Prometheus to scrape /metrics and /metrics/per-object of every node.",
		Example: "  polylog generate alerts > /etc/prometheus/polylog.rules.yml\n  polylog generate alerts --compact",
		RunE: func(*cobra.Command, []string) error {
			generate := dashboards.Alerts
			if compact {
				generate = dashboards.CompactAlerts
			}
			text, err := generate()
			if err != nil {
				return err
			}
			_, err = a.Out.Write(text)
			return err
		},
	}
	cmd.Flags().BoolVar(&compact, "compact", false, "print five rules that cover all findings of health, and need only /metrics")
	return cmd
}

func (a *app) generateDashboards() *cobra.Command {
	var dir string
	var force bool
	cmd := &cobra.Command{
		Use: "dashboards [NAME]", Short: "Write dashboards for Grafana", Args: command.Args(0, 1), ValidArgs: dashboards.Names(),
		Long: "Write the dashboards into a folder, or print the one that is named: " + strings.Join(dashboards.Names(), ", ") + ".\n" +
			"They need Prometheus to scrape /metrics and /metrics/per-object of every node.",
		Example: "  polylog generate dashboards --dir /var/lib/grafana/dashboards\n  polylog generate dashboards queues",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return a.writeDashboards(dir, force)
			}
			text, err := dashboards.JSON(args[0])
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			_, err = a.Out.Write(text)
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "dir", ".", "folder for the files; created if missing")
	cmd.Flags().BoolVar(&force, "force", false, "replace files that exist")
	return cmd
}

func (a *app) writeDashboards(dir string, force bool) error {
	path := func(name string) string { return filepath.Join(dir, "polylog-"+name+".json") }
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // Grafana reads it as another user
		return err
	}
	for _, name := range dashboards.Names() {
		if _, err := os.Lstat(path(name)); !errors.Is(err, fs.ErrNotExist) && !force {
			return command.Hinted(fmt.Errorf("%s exists", path(name)), "--force replaces it", command.ExitFailed)
		}
	}
	for _, name := range dashboards.Names() {
		text, err := dashboards.JSON(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(path(name), text, 0o644); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, path(name))
	}
	return nil
}
