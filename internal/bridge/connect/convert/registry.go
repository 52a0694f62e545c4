package convert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

// format is a schema language. It is used by one converter.
type format interface {
	// describe returns the schema to register, and the full name of its record or message.
	describe(s *data.Schema) (source schema.Source, name string, err error)
	// append appends what follows the id of the schema that describe has returned.
	append(dst []byte, s *data.Schema, v data.Value) ([]byte, error)
	// reader returns a reader of payloads. It fails for a schema that Connect cannot express.
	reader(c *schema.Compiled) (reader, error)
}

// reader converts the payloads of one schema.
type reader func(payload []byte, arena *data.Arena) (data.Datum, error)

const strategyPackage = "io.confluent.kafka.serializers.subject."

func registryClass(name, title string, newFormat func(*plugin.Config) format, own ...plugin.Setting) *Class {
	strategies := []string{
		strategyPackage + "TopicNameStrategy",
		strategyPackage + "RecordNameStrategy",
		strategyPackage + "TopicRecordNameStrategy",
	}
	settings := slices.Concat(outsideSettings(), []plugin.Setting{
		{Name: "auto.register.schemas", Type: plugin.Boolean, Default: "true", Doc: "A source registers its schemas. Otherwise they must exist."},
		{Name: "key.subject.name.strategy", Default: strategies[0], Values: strategies, Doc: "Names the subjects of keys."},
		{Name: "value.subject.name.strategy", Default: strategies[0], Values: strategies, Doc: "Names the subjects of values."},
		{Name: "ignore.default.for.nullables", Type: plugin.Boolean, Default: "true", Doc: "A source writes null, not the default, for a null field that has a default. Confluent's default is `false`."},
		{Name: "scrub.invalid.names", Type: plugin.Boolean, Default: "false", Doc: "Replaces the characters that Avro and Protobuf do not allow in names by `_`."},
		{Name: "schema.registry.*", Type: plugin.Password, Support: plugin.Ignored},
		{Name: "basic.auth.*", Type: plugin.Password, Support: plugin.Ignored},
		{Name: "bearer.auth.*", Type: plugin.Password, Support: plugin.Ignored},
		{Name: "schemas.cache.config", Aliases: []string{"schemas.cache.size", "max.schemas.per.subject"}, Support: plugin.Ignored},
		{Name: "use.latest.version", Default: "false", Support: plugin.Refused},
		{Name: "normalize.schemas", Default: "false", Support: plugin.Refused},
		{Name: "connect.meta.data", Default: "true", Support: plugin.Refused},
		{Name: "enhanced.*.schema.support", Default: "false", Support: plugin.Refused},
		ignoredSchemasSetting(),
	}, own)
	return &Class{
		Names: []string{name}, Doc: title + ", with the schema in a registry.", Settings: settings,
		New: func(config *plugin.Config, side Side) Converter {
			c := &registryConverter{
				Side:     side,
				title:    title,
				format:   newFormat(config),
				register: config.Bool("auto.register.schemas"),
				part:     "value",
			}
			if address := addressOf(config); side.Outside != nil {
				c.Registry = address.open(side.Outside)
			}
			if side.Key {
				c.part = "key"
			}
			c.strategy = strings.TrimPrefix(config.String(c.part+".subject.name.strategy"), strategyPackage)
			return c
		},
	}
}

// DropsDefault reports whether a class of converter, named as in a configuration, writes a field's schema
// without its default.
func DropsDefault(class string, field *data.Schema) bool {
	switch _, short := cutName(class); strings.TrimSuffix(short, "Converter") {
	case "Avro":
		return !hasAvroDefault(field)
	case "Protobuf", "JsonSchema":
		return true
	}
	return false
}

type registryConverter struct {
	Side
	format format
	// part is "key" or "value".
	title, part, strategy string
	register              bool

	ids     map[topicSchema]int32
	readers map[topicRef]reader
}

type topicSchema struct {
	topic  string
	schema *data.Schema
}

// topicRef has the topic because an id is looked up in the topic's context.
type topicRef struct {
	topic string
	ref   schema.Ref
}

