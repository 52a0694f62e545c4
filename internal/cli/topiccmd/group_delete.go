package topiccmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
)

func (a *app) groupDelete() *cobra.Command {
	var topics []string
	var r redisGroups
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete groups, or their committed offsets for some topics", Args: command.Args(1, -1),
		Example: "  polylog group delete billing\n" +
			"  polylog group delete billing --topic orders    only its offsets for that topic",
		RunE: func(cmd *cobra.Command, names []string) error {
			if r.stream != "" && len(topics) > 0 {
				return command.Usage(errors.New("--topic and --stream exclude each other"), cmd.CommandPath())
			} else if r.stream != "" {
				return a.deleteRedisGroups(cmd.Context(), &r, names)
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.CheckThenApply(names, func(name string) error {
					return command.ErrorAbout("group", name, unused(cmd.Context(), c, name, topics))
				}, func(name string) error {
					return command.ErrorAbout("group", name, a.deleteGroup(cmd.Context(), c, name, topics))
				})
			})
		},
	}
	cmd.Flags().StringSliceVarP(&topics, "topic", "t", nil, "only the offsets of these topics")
	command.CompleteFlag(cmd, "topic", a.CompleteTopics)
	cmd.ValidArgsFunction = a.CompleteGroups
	return a.redisFlags(a.KafkaFlags(cmd), &r)
}

// unused checks in advance that a group, or its offsets for the given topics, can be deleted.
func unused(ctx context.Context, c *kafkaclient.Client, name string, topics []string) error {
	g, err := c.DescribeGroup(ctx, name)
	if err != nil {
		return err
	}
	if g.State == "Dead" {
		return kafkaclient.GroupIDNotFound.Err()
	}
	var commits []kafkaclient.Commit
	if len(topics) > 0 {
		if commits, err = c.OffsetsOf(&g).Commits(ctx, name); err != nil {
			return err
		}
	}
	for _, t := range topics {
		topic, err := c.Topic(ctx, t, false)
		if err != nil {
			return command.ErrorAbout("topic", t, err)
		}
		for _, m := range g.Members {
			if slices.Contains(m.Subscribed, t) {
				return command.ErrorAbout("topic", t, kafkaclient.GroupSubscribed.Err())
			}
		}
		if !slices.ContainsFunc(commits, func(x kafkaclient.Commit) bool { return x.Topic == topic.Name }) {
			return command.Hinted(fmt.Errorf("no offsets for the topic %s", t),
				"'polylog group describe' lists the group's topics", command.ExitNotFound)
		}
	}
	if len(topics) == 0 && len(g.Members) > 0 {
		return kafkaclient.NonEmptyGroup.Err()
	}
	return nil
}

func (a *app) deleteGroup(ctx context.Context, c *kafkaclient.Client, name string, topics []string) error {
	g, err := c.DescribeGroup(ctx, name)
	if err != nil {
		return err
	}
	for _, t := range topics {
		topic, err := c.Topic(ctx, t, false)
		if err == nil {
			err = c.OffsetsOf(&g).DeleteOffsets(ctx, name, topic)
		}
		if err != nil {
			return command.ErrorAbout("topic", t, explainCopiedGroup(err))
		}
		fmt.Fprintf(a.Out, "offsets of group %s for topic %s deleted\n", name, t)
	}
	if len(topics) > 0 {
		return nil
	}
	if err := c.DeleteGroup(ctx, name); err != nil {
		return explainCopiedGroup(err)
	}
	_, err = fmt.Fprintf(a.Out, "group %s deleted\n", name)
	return err
}

// explainCopiedGroup adds the reason to a refused deletion, since Kafka's responses to those have no message.
func explainCopiedGroup(err error) error {
	if errors.Is(err, kafkaclient.PolicyViolation.Err()) {
		return &kafkaclient.Error{Code: kafkaclient.PolicyViolation, Message: "the group is " + command.MirrorNotice}
	}
	return err
}
