package connect

import (
	"slices"

	"github.com/polylog-mq/polylog/internal/bridge/connect/convert"
	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/bridge/connect/plugin"
	"github.com/polylog-mq/polylog/internal/record"
)

// A SQL query with windows appends a window's bounds to each key, in binary. No format has that, so a sink converts
// the key proper, and adds the bounds as fields. A sink that can write the whole key as bytes or text gets it whole.

// keyWindows is the part of a sink's pipeline that knows such topics.
type keyWindows struct {
	byTopic map[string]plugin.KeyWindow
	// schemas has the results of withBounds.
	schemas map[namedSchema]*data.Schema
}

type namedSchema struct {
	schema *data.Schema
	column string
}

// takesWholeKeys reports whether the sink works without knowing of windows. Its readers may depend on such keys.
func (s *sinkRun) takesWholeKeys() bool {
	key := s.pipeline.key.Converter
	return convert.KeepsBytes(key) || convert.ReadsText(key) && !s.class.RefusesBinaryText
}

// decodeWindowed converts a key that ends with a window. The result is a struct, or a map if the key has no schema.
func (p *pipeline) decodeWindowed(window plugin.KeyWindow, topic string, raw *record.Record) (key data.Datum, _ error) {
	proper, start, end, err := window.Cut(raw.Key)
	if err == nil {
		key, err = p.key.Decode(topic, proper, raw.Headers, &p.arena)
	}
	if err != nil {
		return key, p.key.blame("key", err)
	}
	join := func(own []data.Value, bounds ...data.Value) []data.Value {
		all := p.arena.Values(len(own) + len(bounds))
		copy(all[copy(all, own):], bounds)
		return all
	}
	own, kind := key.Value.Items(), key.Value.Kind()
	if key.Schema == nil {
		if kind != data.KindMap {
			own = []data.Value{data.String(window.Column), key.Value}
		}
		return data.Datum{
			Value: data.Map(join(own, data.String(plugin.WindowStart), data.Int(start), data.String(plugin.WindowEnd), data.Int(end))),
		}, nil
	}
	if kind != data.KindStruct {
		own = []data.Value{key.Value}
	}
	if key.Value.IsNull() { // a query writes no such key
		return key, nil
	}
	return data.Datum{
		Schema: p.windows.withBounds(key.Schema, window.Column),
		Value:  data.Struct(join(own, data.Int(start), data.Int(end))),
	}, nil
}

// withBounds returns the schema of a windowed key. Sinks compare schemas by their addresses.
func (w *keyWindows) withBounds(key *data.Schema, column string) *data.Schema {
	s := w.schemas[namedSchema{key, column}]
	if s != nil {
		return s
	}
	s = &data.Schema{Type: data.TypeStruct, Fields: []data.Field{{Name: column, Schema: key}}}
	if key.Type == data.TypeStruct {
		s.Name, s.Fields = key.Name, slices.Clone(key.Fields)
	}
	s.Fields = append(s.Fields, data.Field{Name: plugin.WindowStart, Schema: plugin.WindowBound}, data.Field{
		Name:   plugin.WindowEnd,
		Schema: plugin.WindowBound,
	})
	if len(w.schemas) == keptWindowSchemas {
		clear(w.schemas)
	}
	w.schemas[namedSchema{key, column}] = s
	return s
}

// keptWindowSchemas bounds keyWindows.schemas.
const keptWindowSchemas = 4096
