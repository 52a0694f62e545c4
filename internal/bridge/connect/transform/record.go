package transform

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

func routerClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "RegexRouter"}, Doc: "Changes the topic's name.",
		Settings: []plugin.Setting{
			{Name: "regex", Required: true, Doc: "Must match the whole name. Other topics keep theirs."},
			{Name: "replacement", Required: true, Doc: "The new name, with `$1` or `${name}` for a group."},
		},
		New: func(config *plugin.Config) (plugin.Transform, error) {
			pattern, err := plugin.Pattern("regex", config.String("regex"))
			if err != nil {
				return nil, err
			}
			template, err := Template(pattern, "replacement", config.String("replacement"))
			var from, to string // the latest topic
			return function(func(r *plugin.Record, _ *data.Arena) (bool, error) {
				if r.Topic != from {
					from = strings.Clone(r.Topic)
					to = pattern.ReplaceAllString(from, template)
				}
				r.Topic = to
				return true, nil
			}), err
		},
	}
}

var javaReference = regexp.MustCompile(`\\.|\$\d|\$\{\w+\}|\$`)

// Template translates a setting's replacement from Java's syntax to that of package regexp. The error is a
// plugin.Problem.
func Template(pattern *regexp.Regexp, setting, replacement string) (template string, err error) {
	return javaReference.ReplaceAllStringFunc(replacement, func(reference string) string {
		if reference[0] == '\\' {
			return strings.ReplaceAll(reference[1:], "$", "$$")
		}
		group := strings.Trim(reference, "${}")
		n, notNumber := strconv.Atoi(group)
		if notNumber == nil && n > pattern.NumSubexp() || notNumber != nil && pattern.SubexpIndex(group) < 0 {
			err = plugin.Invalid(setting, "has a $ that names no group of the regular expression")
		}
		return "${" + group + "}"
	}), err
}

func valueToKeyClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "ValueToKey"}, Doc: "Replaces the key by some fields of the value.",
		Settings: []plugin.Setting{{Name: "fields", Type: plugin.List, Required: true, Doc: "The fields of the new key."}, defaultsSetting()},
		New: func(config *plugin.Config) (plugin.Transform, error) {
			return &valueToKey{config.List("fields"), config.Bool(defaultsName), cache[*data.Schema]{}}, nil
		},
	}
}

type valueToKey struct {
	names    []string
	defaults bool
	schemas  cache[*data.Schema]
}

func (t *valueToKey) Apply(r *plugin.Record, arena *data.Arena) (bool, error) {
	if r.Value.Value.IsNull() {
		return true, nil
	}
	items := arena.Values(2 * len(t.names))[:0]
	for _, name := range t.names {
		field, err := fieldOf(r.Value, name, t.defaults)
		if err != nil {
			return false, err
		}
		if r.Value.Schema == nil {
			items = append(items, data.String(name))
		}
		items = append(items, field.Value)
	}
	if r.Value.Schema == nil {
		r.Key = data.Datum{Value: data.Map(items)}
		return true, nil
	}
	s, err := t.schemas.get(r.Value.Schema, func() (*data.Schema, error) {
		var fields []data.Field
		for _, name := range t.names {
			fields = append(fields, r.Value.Schema.Fields[r.Value.Schema.Index(name)])
		}
		return withFields(&data.Schema{Type: data.TypeStruct}, fields)
	})
	r.Key = data.Datum{Schema: s, Value: data.Struct(items)}
	return true, err
}

func filterClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "Filter"}, Doc: "Drops the records that its predicate selects.",
		New: func(*plugin.Config) (plugin.Transform, error) {
			return function(func(*plugin.Record, *data.Arena) (bool, error) { return false, nil }), nil
		},
	}
}

// Predicates returns the predicates. Each is a transform that changes nothing, and keeps the records for
// which it is true.
func Predicates() []*plugin.TransformClass {
	class := func(
		name, doc string, settings []plugin.Setting, newTest func(*plugin.Config) (func(*plugin.Record) bool, error),
	) *plugin.TransformClass {
		return &plugin.TransformClass{
			Names: []string{javaPackage + "predicates." + name}, Doc: doc, Settings: settings,
			New: func(config *plugin.Config) (plugin.Transform, error) {
				test, err := newTest(config)
				return function(func(r *plugin.Record, _ *data.Arena) (bool, error) { return test(r), nil }), err
			},
		}
	}
	return []*plugin.TransformClass{
		class("TopicNameMatches", "Selects records by their topic.", []plugin.Setting{{Name: "pattern", Required: true, Doc: "Must match the whole name."}},
			func(config *plugin.Config) (func(*plugin.Record) bool, error) {
				pattern, err := plugin.Pattern("pattern", config.String("pattern"))
				return func(r *plugin.Record) bool { return pattern.MatchString(r.Topic) }, err
			}),
		class("HasHeaderKey", "Selects the records that have a header.", []plugin.Setting{{Name: "name", Required: true, Doc: "The header's name."}},
			func(config *plugin.Config) (func(*plugin.Record) bool, error) {
				name := config.String("name")
				return func(r *plugin.Record) bool {
					return slices.ContainsFunc(r.Headers, func(h plugin.Header) bool { return h.Name == name })
				}, nil
			}),
		class("RecordIsTombstone", "Selects the records whose value is null.", nil,
			func(*plugin.Config) (func(*plugin.Record) bool, error) {
				return func(r *plugin.Record) bool { return r.Value.Value.IsNull() }, nil
			}),
	}
}

func insertHeaderClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "InsertHeader"}, Doc: "Adds a header.",
		Settings: []plugin.Setting{{Name: "header", Required: true, Doc: "Its name."}, {Name: "value.literal", Required: true, Doc: "Its text."}},
		New: func(config *plugin.Config) (plugin.Transform, error) {
			h := plugin.Header{
				Name:  config.String("header"),
				Datum: data.Datum{Schema: &data.Schema{Type: data.TypeString}, Value: data.String(config.String("value.literal"))},
			}
			return function(func(r *plugin.Record, _ *data.Arena) (bool, error) {
				r.Headers = append(r.Headers, h)
				return true, nil
			}), nil
		},
	}
}

func dropHeadersClass() *plugin.TransformClass {
	return &plugin.TransformClass{
		Names: []string{javaPackage + "DropHeaders"}, Doc: "Removes headers.",
		Settings: []plugin.Setting{{Name: "headers", Type: plugin.List, Required: true, Doc: "Their names."}},
		New: func(config *plugin.Config) (plugin.Transform, error) {
			names := config.List("headers")
			return function(func(r *plugin.Record, _ *data.Arena) (bool, error) {
				r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h plugin.Header) bool { return slices.Contains(names, h.Name) })
				return true, nil
			}), nil
		},
	}
}
