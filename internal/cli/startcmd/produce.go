package startcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/cli/schemacmd"
	"github.com/polylog-mq/polylog/internal/lib/textfile"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
)

// linger is how long the input may pause before buffered records are sent.
const linger = 5 * time.Millisecond

// produceOptions are the flags of produce.
type produceOptions struct {
	separator, format, key, compress, acks string
	headers                                []string
	partition                              int32
	encoding                               schemacmd.EncodingFlags
	whole, tombstone                       bool
}

func (a *app) produceCommand() *cobra.Command {
	var o produceOptions
	cmd := &cobra.Command{
		Use:   "produce TOPIC [FILE...]",
		Short: "Write records, one per line of the input",
		Long: "Write records, one per line of the files, or of stdin.\n\n" +
			"--format describes the input: \"json\" reads what 'consume --format json'\n" +
			"writes, byte for byte; any other format has %k key, %v value, %p partition, %d timestamp\n" +
			"(ms) and %h{%k=%v,} headers, and the text between them. %v{hex} and %v{base64}\n" +
			"are decoded.",
		Example: "  echo hello | polylog produce greetings\n" +
			"  polylog produce users --key-separator : users.txt\n" +
			"  polylog consume a --exit --format json | polylog produce b --format json",
		Args: command.Args(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			job, err := a.newProduction(&o, cmd.CommandPath())
			if err != nil {
				return err
			}
			if job.keys, job.values, err = schemacmd.Encoders(cmd.Context(), a.Invocation, &o.encoding, args[0]); err != nil {
				return err
			}
			return a.WithKafka(cmd.Context(), func(c *kafkaclient.Client) error {
				return command.ErrorAbout("topic", args[0], job.run(cmd.Context(), c, args[0], args[1:]))
			})
		},
	}
	f := cmd.Flags()
	f.StringVarP(&o.separator, "key-separator", "k", "", "the text that separates key and value")
	f.StringVarP(&o.format, "format", "f", "", `input format: json, or a format such as "%k\t%v\n"`)
	f.StringVar(&o.key, "key", "", "the key of every record that has none")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "a header of every record, name=value; can be given several times")
	f.Int32VarP(&o.partition, "partition", "p", recordfmt.Unset,
		"the partition; -1: by key, and without a key the next partition for each batch")
	f.StringVarP(&o.compress, "compress", "z", "none", "none, gzip, snappy, lz4 or zstd")
	f.StringVar(&o.acks, "acks", "all", "all, 1 or 0")
	f.BoolVar(&o.whole, "whole", false, "each file is one record")
	f.BoolVarP(&o.tombstone, "tombstone", "Z", false, "an empty value is null: it deletes its key from a compacted topic")
	schemacmd.AddEncodingFlags(a.Invocation, cmd, &o.encoding)
	cmd.ValidArgsFunction = a.completeOneTopic
	command.CompleteWords(cmd, "compress", command.Codecs()...)
	command.CompleteWords(cmd, "acks", "all", "1", "0")
	return a.KafkaFlags(command.FormatAlias(cmd, "o"))
}

// production is one run of produce.
type production struct {
	app          *app
	o            *produceOptions
	options      kafkaclient.ProducerOptions
	format       string
	headers      record.Headers
	keys, values *schemacmd.RecordEncoder
	sent         int64
	bytes        int64
	began        time.Time
	shown        time.Time
	dated        bool // the warning about timestamps in seconds was printed
}

