package convert

import (
	"errors"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

var errLeftOver = errors.New("bytes are left over after the Avro value")

func (*avro) reader(c *schema.Compiled) (reader, error) {
	if c.Format() != schema.Avro {
		return nil, wrongFormat(c)
	}
	shape, r := c.Shape(), new(avroReader)
	s, err := new(shapeMapper).schemaOf(shape)
	return func(payload []byte, arena *data.Arena) (data.Datum, error) { return r.decode(payload, shape, s, arena) }, err
}

// avroReader converts Avro's binary encoding. After an error, its methods return zero values.
type avroReader struct {
	schema.AvroReader
	arena *data.Arena
	stack stack
}

// decode reads a value of a type, whose schema from shapeMapper is s.
func (r *avroReader) decode(payload []byte, shape *schema.Shape, s *data.Schema, arena *data.Arena) (data.Datum, error) {
	*r = avroReader{AvroReader: schema.NewAvroReader(payload, maxValues, errTooManyValues), arena: arena, stack: r.stack[:0]}
	v := r.value(shape, s)
	if len(r.Rest) > 0 {
		r.Fail(errLeftOver)
	}
	return data.Datum{Schema: s, Value: v}, r.Err
}

func (r *avroReader) value(shape *schema.Shape, s *data.Schema) (v data.Value) {
	if !r.Step(1) {
		return v
	}
	switch shape.Kind {
	case "boolean":
		return data.Bool(r.Bool())
	case "int":
		return data.Int(r.Int())
	case "long":
		return data.Int(r.Long())
	case "float":
		return data.Float(float64(r.Float()))
	case "double":
		return data.Float(r.Double())
	case "string":
		return data.StringOf(validText(r.Bytes()))
	case "bytes":
		return data.Bytes(r.Bytes())
	case "fixed":
		return data.Bytes(r.Fixed(shape.Size))
	case "enum":
		if i, ok := r.Index(len(shape.Symbols)); ok {
			return data.String(shape.Symbols[i])
		}
	case "union":
		return r.union(shape, s)
	case "array", "map":
		return r.blocks(shape, s)
	case "record":
		fields := r.arena.Values(len(shape.Fields))
		for i := range fields {
			fields[i] = r.value(shape.Fields[i].Shape, s.Fields[i].Schema)
		}
		return data.Struct(fields)
	}
	return v
}

func (r *avroReader) union(shape *schema.Shape, s *data.Schema) (v data.Value) {
	chosen, ok := r.Index(len(shape.Branches))
	if !ok || shape.Branches[chosen].Kind == "null" {
		return v
	}
	field, fields := 0, 0
	for i, branch := range shape.Branches {
		if i == chosen {
			field = fields
		}
		if branch.Kind != "null" {
			fields++
		}
	}
	if fields == 1 {
		return r.value(shape.Branches[chosen], s)
	}
	r.Step(fields)
	all := r.arena.Values(fields)
	all[field] = r.value(shape.Branches[chosen], s.Fields[field].Schema)
	return data.Struct(all)
}

// blocks reads an array or a map.
func (r *avroReader) blocks(shape *schema.Shape, s *data.Schema) data.Value {
	start := len(r.stack)
	for left := int64(0); r.Next(&left); {
		element := shape.Element
		if shape.Kind == "map" {
			r.stack = append(r.stack, data.StringOf(validText(r.Bytes())))
		} else if s.Type == data.TypeMap {
			key := r.value(element.Fields[0].Shape, s.Key)
			r.stack, element = append(r.stack, key), element.Fields[1].Shape
		}
		item := r.value(element, s.Element)
		r.stack = append(r.stack, item)
	}
	if s.Type == data.TypeMap {
		return data.Map(r.stack.pop(start, r.arena))
	}
	return data.Array(r.stack.pop(start, r.arena))
}
