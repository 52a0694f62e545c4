package startcmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/cli/schemacmd"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
)

// formatWideRecord is the record format for --format wide.
const formatWideRecord = `%p\t%o\t%d{rfc3339}\t%k\t%v\n`

// errEnough ends a read after --num records.
var errEnough = errors.New("enough")

// consumeOptions are the flags of consume.
type consumeOptions struct {
	offset, format, group string
	partitions            []int32
	num                   int64
	registry              schemacmd.Registry
	decode                bool
	exit                  bool
}

func (a *app) consumeCommand() *cobra.Command {
	var o consumeOptions
	cmd := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Read records and wait for more",
		Long: "Read records, starting with the oldest, and wait for more.\n\n" +
			"--format is text (the value), wide, json (lines that 'produce --format json' reads,\n" +
			"byte for byte), or a format with %t topic, %p partition, %o offset, %k key, %v value,\n" +
			"%d timestamp, %e leader epoch, %K and %V lengths, %h{%k=%v } headers; \\n ends a line,\n" +
			"%v{hex}, %v{base64}, %d{rfc3339} and %d{go[15:04:05]} select other encodings.",
		Example: "  polylog consume orders --offset -10                     the last ten, then new records\n" +
			"  polylog consume orders --offset @-1h:end --format json  the last hour, then stop\n" +
			"  polylog consume orders --exit -f '%p:%o %k=%v\\n'\n" +
			"  polylog consume orders --group billing                  join a group and commit offsets",
		Args: command.Args(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			write, err := recordWriter(o.format)
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			at, err := command.ParseSpan(o.offset, time.Now())
			if err != nil {
				return command.Usage(err, cmd.CommandPath())
			}
			if o.group != "" && len(o.partitions) > 0 {
				return command.Usage(errors.New("--group and --partition exclude each other: the group assigns partitions"), cmd.CommandPath())
			}
			if o.exit && at.To == nil {
				at.To = &command.Place{Kind: 'e'}
			}
			if o.decode {
				if write, err = schemacmd.Decoding(cmd.Context(), a.Invocation, &o.registry, args[0], write); err != nil {
					return err
				}
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.ErrorAbout("topic", args[0], a.consume(cmd.Context(), c, args[0], &o, at, write))
			})
		},
	}
	f := cmd.Flags()
	f.StringVarP(&o.offset, "offset", "o", "start", command.OffsetHelp)
	f.StringVarP(&o.format, "format", "f", command.FormatText, `text, wide, json, or a format such as "%k=%v\n"`)
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "read only these partitions")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of this group, from its committed offsets; --offset applies to partitions without one")
	f.Int64VarP(&o.num, "num", "n", 0, "stop after this many records; 0: do not stop")
	f.BoolVarP(&o.exit, "exit", "e", false, "stop at the current end of the topic")
	f.BoolVar(&a.ReadCommitted, "read-committed", false, "skip aborted transactions, and read only up to the first open one")
	f.BoolVar(&o.decode, "decode", false, "show keys and values that carry a schema id as JSON")
	schemacmd.AddRegistryFlag(a.Invocation, cmd, &o.registry)
	cmd.ValidArgsFunction = a.CompleteTopics
	command.CompleteWords(cmd, "offset", "start", "end")
	command.CompleteWords(cmd, "format", command.FormatText, command.FormatWide, command.FormatJSON)
	command.CompleteFlag(cmd, "group", a.CompleteGroups)
	return a.KafkaFlags(command.FormatAlias(cmd, ""))
}

// recordWriter returns the function that appends a record as --format says.
func recordWriter(format string) (func(dst []byte, r *recordfmt.Record) ([]byte, error), error) {
	switch format {
	case command.FormatJSON:
		return recordfmt.AppendJSON, nil
	case command.FormatText:
		format = `%v\n`
	case command.FormatWide:
		format = formatWideRecord
	}
	f, err := recordfmt.Parse(format)
	if err != nil {
		return nil, err
	}
	return func(dst []byte, r *recordfmt.Record) ([]byte, error) { return f.Append(dst, r), nil }, nil
}

// consume reads a range and writes it out.
func (a *app) consume(ctx context.Context, c *kafkaclient.Client, topic string, o *consumeOptions, at command.Span,
	write func([]byte, *recordfmt.Record) ([]byte, error),
) error {
	topic, err := c.KafkaName(ctx, topic)
	if err != nil {
		return err
	}
	reading, err := command.PlanReading(ctx, c, topic, o.partitions, at)
	if err != nil {
		return err
	}
	if err := within(ctx, c, &reading, at, o.exit); err != nil {
		return err
	}
	out := bufio.NewWriterSize(a.recordOutput(o.format), 64<<10)
	reading.Group, reading.Idle = o.group, out.Flush
	var buf []byte
	var count int64
	take := func(d *kafkaclient.Delivery) error {
		r := recordfmt.Record{Record: d.Record, Topic: topic, Partition: d.Partition, Epoch: d.Epoch}
		var err error
		if buf, err = write(buf[:0], &r); err != nil {
			return err
		}
		if _, err := out.Write(buf); err != nil {
			return err
		}
		count++
		if count == o.num {
			return errEnough
		}
		return nil
	}
	if at.From.Kind == '=' {
		err = c.Read(ctx, reading, take)
	} else {
		err = command.ReadRetained(ctx, c, reading, take)
	}
	if flushed := out.Flush(); err == nil || errors.Is(err, errEnough) {
		return flushed
	}
	return err
}

// within checks explicit offsets against each partition's range. A start beyond the end is
// moved to the end, and a start that was deleted is an error. With --exit, the read does not go
// past the partition's current end.
func within(ctx context.Context, c *kafkaclient.Client, r *kafkaclient.Reading, at command.Span, exit bool) error {
	if at.From.Kind != '=' && (!exit || at.To.Kind == 'e') {
		return nil
	}
	kept, err := command.NewOffsetResolver(ctx, c, r.Topic)
	if err != nil {
		return err
	}
	for _, n := range slices.Sorted(maps.Keys(r.From)) {
		if exit {
			r.Until[n] = min(r.Until[n], kept.End[n])
		}
		if at.From.Kind != '=' {
			continue
		}
		if r.From[n] < kept.Start[n] {
			return fmt.Errorf("partition %d at offset %d (kept: %d to %d): %w",
				n, r.From[n], kept.Start[n], kept.End[n], kafkaclient.OffsetOutOfRange.Err())
		}
		r.From[n] = min(r.From[n], kept.End[n])
	}
	return nil
}

// recordOutput returns the writer for records in the given format. Records pass byte for byte
// into pipes and files. On a terminal they are escaped, unless the user has written a format.
func (a *app) recordOutput(format string) io.Writer {
	if command.IsTerminal(a.Out) && (format == command.FormatText || format == command.FormatWide || format == command.FormatJSON) {
		return a.Out
	}
	return command.Unescaped(a.Out)
}
