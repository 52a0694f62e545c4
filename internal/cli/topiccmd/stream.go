package topiccmd

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
)

func (a *app) streamCommand() *cobra.Command {
	return command.Noun("stream", "Manage Kinesis streams and Redis streams",
		a.streamCreate(), a.streamList(), a.streamDescribe(), a.streamEntries(),
		a.streamAlter(), a.streamSplit(), a.streamMerge(), a.streamTrim(),
		a.streamConsumer("register", "Register a Kinesis consumer for enhanced fan-out", "PUT"),
		a.streamConsumer("deregister", "Deregister a Kinesis consumer", "DELETE"), a.streamDelete())
}

// streamFlags adds the flags that all stream commands have.
func (a *app) streamFlags(cmd *cobra.Command, c *command.APIClient) *cobra.Command {
	return command.VhostFlag(a.APIFlags(cmd, c), c)
}

func kinesisFlags(cmd *cobra.Command, settings *apitypes.StreamChange) *cobra.Command {
	cmd.Flags().Int64Var(&settings.Shards, "shards", 0, "the number of open shards of a Kinesis stream")
	cmd.Flags().Int64Var(&settings.RetentionHours, "retention-hours", 0, "the retention of a Kinesis stream, 24 to 8760")
	return cmd
}

func (a *app) streamCreate() *cobra.Command {
	var c command.APIClient
	var spec apitypes.NewStream
	cmd := &cobra.Command{
		Use: "create NAME", Short: "Create a stream", Args: command.Args(1, 1),
		Example: "  polylog stream create events:eu\n  polylog stream create clicks --type kinesis --shards 4",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ReportOn(c.Ask(cmd.Context(), "PUT", c.Path("streams", args[0], ""), spec, nil), "stream %s created\n", args[0])
		},
	}
	cmd.Flags().StringVar(&spec.Type, "type", apitypes.RedisStream, "redis or kinesis")
	command.CompleteWords(cmd, "type", apitypes.RedisStream, apitypes.KinesisStream)
	return a.streamFlags(kinesisFlags(cmd, &spec.StreamChange), &c)
}

func (a *app) streamList() *cobra.Command {
	var c command.APIClient
	return a.FormatFlag(a.streamFlags(&cobra.Command{
		Use: "list", Short: "List all streams", Args: command.Args(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []apitypes.Stream
			if err := c.Ask(cmd.Context(), "GET", c.Path("streams", "", ""), nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				remarks := command.MirrorRemarks(slices.ContainsFunc(all, func(s apitypes.Stream) bool { return s.Mirrored }))
				t := command.NewTable(w, remarks.Columns("NAME", "TYPE", "ENTRIES", "BYTES", "SHARDS", "RETENTION")...)
				for i := range all {
					s := &all[i]
					shards := command.TextIf(strconv.Itoa(s.OpenShards), s.OpenShards > 0)
					t.Row(remarks.Cells(s.Mirrored, s.Name, s.Type, command.OrUnknown(s.Entries, s.Unknown),
						command.OrUnknown(s.Bytes, s.Unknown), shards, streamRetention(s))...)
				}
				return t.Flush()
			})
		},
	}, &c))
}

func streamRetention(s *apitypes.Stream) string {
	switch {
	case s.RetentionMs == nil:
		return "hidden"
	case *s.RetentionMs < 0:
		return "unlimited"
	}
	return fmt.Sprintf("%.6gh", float64(*s.RetentionMs)/float64(time.Hour.Milliseconds()))
}

func (a *app) streamDescribe() *cobra.Command {
	var c command.APIClient
	return a.FormatFlag(a.streamFlags(&cobra.Command{
		Use: "describe NAME", Short: "Show a stream's shards, consumers and groups", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var s apitypes.Stream
			if err := c.Ask(cmd.Context(), "GET", c.Path("streams", args[0], ""), nil, &s); err != nil {
				return err
			}
			return a.Show(s, command.WithAccount(func(w io.Writer, wide bool) error { return writeStream(w, &s, wide) }, s.Account))
		},
	}, &c))
}

