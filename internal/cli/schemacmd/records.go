package schemacmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/polylog-mq/polylog/internal/cli/command"
	"github.com/polylog-mq/polylog/internal/cli/kafkaclient"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/recordfmt"
	"github.com/polylog-mq/polylog/internal/record/schema"
	subjects "github.com/polylog-mq/polylog/internal/state/subject"
	topics "github.com/polylog-mq/polylog/internal/state/topic"
)

// AddRegistryFlag adds --http to produce and consume, which otherwise use only Kafka's protocol.
func AddRegistryFlag(a *command.Invocation, cmd *cobra.Command, c *Registry) {
	cmd.Flags().StringVar(&c.Base, "http", a.Getenv(command.HTTPEnv, ""),
		"HTTP address of the server, for its schemas; also "+command.HTTPEnv+". Needed unless --brokers is the default")
}

// useKafkaFlags gives a registry client the login, TLS and timeout of the Kafka connection.
func useKafkaFlags(a *command.Invocation, c *Registry) error {
	if c.Base == "" && !slices.Equal(a.Brokers, []string{command.DefaultBrokers}) { // another server's ids mean other schemas
		return command.Hinted(errors.New("the address of the server's schemas is not known"),
			"give --http or "+command.HTTPEnv+" as well as the brokers", command.ExitUsage)
	}
	c.Base = cmp.Or(c.Base, command.DefaultHTTP)
	c.User, c.TLS, c.Limit, c.KeepAlive = cmp.Or(a.User, a.Getenv(command.UserEnv, "")), a.TLS, a.Timeout, true
	return nil
}

// EncodingFlags are the flags of produce that select schemas.
type EncodingFlags struct {
	registry                        Registry
	keySchema, valueSchema, message string
}

// AddEncodingFlags adds the flags that select schemas to produce.
func AddEncodingFlags(a *command.Invocation, cmd *cobra.Command, e *EncodingFlags) {
	f := cmd.Flags()
	f.StringVar(&e.valueSchema, "value-schema", "", "encode JSON values with this schema: an id, a subject, or latest for the subject TOPIC-value")
	f.StringVar(&e.keySchema, "key-schema", "", "the same for keys; latest is the subject TOPIC-key")
	f.StringVar(&e.message, "message", "", "the Protobuf message of the values; by default the schema's first")
	AddRegistryFlag(a, cmd, &e.registry)
}

// Encoders returns the encoders of a topic's keys and values.
func Encoders(ctx context.Context, a *command.Invocation, e *EncodingFlags, topic string) (key, value *RecordEncoder, err error) {
	if e.keySchema == "" && e.valueSchema == "" {
		return nil, nil, nil
	}
	if err := useKafkaFlags(a, &e.registry); err != nil {
		return nil, nil, err
	}
	if topic, err = inContext(ctx, a, topic); err != nil {
		return nil, nil, err
	}
	key, err = e.registry.encoder(ctx, e.keySchema, topic+"-key", "")
	if err == nil {
		value, err = e.registry.encoder(ctx, e.valueSchema, topic+"-value", e.message)
	}
	return key, value, err
}

// Decoding returns a function that decodes a record and then passes it to write.
func Decoding(ctx context.Context, a *command.Invocation, c *Registry, topic string, write AppendRecord) (AppendRecord, error) {
	err := useKafkaFlags(a, c)
	if err == nil {
		topic, err = inContext(ctx, a, topic)
	}
	d := &recordDecoder{registry: c, topic: topic, warnings: a.Err}
	return func(dst []byte, r *recordfmt.Record) ([]byte, error) {
		if err := d.decode(ctx, &r.Record); err != nil {
			return dst, err
		}
		return write(dst, r)
	}, err
}

// inContext returns a topic's name as the start of a subject, in the context in which the topic
// validates ids.
func inContext(ctx context.Context, a *command.Invocation, name string) (string, error) {
	var config []topics.Config
	err := a.WithKafka(ctx, func(c *kafkaclient.Client) error {
		settings, _ := c.TopicSettings(ctx, name) // a topic that is missing, or may not be described, has the defaults
		for _, s := range settings {
			config = append(config, topics.Config{Name: s.Name, Value: s.Value})
		}
		return nil
	})
	slices.SortFunc(config, func(a, b topics.Config) int { return cmp.Compare(a.Name, b.Name) })
	if v := topics.ValidationOf(config); v != nil {
		name = subjects.Name{Context: v.Context, Subject: name}.String()
	}
	return name, err
}

// AppendRecord appends a record to dst in the format of consume.
type AppendRecord = func(dst []byte, r *recordfmt.Record) ([]byte, error)

// RecordEncoder turns JSON into the keys, or the values, of one schema. A nil encoder changes
// nothing.
type RecordEncoder struct {
	id       int32
	compiled *schema.Compiled
	message  string
}

