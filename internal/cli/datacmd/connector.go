package datacmd

import (
	"cmp"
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
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/bridge/connect/rest"
	"github.com/polylog-mq/polylog/internal/cli/command"
)

func (a *app) connectorCommand() *cobra.Command {
	return command.Noun("connector", "Run connectors to and from PostgreSQL, S3 and HTTP",
		a.connectorPlugins(), a.connectorValidate(), a.connectorCreate(),
		a.connectorAlter(), a.connectorList(), a.connectorStatus(), a.connectorConfig(),
		a.connectorAction("pause", "PUT", "paused", "Pause a connector"),
		a.connectorResume(),
		a.connectorAction("stop", "PUT", "stopped", "Stop a connector, so that its offsets can be changed"),
		a.connectorAction("restart", "POST", "restarted", "Start a running or failed connector again from its last commit"),
		a.connectorSnapshot(), a.connectorOffsets(), a.connectorDelete())
}

// connectCall sends a request below Connect's API.
type connectCall func(method, path string, body, into any) error

// connectorVerb completes a subcommand.
func (a *app) connectorVerb(cmd *cobra.Command, run func(call connectCall, args []string) error) *cobra.Command {
	var c command.APIClient
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return run(func(method, path string, body, into any) error {
			return c.Ask(cmd.Context(), method, rest.Prefix+"/vhost/"+url.PathEscape(c.Tenant)+path, body, into)
		}, args)
	}
	return command.VhostFlag(a.APIFlags(cmd, &c), &c)
}

func connectorPath(name string) string { return "/connectors/" + url.PathEscape(name) }

// settingsFlag adds --file, and returns a function that reads the file and then SETTING=VALUE arguments. A
// name that is not empty replaces the file's.
func settingsFlag(cmd *cobra.Command) func(name string, pairs []string) (rest.Create, error) {
	file := cmd.Flags().StringP("file", "f", "", "a JSON or properties file with settings, as for Kafka Connect; arguments override it")
	return func(name string, pairs []string) (rest.Create, error) {
		given, err := readConnectorFile(*file)
		if err != nil {
			return given, err
		}
		given.Name = cmp.Or(name, given.Name)
		if given.Name != "" {
			given.Config["name"] = given.Name
		}
		for i, pair := range pairs {
			name, value, ok := strings.Cut(pair, "=")
			given.Config[name] = value
			if !ok { // not quoted: it may be a part of a password
				return given, command.Usage(fmt.Errorf("setting %d is not SETTING=VALUE", i+1), cmd.CommandPath())
			}
			// A connector ignores settings that it does not know, so only the server may refuse a value.
			if converted, err := command.UnitTable(command.KafkaUnits).Convert(name, value); err == nil {
				given.Config[name] = converted
			}
		}
		return given, nil
	}
}

// readConnectorFile returns no settings for the name "".
func readConnectorFile(name string) (rest.Create, error) {
	if name == "" {
		return rest.Create{Config: rest.Config{}}, nil
	}
	content, err := os.ReadFile(name)
	if err != nil {
		return rest.Create{}, err
	}
	file, err := rest.ParseFile(content)
	if err == nil && len(file.Config) == 0 {
		err = errors.New("the file has no settings")
	}
	if err != nil {
		return file, fmt.Errorf("reading %s: %w", name, err)
	}
	return file, nil
}

func (a *app) connectorPlugins() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plugins [CLASS]",
		Short: "List the classes of connectors, converters and transforms, or the settings of one",
		Args:  command.Args(0, 1),
	}
	return a.FormatFlag(a.connectorVerb(cmd, func(call connectCall, args []string) error {
		if len(args) == 0 {
			return showList(a, call, "/connector-plugins?connectorsOnly=false", []string{"TYPE", "CLASS", "DESCRIPTION"},
				func(p rest.Plugin) []any { return []any{p.Type, p.Class, p.Description} })
		}
		return showList(a, call, "/connector-plugins/"+url.PathEscape(args[0])+"/config",
			[]string{"SETTING", "DEFAULT", "DESCRIPTION"}, func(d rest.Definition) []any {
				if d.Required {
					d.DefaultValue = new("(required)")
				}
				return []any{d.Name, *cmp.Or(d.DefaultValue, new("")), d.Documentation}
			})
	}))
}

// showList shows a JSON array as a table.
func showList[T any](a *app, call connectCall, path string, columns []string, row func(T) []any) error {
	var list []T
	if err := call("GET", path, nil, &list); err != nil {
		return err
	}
	return a.Show(list, func(w io.Writer, _ bool) error {
		t := command.NewTable(w, columns...)
		for _, item := range list {
			t.Row(row(item)...)
		}
		return t.Flush()
	})
}

