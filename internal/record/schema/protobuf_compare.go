package schema

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// protoComparison compares messages by name and their fields by number.
type protoComparison struct {
	*comparison
	// seen holds the pairs of messages whose comparison has started.
	seen map[[2]protoreflect.MessageDescriptor]bool
}

func (s *protoSchema) compare(c *comparison, writer codec) {
	written := writer.(*protoSchema).file
	if s.file.Package() != written.Package() {
		c.report("keep the package", "the reader's package is %q and the writer's %q", s.file.Package(), written.Package())
	}
	protoComparison{c, map[[2]protoreflect.MessageDescriptor]bool{}}.declared(s.file.Messages(), written.Messages())
}

// declared compares the messages that a file or a message declares.
func (c protoComparison) declared(readers, writers protoreflect.MessageDescriptors) {
	for i := range writers.Len() {
		writer := writers.Get(i)
		c.at(string(writer.Name()), func() {
			switch reader := readers.ByName(writer.Name()); {
			case writer.IsMapEntry(): // compared with its field
			case reader == nil:
				c.report("keep the message, even if it is unused", "the reader lacks the writer's message %s", writer.FullName())
			default:
				c.message(reader, writer)
				c.declared(reader.Messages(), writer.Messages())
			}
		})
	}
}

func (c protoComparison) message(reader, writer protoreflect.MessageDescriptor) {
	pair := [2]protoreflect.MessageDescriptor{reader, writer}
	if c.seen[pair] {
		return
	}
	c.seen[pair] = true
	for i := range reader.Fields().Len() {
		f := reader.Fields().Get(i)
		c.at(string(f.Name()), func() { c.field(f, writer.Fields().ByNumber(f.Number())) })
	}
	for i := range writer.Fields().Len() {
		f := writer.Fields().Get(i)
		c.at(string(f.Name()), func() {
			switch {
			case reader.Fields().ByNumber(f.Number()) != nil:
			case f.Cardinality() == protoreflect.Required:
				c.report("keep the field", "the reader lacks the writer's required field %d", f.Number())
			case realOneof(f) != nil:
				c.report("keep the field, and mark it as deprecated", "the reader lacks field %d of the writer's oneof %s",
					f.Number(), realOneof(f).Name())
			}
		})
	}
	for i := range reader.Oneofs().Len() {
		oneof := reader.Oneofs().Get(i)
		c.at(string(oneof.Name()), func() { c.oneof(oneof, writer) })
	}
}

// realOneof returns the oneof of a field, unless it only stands for proto3's "optional".
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		return oneof
	}
	return nil
}

// oneof checks that the writer sets at most one member of the reader's oneof.
func (c protoComparison) oneof(oneof protoreflect.OneofDescriptor, writer protoreflect.MessageDescriptor) {
	var first protoreflect.FieldDescriptor
	for i := range oneof.Fields().Len() {
		switch f := writer.Fields().ByNumber(oneof.Fields().Get(i).Number()); {
		case f == nil:
		case first == nil:
			first = f
		case realOneof(f) == nil || realOneof(f) != realOneof(first):
			c.report("move at most one existing field into a oneof, and only into a new one",
				"the writer may set both %s and %s, but the reader's oneof keeps only one", first.Name(), f.Name())
		}
	}
}

// encodingOf maps each kind to one representative of the kinds that can read each other.
func encodingOf(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	default:
		return kind
	}
}

// field compares two fields with the same number. The writer is nil if it lacks the field.
func (c protoComparison) field(reader, writer protoreflect.FieldDescriptor) {
	const newNumber = "keep the type, or add a field with a new number"
	if reader.Cardinality() == protoreflect.Required && (writer == nil || writer.Cardinality() != protoreflect.Required) {
		c.report("make the field optional", "the reader requires field %d, which the writer may omit", reader.Number())
	}
	switch {
	case writer == nil:
	case encodingOf(reader.Kind()) != encodingOf(writer.Kind()):
		c.report(newNumber, "field %d is %s for the reader and %s for the writer", reader.Number(), reader.Kind(), writer.Kind())
	case reader.Message() == nil:
		if reader.IsList() != writer.IsList() && encodingOf(reader.Kind()) != protoreflect.BytesKind {
			c.report("keep the label, or add a field with a new number", "the numeric field %d is repeated in only one of the schemas",
				reader.Number())
		}
	case !reader.IsMap() && !writer.IsMap() && nameInPackage(reader.Message()) != nameInPackage(writer.Message()):
		c.report(newNumber, "field %d is %s for the reader and %s for the writer",
			reader.Number(), reader.Message().FullName(), writer.Message().FullName())
	case reader.IsMap() || writer.IsMap() ||
		reader.Message().ParentFile().Path() != rootFile || writer.Message().ParentFile().Path() != rootFile:
		// The other messages are compared where they are declared.
		c.message(reader.Message(), writer.Message())
	}
}

func nameInPackage(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}
