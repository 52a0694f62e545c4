package convert

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
)

var errAvro = errors.New("the bytes are not Avro of the schema that they name")

func (*avro) reader(c *schema.Compiled) (reader, error) {
	if c.Format() != schema.Avro {
		return nil, wrongFormat(c)
	}
	shape, r := c.Shape(), new(avroReader)
	s, err := new(shapeMapper).schemaOf(shape)
	return func(payload []byte, arena *data.Arena) (data.Datum, error) { return r.decode(payload, shape, s, arena) }, err
}

// avroReader reads Avro's binary encoding. After an error, its methods return zero values.
type avroReader struct {
	rest   []byte
	err    error
	arena  *data.Arena
	values int
	stack  stack
}

// decode reads a value of a type, whose schema from shapeMapper is s.
func (r *avroReader) decode(payload []byte, shape *schema.Shape, s *data.Schema, arena *data.Arena) (data.Datum, error) {
	*r = avroReader{rest: payload, arena: arena, stack: r.stack[:0]}
	v := r.value(shape, s)
	if len(r.rest) > 0 {
		r.fail(errAvro)
	}
	return data.Datum{Schema: s, Value: v}, r.err
}

func (r *avroReader) fail(err error) {
	if r.rest = nil; r.err == nil {
		r.err = err
	}
}

func (r *avroReader) long() int64 {
	n, size := binary.Varint(r.rest)
	if size <= 0 {
		r.fail(errAvro)
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// take returns the next n bytes, and 8 zero bytes if there are fewer.
func (r *avroReader) take(n int64) (b []byte) {
	if n < 0 || n > int64(len(r.rest)) {
		r.fail(errAvro)
		return make([]byte, 8)
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

// index reads a number below n.
func (r *avroReader) index(n int) (int, bool) {
	i := r.long()
	if i < 0 || i >= int64(n) {
		r.fail(errAvro)
	}
	return int(i), r.err == nil
}

func (r *avroReader) value(shape *schema.Shape, s *data.Schema) (v data.Value) {
	if r.values++; r.values > maxValues {
		r.fail(errTooManyValues)
	}
	if r.err != nil {
		return v
	}
	switch shape.Kind {
	case "boolean":
		return data.Bool(r.take(1)[0] != 0)
	case "int", "long":
		return data.Int(r.long())
	case "float":
		return data.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(r.take(4)))))
	case "double":
		return data.Float(math.Float64frombits(binary.LittleEndian.Uint64(r.take(8))))
	case "string":
		return data.StringOf(validText(r.take(r.long())))
	case "bytes":
		return data.Bytes(r.take(r.long()))
	case "fixed":
		return data.Bytes(r.take(int64(shape.Size)))
	case "enum":
		if i, ok := r.index(len(shape.Symbols)); ok {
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
	chosen, ok := r.index(len(shape.Branches))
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
	r.values += fields
	all := r.arena.Values(fields)
	all[field] = r.value(shape.Branches[chosen], s.Fields[field].Schema)
	return data.Struct(all)
}

// blocks reads an array or a map.
func (r *avroReader) blocks(shape *schema.Shape, s *data.Schema) data.Value {
	start := len(r.stack)
	for count := r.long(); count != 0; count = r.long() {
		if count < 0 {
			count, _ = -count, r.long() // the block's size in bytes follows
		}
		for ; count > 0 && r.err == nil; count-- {
			element := shape.Element
			if shape.Kind == "map" {
				r.stack = append(r.stack, data.StringOf(validText(r.take(r.long()))))
			} else if s.Type == data.TypeMap {
				key := r.value(element.Fields[0].Shape, s.Key)
				r.stack, element = append(r.stack, key), element.Fields[1].Shape
			}
			item := r.value(element, s.Element)
			r.stack = append(r.stack, item)
		}
	}
	if s.Type == data.TypeMap {
		return data.Map(r.stack.pop(start, r.arena))
	}
	return data.Array(r.stack.pop(start, r.arena))
}
