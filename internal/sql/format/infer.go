package format

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/polylog-mq/polylog/internal/record/schema"
	"github.com/polylog-mq/polylog/internal/sql/types"
)

// defaultPrecision is the precision of a decimal whose schema gives none.
const defaultPrecision = 64

var errEndless = fmt.Errorf("the schema is recursive, is nested more than %d levels deep or has more than %d fields: list the columns that you need",
	maxDepth, maxInferredTypes)

// Infer returns the columns of a registered schema. If s.Unwrapped is set, that is one column,
// ROWKEY or ROWVAL; so for a key, call WithWrapping(1, nil) first. Names become upper case
// unless s has a SchemaID.
func (s Spec) Infer(c *schema.Compiled) ([]types.Field, error) {
	if err := s.checkLanguage(c); err != nil {
		return nil, err
	}
	in := inference{keepCase: s.SchemaID != 0, unionsAsStructs: s.Name == Avro}
	var t *types.Type
	if s.Name == Protobuf {
		m, _, err := c.Message(s.FullName)
		if err != nil {
			return nil, err
		}
		t = in.message(m, 0)
	} else {
		root := c.Shape()
		t = in.shape(root, 0)
		if len(valueBranches(root)) > 1 && !s.Unwrapped {
			return nil, errors.New("the schema is a union of several types: list the columns that you need")
		}
	}
	switch {
	case in.err != nil:
		return nil, in.err
	case s.Unwrapped && s.Key:
		return []types.Field{{Name: "ROWKEY", Type: t}}, nil
	case s.Unwrapped:
		return []types.Field{{Name: "ROWVAL", Type: t}}, nil
	case t.Kind != types.Struct:
		return nil, fmt.Errorf("the schema describes a single %s, not a record: set WRAP_SINGLE_VALUE=false", t.Kind)
	}
	return t.Fields, nil
}

// inference converts the types of a schema. After the first error its results mean nothing.
type inference struct {
	keepCase bool
	// unionsAsStructs makes a union of several types a STRUCT with a field for each, not a STRING.
	unionsAsStructs bool
	count           int
	err             error
}

// visit counts a type, and reports whether the inference goes on.
func (in *inference) visit(depth int) bool {
	in.count++
	if in.err == nil && (in.count > maxInferredTypes || depth > maxDepth) {
		in.err = errEndless
	}
	return in.err == nil
}

// structOf returns a STRUCT of count fields.
func (in *inference) structOf(count int, field func(int) (string, *types.Type)) *types.Type {
	t, seen := types.StructOf(), map[string]bool{}
	for i := 0; i < count && in.err == nil; i++ {
		name, typ := field(i)
		if !in.keepCase {
			name = strings.ToUpper(name)
		}
		if seen[name] {
			in.err = fmt.Errorf("the schema has two fields named %s: list the columns with quoted names, or give the schema's id", types.QuoteName(name))
		}
		seen[name], t.Fields = true, append(t.Fields, types.Field{Name: name, Type: typ})
	}
	return t
}

func (in *inference) shape(s *schema.Shape, depth int) *types.Type {
	if !in.visit(depth) {
		return types.StringType
	}
	switch s.Kind {
	case "record":
		return in.structOf(len(s.Fields), func(i int) (string, *types.Type) { return s.Fields[i].Name, in.shape(s.Fields[i].Shape, depth+1) })
	case "map":
		return types.MapOf(types.StringType, in.shape(s.Element, depth+1))
	case "array":
		item := in.shape(s.Element, depth+1)
		if isEntry(item) {
			return types.MapOf(types.StringType, item.Fields[1].Type)
		}
		return types.ArrayOf(item)
	case "union":
		branches := valueBranches(s)
		if len(branches) == 1 {
			return in.shape(branches[0], depth+1)
		} else if in.unionsAsStructs && len(branches) > 1 {
			return in.structOf(len(branches), func(i int) (string, *types.Type) { return branchName(branches[i]), in.shape(branches[i], depth+1) })
		}
	}
	return scalarType(s)
}

