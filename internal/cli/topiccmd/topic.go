package topiccmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

func (a *app) topicCommand() *cobra.Command {
	return command.Noun("topic", "Create, list, describe, alter, trim and delete topics",
		a.topicCreate(), a.topicList(), a.topicDescribe(), a.topicAlter(), a.topicTrim(), a.topicDelete())
}

func (a *app) topicCreate() *cobra.Command {
	var partitions int32
	var replicas int16
	var settings []string
	var ifNotExists, dryRun bool
	cmd := &cobra.Command{
		Use: "create NAME...", Short: "Create topics", Args: command.Args(1, -1),
		Example: "  polylog topic create orders --partitions 12 --config retention.ms=7d --config retention.bytes=10GiB",
		RunE: func(cmd *cobra.Command, names []string) error {
			configs, err := command.ParseWithUnits(command.KafkaUnits, parseSettings, settings)
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				create := func(name string, dryRun bool) (there bool, err error) {
					err = c.CreateTopic(cmd.Context(), name, partitions, replicas, configs, dryRun)
					if ifNotExists && errors.Is(err, kafkaclient.TopicAlreadyExists.Err()) {
						return true, nil
					}
					return false, command.ErrorAbout("topic", name, err)
				}
				return command.CheckThenApply(names, func(name string) error {
					_, err := create(name, true)
					return err
				}, func(name string) error {
					there, err := create(name, dryRun)
					switch {
					case err != nil:
						return err
					case there:
						fmt.Fprintf(a.Out, "topic %s exists already\n", name)
					case dryRun:
						fmt.Fprintf(a.Out, "topic %s would be created\n", name)
					default:
						fmt.Fprintf(a.Out, "topic %s created\n", name)
						a.warnOfSettings(cmd.Context(), c, name, len(configs))
					}
					return nil
				})
			})
		},
	}
	cmd.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions; -1: the server's default")
	cmd.Flags().Int16VarP(&replicas, "replicas", "r", -1, "number of replicas; -1: the server's default")
	cmd.Flags().StringArrayVarP(&settings, "config", "c", nil, "a setting, name=value; can be given several times")
	command.CompleteFlag(cmd, "config", completeAssignments)
	cmd.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "succeed if the topic exists")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only validate the request")
	return a.KafkaFlags(cmd)
}

func parseSettings(texts []string) ([]kafkaclient.Setting, error) {
	var settings []kafkaclient.Setting
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, fmt.Errorf("--config %q is not name=value", text)
		}
		settings = append(settings, kafkaclient.Setting{Name: name, Value: value})
	}
	return settings, nil
}

// topicLine is a topic in a list.
type topicLine struct {
	Name       string `json:"name" yaml:"name"`
	ID         string `json:"id" yaml:"id"`
	Partitions int    `json:"partitions" yaml:"partitions"`
	Replicas   int    `json:"replicas" yaml:"replicas"`
	Internal   bool   `json:"internal" yaml:"internal"`
	Mirrored   bool   `json:"mirrored,omitempty" yaml:"mirrored,omitempty"`
}

func lineOf(t kafkaclient.Topic) topicLine {
	l := topicLine{Name: t.Name, ID: uuid.UUID(t.ID).String(), Partitions: len(t.Partitions), Internal: t.Internal, Mirrored: t.Mirrored}
	if len(t.Partitions) > 0 {
		l.Replicas = len(t.Partitions[0].Replicas)
	}
	return l
}

func (a *app) topicList() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List all topics", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				found, err := c.Topics(cmd.Context())
				if err != nil {
					return err
				}
				topics := []topicLine{}
				for _, t := range found {
					topics = append(topics, lineOf(t))
				}
				slices.SortStableFunc(topics, func(x, y topicLine) int { return apitypes.InternalLast(x.Name, y.Name) })
				return a.Show(topics, func(w io.Writer, wide bool) error { return writeTopics(w, topics, wide) })
			})
		},
	}
	return a.FormatFlag(a.KafkaFlags(cmd))
}

func writeTopics(w io.Writer, topics []topicLine, wide bool) error {
	columns := []string{"NAME", "PARTITIONS", "REPLICAS"}
	if wide {
		columns = append(columns, "ID", "INTERNAL")
	}
	remarks := command.MirrorRemarks(slices.ContainsFunc(topics, func(l topicLine) bool { return l.Mirrored }))
	t := command.NewTable(w, remarks.Columns(columns...)...)
	for _, l := range topics {
		cells := []any{l.Name, l.Partitions, l.Replicas}
		if wide {
			cells = append(cells, l.ID, l.Internal)
		}
		t.Row(remarks.Cells(l.Mirrored, cells...)...)
	}
	return t.Flush()
}

