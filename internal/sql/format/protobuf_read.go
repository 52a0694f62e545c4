package format

import (
	"errors"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

var errProtobuf = errors.New("the bytes are not a Protobuf message")

// wireValue is the content of a field: a number, or bytes.
type wireValue struct {
	number uint64
	bytes  []byte
}

// cutField reads a tag and its content. It returns a negative size if data is malformed.
func cutField(data []byte) (number protowire.Number, wire protowire.Type, v wireValue, size int) {
	number, wire, tagSize := protowire.ConsumeTag(data)
	if tagSize < 0 {
		return 0, 0, v, tagSize
	}
	if wire == protowire.StartGroupType {
		v.bytes, size = protowire.ConsumeGroup(number, data[tagSize:])
	} else {
		v, size = cutContent(wire, data[tagSize:])
	}
	if size < 0 {
		return 0, 0, v, size
	}
	return number, wire, v, tagSize + size
}

func cutContent(wire protowire.Type, data []byte) (v wireValue, size int) {
	switch wire {
	case protowire.VarintType:
		v.number, size = protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		v.number, size = protowire.ConsumeFixed64(data)
	case protowire.Fixed32Type:
		n, size := protowire.ConsumeFixed32(data)
		return wireValue{number: uint64(n)}, size
	case protowire.BytesType:
		v.bytes, size = protowire.ConsumeBytes(data)
	default:
		size = -1
	}
	return v, size
}

// smallMessage holds the fields 1 to 4 of a well-known message, by number.
type smallMessage [5]wireValue

func readSmallMessage(data []byte) (m smallMessage, err error) {
	for len(data) > 0 {
		number, _, v, size := cutField(data)
		if size < 0 {
			return m, errProtobuf
		}
		data = data[size:]
		if int(number) < len(m) {
			m[number] = v
		}
	}
	return m, nil
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.VarintType
	}
}

// protoReader converts the content of one field, or one item of a repeated field.
type protoReader func(v wireValue, a *reading) (types.Value, error)

// protoMessage reads one message type into columns or the fields of a STRUCT.
type protoMessage struct {
	fields   []*protoField
	byNumber map[protowire.Number]*protoField
	// chosen holds for each oneof the member that came last.
	chosen []*protoField
}

// protoField is a field that has a wanted column, or is a member of a oneof.
type protoField struct {
	name string
	// column is -1 if the field is not wanted. oneof is -1 if it is in none.
	column, oneof int
	typ           *types.Type
	wire          protowire.Type
	read          protoReader
	// A nullable field is NULL when it is absent; others then have their zero value.
	repeated, nullable, isMessage bool

	// The fields below describe the current message. The parts of a field of a message type are
	// joined in items.buf if there are several, which is how Protobuf merges them.
	count int
	last  wireValue
	items builder
}

// protoCompiler shares the readers of a message type that a schema uses many times.
type protoCompiler struct {
	readers map[protoPair]protoReader
	// connect is Spec.Connect.
	connect bool
}

func newProtoCompiler(s Spec) protoCompiler {
	return protoCompiler{map[protoPair]protoReader{}, s.Connect}
}

type protoPair struct {
	message protoreflect.MessageDescriptor
	typ     *types.Type
}

func protoRowReader(c *schema.Compiled, columns []types.Field, wanted []bool, s Spec) readFunc {
	messages := map[protoreflect.MessageDescriptor]*protoMessage{}
	return func(payload []byte, row []types.Value, a *reading) (bool, error) {
		m, body, err := c.CutMessage(payload)
		if err != nil {
			return false, err
		}
		reader := messages[m]
		if reader == nil {
			if len(messages) == maxCachedSchemas {
				clear(messages)
			}
			reader = newProtoCompiler(s).message(m, columns, wanted)
			messages[m] = reader
		}
		return reader.readRow(body, row, a)
	}
}

func matchFields(m protoreflect.MessageDescriptor, columns []types.Field) []int {
	return match(columns, m.Fields().Len(), func(i int) string { return string(m.Fields().Get(i).Name()) })
}

