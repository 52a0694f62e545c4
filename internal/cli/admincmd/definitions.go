package admincmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) definitionsCommand() *cobra.Command {
	return command.Noun("definitions", "Export and import definitions in RabbitMQ's format", a.definitionsExport(), a.definitionsImport())
}

// definitionsPath returns the management API's path for all definitions, or for those of one
// vhost.
func definitionsPath(c *command.APIClient) string {
	if c.Tenant == "" {
		return "/api/definitions"
	}
	return "/api/definitions/" + url.PathEscape(c.Tenant)
}

func (a *app) definitionsExport() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "export [FILE]", Short: "Write users, permissions, policies, exchanges, queues, topics and streams as JSON", Args: command.Args(0, 1),
		Long: "Write users (with their password hashes), vhosts, permissions, policies, limits, exchanges,\n" +
			"queues and bindings as RabbitMQ's definitions.json: to a file or to stdout. Kafka topics, SQS queues,\n" +
			"and Kinesis and Redis streams are in additional lists, which RabbitMQ ignores when it imports the file.\n" +
			"SNS topics and subscriptions are among the exchanges and bindings.",
		Example: "  polylog definitions export definitions.json\n  polylog definitions export --vhost orders > orders.json",
		RunE: func(cmd *cobra.Command, files []string) error {
			var all json.RawMessage
			if err := c.Ask(cmd.Context(), "GET", definitionsPath(&c), nil, &all); err != nil {
				return err
			}
			if len(files) == 0 || files[0] == "-" {
				return a.writeDefinitions(a.Out, all)
			}
			f, err := os.OpenFile(files[0], os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) // the file holds password hashes
			if err != nil {
				return fmt.Errorf("writing definitions: %w", err)
			}
			err = a.writeDefinitions(f, all)
			if closed := f.Close(); err == nil && closed != nil {
				err = fmt.Errorf("writing definitions: %w", closed)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&c.Tenant, "vhost", "", "export only this vhost, in a form that can be imported into any vhost")
	return a.ManagementFlags(cmd, &c)
}

func (a *app) writeDefinitions(w io.Writer, all json.RawMessage) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	if err := enc.Encode(all); err != nil {
		return fmt.Errorf("writing definitions: %w", err)
	}
	return nil
}

func (a *app) definitionsImport() *cobra.Command {
	var c command.APIClient
	var skip, dryRun bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Create everything that a definitions.json defines", Args: command.Args(1, 1),
		Long: "Create everything that a definitions.json defines, as RabbitMQ or Polylog exported it; - reads stdin.\n\n" +
			"Missing objects are created and existing ones kept; users, policies and parameters are replaced by the\n" +
			"file's. Unsupported objects are listed and skipped. The command then fails if one of them would work\n" +
			"in RabbitMQ, such as an AMQP 1.0 shovel, or if a binding's queue or exchange is missing, unless\n" +
			"--skip-unsupported is given.",
		Example: "  rabbitmqctl export_definitions definitions.json\n  polylog definitions import definitions.json",
		RunE: func(cmd *cobra.Command, files []string) error {
			all, err := a.readDefinitions(cmd.Context(), files[0])
			if err != nil {
				return err
			}
			if dryRun {
				return a.compareDefinitions(cmd.Context(), &c, all, skip)
			}
			path := command.WithQuery(definitionsPath(&c), "report", "true")
			if skip {
				path = command.WithQuery(path, "unsupported", "skip")
			}
			report, err := a.importDefinitions(cmd.Context(), &c, path, all)
			if err != nil {
				return err
			}
			return a.showImport(files[0], report)
		},
	}
	cmd.Flags().StringVar(&c.Tenant, "vhost", "", "import the definitions of one vhost into this one")
	cmd.Flags().BoolVar(&skip, "skip-unsupported", false, "do not fail for shovels and upstreams that cannot be connected to, or for bindings to missing objects")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what is missing, different or invalid; SQL statements are only parsed")
	a.ManagementFlags(cmd, &c)
	cmd.Flags().Lookup("timeout").Usage = "how long to wait for the server's next progress report"
	return cmd
}

