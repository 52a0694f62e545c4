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

// Shape describes a structure of a request or an answer, for every encoding. It is
// made from a Go struct, whose exported fields carry a tag:
//
//	Entries []SendEntry `aws:"Entries,SendMessageBatchRequestEntry"`
//
// First comes the name in JSON, then the one in Query and XML if it differs, as it
// does where a list repeats a word in the singular. Options follow: "always" writes a
// list also if it is empty, "map" says that a list of structures with two fields, the
// first one a string, is an object in JSON: its keys are unique. "lower" makes the first
// letter of the name small when a request in Query is answered in JSON.
//
// A field is a string, Text, []byte (base64), int64, bool, Timestamp, a structure, a pointer
// to one of the last four (which may be absent), or a list. Strings that are empty
// are not written, numbers and booleans are. The fields of an embedded struct count as
// the structure's own.
type Shape struct {
	// Name is that of the Go type.
	Name   string
	fields []field
}

type field struct {
	name, query string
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
	shape    *Shape     // of a structure, and of the entries of a map
	item     *valueType // of a list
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
			x.query = parts[1]
		}
		if x.queryJSON = x.name; slices.Contains(parts[1:], "lower") {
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
	case t.Kind() == reflect.Pointer && (t.Elem().Kind() == reflect.Int64 || t.Elem().Kind() == reflect.Bool || t.Elem().Kind() == reflect.Struct):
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

// Describe calls visit for the structure and each one in it, once: with its name and
// its members as "Name type".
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

// Shapes lists the operations and structures of a service that has shapes, one a line, to
// be compared with an SDK.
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
