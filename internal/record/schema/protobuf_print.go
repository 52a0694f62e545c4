package schema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
)

// protoPrinter prints a linked and valid file as .proto text. It qualifies all type names and
// sorts options, so text and descriptor of one schema print the same.
type protoPrinter struct {
	file   *descriptorpb.FileDescriptorProto
	types  *dynamicpb.Types
	out    strings.Builder
	indent int
}

// protoScope tracks the messages of a file or message, whose order must be kept because payloads
// refer to them by index. A map or group field declares a message implicitly, so the messages
// before that one are printed before the field.
type protoScope struct {
	// name is the full name, with a leading dot.
	name     string
	messages []*messageProto
	// implicit maps the full name of a map entry or group to its index in messages.
	implicit map[string]int
	// next is the index of the first message that is not yet printed.
	next int
}

func newProtoScope(name string, messages []*messageProto, fields []*fieldProto) *protoScope {
	groups := map[string]bool{}
	for _, f := range fields {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			groups[f.GetTypeName()] = true
		}
	}
	s := &protoScope{name: name, messages: messages, implicit: map[string]int{}}
	for i, m := range messages {
		if full := name + "." + m.GetName(); groups[full] || m.GetOptions().GetMapEntry() {
			s.implicit[full] = i
		}
	}
	return s
}

func printProto(file *descriptorpb.FileDescriptorProto, types *dynamicpb.Types) string {
	p := &protoPrinter{file: file, types: types}
	switch file.GetSyntax() {
	case "editions":
		p.line("edition = %q;", strings.TrimPrefix(file.GetEdition().String(), "EDITION_"))
	case "proto3":
		p.line(`syntax = "proto3";`)
	default:
		p.line(`syntax = "proto2";`)
	}
	name := ""
	if file.GetPackage() != "" {
		name = "." + file.GetPackage()
		p.line("package %s;", file.GetPackage())
	}
	for i, path := range file.GetDependency() {
		if i == 0 {
			p.line("")
		}
		modifier := ""
		if slices.Contains(file.GetPublicDependency(), int32(i)) {
			modifier = "public "
		} else if slices.Contains(file.GetWeakDependency(), int32(i)) {
			modifier = "weak "
		}
		p.line("import %s%s;", modifier, quoteProto(path))
	}
	if len(p.options(file.GetOptions())) > 0 {
		p.line("")
		p.optionLines(file.GetOptions())
	}
	p.declarations(newProtoScope(name, file.GetMessageType(), file.GetExtension()), file.GetEnumType(), file.GetExtension())
	for _, service := range file.GetService() {
		p.service(service)
	}
	return p.out.String()
}

func (p *protoPrinter) line(format string, args ...any) {
	if p.out.Len() <= MaxText { // the caller refuses a longer text
		fmt.Fprintf(&p.out, strings.Repeat("  ", p.indent)+format+"\n", args...)
	}
}

func (p *protoPrinter) block(head string, body func()) {
	if p.indent == 0 {
		p.line("")
	}
	p.line("%s {", head)
	p.indent++
	body()
	p.indent--
	p.line("}")
}

// declarations prints the extensions, the remaining messages and the enums of a scope.
func (p *protoPrinter) declarations(s *protoScope, enums []*descriptorpb.EnumDescriptorProto, extensions []*fieldProto) {
	for _, f := range extensions {
		p.messagesBefore(s, f)
		p.block("extend "+f.GetExtendee(), func() { p.field(s, f) })
	}
	p.messagesUpTo(s, len(s.messages))
	for _, enum := range enums {
		p.block("enum "+enum.GetName(), func() { p.enum(enum) })
	}
}

func (p *protoPrinter) messagesBefore(s *protoScope, fields ...*fieldProto) {
	for _, f := range fields {
		if i, found := s.implicit[f.GetTypeName()]; found {
			p.messagesUpTo(s, i)
		}
	}
}

func (p *protoPrinter) messagesUpTo(s *protoScope, end int) {
	for ; s.next < end; s.next++ {
		m := s.messages[s.next]
		if _, implicit := s.implicit[s.name+"."+m.GetName()]; !implicit {
			p.block("message "+m.GetName(), func() { p.message(s, m) })
		}
	}
}

