package cli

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

	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *App) definitionsCommand() *cobra.Command {
	return noun("definitions", "Export and import definitions in RabbitMQ's format", a.definitionsExport(), a.definitionsImport())
}

// definitionsPath returns the management API's path for all definitions, or for those of one
// vhost.
func (c *adminClient) definitionsPath() string {
	if c.tenant == "" {
		return "/api/definitions"
	}
	return "/api/definitions/" + url.PathEscape(c.tenant)
}

func (a *App) definitionsExport() *cobra.Command {
	var c adminClient
	cmd := &cobra.Command{
		Use: "export [FILE]", Short: "Write users, permissions, policies, exchanges, queues, topics and streams as JSON", Args: arguments(0, 1),
		Long: "Write users (with their password hashes), vhosts, permissions, policies, limits, exchanges,\n" +
			"queues and bindings as RabbitMQ's definitions.json: to a file or to stdout. Kafka topics, SQS queues,\n" +
			"and Kinesis and Redis streams are in additional lists, which RabbitMQ ignores when it imports the file.\n" +
			"SNS topics and subscriptions are among the exchanges and bindings.",
		Example: "  polylog definitions export definitions.json\n  polylog definitions export --vhost orders > orders.json",
		RunE: func(cmd *cobra.Command, files []string) error {
			var all json.RawMessage
			if err := c.ask(cmd.Context(), "GET", c.definitionsPath(), nil, &all); err != nil {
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
	cmd.Flags().StringVar(&c.tenant, "vhost", "", "export only this vhost, in a form that can be imported into any vhost")
	return a.managementFlags(cmd, &c)
}

func (a *App) writeDefinitions(w io.Writer, all json.RawMessage) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	if err := enc.Encode(all); err != nil {
		return fmt.Errorf("writing definitions: %w", err)
	}
	return nil
}

func (a *App) definitionsImport() *cobra.Command {
	var c adminClient
	var skip, dryRun bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Create everything that a definitions.json defines", Args: arguments(1, 1),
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
			path := with(c.definitionsPath(), "report", "true")
			if skip {
				path = with(path, "unsupported", "skip")
			}
			report, err := a.importDefinitions(cmd.Context(), &c, path, all)
			if err != nil {
				return err
			}
			return a.showImport(files[0], report)
		},
	}
	cmd.Flags().StringVar(&c.tenant, "vhost", "", "import the definitions of one vhost into this one")
	cmd.Flags().BoolVar(&skip, "skip-unsupported", false, "do not fail for shovels and upstreams that cannot be connected to, or for bindings to missing objects")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what is missing, different or invalid; SQL statements are only parsed")
	a.managementFlags(cmd, &c)
	cmd.Flags().Lookup("timeout").Usage = "how long to wait for the server's next progress report"
	return cmd
}

// compareDefinitions prints the result of an import's dry run. It fails if a definition is invalid.
func (a *App) compareDefinitions(ctx context.Context, c *adminClient, all json.RawMessage, skip bool) error {
	path := strings.Replace(c.definitionsPath(), "definitions", "compare-definitions", 1)
	if skip {
		path = with(path, "unsupported", "skip")
	}
	var r apitypes.Comparison
	if err := c.ask(ctx, "POST", path, all, &r); err != nil {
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
	fmt.Fprintf(a.Out, "%s as on the server; nothing was changed\n", plural(int(r.Same), "definition"))
	if r.Failed > 0 {
		return hinted{fmt.Errorf("%s could not be imported", plural(int(r.Failed), "definition")), "", exitRefused}
	}
	return nil
}

// importDefinitions imports definitions and shows the progress on a terminal. The report is nil
// if the server is RabbitMQ, which sends none.
func (a *App) importDefinitions(ctx context.Context, c *adminClient, path string, all json.RawMessage) (*apitypes.ImportReport, error) {
	var report *apitypes.ImportReport
	err := c.follow(ctx, "POST", path, all, func(line json.RawMessage) error {
		var l apitypes.ImportLine
		if err := json.Unmarshal(line, &l); err != nil {
			return fmt.Errorf("%s does not respond like a Polylog server: %w", c.base, err)
		}
		if l.Report == nil {
			c.progress.show("%s: %d of %d", l.Kind, l.Done, l.Total)
		}
		report = l.Report
		return nil
	})
	c.progress.clear()
	return report, err
}

// showImport prints the result of importing a file.
func (a *App) showImport(file string, r *apitypes.ImportReport) error {
	if r == nil {
		fmt.Fprintf(a.Out, "imported %s\n", file)
		return nil
	}
	err := a.show(r, func(w io.Writer, _ bool) error {
		fmt.Fprintf(w, "imported %s: %s\n", file, plural(int(r.Definitions), "definition"))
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
		return hinted{errors.New(r.Error), "the import can be repeated", exitRefused}
	case r.Failed > 0:
		return hinted{fmt.Errorf("%s could not be imported:\n%s", plural(int(r.Failed), "definition"), strings.Join(failures, "\n")), "", exitRefused}
	}
	return nil
}

func (a *App) readDefinitions(ctx context.Context, file string) (json.RawMessage, error) {
	var in io.Reader = until{ctx, a.In}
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

// managementFlags is adminFlags for commands that call RabbitMQ's management API, which always
// requires a login.
func (a *App) managementFlags(cmd *cobra.Command, c *adminClient) *cobra.Command {
	a.adminFlags(cmd, c)
	u := cmd.Flags().Lookup("user")
	u.Usage = "an administrator's name:password; also " + userEnv
	if c.user == "" {
		c.user, c.guestFlag = defaultUser, u
		u.DefValue = defaultUser
	}
	return cmd
}

// defaultUser is the login of a new server. It is valid only from the server's machine.
const defaultUser = "guest:guest"