func (a *app) connectorValidate() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "validate [NAME] [SETTING=VALUE...]",
		Short: "Check settings and test the connection, without creating anything",
		Args:  command.Args(0, -1),
	}
	settings := settingsFlag(cmd)
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		name := ""
		if len(args) > 0 && !strings.Contains(args[0], "=") { // the arguments of create
			name, args = args[0], args[1:]
		}
		given, err := settings(name, args)
		if err != nil {
			return err
		}
		var v rest.Validation
		config := given.Config
		if config["connector.class"] == "" {
			return command.Usage(errors.New("the setting connector.class is required"), cmd.CommandPath())
		}
		if err := call("PUT", "/connector-plugins/"+url.PathEscape(strings.TrimSpace(config["connector.class"]))+"/config/validate",
			config, &v); err != nil {
			return err
		}
		for _, c := range v.Configs {
			a.PrintRemarks("warning: "+c.Value.Name, c.Value.Warnings)
			a.PrintRemarks(c.Value.Name, c.Value.Errors)
		}
		if v.ErrorCount > 0 {
			return fmt.Errorf("the settings have %s", command.Plural(v.ErrorCount, "error"))
		}
		fmt.Fprintln(a.Out, "the settings are valid")
		return nil
	})
}

func (a *app) connectorCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create NAME [SETTING=VALUE...]", Short: "Create a connector", Args: command.Args(1, -1),
		Example: "  polylog connector create archive connector.class=S3SinkConnector topics=orders s3.bucket.name=archive\n  polylog connector create shop --file shop.json",
	}
	settings, stopped := settingsFlag(cmd), cmd.Flags().Bool("stopped", false, "create it stopped, so that its offsets can be set first")
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		request, err := settings(args[0], args[1:])
		if err != nil {
			return err
		}
		if *stopped {
			request.InitialState = rest.Stopped
		}
		stored, err := a.storeConnector(call, "POST", "/connectors", request)
		if err == nil && stored.Type == rest.Source {
			limit, _ := cmd.Flags().GetDuration("timeout") // connectorVerb has added it
			err = awaitSource(cmd.Context(), call, stored.Name, limit)
		}
		return a.reportConnector(stored.Name, "created", err)
	})
}

// sourcePollTime is the pause between two looks at a source that starts.
const sourcePollTime = 50 * time.Millisecond

// awaitSource waits until a new source captures changes, so that the user's next command cannot precede that.
func awaitSource(ctx context.Context, call connectCall, name string, limit time.Duration) error {
	hint := "see 'polylog connector status " + name + "'"
	for started := time.Now(); ; {
		var s rest.Status
		switch err := call("GET", connectorPath(name)+"/status", nil, &s); {
		case err != nil:
			return fmt.Errorf("the connector was created, but its status is unknown: %w", err)
		case s.Connector.State == rest.Failed:
			return command.Hinted(fmt.Errorf("the connector was created, but has failed: %s", s.Connector.Trace), hint, command.ExitFailed)
		case !s.Pending():
			return nil
		case limit > 0 && time.Since(started) >= limit:
			reason := cmp.Or(s.Connector.Trace, "it is still starting")
			return command.Hinted(
				fmt.Errorf("the connector was created, but after %s it may not capture changes yet: %s", limit, reason),
				"it keeps trying; "+hint,
				command.ExitFailed,
			)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(sourcePollTime):
		}
	}
}

func (a *app) storeConnector(call connectCall, method, path string, body any) (stored rest.Connector, _ error) {
	err := call(method, path, body, &stored)
	a.PrintRemarks("warning", stored.Warnings)
	return stored, err
}

func (a *app) connectorAlter() *cobra.Command {
	cmd := &cobra.Command{Use: "alter NAME [SETTING=VALUE...]", Short: "Change some settings of a connector", Args: command.Args(1, -1)}
	settings, unset := settingsFlag(cmd), cmd.Flags().StringSlice("unset", nil, "settings to remove")
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		given, err := settings(args[0], args[1:])
		if err != nil {
			return err
		}
		patch := rest.Patch{}
		for name, value := range given.Config {
			patch[name] = &value
		}
		for _, name := range *unset {
			patch[name] = nil
		}
		_, err = a.storeConnector(call, "PATCH", connectorPath(args[0])+"/config", patch)
		return a.reportConnector(args[0], "altered", err)
	})
}

func connectorLag(s *rest.Status) any {
	if s.Lag == nil {
		return "unknown"
	}
	return *s.Lag
}

func (a *app) connectorList() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the connectors with their state", Args: command.Args(0, 0)}
	return a.FormatFlag(a.connectorVerb(cmd, func(call connectCall, _ []string) error {
		var all map[string]rest.Expanded
		if err := call("GET", "/connectors?expand=status", nil, &all); err != nil {
			return err
		}
		return a.Show(all, func(w io.Writer, _ bool) error {
			t := command.NewTable(w, "NAME", "TYPE", "STATE", "RECORDS", "LAG", "PROBLEM")
			for _, name := range slices.Sorted(maps.Keys(all)) {
				s := all[name].Status
				t.Row(name, s.Type, s.Summary(), s.Records, connectorLag(s), s.Connector.Trace)
			}
			return t.Flush()
		})
	}))
}