func inOneof(f *fieldProto) bool { return f.OneofIndex != nil && !f.GetProto3Optional() }

func (p *protoPrinter) message(parent *protoScope, m *messageProto) {
	s := newProtoScope(parent.name+"."+m.GetName(), m.GetNestedType(), slices.Concat(m.GetField(), m.GetExtension()))
	p.optionLines(m.GetOptions())
	for fields := m.GetField(); len(fields) > 0; {
		first, count := fields[0], 1
		for inOneof(first) && count < len(fields) && inOneof(fields[count]) && fields[count].GetOneofIndex() == first.GetOneofIndex() {
			count++
		}
		p.messagesBefore(s, fields[:count]...)
		if inOneof(first) {
			oneof := m.GetOneofDecl()[first.GetOneofIndex()]
			p.block("oneof "+oneof.GetName(), func() {
				p.optionLines(oneof.GetOptions())
				for _, f := range fields[:count] {
					p.field(s, f)
				}
			})
		} else {
			p.field(s, first)
		}
		fields = fields[count:]
	}
	for _, r := range m.GetExtensionRange() {
		p.line("extensions %s%s;", protoRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)), bracketed(p.options(r.GetOptions())))
	}
	for _, r := range m.GetReservedRange() {
		p.line("reserved %s;", protoRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
	}
	p.reservedNames(m.GetReservedName())
	p.declarations(s, m.GetEnumType(), m.GetExtension())
}

func protoRange(first, last, highest int32) string {
	switch last {
	case first:
		return strconv.Itoa(int(first))
	case highest:
		return fmt.Sprintf("%d to max", first)
	default:
		return fmt.Sprintf("%d to %d", first, last)
	}
}

func (p *protoPrinter) reservedNames(names []string) {
	for _, name := range names {
		if p.file.GetSyntax() != "editions" {
			name = quoteProto(name)
		}
		p.line("reserved %s;", name)
	}
}

func (p *protoPrinter) field(s *protoScope, f *fieldProto) {
	tail := fmt.Sprintf(" = %d%s", f.GetNumber(), bracketed(p.fieldOptions(f)))
	i, implicit := s.implicit[f.GetTypeName()]
	switch {
	case implicit && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP:
		p.block(p.label(f)+"group "+s.messages[i].GetName()+tail, func() { p.message(s, s.messages[i]) })
	case implicit && s.messages[i].GetOptions().GetMapEntry() && len(s.messages[i].GetField()) == 2:
		entry := s.messages[i].GetField()
		p.line("map<%s, %s> %s%s;", protoTypeName(entry[0]), protoTypeName(entry[1]), f.GetName(), tail)
	default:
		p.line("%s%s %s%s;", p.label(f), protoTypeName(f), f.GetName(), tail)
	}
}

func (p *protoPrinter) label(f *fieldProto) string {
	switch syntax := p.file.GetSyntax(); {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case syntax == "editions", inOneof(f), syntax == "proto3" && !f.GetProto3Optional():
		return ""
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	default:
		return "optional "
	}
}

func protoTypeName(f *fieldProto) string {
	if f.GetTypeName() != "" {
		return f.GetTypeName()
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p *protoPrinter) enum(enum *descriptorpb.EnumDescriptorProto) {
	p.optionLines(enum.GetOptions())
	for _, v := range enum.GetValue() {
		p.line("%s = %d%s;", v.GetName(), v.GetNumber(), bracketed(p.options(v.GetOptions())))
	}
	for _, r := range enum.GetReservedRange() {
		p.line("reserved %s;", protoRange(r.GetStart(), r.GetEnd(), math.MaxInt32))
	}
	p.reservedNames(enum.GetReservedName())
}

func (p *protoPrinter) service(service *descriptorpb.ServiceDescriptorProto) {
	stream := map[bool]string{true: "stream "}
	p.block("service "+service.GetName(), func() {
		p.optionLines(service.GetOptions())
		for _, m := range service.GetMethod() {
			head := fmt.Sprintf("rpc %s(%s%s) returns (%s%s)", m.GetName(),
				stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
			if proto.Size(m.GetOptions()) == 0 {
				p.line("%s;", head)
			} else {
				p.block(head, func() { p.optionLines(m.GetOptions()) })
			}
		}
	})
}