func (c protoCompiler) message(m protoreflect.MessageDescriptor, columns []types.Field, wanted []bool) *protoMessage {
	p := &protoMessage{byNumber: map[protowire.Number]*protoField{}, chosen: make([]*protoField, m.Oneofs().Len())}
	for i, column := range matchFields(m, columns) {
		d := m.Fields().Get(i)
		f := &protoField{column: -1, oneof: -1, wire: wireType(d.Kind())}
		if d.ContainingOneof() != nil {
			f.oneof, p.byNumber[d.Number()] = d.ContainingOneof().Index(), f
		}
		if column < 0 || wanted != nil && !wanted[column] {
			continue
		}
		f.name, f.column, f.typ = columns[column].Name, column, columns[column].Type
		f.repeated, f.nullable, f.isMessage = d.Cardinality() == protoreflect.Repeated, d.HasPresence() && !m.IsMapEntry(), d.Message() != nil
		switch {
		case !f.repeated:
			f.read = c.reader(d, f.typ)
		case f.typ.Elem != nil:
			f.read = c.reader(d, itemType(f.typ))
		default:
			f.read, f.repeated, f.nullable = mismatchReader(f.typ), false, true
		}
		p.fields, p.byNumber[d.Number()] = append(p.fields, f), f
	}
	return p
}

func (p *protoMessage) readRow(data []byte, row []types.Value, a *reading) (_ bool, err error) {
	for _, f := range p.fields {
		f.count, f.last = 0, wireValue{}
		f.items.reset()
	}
	for len(data) > 0 {
		number, wire, v, size := cutField(data)
		if size < 0 {
			return false, errProtobuf
		}
		data = data[size:]
		f := p.byNumber[number]
		if f == nil {
			continue
		}
		if f.oneof >= 0 && p.chosen[f.oneof] != f {
			p.chosen[f.oneof], f.count = f, 0
		}
		if f.column >= 0 {
			if err := f.add(wire, v, a); err != nil {
				return false, inColumn(f.name, err)
			} else if a.unnamed {
				a.nameLoss(f.name)
			}
		}
	}
	for _, f := range p.fields {
		switch {
		case f.repeated:
			row[f.column] = f.items.finish(a.Arena)
			continue
		case f.count == 0 && f.nullable, f.oneof >= 0 && p.chosen[f.oneof] != f:
			row[f.column] = types.NullValue
			continue
		case f.count > 1 && f.isMessage:
			f.last.bytes = a.Copy(f.items.buf)
		}
		if row[f.column], err = f.read(f.last, a); err != nil {
			return false, inColumn(f.name, err)
		} else if a.unnamed {
			a.nameLoss(f.name)
		}
	}
	return false, nil
}

// add takes one occurrence of the field.
func (f *protoField) add(wire protowire.Type, v wireValue, a *reading) error {
	switch {
	case wire == f.wire && f.repeated:
		item, err := f.read(v, a)
		if err != nil {
			return err
		}
		return f.items.addItem(f.typ.Kind, item)
	case wire == f.wire:
		f.count++
		if f.isMessage && f.count == 2 {
			f.items.buf = append(f.items.buf[:0], f.last.bytes...)
		}
		f.last = v
		if f.isMessage && f.count > 1 {
			f.items.buf = append(f.items.buf, v.bytes...)
		}
		return nil
	case wire != protowire.BytesType || !f.repeated:
		return mismatch(f.typ.Kind)
	}
	for packed := v.bytes; len(packed) > 0; {
		item, size := cutContent(f.wire, packed)
		if size < 0 {
			return errProtobuf
		}
		if err := f.add(f.wire, item, a); err != nil {
			return err
		}
		packed = packed[size:]
	}
	return nil
}

func mismatchReader(t *types.Type) protoReader {
	return func(wireValue, *reading) (types.Value, error) { return types.NullValue, mismatch(t.Kind) }
}

