package topiccmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/broker/ignored"
	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func (a *app) topicAlter() *cobra.Command {
	var partitions int32
	var settings, reset []string
	var dryRun bool
	cmd := &cobra.Command{
		Use: "alter NAME...", Short: "Change settings of topics, or add partitions", Args: command.Args(1, -1),
		Example: "  polylog topic alter orders --config retention.ms=1h\n" +
			"  polylog topic alter orders --reset retention.ms --partitions 24",
		RunE: func(cmd *cobra.Command, names []string) error {
			configs, err := command.ParseWithUnits(command.KafkaUnits, parseSettings, settings)
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			if len(configs)+len(reset) == 0 && partitions == 0 {
				return command.Usage(fmt.Errorf("nothing to change: give --config, --reset or --partitions"), cmd.CommandPath())
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				alter := func(name string, dryRun bool) error {
					return command.ErrorAbout("topic", name, alterTopic(cmd.Context(), c, name, configs, reset, partitions, dryRun))
				}
				return command.CheckThenApply(names, func(name string) error { return alter(name, true) }, func(name string) error {
					verb := "would be changed"
					if !dryRun {
						if err := alter(name, false); err != nil {
							return err
						}
						verb = "changed"
						a.warnOfSettings(cmd.Context(), c, name, len(configs)+len(reset))
					}
					_, err := fmt.Fprintf(a.Out, "topic %s %s\n", name, verb)
					return err
				})
			})
		},
	}
	cmd.Flags().StringArrayVarP(&settings, "config", "c", nil, "a setting, name=value; can be given several times")
	cmd.Flags().StringArrayVar(&reset, "reset", nil, "a setting to reset to its default; can be given several times")
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", 0, "the new, larger number of partitions")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only validate the request")
	command.CompleteFlag(cmd, "config", completeAssignments)
	command.CompleteFlag(cmd, "reset", completeSettings)
	cmd.ValidArgsFunction = a.CompleteTopics
	return a.KafkaFlags(cmd)
}

func alterTopic(
	ctx context.Context,
	c *kafkaclient.Client,
	name string,
	set []kafkaclient.Setting,
	reset []string,
	partitions int32,
	dryRun bool,
) error {
	if len(set)+len(reset) > 0 {
		if err := c.AlterTopic(ctx, name, set, reset, dryRun); err != nil {
			return err
		}
	}
	if partitions == 0 {
		return nil
	}
	err := c.GrowTopic(ctx, name, partitions, dryRun)
	if err != nil && !dryRun && len(set)+len(reset) > 0 {
		return fmt.Errorf("the settings are changed, the number of partitions is not: %w", err)
	}
	return err
}

// warnOfSettings prints a warning for each of a topic's settings that has no effect, after a
// command that has changed the given number of settings.
func (a *app) warnOfSettings(ctx context.Context, c *kafkaclient.Client, name string, changed int) {
	if changed == 0 {
		return
	}
	settings, _ := c.TopicSettings(ctx, name) // changing settings does not need the permission to read them
	described, _ := c.Topic(ctx, name, false) // without it, the number of replicas is unknown
	for _, text := range settingWarnings(&described, settings) {
		fmt.Fprintf(a.Err, "warning: topic %s: %s\n", name, text)
	}
}

// settingWarnings explains those of a topic's described settings that have no effect.
func settingWarnings(t *kafkaclient.Topic, settings []kafkaclient.Setting) []string {
	var own, defaults []topic.Config
	for _, s := range slices.SortedFunc(slices.Values(settings), func(a, b kafkaclient.Setting) int {
		return strings.Compare(a.Name, b.Name)
	}) {
		if c := (topic.Config{Name: s.Name, Value: s.Value}); s.Default {
			defaults = append(defaults, c)
		} else {
			own = append(own, c)
		}
	}
	// The server describes remote.storage.enable as false by default if it has no object storage.
	warnings := topic.TieringWarnings(own, defaults, topic.TieringOf(own, defaults).Evict)
	isPolylog := slices.ContainsFunc(settings, func(s kafkaclient.Setting) bool { return strings.HasPrefix(s.Name, "polylog.") })
	if !isPolylog || len(t.Partitions) == 0 {
		return warnings
	}
	return append(warnings, ignored.Check(ignored.TopicSetting, ignored.InConfig(own, defaults), ignored.Facts{
		Replicas: len(t.Partitions[0].Replicas),
	})...)
}

