package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
)

// seekOptions are the flags of group seek.
type seekOptions struct {
	topics     []string
	to         string
	shift      int64
	partitions []int32
	dryRun     bool
}

func (a *app) groupSeek() *cobra.Command {
	var o seekOptions
	var r redisGroups
	cmd := &cobra.Command{
		Use: "seek NAME", Short: "Move a group's committed offsets", Args: command.Args(1, 1),
		Long: "Move a group's committed offsets, in all topics that it reads or in those of\n--topic. A Kafka group must have no members: stop its consumers first.",
		Example: "  polylog group seek billing --to start\n" +
			"  polylog group seek billing --topic orders --to @-1h --dry-run\n" +
			"  polylog group seek billing --topic orders --shift -100 -p 3\n" +
			"  polylog group seek workers --stream events:eu --to 1767225600000-0",
		RunE: func(cmd *cobra.Command, args []string) error {
			byShift := cmd.Flags().Changed("shift")
			if byShift == (o.to != "") {
				return command.Usage(errors.New("give one of --to and --shift"), cmd.CommandPath())
			}
			if r.stream != "" {
				return a.seekRedisGroup(cmd, &r, args[0], &o)
			}
			var at command.Place
			if !byShift {
				var err error
				if at, err = command.ParsePlace(o.to, time.Now()); err != nil {
					return command.Usage(fmt.Errorf("--to %q must be one of start, end, N, +N, -N, @TIME", o.to), cmd.CommandPath())
				}
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.ErrorAbout("group", args[0], a.seek(cmd.Context(), c, args[0], &o, at))
			})
		},
	}
	f := cmd.Flags()
	f.StringSliceVarP(&o.topics, "topic", "t", nil, "only these topics; a topic that the group has not read yet can be named")
	f.StringVar(&o.to, "to", "", "start, end, N, +N (after the first), -N (before the end), @TIME or a Redis entry id")
	f.Int64Var(&o.shift, "shift", 0, "move by this many offsets; negative moves back")
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only these partitions")
	f.BoolVar(&o.dryRun, "dry-run", false, "only show what would be committed")
	command.CompleteFlag(cmd, "topic", a.CompleteTopics)
	command.CompleteWords(cmd, "to", "start", "end")
	cmd.ValidArgsFunction = a.CompleteGroups
	return a.FormatFlag(a.redisFlags(a.KafkaFlags(cmd), &r))
}

// seekLine is one offset that moves. From is -1 where nothing was committed.
type seekLine struct {
	Topic     string `json:"topic" yaml:"topic"`
	Partition int32  `json:"partition" yaml:"partition"`
	From      int64  `json:"from" yaml:"from"`
	To        int64  `json:"to" yaml:"to"`
}

func (a *app) seek(ctx context.Context, c *kafkaclient.Client, group string, o *seekOptions, at command.Place) error {
	g, err := c.DescribeGroup(ctx, group)
	if err != nil {
		return err
	}
	// The client checks for members itself, so that a dry run fails too.
	if len(g.Members) > 0 {
		return kafkaclient.NonEmptyGroup.Err()
	}
	commits, err := c.OffsetsOf(&g).Commits(ctx, group)
	if err != nil {
		return err
	}
	if len(commits) == 0 && len(o.topics) == 0 {
		if len(g.Tracked) > 0 {
			return command.Hinted(errors.New("it has not committed yet"), "name its topics with --topic", command.ExitNotFound)
		}
		return command.Hinted(kafkaclient.GroupIDNotFound.Err(),
			"to prepare a group that has read nothing yet, name topics with --topic", command.ExitNotFound)
	}
	lines := []seekLine{}
	for _, r := range merge(commits, nil) {
		if len(o.topics) == 0 || slices.Contains(o.topics, r.topic) {
			if lines, err = r.seek(ctx, c, o, at, lines); err != nil {
				return command.ErrorAbout("topic", r.topic, err)
			}
		}
	}
	for _, name := range o.topics {
		if !slices.ContainsFunc(commits, func(k kafkaclient.Commit) bool { return k.Topic == name }) {
			fresh := &read{topic: name}
			if lines, err = fresh.seek(ctx, c, o, at, lines); err != nil {
				return command.ErrorAbout("topic", name, err)
			}
		}
	}
	if !o.dryRun {
		to := map[string]map[int32]int64{}
		for _, l := range lines {
			if to[l.Topic] == nil {
				to[l.Topic] = map[int32]int64{}
			}
			to[l.Topic][l.Partition] = l.To
		}
		if err := c.OffsetsOf(&g).SeekGroup(ctx, group, to); err != nil {
			return err
		}
	}
	return a.Show(lines, func(w io.Writer, _ bool) error { return writeSeek(w, lines) })
}

// seek appends the new offsets for one topic to lines.
func (r *read) seek(ctx context.Context, c *kafkaclient.Client, o *seekOptions, at command.Place, lines []seekLine) ([]seekLine, error) {
	topic, err := c.Topic(ctx, r.topic, false)
	if err != nil {
		return nil, err
	}
	resolve, err := command.NewOffsetResolver(ctx, c, topic)
	if err != nil {
		return nil, err
	}
	var to map[int32]int64
	byShift := at == command.Place{}
	if !byShift {
		if to, err = resolve.Offsets(ctx, at); err != nil {
			return nil, err
		}
	}
	for _, p := range topic.Partitions {
		if len(o.partitions) > 0 && !slices.Contains(o.partitions, p.Number) {
			continue
		}
		from, committed := r.committed[p.Number]
		if !committed {
			from = -1
		}
		target := to[p.Number]
		if byShift {
			switch {
			case committed:
				target = from + o.shift
			case len(o.partitions) > 0: // only a named partition is shifted from its start
				target = resolve.Start[p.Number] + o.shift
			default:
				continue
			}
		}
		target = min(max(target, resolve.Start[p.Number]), resolve.End[p.Number])
		lines = append(lines, seekLine{r.topic, p.Number, from, target})
	}
	return lines, nil
}

func writeSeek(w io.Writer, lines []seekLine) error {
	t := command.NewTable(w, "TOPIC", "PARTITION", "FROM", "TO")
	for _, l := range lines {
		from := any(l.From)
		if l.From < 0 {
			from = "-"
		}
		t.Row(l.Topic, l.Partition, from, l.To)
	}
	return t.Flush()
}