func (c protoCompiler) reader(d protoreflect.FieldDescriptor, t *types.Type) protoReader {
	m := d.Message()
	switch l := logicalTypeOf(schema.FieldParameters(d)["connect.name"], t); {
	case c.connect && l != nil:
		read := c.reader(d, l.bare)
		return func(w wireValue, a *reading) (types.Value, error) {
			v, err := read(w, a)
			if err != nil {
				return v, err
			}
			return l.read(v, a)
		}
	case m == nil:
		return protoScalarReader(d, t)
	case t.Kind != types.Struct:
		return wellKnownReader(d, t)
	case c.readers[protoPair{m, t}] == nil:
		var b builder
		message, fields := c.message(m, t.Fields, nil), make([]types.Value, len(t.Fields))
		c.readers[protoPair{m, t}] = func(v wireValue, a *reading) (types.Value, error) {
			setNull(fields)
			if _, err := message.readRow(v.bytes, fields, a); err != nil {
				return types.NullValue, err
			}
			return b.structOf(fields, a.Arena)
		}
	}
	return c.readers[protoPair{m, t}]
}

func protoScalarReader(d protoreflect.FieldDescriptor, t *types.Type) protoReader {
	kind, from := d.Kind(), protoScalarType(d)
	if kind == protoreflect.EnumKind && t.Kind == types.String {
		values := d.Enum().Values()
		return func(w wireValue, a *reading) (types.Value, error) {
			if symbol := values.ByNumber(protoreflect.EnumNumber(w.number)); symbol != nil {
				return types.Value{Bytes: a.Keep(append(a.Begin(), symbol.Name()...))}, nil
			}
			return convert(types.IntType, types.Value{Int: int64(int32(w.number))}, t, a)
		}
	} else if kind == protoreflect.EnumKind {
		from = types.IntType
	}
	return func(w wireValue, a *reading) (types.Value, error) {
		v := types.Value{Int: int64(w.number)}
		switch kind {
		case protoreflect.BoolKind:
			v = types.BoolValue(w.number != 0)
		case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
			if v.Int < 0 {
				a.lose(errUnsigned)
			}
		case protoreflect.Int32Kind: // without a registry, the writer's field may be wider
			v.Int = int64(int32(w.number))
			if v.Int != int64(w.number) {
				a.lose(errNarrowed)
			}
		case protoreflect.Sfixed32Kind, protoreflect.EnumKind:
			v.Int = int64(int32(w.number))
		case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
			v.Int = protowire.DecodeZigZag(w.number)
		case protoreflect.FloatKind:
			v = types.DoubleValue(float64(math.Float32frombits(uint32(w.number))))
		case protoreflect.StringKind:
			v = stringValue(w.bytes, a)
		case protoreflect.BytesKind:
			v = types.Value{Bytes: w.bytes}
		default:
		}
		return convert(from, v, t, a)
	}
}

// wellKnownReader reads a message that stands for a scalar.
func wellKnownReader(d protoreflect.FieldDescriptor, t *types.Type) protoReader {
	from := protoScalarType(d)
	if from == nil {
		return mismatchReader(t)
	}
	rounding := types.HalfUp
	if t.Kind == types.Decimal && t.Equal(from) && schema.FieldParameters(d)["scale"] == "" {
		rounding = types.Exact // nobody chose the scale 0 that was inferred, so a fraction is reported
	}
	var unwrap protoReader
	if inner := wrappedField(d); inner != nil {
		unwrap = protoScalarReader(inner, t)
	}
	return func(w wireValue, a *reading) (v types.Value, _ error) {
		m, err := readSmallMessage(w.bytes)
		field := func(number int) int64 { return int64(int32(m[number].number)) }
		switch {
		case err != nil:
			return v, err
		case unwrap != nil:
			return unwrap(m[1], a)
		case from.Kind == types.Decimal:
			return readDecimal(m[1].bytes, int(field(3)), t, rounding, a)
		case from.Kind == types.Timestamp:
			seconds := int64(m[1].number)
			v.Int = seconds*1000 + field(2)/1e6
			if seconds >= math.MaxInt64/1000 || seconds <= math.MinInt64/1000 {
				a.lose(errCalendar)
			}
		case from.Kind == types.Time:
			v.Int = ((field(1)*60+field(2))*60+field(3))*1000 + field(4)/1e6
		default:
			date := time.Date(int(field(1)), time.Month(field(2)), int(field(3)), 0, 0, 0, 0, time.UTC)
			v.Int = date.UnixMilli() / msPerDay
			if int64(date.Month()) != field(2) || int64(date.Day()) != field(3) {
				a.lose(errCalendar)
			}
		}
		return convert(from, v, t, a)
	}
}