func (a *app) topicTrim() *cobra.Command {
	var before string
	var only []int32
	var dryRun bool
	cmd := &cobra.Command{
		Use: "trim NAME --before OFFSET", Short: "Delete the oldest records of a topic", Args: command.Args(1, 1),
		Example: "  polylog topic trim orders --before @-24h        records older than a day\n" +
			"  polylog topic trim orders --before end          everything\n" +
			"  polylog topic trim orders --before 1000 -p 3    records before offset 1000 of partition 3",
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := command.ParsePlace(before, time.Now())
			if err != nil {
				return command.Usage(fmt.Errorf("--before %q must be one of start, end, N, +N, -N, @TIME", before), cmd.CommandPath())
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.ErrorAbout("topic", args[0], a.trim(cmd.Context(), c, args[0], at, only, dryRun))
			})
		},
	}
	cmd.Flags().StringVar(&before, "before", "", "the first offset to keep: end, N, +N (after the first), -N (before the end) or @TIME")
	_ = cmd.MarkFlagRequired("before") // fails only for an unknown flag
	cmd.Flags().Int32SliceVarP(&only, "partition", "p", nil, "only these partitions")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be deleted")
	cmd.ValidArgsFunction = a.CompleteTopics
	return a.KafkaFlags(cmd)
}

// trim deletes records and prints the new log start offset of each partition.
func (a *app) trim(ctx context.Context, c *kafkaclient.Client, name string, at command.Place, only []int32, dryRun bool) error {
	name, err := c.KafkaName(ctx, name)
	if err != nil {
		return err
	}
	reading, err := command.PlanReading(ctx, c, name, only, command.Span{From: at})
	if err != nil {
		return err
	}
	if reading.Topic.Mirrored {
		return &kafkaclient.Error{Code: kafkaclient.PolicyViolation, Message: "it is " + command.MirrorNotice}
	}
	if err := deletable(ctx, c, name); err != nil {
		return err
	}
	present, err := command.NewOffsetResolver(ctx, c, reading.Topic)
	if err != nil {
		return err
	}
	before, err := within(present, reading.From)
	if err != nil {
		return err
	}
	kept, verb := before, "would be deleted"
	if !dryRun {
		kept, err = c.DeleteRecords(ctx, reading.Topic, before)
		verb = "deleted"
	}
	for _, p := range reading.Topic.Partitions {
		if first, ok := kept[p.Number]; ok {
			n := max(0, first-present.Start[p.Number])
			fmt.Fprintf(a.Out, "partition %d: %s %s, kept from %d\n", p.Number, command.Plural(int(n), "offset"), verb, first)
		}
	}
	return err
}

// within clamps offsets to each partition's range. An offset beyond the end of every partition
// is an error, because it is almost certainly a mistake.
func within(r *command.OffsetResolver, at map[int32]int64) (map[int32]int64, error) {
	held, reached, highest := map[int32]int64{}, false, int64(0)
	for n, offset := range at {
		reached = reached || offset <= r.End[n]
		highest = max(highest, offset)
		held[n] = min(max(offset, r.Start[n]), r.End[n])
	}
	if !reached && len(at) > 0 {
		return nil, fmt.Errorf("offset %d is beyond the end of every partition: %w", highest, kafkaclient.OffsetOutOfRange.Err())
	}
	return held, nil
}

// deletable returns an error if the topic's cleanup.policy is compact only, for which the
// server refuses to delete records.
func deletable(ctx context.Context, c *kafkaclient.Client, name string) error {
	settings, err := c.TopicSettings(ctx, name)
	if err != nil {
		return nil //nolint:nilerr // deleting records does not need the permission to read settings
	}
	for _, s := range settings {
		if s.Name == "cleanup.policy" && !strings.Contains(s.Value, "delete") {
			return &kafkaclient.Error{Code: kafkaclient.PolicyViolation, Message: "the topic's cleanup.policy is " + s.Value + ", without delete"}
		}
	}
	return nil
}
