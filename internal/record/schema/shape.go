package schema

import (
	"cmp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Shape is a type of an Avro or JSON schema, for code that reads and writes values itself. A JSON
// schema is described in Avro's terms, as Kafka Connect's converter annotates it. Shapes may form
// cycles.
type Shape struct {
	// Kind is the name of an Avro type, such as "long" or "record", or "union". It is "" for a
	// JSON schema that does not settle on a type.
	Kind string
	// Name is the full name of a record, enum or fixed. Logical is the logical type.
	Name, Logical string
	// Precision and Scale belong to a decimal, whose Precision is 0 if the schema gives none.
	// Size is the length of a fixed.
	Precision, Scale, Size int
	Fields                 []ShapeField
	Symbols                []string
	Branches               []*Shape
	// Element is the type of an array's items or of a map's values.
	Element *Shape
	Connect ConnectAttributes
}

// ConnectAttributes are the annotations with which Kafka Connect's converters keep what Avro and JSON
// Schema cannot express.
type ConnectAttributes struct {
	// Name is the schema's name in Connect. Type is set for types such as "int16".
	Name, Type string
	Version    int
	// Parameters holds names and values.
	Parameters [][2]string
	// MapEntry marks the record that is the item of a map written as an array.
	MapEntry bool
	// Indexed marks a JSON object whose fields Connect has numbered. Only its nullable fields may be absent.
	Indexed bool
}

// connectAttributes reads the annotations of a type, whose name is under nameKey.
func connectAttributes(n *jsonNode, nameKey string) (a ConnectAttributes) {
	if !n.is(jsonObject) {
		return a
	}
	a.Name, a.Type, a.MapEntry = n.stringAt(nameKey), n.stringAt("connect.type"), n.stringAt("connect.internal.type") == "MapEntry"
	a.Version, _ = intAt(n, "connect.version")
	if parameters := n.members["connect.parameters"]; parameters != nil {
		for _, key := range parameters.keys {
			a.Parameters = append(a.Parameters, [2]string{key, parameters.stringAt(key)})
		}
	}
	return a
}

// ShapeField is a field of a record.
type ShapeField struct {
	Name  string
	Shape *Shape
	// Aliases are the former names of an Avro field. They must not be changed.
	Aliases []string
	// Default is the Avro encoding of the field's default, if HasDefault is set. An invalid default
	// counts as none.
	Default    []byte
	HasDefault bool
}

// Shape describes an Avro or JSON schema. It returns nil for Protobuf: see Message.
func (c *Compiled) Shape() *Shape {
	switch root := c.codec.(type) {
	case *avroType:
		return root.shape(map[*avroType]*Shape{}, &avroEncoder{steps: maxSteps})
	case *jsonRoot:
		return root.schema.shape(map[*jsonSchema]*Shape{})
	default:
		return nil
	}
}

func (t *avroType) shape(known map[*avroType]*Shape, defaults *avroEncoder) *Shape {
	if known[t] != nil {
		return known[t]
	}
	s := &Shape{Kind: avroKindNames[t.kind], Name: t.name, Logical: t.node.stringAt("logicalType"), Size: t.size, Symbols: t.symbols}
	known[t], s.Connect = s, connectAttributes(t.node, "connect.name")
	s.Precision, _ = intAt(t.node, "precision")
	s.Scale, _ = intAt(t.node, "scale")
	if t.element != nil {
		s.Element = t.element.shape(known, defaults)
	}
	for _, branch := range t.branches {
		s.Branches = append(s.Branches, branch.shape(known, defaults))
	}
	for _, f := range t.fields {
		field := ShapeField{Name: f.name, Aliases: f.aliases, Shape: f.typ.shape(known, defaults)}
		defaults.out = nil
		if defaults.fieldDefault(f, 0) == nil {
			field.Default, field.HasDefault = defaults.out, true
		}
		s.Fields = append(s.Fields, field)
	}
	return s
}

func (s *jsonSchema) shape(known map[*jsonSchema]*Shape) *Shape {
	if s == nil || s.node == nil {
		return &Shape{}
	}
	if known[s] != nil {
		return known[s]
	}
	shape := &Shape{Kind: s.kind(), Connect: connectAttributes(s.node, "title")}
	known[s] = shape
	switch shape.Kind {
	case "":
		for _, branch := range slices.Concat(s.oneOf, s.anyOf, s.allOf, []*jsonSchema{s.ref}) {
			if branch != nil {
				shape.Kind, shape.Branches = "union", append(shape.Branches, branch.shape(known))
			}
		}
	case "array":
		shape.Element = s.items.shape(known)
	case "map":
		shape.Element = s.additionalProperties.shape(known)
	case "record":
		names := slices.Clone(s.node.members["properties"].keys)
		position := func(name string) int {
			i, _ := intAt(s.node.members["properties"].members[name], "connect.index")
			return i
		}
		_, shape.Connect.Indexed = intAt(s.node.members["properties"].members[names[0]], "connect.index")
		slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(position(a), position(b)) })
		for _, name := range names {
			shape.Fields = append(shape.Fields, ShapeField{Name: name, Shape: s.properties[name].shape(known)})
		}
	}
	shape.readConnectType(s.node)
	return shape
}

