package convert

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/protocol/amqp10/wire"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
)

// Table converts a map with text keys to a field table. Null gives an empty table. It fails with
// ErrInvalidField if an entry has no equivalent.
func Table(m wire.Value) (field.Table, error) {
	if !m.IsNull() && m.Kind() != wire.KindMap {
		return nil, fmt.Errorf("%w: expected a map", ErrInvalidField)
	}
	var w tableWriter
	for key, v := range m.Entries() {
		w.entry(key, v)
		if w.omitted {
			return nil, fmt.Errorf("%w: the entry %.64q has an unsupported key or value", ErrInvalidField, key.Bytes())
		}
	}
	return w.b, nil
}

// tableWriter builds a field table from AMQP 1.0's values, and omits those without an equivalent.
type tableWriter struct {
	b       field.Table
	depth   int
	omitted bool
}

func (w *tableWriter) entry(key, v wire.Value) {
	if name, ok := key.Text(); ok {
		w.field(name, v)
	} else {
		w.omitted = true
	}
}

func (w *tableWriter) field(name []byte, v wire.Value) {
	start := len(w.b)
	if len(name) <= field.MaxName && utf8.Valid(name) {
		w.name(name)
		if w.value(v) {
			return
		}
	}
	w.b, w.omitted = w.b[:start], true
}

func (w *tableWriter) name(name []byte) { w.b = append(append(w.b, byte(len(name))), name...) }

// integers gives the tag and the size in bytes for each kind of integer.
var integers = [...]struct{ tag, size byte }{
	wire.KindUbyte: {field.TagUint8, 1}, wire.KindUshort: {field.TagUint16, 2},
	wire.KindUint: {field.TagUint32, 4}, wire.KindUlong: {field.TagInt64, 8},
	wire.KindByte: {field.TagInt8, 1}, wire.KindShort: {field.TagInt16, 2},
	wire.KindInt: {field.TagInt32, 4}, wire.KindLong: {field.TagInt64, 8},
}

// value appends a tagged value, or appends nothing and returns false.
func (w *tableWriter) value(v wire.Value) bool {
	switch kind := v.Kind(); kind {
	case wire.KindNull:
		w.b = append(w.b, field.TagVoid)
	case wire.KindBool:
		w.b = append(w.b, field.TagBool, 0)
		if set, _ := v.Bool(); set {
			w.b[len(w.b)-1] = 1
		}
	case wire.KindFloat:
		w.b = append(append(w.b, field.TagFloat), v.Bytes()...)
	case wire.KindDouble:
		w.b = append(append(w.b, field.TagDouble), v.Bytes()...)
	case wire.KindTimestamp:
		ms, _ := v.Timestamp()
		if ms < 0 {
			return false
		}
		w.b = binary.BigEndian.AppendUint64(append(w.b, field.TagTimestamp), uint64(ms/1000))
	case wire.KindString, wire.KindSymbol, wire.KindBinary:
		start := w.begin(field.TagString)
		w.b = append(w.b, v.Bytes()...)
		w.end(start)
	case wire.KindUUID:
		start := w.begin(field.TagString)
		w.b = appendURN(w.b, v.Bytes())
		w.end(start)
	case wire.KindList, wire.KindArray:
		return w.compound(field.TagArray, v)
	case wire.KindMap:
		return w.compound(field.TagTable, v)
	default:
		n, ok := v.Int()
		if !ok {
			return false
		}
		var raw [8]byte
		binary.BigEndian.PutUint64(raw[:], uint64(n))
		w.b = append(append(w.b, integers[kind].tag), raw[8-integers[kind].size:]...)
	}
	return true
}

func (w *tableWriter) compound(tag byte, v wire.Value) bool {
	if w.depth >= maxNesting {
		return false
	}
	start := w.begin(tag)
	for key, e := range v.Entries() {
		w.entry(key, e)
	}
	for e := range v.Elements() {
		if !w.value(e) {
			w.omitted = true
		}
	}
	w.end(start)
	return true
}

// begin starts a value with a length, which end fills in.
func (w *tableWriter) begin(tag byte) (start int) {
	w.depth++
	w.b = append(w.b, tag, 0, 0, 0, 0)
	return len(w.b)
}

func (w *tableWriter) end(start int) {
	w.depth--
	binary.BigEndian.PutUint32(w.b[start-4:], uint32(len(w.b)-start))
}

// AppendMap appends a well-formed table as a map. As in RabbitMQ, its keys are strings, and those
// of nested maps are symbols.
func AppendMap(b []byte, t field.Table) []byte { return appendMap(b, t, wire.AppendString) }

func appendMap(b []byte, t field.Table, appendKey func(b, name []byte) []byte) []byte {
	b, start := wire.BeginMap(b)
	for name, v := range t.All() {
		if utf8.Valid(name) {
			b = appendValue(appendKey(b, name), v)
		}
	}
	return wire.Finish(b, start)
}

// appendValue appends a table's value as AMQP 1.0's equivalent.
func appendValue(b []byte, v field.Value) []byte {
	n, _ := v.Int()
	switch v.Tag {
	case field.TagBool:
		return wire.AppendBool(b, v.Raw[0] != 0)
	case field.TagInt8:
		return wire.AppendByte(b, int8(n))
	case field.TagUint8:
		return wire.AppendUbyte(b, uint8(n))
	case field.TagInt16:
		return wire.AppendShort(b, int16(n))
	case field.TagUint16:
		return wire.AppendUshort(b, uint16(n))
	case field.TagInt32:
		return wire.AppendInt(b, int32(n))
	case field.TagUint32:
		return wire.AppendUint(b, uint32(n))
	case field.TagInt64, field.TagInt64Old:
		return wire.AppendLong(b, n)
	case field.TagFloat:
		f, _ := v.Float()
		return wire.AppendFloat(b, float32(f))
	case field.TagDouble:
		f, _ := v.Float()
		return wire.AppendDouble(b, f)
	case field.TagDecimal:
		return wire.AppendDouble(b, float64(int32(binary.BigEndian.Uint32(v.Raw[1:])))/math.Pow10(int(v.Raw[0])))
	case field.TagTimestamp:
		sec, _ := v.Timestamp()
		return appendSeconds(b, sec)
	case field.TagString:
		return appendText(b, v.Raw)
	case field.TagBytes:
		return wire.AppendBinary(b, v.Raw)
	case field.TagTable:
		return appendMap(b, v.Raw, wire.AppendSymbol)
	case field.TagArray:
		b, start := wire.BeginList(b)
		for e := range v.Elements() {
			b = appendValue(b, e)
		}
		return wire.Finish(b, start)
	}
	return wire.AppendNull(b)
}

func appendSeconds(b []byte, sec uint64) []byte {
	return wire.AppendTimestamp(b, int64(min(sec, math.MaxInt64/1000))*1000)
}

// appendText appends a string, or a binary if s is not text.
func appendText(b, s []byte) []byte {
	if utf8.Valid(s) && bytes.IndexByte(s, 0) < 0 {
		return wire.AppendString(b, s)
	}
	return wire.AppendBinary(b, s)
}
