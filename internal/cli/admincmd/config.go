package admincmd

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/startcmd"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/server"
	"github.com/polylog-mq/polylog/internal/server/config"
)

func (a *app) configCommand() *cobra.Command {
	return command.Noun("config", "Show, check and change the server's settings", a.configPrint(), a.configCheck(), a.configSet())
}

// valueLine is one effective setting.
type valueLine struct {
	Key    string `json:"key" yaml:"key"`
	Value  any    `json:"value" yaml:"value"`
	Origin string `json:"origin" yaml:"origin"`
}

// changedSettings extends the given values with the settings that 'config set' has changed in
// the server at --http, if that server is running.
func (a *app) changedSettings(cmd *cobra.Command, c *command.APIClient, values []config.Value) ([]config.Value, error) {
	named := cmd.Flags().Changed("http")
	if !named && !c.TimeoutFlag.Changed {
		c.Limit = time.Second
	}
	var changed []apitypes.ChangedSetting
	if err := c.Ask(cmd.Context(), "GET", "/v1/settings", nil, &changed); err != nil && named {
		return nil, err
	}
	for _, x := range changed {
		if x.Stored != "" {
			if a.Format != command.FormatYAML { // not valid in a configuration file
				values = append(values, config.Value{Key: x.Name, Value: x.Value, Origin: "dynamic " + x.Stored + ", stored", Doc: x.Doc})
			}
			continue
		}
		for i := range values {
			if values[i].Key == x.Name {
				values[i].Value, values[i].Origin = config.Amount(x.Value), "config set, until the server stops"
			}
		}
	}
	return values, nil
}

func (a *app) configPrint() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "print [FILE]", Short: "Show every setting, its value and its source", Args: command.Args(0, 1),
		Long: "Show every setting, its value and its source.\n\nThe same flags, environment and --config as for serve apply; FILE is short for --config FILE. " +
			"--format yaml writes a file that --config reads.\n\n" +
			"Settings that 'config set' or Kafka's tools have changed in the server at --http are shown with their current values.",
		RunE: func(cmd *cobra.Command, args []string) error {
			loaded, err := a.LoadConfig(cmd, args...)
			if err != nil {
				return err
			}
			values, err := a.changedSettings(cmd, &c, loaded.Values())
			if err != nil {
				return err
			}
			if a.Format == command.FormatYAML {
				return writeSettings(a.Out, values)
			}
			lines := []valueLine{}
			for _, v := range values {
				lines = append(lines, valueLine{v.Key, plain(v.Value), v.Origin})
			}
			return a.Show(lines, func(w io.Writer, wide bool) error {
				return writeValues(w, values, wide)
			})
		},
	}
	a.APIFlags(cmd, &c)
	cmd.ValidArgsFunction = nil // complete file names
	config.AddFlags(cmd.Flags())
	return a.FormatFlag(cmd)
}

// plain converts a value with a unit to its form in a configuration file.
func plain(v any) any {
	if s, ok := v.(fmt.Stringer); ok {
		return s.String()
	}
	return v
}

func writeValues(w io.Writer, values []config.Value, wide bool) error {
	columns := []string{"SETTING", "VALUE", "ORIGIN"}
	if wide {
		columns = append(columns, "MEANING")
	}
	t := command.NewTable(w, columns...)
	for _, v := range values {
		cells := []any{v.Key, v.Value, v.Origin}
		if wide {
			cells = append(cells, v.Doc)
		}
		t.Row(cells...)
	}
	return t.Flush()
}

// writeSettings writes a configuration file with the effective settings.
func writeSettings(w io.Writer, values []config.Value) error {
	for _, v := range values {
		value := fmt.Sprint(v.Value)
		if _, ok := v.Value.(string); ok {
			value = fmt.Sprintf("%q", value)
		}
		if _, err := fmt.Fprintf(w, "# %s (%s)\n%s: %s\n", v.Doc, v.Origin, v.Key, value); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) configCheck() *cobra.Command {
	var strict bool
	cmd := &cobra.Command{
		Use: "check [FILE]", Short: "Check whether a server would start with these settings", Args: command.Args(0, 1),
		Long: "Check whether a server would start with these settings.\n\nAddresses are bound for a moment, and the data folder has to be writable. An address or a folder that is\n" +
			"in use is only a warning, so that the check can run beside the server; --strict makes it an error.",
		RunE: func(cmd *cobra.Command, args []string) error {
			loaded, err := a.LoadConfig(cmd, args...)
			if err != nil {
				return err
			}
			for _, w := range loaded.Warnings {
				fmt.Fprintf(a.Err, "warning: %s\n", w)
			}
			var found []error
			for _, err := range server.Check(cmd.Context(), server.Options{Config: loaded.Config}) {
				if r, ok := errors.AsType[*server.Refusal](err); ok && r.Busy && !strict {
					fmt.Fprintf(a.Err, "warning: %v\n", err)
				} else {
					found = append(found, err)
				}
			}
			if len(found) == 0 {
				_, err = fmt.Fprintln(a.Out, "the settings are good")
				return err
			}
			last := len(found) - 1
			for _, err := range found[:last] {
				a.PrintError(startcmd.ExplainRefusal(err))
			}
			return startcmd.ExplainRefusal(found[last])
		},
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "fail if an address or the data folder is in use")
	config.AddFlags(cmd.Flags())
	return cmd
}

func (a *app) configSet() *cobra.Command {
	var c command.APIClient
	cmd := &cobra.Command{
		Use: "set NAME VALUE", Short: "Change a setting of a running server", Args: command.Args(2, 2),
		Long: "Change a setting of a running server.\n\nA change of memory.refuse-above lasts until the server stops: 0% blocks all publishers at once.\n\n" +
			"Kafka's dynamic broker settings, such as log.retention.ms, are stored and apply to all nodes; the value 'default' removes one.",
		Example: "  polylog config set memory.refuse-above 80%\n  polylog config set log.retention.ms 1d",
		RunE: func(cmd *cobra.Command, args []string) error {
			value, err := command.UnitTable(command.KafkaUnits).Convert(args[0], args[1])
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			if err := c.Ask(cmd.Context(), "PUT", c.Path("settings", args[0], ""), apitypes.Setting{Value: value}, nil); err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "%s is %s\n", args[0], args[1])
			return nil
		},
	}
	return a.APIFlags(cmd, &c)
}