// kind returns the Avro type that comes closest to the schema's one type other than null, or "".
func (s *jsonSchema) kind() string {
	switch connect := s.node.stringAt("connect.type"); s.types &^ typeNull {
	case 0:
		return "null"
	case typeBoolean:
		return "boolean"
	case typeInteger:
		if connect == "int8" || connect == "int16" || connect == "int32" {
			return "int"
		}
		return "long"
	case typeNumber:
		return "double"
	case typeString:
		if connect == "bytes" {
			return "bytes"
		}
		return "string"
	case typeArray:
		return "array"
	case typeObject, typeAny &^ typeNull:
		if len(s.properties) > 0 {
			return "record"
		} else if s.types != typeAny {
			return "map"
		}
	default:
	}
	return ""
}

// readConnectType sets the logical type that the title of a JSON schema names.
func (s *Shape) readConnectType(n *jsonNode) {
	switch n.stringAt("title") {
	case "org.apache.kafka.connect.data.Date":
		s.Logical = "date"
	case "org.apache.kafka.connect.data.Time":
		s.Logical = "time-millis"
	case "org.apache.kafka.connect.data.Timestamp":
		s.Logical = "timestamp-millis"
	case "org.apache.kafka.connect.data.Decimal":
		s.Kind, s.Logical = "bytes", "decimal"
		if parameters := n.members["connect.parameters"]; parameters != nil {
			s.Precision, _ = strconv.Atoi(parameters.stringAt("connect.decimal.precision"))
			s.Scale, _ = strconv.Atoi(parameters.stringAt("scale"))
		}
	}
}

// Message returns the message of a Protobuf schema that has the given short or full name, or the
// first one for "", and the indexes that start a payload of that message.
func (c *Compiled) Message(name string) (m protoreflect.MessageDescriptor, indexes []byte, err error) {
	s, ok := c.codec.(*protoSchema)
	if !ok {
		return nil, nil, errIndexes
	}
	if m, err = s.findMessage(name); err != nil {
		return nil, nil, err
	}
	return m, messageIndexes(m), nil
}

// CutMessage returns the Protobuf message that the indexes at the start of payload select, and
// the bytes after them.
func (c *Compiled) CutMessage(payload []byte) (m protoreflect.MessageDescriptor, body []byte, err error) {
	s, ok := c.codec.(*protoSchema)
	if !ok {
		return nil, nil, errIndexes
	}
	return s.cutIndexes(payload)
}

// FieldParameters returns the names and values in a Protobuf field's option confluent.field_meta, such
// as a decimal's scale.
func FieldParameters(d protoreflect.FieldDescriptor) map[string]string {
	const fieldMeta, params, key, value = 1088, 2, 1, 2
	options, _ := proto.Marshal(d.Options()) // unreadable options count as none
	all := map[string]string{}
	for _, entry := range contentsOf(slices.Concat(contentsOf(options, fieldMeta)...), params) {
		all[string(slices.Concat(contentsOf(entry, key)...))] = string(slices.Concat(contentsOf(entry, value)...))
	}
	return all
}

// contentsOf returns the bytes of each occurrence of a field in a message.
func contentsOf(message []byte, field protowire.Number) (contents [][]byte) {
	for {
		number, wire, size := protowire.ConsumeField(message)
		if size < 0 {
			return contents
		}
		if number == field && wire == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(message[protowire.SizeTag(number):size])
			contents = append(contents, content)
		}
		message = message[size:]
	}
}