// topicDetail is the output of 'topic describe'.
type topicDetail struct {
	Name       string          `json:"name" yaml:"name"`
	ID         string          `json:"id" yaml:"id"`
	Partitions []partitionLine `json:"partitions" yaml:"partitions"`
	Settings   []settingLine   `json:"settings" yaml:"settings"`
	Mirrored   bool            `json:"mirrored,omitempty" yaml:"mirrored,omitempty"`
	// SettingsHidden is set if the user may describe the topic, but not its settings.
	SettingsHidden bool `json:"settingsHidden,omitempty" yaml:"settingsHidden,omitempty"`
	// Warnings explains the settings that have no effect.
	Warnings []string `json:"warnings,omitempty" yaml:"warnings,omitempty"`
	// Account, AsQueue and Expiry are nil unless the HTTP API has answered.
	Account *apitypes.Account `json:"account,omitempty" yaml:"account,omitempty"`
	AsQueue *apitypes.Backlog `json:"asQueue,omitempty" yaml:"asQueue,omitempty"`
	Expiry  *apitypes.Expiry  `json:"expiry,omitempty" yaml:"expiry,omitempty"`
}

type settingLine struct {
	Name    string `json:"name" yaml:"name"`
	Value   string `json:"value" yaml:"value"`
	Default bool   `json:"default" yaml:"default"`
}

type partitionLine struct {
	Partition int32   `json:"partition" yaml:"partition"`
	Leader    int32   `json:"leader" yaml:"leader"`
	Epoch     int32   `json:"epoch" yaml:"epoch"`
	Replicas  []int32 `json:"replicas" yaml:"replicas"`
	InSync    []int32 `json:"inSync" yaml:"inSync"`
	Start     int64   `json:"start" yaml:"start"`
	End       int64   `json:"end" yaml:"end"`
	// Unknown is set if the partition has no leader. Start and End then mean nothing.
	Unknown bool `json:"unknown,omitempty" yaml:"unknown,omitempty"`
}

func (a *app) topicDescribe() *cobra.Command {
	var base string
	cmd := &cobra.Command{
		Use: "describe NAME", Short: "Show a topic's partitions, offsets and settings", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				d, err := describeTopic(cmd.Context(), c, args[0])
				if d != nil {
					counted := a.askCounters(cmd, base, "topics", d.Name)
					d.Account, d.AsQueue, d.Expiry = counted.Account, counted.AsQueue, counted.Expiry
					err = cmp.Or(a.Show(d, command.WithAccount(d.write, d.Account)), err)
				}
				return command.ErrorAbout("topic", args[0], err)
			})
		},
	}
	cmd.Flags().StringVar(&base, "http", a.Getenv(command.HTTPEnv, command.DefaultHTTP),
		"HTTP address of the server, for the counters of removals and a Redis TTL; also "+command.HTTPEnv)
	cmd.ValidArgsFunction = a.CompleteTopics
	return a.FormatFlag(a.KafkaFlags(cmd))
}

// describeTopic describes a topic. If only some partitions have no leader, it returns the description
// together with that error.
func describeTopic(ctx context.Context, c *kafkaclient.Client, name string) (*topicDetail, error) {
	name, err := c.KafkaName(ctx, name)
	if err != nil {
		return nil, err
	}
	topic, incomplete := c.Topic(ctx, name, false)
	partly := errors.Is(incomplete, kafkaclient.LeaderNotAvailable.Err()) && !errors.As(incomplete, new(*kafkaclient.UnavailableError))
	if incomplete != nil && (!partly || len(topic.Partitions) == 0) {
		return nil, incomplete
	}
	settings, err := c.TopicSettings(ctx, name)
	hidden := errors.Is(err, kafkaclient.TopicDenied.Err())
	if err != nil && !hidden {
		return nil, err
	}
	start, err := c.LedOffsets(ctx, topic, kafkaclient.AtStart)
	if err != nil {
		return nil, err
	}
	end, err := c.LedOffsets(ctx, topic, kafkaclient.AtEnd)
	if err != nil {
		return nil, err
	}
	d := &topicDetail{
		Name:           topic.Name,
		ID:             uuid.UUID(topic.ID).String(),
		Mirrored:       topic.Mirrored,
		SettingsHidden: hidden,
		Warnings:       settingWarnings(&topic, settings),
	}
	for _, s := range settings {
		d.Settings = append(d.Settings, settingLine(s))
	}
	for _, p := range topic.Partitions {
		d.Partitions = append(d.Partitions, partitionLine{
			p.Number, p.Leader, p.Epoch, p.Replicas, p.InSync, start[p.Number], end[p.Number], p.Leaderless(),
		})
	}
	return d, incomplete
}