func writeStream(w io.Writer, s *apitypes.Stream, wide bool) error {
	t := command.NewTable(w, "name", s.Name)
	for _, fact := range [][2]any{
		{"type", s.Type},
		{"mirror", command.TextIf(command.MirrorNotice, s.Mirrored)},
		{"kafka name", s.KafkaName},
		{"entries", s.Entries},
		{"bytes", s.Bytes},
		{"retention", streamRetention(s)},
		{"mode", s.Mode},
		{"consumers", strings.Join(s.Consumers, ",")},
		{"first id", s.FirstID},
		{"last id", s.LastID},
	} {
		if fact[1] != "" {
			t.Row(fact[:]...)
		}
	}
	err := command.FlushWithWarnings(t, s.Warnings)
	if err == nil && len(s.Shards) > 0 {
		err = writeStreamShards(w, s.Shards, wide)
	}
	if err != nil || len(s.Groups) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t = command.NewTable(w, "GROUP", "CONSUMERS", "PENDING", "LAG", "BEHIND", "STREAM")
	for i := range s.Groups {
		g := &s.Groups[i]
		t.Row(g.Name, len(g.Members), g.Pending, g.Lag, command.Age(&g.LagSeconds), g.Stream)
	}
	return t.Flush()
}

func writeStreamShards(w io.Writer, shards []apitypes.StreamShard, wide bool) error {
	fmt.Fprintln(w)
	columns := []string{"SHARD", "STATE", "RECORDS", "PARTITION", "PARENTS"}
	if wide {
		columns = append(columns, "STARTING HASH KEY", "ENDING HASH KEY")
	}
	t := command.NewTable(w, columns...)
	for _, s := range shards {
		state := "closed"
		if s.Open {
			state = "open"
		}
		cells := []any{
			s.ID, state, s.Records, command.TextIf(fmt.Sprint(s.Partition), s.Partition >= 0), strings.Join(s.Parents, ","), s.FirstKey, s.LastKey,
		}
		t.Row(cells[:len(columns)]...)
	}
	return t.Flush()
}

// entryPage holds the flags of the commands that list entries.
type entryPage struct {
	from  string
	limit int
}

func (p *entryPage) flags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&p.from, "from", "0", "the lowest entry id")
	cmd.Flags().IntVarP(&p.limit, "num", "n", 100, "the most entries to show, up to 1000")
	return cmd
}

func (p *entryPage) addTo(path string) string {
	return command.WithQuery(command.WithQuery(path, "from", p.from), "max", strconv.Itoa(p.limit))
}

func (a *app) streamEntries() *cobra.Command {
	var c command.APIClient
	var page entryPage
	cmd := &cobra.Command{
		Use: "entries NAME", Short: "Show entries with their ids, as Redis clients see them", Args: command.Args(1, 1),
		Long: "Show entries with their ids, as Redis clients see them, up to about 1 MiB. NAME:{2} selects\n" +
			"partition 2. 'polylog consume' reads all partitions and waits for more.",
		RunE: func(cmd *cobra.Command, args []string) error {
			var all []apitypes.StreamEntry
			if err := c.Ask(cmd.Context(), "GET", page.addTo(c.Path("streams", args[0], "entries")), nil, &all); err != nil {
				return err
			}
			return a.Show(all, func(w io.Writer, _ bool) error {
				t := command.NewTable(w, "ID", "OFFSET", "FIELDS")
				for _, e := range all {
					t.Row(e.ID, e.Offset, e.FieldText())
				}
				return t.Flush()
			})
		},
	}
	return a.FormatFlag(a.streamFlags(page.flags(cmd), &c))
}