func (c *registryConverter) Encode(ctx context.Context, dst []byte, topic string, d data.Datum) (_ []byte, err error) {
	if d.Schema == nil {
		d.Schema = scalarSchemas[d.Value.Kind()]
		if d.Schema == nil {
			return nil, fmt.Errorf("%s needs a schema, and the %s has none: use JsonConverter", c.title, c.part)
		}
	}
	id, known := c.ids[topicSchema{topic, d.Schema}]
	if !known {
		if id, err = c.findID(ctx, topic, d.Schema); err != nil {
			return nil, err
		}
		remember(&c.ids, topicSchema{strings.Clone(topic), d.Schema}, id)
	}
	return c.format.append(schema.AppendID(dst, id), d.Schema, d.Value)
}

// scalarSchemas has the schemas of the values that need none.
var scalarSchemas = map[data.Kind]*data.Schema{
	data.KindBool: {Type: data.TypeBoolean}, data.KindInt: {Type: data.TypeInt64}, data.KindFloat: {Type: data.TypeFloat64},
	data.KindString: {Type: data.TypeString}, data.KindBytes: {Type: data.TypeBytes},
}

func (c *registryConverter) findID(ctx context.Context, topic string, s *data.Schema) (int32, error) {
	source, name, err := c.format.describe(s)
	subject := topic + "-" + c.part
	switch {
	case err != nil:
		return 0, err
	case c.strategy == "TopicNameStrategy":
	case name == "":
		return 0, fmt.Errorf("%s needs a %s that is a named struct", c.strategy, c.part)
	case c.strategy == "RecordNameStrategy":
		subject = name
	default:
		subject = topic + "-" + name
	}
	return c.Registry.ID(ctx, subject, source, c.register)
}

func (c *registryConverter) Decode(topic string, raw []byte, headers record.Headers, arena *data.Arena) (data.Datum, error) {
	name := schema.ValueIDHeader
	if c.Key {
		name = schema.KeyIDHeader
	}
	header, _ := headers.Get(name)
	ref, payload, found := schema.CutRef(header, raw)
	if !found {
		return data.Datum{}, fmt.Errorf("the %s does not start with a schema id, so it is not %s: check %s.converter", c.part, c.title, c.part)
	}
	read := c.readers[topicRef{topic, ref}]
	if read == nil {
		compiled, err := c.Registry.Schema(topic, ref)
		if err == nil {
			read, err = c.format.reader(compiled)
		}
		if err != nil {
			return data.Datum{}, fmt.Errorf("%s: %w", ref, err)
		}
		remember(&c.readers, topicRef{topic, ref}, read)
	}
	return read(payload, arena)
}

func wrongFormat(c *schema.Compiled) error {
	return fmt.Errorf("its format is %s: choose that format's converter", c.Format())
}

var errRecursive = errors.New("it is recursive, which Connect's data model cannot express")

// writeOptions are the settings that all formats have for writing.
type writeOptions struct{ defaults, scrub bool }

func writeOptionsOf(config *plugin.Config) writeOptions {
	return writeOptions{defaults: !config.Bool("ignore.default.for.nullables"), scrub: config.Bool("scrub.invalid.names")}
}

// identifier returns a name as Avro and Protobuf allow it. With dotted, it may have several parts.
func (o writeOptions) identifier(name string, dotted bool) (string, error) {
	parts := []string{name}
	if dotted {
		parts = strings.Split(name, ".")
	}
	for i, part := range parts {
		parts[i] = strings.Map(func(r rune) rune {
			if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
				return r
			}
			return '_'
		}, part)
		if part == "" || '0' <= part[0] && part[0] <= '9' {
			parts[i] = "_" + parts[i]
		}
	}
	valid := strings.Join(parts, ".")
	if valid != name && !o.scrub {
		return "", fmt.Errorf("the format does not allow the name %q: set the converter's scrub.invalid.names to true", name)
	}
	return valid, nil
}

// cutName splits a full name at its last dot.
func cutName(full string) (namespace, short string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}
