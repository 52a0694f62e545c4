package format

import (
	"bytes"

	connect "github.com/polylog-mq/polylog/internal/bridge/connect/data"
	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// Kafka Connect and Debezium give a field's type a name that says what its numbers or bytes mean. With
// Spec.Connect, a column of a temporal or fractional type reads that meaning. Other columns read the bare value.

const variableDecimalName = "io.debezium.data.VariableScaleDecimal"

var variableDecimal = types.StructOf(types.Field{Name: "scale", Type: types.IntType}, types.Field{Name: "value", Type: types.BytesType})

// isoKinds has the logical types that are text in ISO 8601. Debezium writes dates and times of day in UTC.
var isoKinds = map[string]types.Kind{
	connect.ZonedTimestampName: types.Timestamp, "io.debezium.time.IsoTimestamp": types.Timestamp, "io.debezium.time.IsoDate": types.Date,
	"io.debezium.time.ZonedTime": types.Time, "io.debezium.time.IsoTime": types.Time,
}

// logicalType reads a named type into a column. A format first reads the field as the type bare.
type logicalType struct {
	bare    *types.Type
	convert func(bare types.Value, a *reading) (types.Value, error)
}

// logicalTypeOf returns nil if the name makes no difference to a column of the type t. It leaves out Connect's
// Decimal, for which Avro and Protobuf have types of their own.
func logicalTypeOf(name string, t *types.Type) *logicalType {
	switch {
	case isTemporal(t.Kind):
		return temporalType(name, t.Kind)
	case hasFraction(t.Kind) && name == variableDecimalName:
		return &logicalType{variableDecimal, func(v types.Value, a *reading) (types.Value, error) {
			scale, unscaled := v.Element(0), v.Element(1)
			if scale.Null || unscaled.Null {
				return types.NullValue, mismatch(t.Kind)
			}
			return readDecimal(unscaled.Bytes, int(scale.Int), t, types.HalfUp, a)
		}}
	}
	return nil
}

// jsonLogicalTypeOf is logicalTypeOf for JSON, where a Decimal is its unscaled bytes in Base64.
func jsonLogicalTypeOf(s *schema.Shape, t *types.Type) *logicalType {
	if !hasFraction(t.Kind) || s.Connect.Name != connect.DecimalName {
		return logicalTypeOf(s.Connect.Name, t)
	}
	scale := s.Scale
	return &logicalType{types.BytesType, func(v types.Value, a *reading) (types.Value, error) {
		return readDecimal(v.Bytes, scale, t, types.HalfUp, a)
	}}
}

func isTemporal(kind types.Kind) bool {
	return kind == types.Date || kind == types.Time || kind == types.Timestamp
}

func hasFraction(kind types.Kind) bool { return kind == types.Decimal || kind == types.Double }

// temporalType is logicalTypeOf for a DATE, TIME or TIMESTAMP. A DATE and a TIMESTAMP can read each other.
func temporalType(name string, to types.Kind) *logicalType {
	fromMillis := func(ms int64) (types.Value, error) {
		if to == types.Date {
			ms = floorDiv(ms, msPerDay)
		}
		return integerValue(to, ms)
	}
	unit := (&connect.Schema{Type: connect.TypeInt64, Name: name}).Temporal()
	switch from, isText := isoKinds[name]; {
	case unit.Unit != 0 && unit.OfDay == (to == types.Time):
		return &logicalType{types.BigIntType, func(v types.Value, _ *reading) (types.Value, error) { return fromMillis(unit.Millis(v.Int)) }}
	case isText && (from == types.Time) == (to == types.Time):
		return &logicalType{types.StringType, func(v types.Value, _ *reading) (types.Value, error) {
			if len(v.Bytes) == 0 { // Protobuf's null, in a field that is not optional
				return types.NullValue, nil
			}
			v, err := parseTime(from, string(bytes.TrimSuffix(v.Bytes, []byte("Z"))))
			if err != nil {
				return v, err
			} else if from == types.Date {
				v.Int *= msPerDay
			}
			return fromMillis(v.Int)
		}}
	}
	return nil
}

// read converts a value of the type l.bare, which may be NULL.
func (l *logicalType) read(bare types.Value, a *reading) (types.Value, error) {
	if bare.Null {
		return bare, nil
	}
	return l.convert(bare, a)
}

// DependsOnConnect reports whether Spec.Connect can change what some columns read.
func (s Spec) DependsOnConnect(columns []types.Field) bool {
	switch {
	case len(columns) == 0:
		return false
	case s.Name == JSON:
		return s.unwrapsEnvelope(columns) || readsLogicalTypes(s.rowType(columns))
	}
	return s.Name.UsesRegistry() && readsLogicalTypes(s.rowType(columns))
}

func readsLogicalTypes(t *types.Type) bool {
	for _, f := range t.Fields {
		if readsLogicalTypes(f.Type) {
			return true
		}
	}
	return isTemporal(t.Kind) || hasFraction(t.Kind) || t.Elem != nil && readsLogicalTypes(t.Elem)
}