func (a *app) newProduction(o *produceOptions, commandPath string) (*production, error) {
	p := &production{app: a, o: o, format: `%v\n`, began: time.Now()}
	bad := func(format string, args ...any) error { return command.Usage(fmt.Errorf(format, args...), commandPath) }
	if o.format != "" && o.separator != "" {
		return nil, bad("--format and --key-separator exclude each other")
	}
	if o.partition < recordfmt.Unset {
		return nil, bad("--partition %d must be a partition's number, or -1 to choose by key", o.partition)
	}
	if o.format != "" {
		p.format = o.format
	}
	if o.separator != "" {
		p.format = "%k" + strings.ReplaceAll(o.separator, "%", "%%") + `%v\n`
	}
	if p.format != command.FormatJSON {
		if _, err := recordfmt.NewSource(strings.NewReader(""), p.format, nil); err != nil {
			return nil, bad("%w", err)
		}
	}
	codec, ok := record.ParseCodec(o.compress)
	if !ok {
		return nil, bad("--compress %q must be one of none, gzip, snappy, lz4, zstd", o.compress)
	}
	acks, ok := map[string]int16{"all": -1, "-1": -1, "1": 1, "0": 0}[o.acks]
	if !ok {
		return nil, bad("--acks %q must be one of all, 1, 0", o.acks)
	}
	for _, h := range o.headers {
		name, value, ok := strings.Cut(h, "=")
		if !ok {
			return nil, bad("--header %q is not name=value", h)
		}
		p.headers.Add(name, []byte(value))
	}
	p.options = kafkaclient.ProducerOptions{Codec: codec, Acks: acks}
	if o.partition >= 0 {
		p.options.Partitions = []int32{o.partition}
	}
	return p, nil
}

// run produces all files and, on a terminal, prints a summary.
func (p *production) run(ctx context.Context, c *kafkaclient.Client, topic string, files []string) error {
	p.options.Delivered = func(count int) { p.progress(int64(count)) }
	topic, err := c.KafkaName(ctx, topic)
	if err != nil {
		return err
	}
	producer, err := c.NewProducer(ctx, topic, p.options)
	if err != nil {
		return err
	}
	defer producer.Close()
	if len(files) == 0 {
		files = []string{"-"}
	}
	for _, name := range files {
		if err := p.file(ctx, producer, name); err != nil {
			if name != "-" {
				err = fmt.Errorf("%s: %w", name, err)
			}
			return fmt.Errorf("%w; %s acknowledged before", err, command.Plural(int(p.sent), "record"))
		}
	}
	if command.IsTerminal(p.app.Err) {
		line := p.app.NewStatusLine()
		line.Show("%s to %s, acknowledged", command.Plural(int(p.sent), "record"), topic)
		fmt.Fprintln(p.app.Err)
	}
	return nil
}

func (p *production) file(ctx context.Context, producer *kafkaclient.Producer, name string) error {
	in := p.app.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return fmt.Errorf("opening: %w", err)
		}
		defer f.Close()
		in = f
	}
	if p.o.whole {
		return p.whole(ctx, producer, in)
	}
	if p.format == command.FormatJSON {
		return p.stream(ctx, producer, recordfmt.NewJSONSource(in))
	}
	open := recordfmt.NewSource
	if p.values != nil {
		open = recordfmt.NewTextSource
	}
	source, err := open(in, p.format, p.warn)
	if err != nil {
		return err
	}
	return p.stream(ctx, producer, source)
}

// whole produces the input as one record.
func (p *production) whole(ctx context.Context, producer *kafkaclient.Producer, in io.Reader) error {
	if p.values != nil {
		in = textfile.NewTextReader(in)
	}
	value, err := io.ReadAll(io.LimitReader(in, recordfmt.MaxRecord+1))
	if err != nil {
		return fmt.Errorf("reading: %w", err)
	}
	r := recordfmt.Record{Partition: recordfmt.Unset}
	r.Timestamp, r.Value = record.NoTimestamp, value
	if err := p.encode(&r); err != nil {
		return err
	}
	if err := p.add(ctx, producer, &r); err != nil {
		return err
	}
	return producer.Flush(ctx)
}

// warn prints a warning about input that is accepted but probably a mistake.
func (p *production) warn(what string) { fmt.Fprintf(p.app.Err, "warning: %s\n", what) }