// write prints the topic. Settings with default values appear only if wide is set.
func (d *topicDetail) write(w io.Writer, wide bool) error {
	fmt.Fprintf(w, "name        %s\nid          %s\n%s", d.Name, d.ID, command.TextIf("mirror      "+command.MirrorNotice+"\n", d.Mirrored))
	if d.Expiry != nil {
		fmt.Fprintf(w, "expiry      %s\n", d.Expiry)
	}
	if b := d.AsQueue; b != nil {
		fmt.Fprintf(w, "as a queue  ready %d, in flight %d, delayed %d, oldest %s, consumers %d\n",
			b.Ready, b.Unacked, b.Scheduled, b.Oldest(), b.Consumers)
	}
	fmt.Fprintln(w)
	columns := []string{"PARTITION", "LEADER", "START", "END", "OFFSETS"}
	if wide {
		columns = append(columns, "EPOCH", "REPLICAS", "IN SYNC")
	}
	t := command.NewTable(w, columns...)
	for _, p := range d.Partitions {
		cells := []any{
			p.Partition,
			command.TextIf(fmt.Sprint(p.Leader), !p.Unknown),
			command.OrUnknown(p.Start, p.Unknown),
			command.OrUnknown(p.End, p.Unknown),
			command.OrUnknown(p.End-p.Start, p.Unknown),
		}
		if wide {
			cells = append(cells, p.Epoch, command.JoinNumbers(p.Replicas), command.JoinNumbers(p.InSync))
		}
		t.Row(cells...)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if d.SettingsHidden {
		_, err := fmt.Fprintln(w, "the settings are hidden: you lack the right describe-configs on this topic")
		return err
	}
	t = command.NewTable(w, "SETTING", "VALUE")
	defaults := 0
	for _, s := range d.Settings {
		if s.Default && !wide {
			defaults++
			continue
		}
		t.Row(s.Name, s.Value)
	}
	if defaults == len(d.Settings) && defaults > 0 {
		_, err := fmt.Fprintf(w, "all %d settings have their defaults; --format wide shows them\n", defaults)
		return err
	}
	return command.FlushWithWarnings(t, d.Warnings)
}

func (a *app) topicDelete() *cobra.Command {
	var d command.Deletion
	var api command.APIClient
	cmd := &cobra.Command{
		Use: "delete NAME...", Short: "Delete topics and everything in them", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			a.DeletesPermanently = d.Permanent
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.CheckThenApply(names, func(name string) error {
					kafkaName, err := c.KafkaName(cmd.Context(), name)
					if err == nil {
						_, err = c.Topics(cmd.Context(), kafkaName) // a topic without a leader can be deleted too
					}
					return command.ErrorAbout("topic", name, err)
				}, func(name string) error {
					return command.ErrorAbout("topic", name, a.deleteTopic(cmd.Context(), c, name, &d, &api))
				})
			})
		},
	}
	d.AddFlags(cmd).Flags().StringVar(&api.Base, "http", a.Getenv(command.HTTPEnv, ""),
		"HTTP address of the server, for --dry-run; also "+command.HTTPEnv+". Needed unless --brokers is the default")
	cmd.ValidArgsFunction = a.CompleteTopics
	return a.KafkaFlags(cmd)
}

func (a *app) deleteTopic(ctx context.Context, c *kafkaclient.Client, name string, how *command.Deletion, api *command.APIClient) error {
	if !how.DryRun {
		kafkaName, err := c.KafkaName(ctx, name)
		if err != nil {
			return err
		}
		trash, err := c.DeleteTopic(ctx, kafkaName)
		if err != nil {
			return err
		}
		return a.ReportDeletion("topic "+name+" deleted", trash)
	}
	d, err := describeTopic(ctx, c, name)
	if err != nil {
		return err
	}
	var offsets int64
	for _, p := range d.Partitions {
		offsets += p.End - p.Start
	}
	headline := fmt.Sprintf("topic %s would be deleted, with %s in %s",
		name, command.Plural(int(offsets), "offset"), command.Plural(len(d.Partitions), "partition"))
	return a.explainTopic(ctx, how, api, name, headline)
}

// explainTopic is explain for a command that otherwise uses only Kafka's protocol. The server may be a Kafka, and
// the default HTTP address belongs only to the default brokers, so it succeeds without the explanation.
func (a *app) explainTopic(ctx context.Context, d *command.Deletion, c *command.APIClient, name, headline string) error {
	err := errors.New("give --http as well as the brokers")
	if c.Base != "" || slices.Equal(a.Brokers, []string{command.DefaultBrokers}) {
		c.Base, c.User, c.TLS, c.Limit = cmp.Or(c.Base, command.DefaultHTTP), cmp.Or(a.User, a.Getenv(command.UserEnv, "")), a.TLS, a.Timeout
		err = d.Explain(ctx, a.Out, c, apitypes.TypeTopic, name, headline)
		if err == nil {
			return nil
		}
	}
	fmt.Fprintf(a.Err, "what depends on %s, and whether it goes to the trash, is not known: %v\n", name, err)
	_, err = fmt.Fprintln(a.Out, headline)
	return err
}

// completeSettings offers the names of topic settings, for --reset. completeAssignments adds
// "=", for --config.
func completeSettings(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	for d := range topic.ConfigDefs() {
		names = append(names, d.Name)
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func completeAssignments(*cobra.Command, []string, string) (names []string, _ cobra.ShellCompDirective) {
	for d := range topic.ConfigDefs() {
		names = append(names, d.Name+"=")
	}
	return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}