func (a *app) streamAlter() *cobra.Command {
	var c command.APIClient
	var change apitypes.StreamChange
	cmd := &cobra.Command{
		Use: "alter NAME", Short: "Change a Kinesis stream's shards or retention", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.ReportOn(c.Ask(cmd.Context(), "PATCH", c.Path("streams", args[0], ""), change, nil), "stream %s changed\n", args[0])
		},
	}
	return a.streamFlags(kinesisFlags(cmd, &change), &c)
}

func (a *app) streamSplit() *cobra.Command {
	var c command.APIClient
	var split apitypes.ShardSplit
	cmd := &cobra.Command{
		Use: "split NAME SHARD", Short: "Split a Kinesis shard in two", Args: command.Args(2, 2),
		Example: "  polylog stream split clicks shardId-000000000000",
		RunE: func(cmd *cobra.Command, args []string) error {
			split.Shard = args[1]
			return a.ReportOn(c.Ask(cmd.Context(), "POST", c.Path("streams", args[0], "split"), split, nil), "shard %s split\n", args[1])
		},
	}
	cmd.Flags().StringVar(&split.HashKey, "hash-key", "", "the first hash key of the second new shard (default: the middle of the range)")
	return a.streamFlags(cmd, &c)
}

func (a *app) streamMerge() *cobra.Command {
	var c command.APIClient
	return a.streamFlags(&cobra.Command{
		Use: "merge NAME SHARD SHARD", Short: "Merge two adjacent Kinesis shards", Args: command.Args(3, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.Ask(cmd.Context(), "POST", c.Path("streams", args[0], "merge"), apitypes.ShardMerge{Shard: args[1], Adjacent: args[2]}, nil)
			return a.ReportOn(err, "shards %s and %s merged\n", args[1], args[2])
		},
	}, &c)
}

func (a *app) streamTrim() *cobra.Command {
	var c command.APIClient
	var trim apitypes.StreamTrim
	cmd := &cobra.Command{
		Use: "trim NAME --keep N", Short: "Delete the oldest entries of a stream", Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var n apitypes.Count
			err := c.Ask(cmd.Context(), "POST", c.Path("streams", args[0], "trim"), trim, &n)
			return a.ReportOn(err, "%s deleted\n", command.Plural(int(n.Messages), "record"))
		},
	}
	cmd.Flags().Int64Var(&trim.Keep, "keep", 0, "how many of the newest entries stay in each partition")
	_ = cmd.MarkFlagRequired("keep") // fails only for an unknown flag
	return a.streamFlags(cmd, &c)
}

// streamConsumer returns the command that registers or deregisters a consumer.
func (a *app) streamConsumer(verb, short, method string) *cobra.Command {
	var c command.APIClient
	return a.streamFlags(&cobra.Command{
		Use: verb + " NAME CONSUMER", Short: short, Args: command.Args(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := c.Ask(cmd.Context(), method, command.WithQuery(c.Path("streams", args[0], "consumers"), "consumer", args[1]), nil, nil)
			return a.ReportOn(err, "consumer %s %sed\n", args[1], verb)
		},
	}, &c)
}

func (a *app) streamDelete() *cobra.Command {
	var c command.APIClient
	var d command.Deletion
	return a.streamFlags(d.AddFlags(&cobra.Command{
		Use: "delete NAME...", Short: "Delete streams with their entries, groups and consumers", Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return command.CheckThenApply(names, func(name string) error {
				err := c.Ask(cmd.Context(), "GET", c.Path("streams", name, ""), nil, nil)
				if command.IsUnavailable(err) { // the stream exists, and its deletion needs no shard
					return nil
				}
				return err
			}, func(name string) error {
				if d.DryRun {
					return d.Explain(cmd.Context(), a.Out, &c, apitypes.TypeStream, name, "stream "+name+" would be deleted")
				}
				if err := c.Ask(cmd.Context(), "DELETE", d.Path(c.Path("streams", name, "")), nil, nil); err != nil {
					return err
				}
				return a.ReportDeletion("stream "+name+" deleted", c.Trash)
			})
		},
	}), &c)
}