// encoder returns the encoder that --key-schema or --value-schema selects: an id, a subject, or
// latest for the usual subject. It returns nil if the flag is empty.
func (c *Registry) encoder(ctx context.Context, flag, usual, message string) (_ *RecordEncoder, err error) {
	var v schemaVersion
	switch id, notNumber := strconv.ParseInt(flag, 10, 32); {
	case flag == "":
		return nil, nil
	case notNumber == nil:
		v, err = c.recordSchema(ctx, schema.Ref{ID: int32(id)}, usual)
	case flag == latest:
		v, err = c.version(ctx, usual, latest, false)
	default:
		v, err = c.version(ctx, flag, latest, false)
	}
	if err != nil {
		return nil, err
	}
	switch read, err := c.recordSchema(ctx, schema.Ref{ID: v.ID}, usual); {
	case err != nil && !isNotFound(err):
		return nil, err
	case err != nil || !read.sameSchema(&v):
		return nil, command.Hinted(
			fmt.Errorf("consumers would not find %s by its id %d, because each context has its own ids", v.Subject, v.ID),
			"register the schema as "+usual, command.ExitRefused,
		)
	}
	compiled, err := c.compile(ctx, &v)
	return &RecordEncoder{v.ID, compiled, message}, err
}

// recordSchema returns the schema that a record names. An id does not say which context it is
// from, so it counts as not found if the usual subject's context and the default one disagree,
// unless the topic's settings name the context.
func (c *Registry) recordSchema(ctx context.Context, ref schema.Ref, usual string) (schemaVersion, error) {
	v, err := c.schema(ctx, ref, usual)
	if err != nil || ref.HasGUID || subjects.ParseName(usual, "").Context != "" {
		return v, err
	}
	switch inDefault, err := c.schema(ctx, ref, ""); {
	case err != nil && !isNotFound(err):
		return v, err
	case err == nil && !inDefault.sameSchema(&v):
		return v, command.Hinted(fmt.Errorf("id %d names different schemas in the default context and in the context of %s", ref.ID, usual),
			"", command.ExitNotFound)
	}
	return v, nil
}

func (v *schemaVersion) sameSchema(other *schemaVersion) bool {
	return cmp.Or(v.Format, schema.Avro) == cmp.Or(other.Format, schema.Avro) &&
		v.Text == other.Text && slices.Equal(v.References, other.References)
}

// Encode returns the framed form of a JSON text. Null stays null.
func (e *RecordEncoder) Encode(text []byte) ([]byte, error) {
	if e == nil || text == nil {
		return text, nil
	}
	payload, err := e.compiled.EncodeMessage(e.message, text)
	if syntax, ok := errors.AsType[*schema.Error](err); ok && syntax.Line == 1 && !bytes.Contains(text, []byte("\n")) {
		err = fmt.Errorf("column %d: %s", syntax.Column, syntax.Message) // its "line 1" would contradict the input's line
	}
	if err != nil {
		return nil, fmt.Errorf("%.60q does not match schema %d: %w", text, e.id, err)
	}
	return append(schema.AppendID(nil, e.id), payload...), nil
}

// recordDecoder turns the keys and values that name a schema into JSON.
type recordDecoder struct {
	registry *Registry
	topic    string
	warnings io.Writer
	// schemas holds nil for a schema that is not registered.
	schemas map[schema.Ref]*schema.Compiled
}

// maxDecoderSchemas bounds the schemas that consume remembers. Keys that merely look framed, such
// as small big-endian numbers, may each name another one.
const maxDecoderSchemas = 1000

// decode replaces a record's key and value. It fails only if the registry does not answer.
func (d *recordDecoder) decode(ctx context.Context, r *record.Record) (err error) {
	if r.Key, err = d.decodePart(ctx, r, "key", schema.KeyIDHeader, r.Key); err != nil {
		return err
	}
	r.Value, err = d.decodePart(ctx, r, "value", schema.ValueIDHeader, r.Value)
	return err
}

// decodePart returns data as JSON. Data that cannot be decoded is returned unchanged, with a
// warning if it names a schema.
func (d *recordDecoder) decodePart(ctx context.Context, r *record.Record, part, headerName string, data []byte) ([]byte, error) {
	header, _ := r.Headers.Get(headerName)
	ref, payload, found := schema.CutRef(header, data)
	if !found || data == nil {
		return data, nil
	}
	compiled, known := d.schemas[ref]
	if !known {
		v, err := d.registry.recordSchema(ctx, ref, d.topic+"-"+part)
		if err == nil {
			compiled, err = d.registry.compile(ctx, &v)
		}
		if isNotFound(err) {
			fmt.Fprintf(d.warnings, "warning: the %s at offset %d is not decoded: %v\n", part, r.Offset, err)
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", ref, err)
		}
		if d.schemas == nil || len(d.schemas) == maxDecoderSchemas {
			d.schemas = map[schema.Ref]*schema.Compiled{}
		}
		d.schemas[ref] = compiled
	}
	if compiled == nil {
		return data, nil
	}
	text, err := compiled.Decode(payload)
	if err != nil {
		fmt.Fprintf(d.warnings, "warning: the %s at offset %d does not match %s: %v\n", part, r.Offset, ref, err)
		return data, nil
	}
	return text, nil
}
