package debezium

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/bridge/connect/transform"
)

var routerClass = &plugin.TransformClass{
	Names: []string{"io.debezium.transforms.ByLogicalTableRouter", "io.debezium.transforms.ToLogicalTopicRouter"},
	Doc:   "Sends the events of several tables to one topic, and names their schemas after it.",
	Settings: []plugin.Setting{
		{Name: "topic.regex", Required: true, Doc: "Must match the whole name of a table's topic. Other records stay as they are."},
		{Name: "topic.replacement", Required: true, Doc: "The new name."},
		{Name: "key.enforce.uniqueness", Type: plugin.Boolean, Default: "true", Doc: "Adds a field with the old topic to the key."},
		{Name: "key.field.name", Default: "__dbz__physicalTableIdentifier", Doc: "That field."},
		{Name: "key.field.regex", Doc: "A regular expression for the old topic."},
		{Name: "key.field.replacement", Doc: "The field's value, if that expression matches."},
		{Name: "schema.name.adjustment.mode", Default: "none", Values: []string{"none", "avro"}, Doc: "`avro` replaces the characters that Avro forbids in the names of schemas."},
		{Name: "logical.table.cache.size", Support: plugin.Ignored},
	},
	New: newRouter,
}

// router is ByLogicalTableRouter.
type router struct {
	topic, identifier replacement
	// keyField is "" if keys get no field.
	keyField string
	avro     bool

	routes  schemaCache[string, route]
	schemas schemaCache[routedSchema, *data.Schema]
}

// replacement changes the names that its pattern matches. The pattern may be nil.
type replacement struct {
	pattern  *regexp.Regexp
	template string
}

// route is the result for a table's topic. topic is "" if its records are not changed.
type route struct{ topic, identifier string }

type routedSchema struct {
	topic  string
	schema *data.Schema
	isKey  bool
}

func newRouter(config *plugin.Config) (plugin.Transform, error) {
	r := &router{avro: config.String("schema.name.adjustment.mode") == "avro"}
	var keyErr error
	if config.Bool("key.enforce.uniqueness") {
		r.keyField, keyErr = config.String("key.field.name"), r.identifier.parse(config, "key.field.")
	}
	return r, errors.Join(r.topic.parse(config, "topic."), keyErr)
}

func (p *replacement) parse(config *plugin.Config, prefix string) (err error) {
	expression, text := config.String(prefix+"regex"), config.String(prefix+"replacement")
	switch {
	case expression == "":
		return nil
	case text == "":
		return plugin.Invalid(prefix+"replacement", "is required with %sregex", prefix)
	}
	p.pattern, err = plugin.Pattern(prefix+"regex", expression)
	if err == nil {
		p.template, err = transform.Template(p.pattern, prefix+"replacement", text)
	}
	return err
}

// apply returns the new name, or otherwise if the pattern does not match.
func (p *replacement) apply(name, otherwise string) string {
	if p.pattern == nil || !p.pattern.MatchString(name) {
		return otherwise
	}
	return p.pattern.ReplaceAllString(name, p.template)
}

// Apply implements plugin.Transform.
func (t *router) Apply(r *plugin.Record, arena *data.Arena) (_ bool, err error) {
	to, known := t.routes[r.Topic]
	if !known {
		from := strings.Clone(r.Topic)
		to, _ = t.routes.get(from, func() (route, error) { return route{t.topic.apply(from, ""), t.identifier.apply(from, from)}, nil })
	}
	if to.topic == "" {
		return true, nil
	}
	r.Topic = to.topic
	if r.Value.Schema != nil && strings.HasSuffix(r.Value.Schema.Name, ".Envelope") {
		r.Value.Schema, _ = t.schemas.get(routedSchema{to.topic, r.Value.Schema, false}, func() (*data.Schema, error) {
			return t.envelopeSchema(r.Value.Schema, to.topic), nil
		})
	}
	if !r.Key.Value.IsNull() {
		r.Key, err = t.key(r.Key, to, arena)
	}
	return true, err
}

func (t *router) key(key data.Datum, to route, arena *data.Arena) (data.Datum, error) {
	isStruct, old := key.Value.Kind() == data.KindStruct, key.Value.Items()
	_, taken := key.Field(t.keyField)
	switch {
	case t.keyField == "" && !isStruct:
		return key, nil
	case t.keyField != "" && (taken || !isStruct && (key.Schema != nil || key.Value.Kind() != data.KindMap)):
		return key, errors.New("the key must be a struct that lacks key.field.name: change that, or set key.enforce.uniqueness to false")
	case !isStruct:
		return data.Datum{
			Value: data.Map(append(append(arena.Values(len(old) + 2)[:0], old...), data.String(t.keyField), data.String(to.identifier))),
		}, nil
	case t.keyField != "":
		key.Value = data.Struct(append(append(arena.Values(len(old) + 1)[:0], old...), data.String(to.identifier)))
	}
	s, err := t.schemas.get(routedSchema{to.topic, key.Schema, true}, func() (*data.Schema, error) {
		s := t.renamed(key.Schema, to.topic+".Key")
		if t.keyField != "" {
			s.Fields = append(s.Fields, data.Field{Name: t.keyField, Schema: &data.Schema{Type: data.TypeString}})
		}
		return s, nil
	})
	return data.Datum{Schema: s, Value: key.Value}, err
}

func (t *router) envelopeSchema(old *data.Schema, topic string) *data.Schema {
	s := t.renamed(old, topic+".Envelope")
	for i, f := range s.Fields {
		if f.Name == "before" || f.Name == "after" {
			s.Fields[i].Schema = t.renamed(f.Schema, topic+".Value")
		}
	}
	return s
}

var notInAvroName = regexp.MustCompile(`[^\w.]|^\d`)

// renamed returns a copy of a struct's schema, whose fields may be changed.
func (t *router) renamed(old *data.Schema, name string) *data.Schema {
	s := *old
	s.Name, s.Fields = name, slices.Clone(old.Fields)
	if t.avro {
		s.Name = notInAvroName.ReplaceAllStringFunc(name, func(c string) string { return "_" + strings.Map(keepDigit, c) })
	}
	return &s
}

func keepDigit(r rune) rune {
	if '0' <= r && r <= '9' {
		return r
	}
	return -1
}
