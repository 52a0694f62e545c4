package format

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/big"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/polylog-mq/polylog/internal/lib/twos"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// defaultMessage returns the message that Schema describes for columns.
func (s Spec) defaultMessage(columns []types.Field) (protoreflect.MessageDescriptor, error) {
	c, err := schema.Compile(s.Schema(columns), schema.Options{})
	if err != nil {
		return nil, err
	}
	m, _, err := c.Message("")
	return m, err
}

func protoRowWriter(s Spec, c *schema.Compiled, columns []types.Field) (rowWriter, error) {
	m, indexes, err := c.Message(s.FullName)
	if err != nil {
		return nil, err
	}
	write, err := protoMessageWriter(m, columns)
	if s.Name == ProtobufNoSR {
		return write, err
	}
	return func(dst []byte, row []types.Value) ([]byte, error) { return write(append(dst, indexes...), row) }, err
}

// protoMessageWriter writes fields in the order of their numbers, as Java does.
func protoMessageWriter(m protoreflect.MessageDescriptor, columns []types.Field) (rowWriter, error) {
	type field struct {
		protoreflect.FieldDescriptor
		column   int
		required bool
		write    valueWriter
	}
	var fields []field
	for i, column := range matchFields(m, columns) {
		d := m.Fields().Get(i)
		required := d.Cardinality() == protoreflect.Required
		if column < 0 && required {
			return nil, inColumn(string(d.Name()), errRequired)
		} else if column < 0 {
			continue
		}
		write, err := protoFieldWriter(d, columns[column].Type)
		if err != nil {
			return nil, inColumn(columns[column].Name, err)
		}
		fields = append(fields, field{d, column, required, write})
	}
	slices.SortFunc(fields, func(a, b field) int { return cmp.Compare(a.Number(), b.Number()) })
	return func(dst []byte, row []types.Value) (_ []byte, err error) {
		for _, f := range fields {
			if !row[f.column].Null {
				dst, err = f.write(dst, row[f.column])
			} else if f.required {
				err = errRequired
			}
			if err != nil {
				return nil, inColumn(columns[f.column].Name, err)
			}
		}
		return dst, nil
	}, nil
}

// protoFieldWriter writes a value with its tag. It leaves out a zero that a reader would assume.
func protoFieldWriter(d protoreflect.FieldDescriptor, t *types.Type) (valueWriter, error) {
	tag := protowire.AppendTag(nil, d.Number(), wireType(d.Kind()))
	if d.Cardinality() == protoreflect.Repeated {
		return protoRepeatedWriter(d, t, tag)
	}
	write, err := protoContentWriter(d, t)
	keepZero := d.HasPresence() || d.ContainingMessage().IsMapEntry()
	return func(dst []byte, v types.Value) ([]byte, error) {
		out, err := write(append(dst, tag...), v)
		if err == nil && !keepZero && !slices.ContainsFunc(out[len(dst)+len(tag):], func(b byte) bool { return b != 0 }) {
			return dst, nil
		}
		return out, err
	}, err
}

// protoRepeatedWriter writes an ARRAY or a MAP. Protobuf has no null items, so a NULL is written
// as the zero value.
func protoRepeatedWriter(d protoreflect.FieldDescriptor, t *types.Type, tag []byte) (valueWriter, error) {
	if t.Elem == nil {
		return nil, cannotWrite(t, "repeated field")
	}
	write, err := protoContentWriter(d, itemType(t))
	var packedTag []byte
	if d.IsPacked() {
		tag, packedTag = nil, protowire.AppendTag(nil, d.Number(), protowire.BytesType)
	}
	return func(dst []byte, v types.Value) (_ []byte, err error) {
		if len(v.Bytes) == 0 {
			return dst, nil
		}
		dst = append(dst, packedTag...)
		start := len(dst)
		for rest := v.Bytes; len(rest) > 0; {
			v, rest = cutItem(t.Kind, rest)
			if dst, err = write(append(dst, tag...), v); err != nil {
				return nil, err
			}
		}
		if packedTag != nil {
			dst = insertLength(dst, start)
		}
		return dst, nil
	}, err
}

// insertLength puts the length of dst[start:] before it.
func insertLength(dst []byte, start int) []byte {
	var buf [binary.MaxVarintLen64]byte
	length, end := binary.AppendUvarint(buf[:0], uint64(len(dst)-start)), len(dst)
	dst = append(dst, length...)
	copy(dst[start+len(length):], dst[start:end])
	copy(dst[start:], length)
	return dst
}