// isEntry reports whether t is the entry of a map that is written as a list of pairs.
func isEntry(t *types.Type) bool {
	return len(t.Fields) == 2 && strings.EqualFold(t.Fields[0].Name, "key") && strings.EqualFold(t.Fields[1].Name, "value") &&
		t.Fields[0].Type.Kind == types.String
}

// scalarType returns the type of a shape that is not nested. It is STRING where no other fits.
func scalarType(s *schema.Shape) *types.Type {
	switch s.Kind {
	case "boolean":
		return types.BooleanType
	case "int", "long":
		switch {
		case s.Logical == "date":
			return types.DateType
		case s.Logical == "time-millis":
			return types.TimeType
		case s.Logical == "timestamp-millis":
			return types.TimestampType
		case s.Kind == "int":
			return types.IntType
		}
		return types.BigIntType
	case "float", "double":
		return types.DoubleType
	case "bytes", "fixed":
		if s.Logical == "decimal" {
			return decimalType(s.Precision, s.Scale)
		}
		return types.BytesType
	}
	return types.StringType
}

// decimalType returns the valid DECIMAL that is closest to a schema's.
func decimalType(precision, scale int) *types.Type {
	scale = min(max(scale, 0), types.MaxPrecision)
	return types.DecimalOf(min(max(cmp.Or(precision, defaultPrecision), scale, 1), types.MaxPrecision), scale)
}

func (in *inference) message(m protoreflect.MessageDescriptor, depth int) *types.Type {
	return in.structOf(m.Fields().Len(), func(i int) (string, *types.Type) {
		d := m.Fields().Get(i)
		return string(d.Name()), in.field(d, depth+1)
	})
}

func (in *inference) field(d protoreflect.FieldDescriptor, depth int) *types.Type {
	if !in.visit(depth) {
		return types.StringType
	}
	t := protoScalarType(d)
	if t == nil {
		t = in.message(d.Message(), depth)
	}
	switch {
	case in.err != nil || d.Cardinality() != protoreflect.Repeated:
		return t
	case d.IsMap() || isEntry(t) && strings.HasSuffix(string(d.Message().Name()), "Entry"):
		return types.MapOf(types.StringType, t.Fields[1].Type)
	}
	return types.ArrayOf(t)
}

// protoScalarType returns the type of a field or of its items, or nil for an ordinary message.
func protoScalarType(d protoreflect.FieldDescriptor) *types.Type {
	switch d.Kind() {
	case protoreflect.BoolKind:
		return types.BooleanType
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return types.IntType
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return types.DoubleType
	case protoreflect.StringKind, protoreflect.EnumKind:
		return types.StringType
	case protoreflect.BytesKind:
		return types.BytesType
	case protoreflect.MessageKind, protoreflect.GroupKind:
	default:
		return types.BigIntType
	}
	switch d.Message().FullName() {
	case "google.protobuf.Timestamp":
		return types.TimestampType
	case "google.type.Date":
		return types.DateType
	case "google.type.TimeOfDay":
		return types.TimeType
	case "confluent.type.Decimal":
		return protoDecimalType(d)
	}
	if inner := wrappedField(d); inner != nil {
		return protoScalarType(inner)
	}
	return nil
}

// wrappedField returns the field inside a wrapper such as google.protobuf.Int32Value, or nil.
func wrappedField(d protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if d.Message().ParentFile().Path() != "google/protobuf/wrappers.proto" {
		return nil
	}
	return d.Message().Fields().ByNumber(1)
}

// protoDecimalType reads precision and scale from the field's option confluent.field_meta.
func protoDecimalType(d protoreflect.FieldDescriptor) *types.Type {
	parameters := schema.FieldParameters(d)
	precision, _ := strconv.Atoi(parameters["precision"])
	scale, _ := strconv.Atoi(parameters["scale"])
	return decimalType(precision, scale)
}