// compareDefinitions prints the result of an import's dry run. It fails if a definition is invalid.
func (a *app) compareDefinitions(ctx context.Context, c *command.APIClient, all json.RawMessage, skip bool) error {
	path := strings.Replace(definitionsPath(c), "definitions", "compare-definitions", 1)
	if skip {
		path = command.WithQuery(path, "unsupported", "skip")
	}
	var r apitypes.Comparison
	if err := c.Ask(ctx, "POST", path, all, &r); err != nil {
		return err
	}
	for _, what := range r.Missing {
		fmt.Fprintf(a.Out, "%s: missing\n", what)
	}
	for _, x := range r.Different {
		fmt.Fprintf(a.Out, "%s: %s\n", x.What, x.Why)
	}
	if r.More > 0 {
		fmt.Fprintf(a.Out, "and %d more\n", r.More)
	}
	for _, list := range slices.Sorted(maps.Keys(r.NotCompared)) {
		fmt.Fprintf(a.Out, "%s: %d not compared\n", list, r.NotCompared[list])
	}
	fmt.Fprintf(a.Out, "%s as on the server; nothing was changed\n", command.Plural(int(r.Same), "definition"))
	if r.Failed > 0 {
		return command.Hinted(fmt.Errorf("%s could not be imported", command.Plural(int(r.Failed), "definition")), "", command.ExitRefused)
	}
	return nil
}

// importDefinitions imports definitions and shows the progress on a terminal. The report is nil
// if the server is RabbitMQ, which sends none.
func (a *app) importDefinitions(
	ctx context.Context, c *command.APIClient, path string, all json.RawMessage,
) (*apitypes.ImportReport, error) {
	var report *apitypes.ImportReport
	err := c.Follow(ctx, "POST", path, all, func(line json.RawMessage) error {
		var l apitypes.ImportLine
		if err := json.Unmarshal(line, &l); err != nil {
			return fmt.Errorf("%s does not respond like a Polylog server: %w", c.Base, err)
		}
		if l.Report == nil {
			c.Progress.Show("%s: %d of %d", l.Kind, l.Done, l.Total)
		}
		report = l.Report
		return nil
	})
	c.Progress.Clear()
	return report, err
}

// showImport prints the result of importing a file.
func (a *app) showImport(file string, r *apitypes.ImportReport) error {
	if r == nil {
		fmt.Fprintf(a.Out, "imported %s\n", file)
		return nil
	}
	err := a.Show(r, func(w io.Writer, _ bool) error {
		fmt.Fprintf(w, "imported %s: %s\n", file, command.Plural(int(r.Definitions), "definition"))
		for _, x := range r.LeftOut {
			if !x.Failed {
				fmt.Fprintf(w, "%s: %s\n", x.What, x.Why)
			}
		}
		return nil
	})
	var failures []string
	for _, x := range r.LeftOut {
		if x.Failed {
			failures = append(failures, x.What+": "+x.Why)
		}
	}
	switch {
	case err != nil:
		return err
	case r.Error != "":
		return command.Hinted(errors.New(r.Error), "the import can be repeated", command.ExitRefused)
	case r.Failed > 0:
		return command.Hinted(fmt.Errorf("%s could not be imported:\n%s",
			command.Plural(int(r.Failed), "definition"), strings.Join(failures, "\n")), "", command.ExitRefused)
	}
	return nil
}

func (a *app) readDefinitions(ctx context.Context, file string) (json.RawMessage, error) {
	in := command.Interruptible(ctx, a.In)
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, fmt.Errorf("reading definitions: %w", err)
		}
		defer f.Close()
		in = f
	}
	text, err := textfile.Read(in)
	if err != nil {
		return nil, fmt.Errorf("reading definitions from %s: %w", file, err)
	}
	var all json.RawMessage
	if err := textfile.UnmarshalJSON(text, &all); err != nil {
		return nil, fmt.Errorf("reading definitions: %s is not JSON: %w", file, err)
	}
	return all, nil
}
