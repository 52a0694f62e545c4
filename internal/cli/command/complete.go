package command

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/record"
)

// CompletionTimeout bounds how long a press of the tab key may take.
const CompletionTimeout = 2 * time.Second

// CompleteTopics offers the names of topics for every argument.
func (a *Invocation) CompleteTopics(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.names(cmd, func(ctx context.Context, c *kafkaclient.Client) (names []string, err error) {
		topics, err := c.Topics(ctx)
		if err != nil {
			return nil, err
		}
		for _, t := range topics {
			names = append(names, t.Name)
		}
		return names, nil
	})
}

// CompleteGroups offers the names of groups for every argument.
func (a *Invocation) CompleteGroups(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return a.names(cmd, func(ctx context.Context, c *kafkaclient.Client) (names []string, err error) {
		groups, err := c.Groups(ctx)
		if err != nil {
			return nil, err
		}
		for _, g := range groups {
			names = append(names, g.Name)
		}
		return names, nil
	})
}

// CompleteFlag registers the completion of a flag, which must exist.
func CompleteFlag(cmd *cobra.Command, flag string, names cobra.CompletionFunc) {
	_ = cmd.RegisterFlagCompletionFunc(flag, names)
}

// names asks the server for completions. It offers none if the server is unreachable.
func (a *Invocation) names(
	cmd *cobra.Command, ask func(context.Context, *kafkaclient.Client) ([]string, error),
) ([]string, cobra.ShellCompDirective) {
	if a.ApplyProfile(cmd) != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	a.Timeout = min(a.Timeout, CompletionTimeout)
	var names []string
	err := a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) (err error) {
		names, err = ask(cmd.Context(), c)
		return err
	})
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// CompleteWords completes a flag with fixed words.
func CompleteWords(cmd *cobra.Command, flag string, words ...string) {
	// Fails only for an unknown flag.
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}

// Codecs returns the names of the compression codecs.
func Codecs() (names []string) {
	for c := record.None; c <= record.Zstd; c++ {
		names = append(names, c.String())
	}
	return names
}
