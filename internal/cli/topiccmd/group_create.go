package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) groupCreate() *cobra.Command {
	var r redisGroups
	var topic, to string
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a consumer group on a topic, or a Redis group on a stream", Args: command.Args(1, 1),
		Example: "  polylog group create billing --topic orders\n" +
			"  polylog group create workers --stream events:eu --to end",
		RunE: func(cmd *cobra.Command, args []string) error {
			if (topic == "") == (r.stream == "") {
				return command.Usage(errors.New("give one of --topic and --stream"), cmd.CommandPath())
			}
			if r.stream != "" {
				at, err := redisPosition(to)
				if err != nil {
					return command.Usage(err, cmd.CommandPath())
				}
				err = r.api.Ask(cmd.Context(), "PUT", r.path(args[0], ""), apitypes.NewGroup{Position: at}, nil)
				return a.ReportOn(err, "group %s created\n", args[0])
			}
			at, err := command.ParsePlace(to, time.Now())
			if err != nil {
				return command.Usage(fmt.Errorf("--to %q must be one of start, end, N, +N, -N, @TIME", to), cmd.CommandPath())
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return a.ReportOn(command.ErrorAbout("group", args[0], createGroup(cmd.Context(), c, args[0], topic, at)),
					"group %s created\n", args[0])
			})
		},
	}
	cmd.Flags().StringVarP(&topic, "topic", "t", "", "the topic of a Kafka consumer group")
	cmd.Flags().StringVar(&to, "to", "start", "where the group starts, as for 'group seek'")
	command.CompleteFlag(cmd, "topic", a.CompleteTopics)
	return a.redisFlags(a.KafkaFlags(cmd), &r)
}

// createGroup creates a Kafka consumer group by committing an offset in each partition of a topic.
func createGroup(ctx context.Context, c *kafkaclient.Client, name, topic string, at command.Place) error {
	g, err := c.DescribeGroup(ctx, name)
	if err != nil {
		return err
	}
	if g.State != "Dead" {
		return command.Hinted(errors.New("it exists already"), "'polylog group seek' moves it", command.ExitRefused)
	}
	if topic, err = c.KafkaName(ctx, topic); err != nil {
		return err
	}
	lines, err := (&read{topic: topic}).seek(ctx, c, &seekOptions{}, at, nil)
	if err != nil {
		return command.ErrorAbout("topic", topic, err)
	}
	offsets := map[int32]int64{}
	for _, l := range lines {
		offsets[l.Partition] = l.To
	}
	return c.SeekGroup(ctx, name, map[string]map[int32]int64{topic: offsets})
}