// stream produces the records of a source. A separate goroutine reads, so that buffered records
// can be sent when the input pauses. After an error that goroutine may stay blocked until the
// process exits.
func (p *production) stream(ctx context.Context, producer *kafkaclient.Producer, source recordfmt.Source) error {
	records := make(chan inputRecord, 1024)
	failed := make(chan error, 1)
	stop := make(chan struct{})
	defer close(stop)
	go func() {
		defer close(records)
		for {
			var r recordfmt.Record
			err := source.Next(&r)
			if err != nil {
				failed <- err
				return
			}
			select {
			case records <- inputRecord{own(r), source.Position()}:
			case <-stop:
				return
			}
		}
	}()
	pause := time.NewTimer(linger)
	defer pause.Stop()
	for {
		select {
		case r, more := <-records:
			if !more {
				if err := producer.Flush(ctx); err != nil {
					return err
				}
				if err := <-failed; !errors.Is(err, io.EOF) {
					return err
				}
				return nil
			}
			if err := p.addInput(ctx, producer, &r); err != nil {
				return err
			}
			pause.Reset(linger)
		case <-pause.C:
			if err := producer.Flush(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// own copies the key and value, whose buffers the source reuses.
func own(r recordfmt.Record) recordfmt.Record {
	r.Key, r.Value = clone(r.Key), clone(r.Value)
	return r
}

func clone(b []byte) []byte {
	if b == nil {
		return nil
	}
	return append(make([]byte, 0, len(b)), b...)
}

// inputRecord is a record with its place in the input.
type inputRecord struct {
	recordfmt.Record
	at recordfmt.Position
}

// addInput encodes and adds a record. With a schema for values it skips a blank line, which is no
// JSON, unless that stands for a tombstone.
func (p *production) addInput(ctx context.Context, producer *kafkaclient.Producer, r *inputRecord) error {
	if p.values != nil && strings.TrimSuffix(p.format, `\n`) == "%v" && len(bytes.TrimSpace(r.Value)) == 0 && !p.o.tombstone {
		return nil
	}
	if err := p.encode(&r.Record); err != nil {
		return errors.Join(r.at.Wrap(err), producer.Flush(ctx)) // the records before it are written
	}
	return p.add(ctx, producer, &r.Record)
}

// encode applies the flags for keys and values to a record.
func (p *production) encode(r *recordfmt.Record) error {
	if r.Key == nil && p.o.key != "" {
		r.Key = []byte(p.o.key)
	}
	if p.o.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	key, keyErr := p.keys.Encode(r.Key)
	value, valueErr := p.values.Encode(r.Value)
	r.Key, r.Value = key, value
	return cmp.Or(keyErr, valueErr)
}

// add applies the other flags to an encoded record and gives it to the producer.
func (p *production) add(ctx context.Context, producer *kafkaclient.Producer, r *recordfmt.Record) error {
	if r.Timestamp == record.NoTimestamp {
		r.Timestamp = time.Now().UnixMilli()
	}
	if r.Timestamp >= 1e9 && r.Timestamp < 1e10 && !p.dated { // as seconds: 2001 or later; as ms: early 1970
		p.dated = true
		p.warn(fmt.Sprintf("the timestamp %d is in 1970, because timestamps are in milliseconds; is it in seconds?", r.Timestamp))
	}
	for name, value := range p.headers.All() {
		r.Headers.Add(string(name), value)
	}
	partition := p.o.partition
	if partition == recordfmt.Unset && p.format != command.FormatJSON {
		partition = r.Partition // JSON's partition field only says where the record came from
	}
	p.bytes += int64(len(r.Key) + len(r.Value))
	return producer.Add(ctx, r.Record, partition)
}

// progress counts acknowledged records and updates the progress line on a terminal, a few times
// a second.
func (p *production) progress(count int64) {
	p.sent += count
	now := time.Now()
	if !command.IsTerminal(p.app.Err) || now.Sub(p.began) < time.Second || now.Sub(p.shown) < 250*time.Millisecond {
		return
	}
	p.shown = now
	rate := float64(p.bytes) / (1 << 20) / now.Sub(p.began).Seconds()
	line := p.app.NewStatusLine()
	line.Show("%d records, %.1f MiB, %.1f MiB/s", p.sent, float64(p.bytes)/(1<<20), rate)
}

// completeOneTopic offers topics for the first argument and files for the rest.
func (a *app) completeOneTopic(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveDefault
	}
	return a.CompleteTopics(cmd, args, typed)
}