func (a *app) connectorStatus() *cobra.Command {
	cmd := &cobra.Command{Use: "status NAME", Short: "Show a connector's state, progress, problems and tasks", Args: command.Args(1, 1)}
	return a.FormatFlag(a.connectorVerb(cmd, func(call connectCall, args []string) error {
		var s rest.Status
		if err := call("GET", connectorPath(args[0])+"/status", nil, &s); err != nil {
			return err
		}
		return a.Show(s, func(w io.Writer, _ bool) error {
			t := command.NewTable(w, "state", s.Summary())
			t.Row("class", s.Class)
			t.Row("records", s.Records)
			t.Row("skipped", s.Rejected)
			t.Row("lag", connectorLag(&s))
			t.Row("memory", describeMemory(s.MemoryBytes, s.MissingNodes))
			for _, f := range s.Facts {
				t.Row(f.Name, cmp.Or(f.Text, fmt.Sprint(f.Number)))
			}
			for _, task := range s.Tasks {
				t.Row(fmt.Sprint("task ", task.ID), task.State.State+" at "+task.WorkerID)
			}
			for _, problem := range s.Problems {
				t.Row("problem", problem)
			}
			return t.Flush()
		})
	}))
}

func (a *app) connectorConfig() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config NAME",
		Short: "Print a connector's settings as JSON; for an administrator, with the secrets",
		Args:  command.Args(1, 1),
	}
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		return a.printJSON(call, connectorPath(args[0])+"/config")
	})
}

func (a *app) printJSON(call connectCall, path string) error {
	var body json.RawMessage
	if err := call("GET", path, nil, &body); err != nil {
		return err
	}
	out := json.NewEncoder(a.Out)
	out.SetIndent("", "  ")
	return out.Encode(body)
}

func (a *app) connectorAction(verb, method, done, short string) *cobra.Command {
	return a.connectorVerb(&cobra.Command{Use: verb + " NAME", Short: short, Args: command.Args(1, 1)},
		func(call connectCall, args []string) error {
			return a.reportConnector(args[0], done, call(method, connectorPath(args[0])+"/"+verb, nil, nil))
		})
}

func (a *app) connectorResume() *cobra.Command {
	cmd := &cobra.Command{Use: "resume NAME", Short: "Resume a paused, stopped or failed connector", Args: command.Args(1, 1)}
	accept := cmd.Flags().Bool("accept-rollback", false, "continue although the target holds records that a restore or failover has lost; they stay there")
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		path := connectorPath(args[0]) + "/resume"
		if *accept {
			path += "?acceptRollback=true"
		}
		return a.reportConnector(args[0], "resumed", call("PUT", path, nil, nil))
	})
}

func (a *app) reportConnector(name, done string, err error) error {
	if err == nil {
		fmt.Fprintf(a.Out, "connector %s %s\n", name, done)
	}
	return err
}

func (a *app) connectorSnapshot() *cobra.Command {
	cmd := &cobra.Command{
		Use: "snapshot NAME SCHEMA.TABLE", Short: "Make a PostgreSQL source write all rows of a table again", Args: command.Args(2, 2),
		Example: "  polylog connector snapshot shop public.customers",
	}
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		return a.reportConnector(args[0], "will take a snapshot of "+args[1],
			call("POST", connectorPath(args[0])+"/snapshot", rest.Snapshot{Table: args[1]}, nil))
	})
}

func (a *app) connectorOffsets() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "offsets NAME",
		Short: "Print a connector's offsets as JSON, or change those of a stopped one",
		Args:  command.Args(1, 1),
	}
	set := cmd.Flags().String("set", "", "new offsets, as JSON in the form that is printed")
	reset := cmd.Flags().Bool("reset", false, "forget all offsets")
	cmd.MarkFlagsMutuallyExclusive("set", "reset")
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		switch path := connectorPath(args[0]) + "/offsets"; {
		case *reset:
			return a.reportConnector(args[0], "has no offsets now", call("DELETE", path, nil, nil))
		case *set != "":
			return a.reportConnector(args[0], "has the new offsets", call("PATCH", path, json.RawMessage(*set), nil))
		default:
			return a.printJSON(call, path)
		}
	})
}

func (a *app) connectorDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a connector; a new one with its name continues from its position",
		Args:  command.Args(1, 1),
	}
	forget := cmd.Flags().Bool("forget", false, "also remove the kept position and settings, and a sink's group connect-NAME and offsets in its database")
	return a.connectorVerb(cmd, func(call connectCall, args []string) error {
		var left rest.Message
		err := call("DELETE", fmt.Sprint(connectorPath(args[0]), "?explain=true&forget=", *forget), nil, &left)
		if left.Message != "" {
			a.PrintRemarks("note", []string{left.Message})
		}
		return a.reportConnector(args[0], "deleted", err)
	})
}
