package debezium

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/pgvalue"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
)

var outboxClass = &plugin.TransformClass{
	Names: []string{"io.debezium.transforms.outbox.EventRouter"},
	Doc:   "Turns each row that is inserted into an outbox table into a message.",
	Settings: []plugin.Setting{
		{Name: "table.field.event.id", Default: "id", Doc: "The column for the header `id`."},
		{Name: "table.field.event.key", Default: "aggregateid", Doc: "The column for the key."},
		{Name: "table.field.event.payload", Default: "payload", Doc: "The column for the value."},
		{Name: "table.field.event.timestamp", Doc: "A column for the timestamp."},
		{Name: "table.fields.additional.placement", Type: plugin.List, Doc: "More columns, as `COLUMN:PLACE` or `COLUMN:PLACE:NAME`. The places are `header`, `partition` and `envelope`, which makes the value a struct with `payload`."},
		{Name: "table.field.additional.missing", Default: "error", Values: []string{"error", "ignore"}, Doc: "What happens if the table lacks one of those columns."},
		{Name: "table.expand.json.payload", Type: plugin.Boolean, Default: "false", Doc: "A payload that is a JSON object becomes a struct."},
		{Name: "table.json.payload.null.behavior", Default: "ignore", Values: []string{"ignore", "optional_bytes"}, Doc: "Whether that struct keeps the fields that are null."},
		{Name: "table.op.invalid.behavior", Default: "warn", Values: []string{"warn", "error", "fatal"}, Doc: "An update of the outbox is dropped, or with `fatal` is an error."},
		{Name: "route.by.field", Default: "aggregatetype", Doc: "The column that chooses the topic."},
		{Name: "route.topic.regex", Default: "(?<routedByValue>.*)", Doc: "A regular expression for that column."},
		{Name: "route.topic.replacement", Default: "outbox.event.${routedByValue}", Doc: "The topic, if the expression matches."},
		{Name: "route.tombstone.on.empty.payload", Type: plugin.Boolean, Default: "false", Doc: "An empty or null payload gives a tombstone."},
		{Name: "table.field.event.schema.version", Support: plugin.Refused},
		{Name: "table.json.payload.empty.array.behavior", Default: "ignore", Support: plugin.Refused},
		{Name: "table.field.event.type", Support: plugin.Ignored},
		{Name: "table.field.event.payload.id", Default: "aggregateid", Support: plugin.Refused, Doc: "Use table.field.event.key."},
		{Name: "tracing.*", Support: plugin.Ignored},
	},
	New: newOutbox,
}

// outbox is the EventRouter.
type outbox struct {
	id, key, payload, timestamp, routeBy string
	placements                           []placement
	topicPattern                         *regexp.Regexp
	topicTemplate                        string

	ignoresMissing, expands, failsOnUpdate, tombstones bool
	expander                                           expander
	envelopes                                          schemaCache[envelopeKey, *data.Schema]
}

type placement struct{ column, place, name string }

type envelopeKey struct {
	row, payload *data.Schema
	route        string
}

var numberedGroup = regexp.MustCompile(`\$(\d)`)

func newOutbox(config *plugin.Config) (plugin.Transform, error) {
	o := &outbox{
		id:        config.String("table.field.event.id"),
		key:       config.String("table.field.event.key"),
		payload:   config.String("table.field.event.payload"),
		timestamp: config.String("table.field.event.timestamp"),
		routeBy:   config.String("route.by.field"),
		// In Java, $1x is group 1 and an x.
		topicTemplate:  numberedGroup.ReplaceAllString(config.String("route.topic.replacement"), "$${$1}"),
		ignoresMissing: config.String("table.field.additional.missing") == "ignore",
		expands:        config.Bool("table.expand.json.payload"),
		failsOnUpdate:  config.String("table.op.invalid.behavior") == "fatal",
		tombstones:     config.Bool("route.tombstone.on.empty.payload"),
	}
	o.expander.keepsNulls = o.expands && config.String("table.json.payload.null.behavior") != "ignore"
	var err error
	if o.topicPattern, err = regexp.Compile("^(?:" + config.String("route.topic.regex") + ")$"); err != nil {
		return nil, plugin.Invalid("route.topic.regex", "is not a valid regular expression")
	}
	for _, item := range config.List("table.fields.additional.placement") {
		column, rest, _ := strings.Cut(item, ":")
		place, name, _ := strings.Cut(rest, ":")
		place = strings.ToLower(place)
		if place != "header" && place != "envelope" && place != "partition" {
			return nil, plugin.Invalid("table.fields.additional.placement",
				"each item must have the form COLUMN:header, COLUMN:envelope or COLUMN:partition, and may add :NAME")
		}
		if name == "" {
			name = column
		}
		o.placements = append(o.placements, placement{column, place, name})
	}
	return o, nil
}

