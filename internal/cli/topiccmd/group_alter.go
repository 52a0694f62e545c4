package topiccmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
)

func (a *app) groupAlter() *cobra.Command {
	var settings, reset []string
	cmd := &cobra.Command{
		Use: "alter NAME", Short: "Change settings of a group, which need not exist yet", Args: command.Args(1, 1),
		Example: "  polylog group alter billing --config consumer.heartbeat.interval.ms=1s\n" +
			"  polylog group alter billing --reset consumer.heartbeat.interval.ms",
		RunE: func(cmd *cobra.Command, args []string) error {
			set, err := command.ParseWithUnits(command.KafkaUnits, parseSettings, settings)
			if err == nil && len(set)+len(reset) == 0 {
				err = errors.New("nothing to change: give --config or --reset")
			}
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				err := c.AlterGroup(cmd.Context(), args[0], set, reset)
				if errors.Is(err, kafkaclient.InvalidConfig.Err()) {
					return command.Hinted(
						command.ErrorAbout("group", args[0], err),
						"'polylog group alter --help' has examples; 'polylog group describe NAME' shows the settings that were changed",
						command.ExitRefused,
					)
				} else if err != nil {
					return command.ErrorAbout("group", args[0], err)
				}
				_, err = fmt.Fprintf(a.Out, "group %s changed\n", args[0])
				return err
			})
		},
	}
	cmd.Flags().StringArrayVarP(&settings, "config", "c", nil, "a setting, name=value; can be given several times")
	cmd.Flags().StringArrayVar(&reset, "reset", nil, "a setting to reset to its default; can be given several times")
	cmd.ValidArgsFunction = a.CompleteGroups
	return a.KafkaFlags(cmd)
}
