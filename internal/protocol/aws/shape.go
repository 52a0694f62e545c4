package aws

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Text is a protocol string held as bytes, to avoid a copy. In a request it is valid until the
// operation returns; in a response it must not be modified. nil means absent, which differs
// from empty.
type Text []byte

// Shape describes a request or response structure for all encodings. It is derived from a Go
// struct whose exported fields carry a tag:
//
//	Entries []SendEntry `aws:"Entries,SendMessageBatchRequestEntry"`
//
// The tag starts with the JSON name, followed by the Query and XML name if that differs, as it
// does for lists, whose items have a singular name. Options follow. "always" writes a list even
// if it is empty. "map" encodes a list of two-field structures, the first field being a unique
// string key, as a JSON object. "lower" lowercases the first letter of the name when a Query
// request is answered in JSON.
//
// In Query and XML the items of a list or map stand side by side, as SQS has them. A name such as
// "Tags.member" or "Attributes.entry" nests them in an element instead, as SNS has them.
//
// A field is a string, Text, []byte (base64), int64, bool, Timestamp, a structure, a pointer to
// one of the last four (which may be absent), or a list. Empty strings are omitted; numbers and
// booleans are always written. The fields of an embedded struct are treated as fields of the
// outer structure.
type Shape struct {
	// Name is that of the Go type.
	Name   string
	fields []field
}

type field struct {
	name, query string
	item        string // the element of each item within the element query; "" if the items are not nested
	queryJSON   string
	always      bool
	index       []int // for reflect.Value.FieldByIndex
	value       *valueType
}

type kind uint8

const (
	aString kind = iota + 1
	aText
	aBlob
	anInteger
	aBoolean
	aStructure
	aList
	aMap
	aTimestamp
)

var kindNames = [...]string{"", "string", "string", "blob", "integer", "boolean", "structure", "list", "map", "timestamp"}

// valueType describes the values of a field, or the items of a list.
type valueType struct {
	kind     kind
	optional bool       // a pointer
	shape    *Shape     // set for a structure, and for a map's entries
	item     *valueType // set for a list: the type of its items
}

// ShapeOf describes the struct T. It panics if T is not a struct or has a field of an
// unsupported type, which is a programming error.
func ShapeOf[T any]() *Shape { return shapeOf(reflect.TypeFor[T]()) }

func shapeOf(t reflect.Type) *Shape {
	s := &Shape{Name: t.Name()}
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous {
			continue
		}
		tag, ok := f.Tag.Lookup("aws")
		if !ok {
			panic(fmt.Sprintf("field %s of %s has no tag", f.Name, t))
		}
		parts := strings.Split(tag, ",")
		x := field{name: parts[0], query: parts[0], index: f.Index, always: slices.Contains(parts[1:], "always")}
		if len(parts) > 1 && parts[1] != "" {
			x.query, x.item, _ = strings.Cut(parts[1], ".")
		}
		x.queryJSON = x.name
		if slices.Contains(parts[1:], "lower") {
			x.queryJSON = strings.ToLower(x.name[:1]) + x.name[1:]
		}
		x.value = valueOf(f.Type, slices.Contains(parts[1:], "map"))
		s.fields = append(s.fields, x)
	}
	return s
}

var textType = reflect.TypeFor[Text]()

func valueOf(t reflect.Type, isMap bool) *valueType {
	switch {
	case t == textType:
		return &valueType{kind: aText}
	case t == reflect.TypeFor[Timestamp]():
		return &valueType{kind: aTimestamp}
	case t.Kind() == reflect.String:
		return &valueType{kind: aString}
	case t.Kind() == reflect.Int64:
		return &valueType{kind: anInteger}
	case t.Kind() == reflect.Bool:
		return &valueType{kind: aBoolean}
	case t.Kind() == reflect.Struct:
		return &valueType{kind: aStructure, shape: shapeOf(t)}
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &valueType{kind: aBlob}
	case t.Kind() == reflect.Slice && isMap:
		return &valueType{kind: aMap, shape: shapeOf(t.Elem())}
	case t.Kind() == reflect.Slice:
		return &valueType{kind: aList, item: valueOf(t.Elem(), false)}
	case t.Kind() == reflect.Pointer &&
		(t.Elem().Kind() == reflect.Int64 || t.Elem().Kind() == reflect.Bool || t.Elem().Kind() == reflect.Struct):
		v := valueOf(t.Elem(), false)
		v.optional = true
		return v
	}
	panic(fmt.Sprintf("no encoding knows the type %s", t))
}

// named returns the field of a name in JSON, nil if there is none.
func (s *Shape) named(name []byte) *field {
	for i := range s.fields {
		if s.fields[i].name == string(name) {
			return &s.fields[i]
		}
	}
	return nil
}

// inQuery returns the field of a name in Query, nil if there is none.
func (s *Shape) inQuery(name string) *field {
	for i := range s.fields {
		if s.fields[i].query == name {
			return &s.fields[i]
		}
	}
	return nil
}

// Describe calls visit once for the structure and for each structure nested in it, passing the
// structure's name and its members in the form "Name type".
func (s *Shape) Describe(visit func(name string, members []string)) {
	members := make([]string, len(s.fields))
	for i, f := range s.fields {
		members[i] = f.name + " " + f.value.String()
	}
	visit(s.Name, members)
	for _, f := range s.fields {
		v := f.value
		for v.kind == aList {
			v = v.item
		}
		if v.shape != nil {
			v.shape.Describe(visit)
		}
	}
}

// String returns the type as the services' own models call it.
func (t *valueType) String() string {
	switch t.kind {
	case aList:
		return "list of " + t.item.String()
	case aMap:
		return "map of " + t.shape.fields[1].value.String()
	case aStructure:
		return t.shape.Name
	default:
		return kindNames[t.kind]
	}
}

// Shapes lists the service's operations and their request and response structures, one per
// line, for comparison with an SDK. The service must not have OnJSON operations, which have no
// Shape.
func (s *Service) Shapes() string {
	var lines []string
	for _, op := range s.Operations {
		lines = append(lines, op.Name+": "+op.Input.Name+" "+op.Output.Name)
		for _, shape := range []*Shape{op.Input, op.Output} {
			shape.Describe(func(name string, members []string) {
				lines = append(lines, name+" {"+strings.Join(members, ", ")+"}")
			})
		}
	}
	slices.Sort(lines)
	return strings.Join(slices.Compact(lines), "\n") + "\n"
}