// Apply implements plugin.Transform.
func (o *outbox) Apply(r *plugin.Record, arena *data.Arena) (keep bool, err error) {
	event := r.Value
	switch op := Operation(event); {
	case op == "":
		return !event.Value.IsNull(), nil
	case event.Schema == nil:
		return false, errNoSchema
	case op == "u" && o.failsOnUpdate:
		return false, errors.New("a row of the outbox was updated")
	case op != "c" && op != "r":
		return false, nil
	}
	row, _ := event.Field("after")
	column := func(name string) data.Datum {
		field, found := row.Field(name)
		if !found {
			err = fmt.Errorf("the outbox has no column %q: capture only the outbox, or give the transform a predicate", name)
		}
		return field
	}
	id, key, payload, route := column(o.id), column(o.key), column(o.payload), column(o.routeBy).Value.Text()
	if processed, _ := event.Field("ts_ms"); o.timestamp == "" {
		r.Timestamp = processed.Value.Int()
	} else if t := column(o.timestamp); err == nil {
		r.Timestamp, err = pgvalue.Millis(t)
	}
	if err != nil {
		return false, err
	}
	if route == "" {
		return false, fmt.Errorf("the column %q, which chooses the topic, must have text", o.routeBy)
	}
	r.Topic = route
	if o.topicPattern.MatchString(route) {
		r.Topic = o.topicPattern.ReplaceAllString(route, o.topicTemplate)
	}
	isEmpty := payload.Value.IsNull() || payload.Value.Kind() == data.KindString && payload.Value.Text() == ""
	if o.expands && payload.Value.Kind() == data.KindString {
		payload = o.expander.expand(payload, o.payload, arena)
	}
	r.Key, r.Value, r.Headers = key, payload, append(r.Headers, plugin.Header{Name: "id", Datum: id})
	r.IsMessage = true
	err = o.place(r, row, route, arena)
	if isEmpty && o.tombstones {
		r.Value = data.Datum{}
	}
	return err == nil, err
}

// place puts the additional columns into the record, whose value is the payload.
func (o *outbox) place(r *plugin.Record, row data.Datum, route string, arena *data.Arena) error {
	values := append(arena.Values(1 + len(o.placements))[:0], r.Value.Value)
	wraps := false
	for _, p := range o.placements {
		wraps = wraps || p.place == "envelope"
		switch field, found := row.Field(p.column); {
		case !found && !o.ignoresMissing:
			return fmt.Errorf("the outbox has no column %q, which table.fields.additional.placement names", p.column)
		case !found:
		case p.place == "header":
			r.Headers = append(r.Headers, plugin.Header{Name: p.name, Datum: field})
		case p.place == "envelope":
			values = append(values, field.Value)
		case field.Value.Kind() == data.KindInt && field.Value.Int() == int64(int32(field.Value.Int())):
			r.Partition, r.HasPartition = int32(field.Value.Int()), true
		case !field.Value.IsNull():
			return fmt.Errorf("the column %q, which chooses the partition, must be an integer", p.column)
		}
	}
	if !wraps {
		return nil
	}
	schema, err := o.envelopes.get(envelopeKey{row.Schema, r.Value.Schema, strings.Clone(route)}, func() (*data.Schema, error) {
		name := strings.TrimSuffix(row.Schema.Name, "Value") + route + ".Value"
		s := &data.Schema{Type: data.TypeStruct, Name: name, Fields: []data.Field{{Name: "payload", Schema: r.Value.Schema}}}
		for _, p := range o.placements {
			if field, found := row.Field(p.column); found && p.place == "envelope" {
				s.Fields = append(s.Fields, data.Field{Name: p.name, Schema: field.Schema})
			}
		}
		return s, nil
	})
	r.Value = data.Datum{Schema: schema, Value: data.Struct(values)}
	return err
}