// protoContentWriter writes what follows a tag.
func protoContentWriter(d protoreflect.FieldDescriptor, t *types.Type) (valueWriter, error) {
	if d.Kind() != protoreflect.MessageKind {
		return protoScalarWriter(d, t)
	}
	write, err := protoBodyWriter(d, t)
	return func(dst []byte, v types.Value) ([]byte, error) {
		out, err := write(dst, v)
		if err != nil {
			return nil, err
		}
		return insertLength(out, len(dst)), nil
	}, err
}

// protoBodyWriter writes the fields of a message: a STRUCT, or a scalar as a well-known type.
func protoBodyWriter(d protoreflect.FieldDescriptor, t *types.Type) (valueWriter, error) {
	switch to := protoScalarType(d); {
	case t.Kind == types.Struct:
		write, err := protoMessageWriter(d.Message(), t.Fields)
		fields := make([]types.Value, len(t.Fields))
		return func(dst []byte, v types.Value) ([]byte, error) {
			split(v, fields)
			return write(dst, fields)
		}, err
	case wrappedField(d) != nil:
		return protoFieldWriter(wrappedField(d), t)
	case to == nil || to.Kind != t.Kind:
		return nil, cannotWrite(t, string(d.Message().FullName()))
	case t.Kind == types.Decimal:
		return protoDecimalWriter(t, to), nil
	}
	return func(dst []byte, v types.Value) ([]byte, error) {
		switch ms := v.Int; t.Kind {
		case types.Timestamp:
			seconds := floorDiv(ms, 1000)
			return appendNumbers(dst, 1, seconds, (ms-seconds*1000)*1e6), nil
		case types.Time:
			return appendNumbers(dst, 1, ms/3600_000, ms/60_000%60, ms/1000%60, ms%1000*1e6), nil
		default:
			year, month, day := time.UnixMilli(v.Int * msPerDay).UTC().Date()
			return appendNumbers(dst, 1, int64(year), int64(month), int64(day)), nil
		}
	}, nil
}

// protoDecimalWriter writes a confluent.type.Decimal, whose precision is the value's own number of digits.
func protoDecimalWriter(from, to *types.Type) valueWriter {
	var unscaled, digits []byte
	var z big.Int
	return func(dst []byte, v types.Value) (_ []byte, err error) {
		if unscaled, err = appendUnscaled(unscaled[:0], from, v, to); err != nil {
			return nil, err
		}
		if from.HoldsBytes() || from.Scale != to.Scale {
			digits = z.Abs(twos.Set(&z, unscaled)).Append(digits[:0], 10)
		} else {
			digits = appendText(digits[:0], types.BigIntType, types.Value{Int: max(v.Int, -v.Int)})
		}
		dst = protowire.AppendBytes(protowire.AppendTag(dst, 1, protowire.BytesType), unscaled)
		return appendNumbers(dst, 2, int64(len(digits)), int64(to.Scale)), nil
	}
}

// appendNumbers appends integer fields with consecutive numbers, except those that are 0.
func appendNumbers(dst []byte, first protowire.Number, values ...int64) []byte {
	for i, n := range values {
		if n != 0 {
			dst = protowire.AppendVarint(protowire.AppendTag(dst, first+protowire.Number(i), protowire.VarintType), uint64(n))
		}
	}
	return dst
}

func protoScalarWriter(d protoreflect.FieldDescriptor, t *types.Type) (valueWriter, error) {
	kind, wire := d.Kind(), wireType(d.Kind())
	if to := protoScalarType(d); to == nil || !fits(t, to) {
		return nil, cannotWrite(t, kind.String())
	}
	return func(dst []byte, v types.Value) ([]byte, error) {
		n := uint64(v.Int)
		switch kind {
		case protoreflect.EnumKind:
			symbol := d.Enum().Values().ByName(protoreflect.Name(v.Bytes))
			if symbol == nil {
				return nil, errSymbol
			}
			n = uint64(symbol.Number())
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			if n > math.MaxUint32 {
				return nil, errRange
			}
		case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
			n = protowire.EncodeZigZag(v.Int)
		case protoreflect.FloatKind:
			n = uint64(math.Float32bits(float32(v.Double())))
		default:
		}
		switch wire {
		case protowire.BytesType:
			return protowire.AppendBytes(dst, v.Bytes), nil
		case protowire.Fixed32Type:
			return protowire.AppendFixed32(dst, uint32(n)), nil
		case protowire.Fixed64Type:
			return protowire.AppendFixed64(dst, n), nil
		default:
			return protowire.AppendVarint(dst, n), nil
		}
	}, nil
}
