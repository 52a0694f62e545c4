package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

func (p *protoPrinter) optionLines(options proto.Message) {
	for _, option := range p.options(options) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// fieldOptions returns a field's options, including its default and its JSON name, which .proto
// text writes as options.
func (p *protoPrinter) fieldOptions(f *fieldProto) (list []string) {
	if f.DefaultValue != nil {
		value := f.GetDefaultValue()
		switch f.GetType() {
		case descriptorpb.FieldDescriptorProto_TYPE_STRING:
			value = quoteProto(value)
		case descriptorpb.FieldDescriptorProto_TYPE_BYTES: // already escaped
			value = `"` + value + `"`
		default:
		}
		list = append(list, "default = "+value)
	}
	if f.JsonName != nil && f.Extendee == nil && f.GetJsonName() != defaultJSONName(f.GetName()) {
		list = append(list, "json_name = "+quoteProto(f.GetJsonName()))
	}
	return append(list, p.options(f.GetOptions())...)
}

func defaultJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

// options returns "name = value" for each option: first the declared ones, then the others.
func (p *protoPrinter) options(options proto.Message) []string {
	return append(p.declaredOptions(options), rawAssignments(options)...)
}

// declaredOptions returns the options in the order of their field numbers. It omits a descriptor's
// custom options that no import declares, because they have no name.
func (p *protoPrinter) declaredOptions(options proto.Message) []string {
	// In a descriptor, custom options are unknown fields until they are parsed with the imports.
	raw, err := proto.MarshalOptions{AllowPartial: true}.Marshal(options)
	if err != nil || len(raw) == 0 {
		return nil
	}
	parsed := options.ProtoReflect().New()
	if (proto.UnmarshalOptions{Resolver: p.types, AllowPartial: true, RecursionLimit: maxNesting}).Unmarshal(raw, parsed.Interface()) != nil {
		parsed = proto.Clone(options).ProtoReflect()
	}
	parsed.Clear(parsed.Descriptor().Fields().ByName(rawOptionsField))
	return assignments(parsed, func(f protoreflect.FieldDescriptor) string {
		if !f.IsExtension() {
			return string(f.Name()) + " = "
		}
		// A leading dot is unusual in an option's name, so print it only if a name in an inner
		// scope could shadow the option.
		first, _, qualified := strings.Cut(string(f.FullName()), ".")
		if !qualified || first != strings.ToLower(first) || strings.Contains(p.file.GetPackage()+".", "."+first+".") {
			return "(." + string(f.FullName()) + ") = "
		}
		return "(" + string(f.FullName()) + ") = "
	})
}

// assignments returns prefix and value for each field of m, and for each item of a list or map.
func assignments(m protoreflect.Message, prefix func(protoreflect.FieldDescriptor) string) (list []string) {
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, f := range fields {
		switch value := m.Get(f); {
		case f.IsMap():
			start := len(list)
			for k, v := range value.Map().Range {
				list = append(list, fmt.Sprintf("%s{ key: %s, value: %s }",
					prefix(f), protoLiteral(f.MapKey(), k.Value()), protoLiteral(f.MapValue(), v)))
			}
			slices.Sort(list[start:])
		case f.IsList():
			// A longer list cannot fit into a schema, so the caller refuses the text.
			for i, size := 0, 0; i < value.List().Len() && size <= MaxText; i++ {
				list = append(list, prefix(f)+protoLiteral(f, value.List().Get(i)))
				size += len(list[len(list)-1])
			}
		default:
			list = append(list, prefix(f)+protoLiteral(f, value))
		}
	}
	return list
}

func protoLiteral(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		fields := assignments(v.Message(), func(f protoreflect.FieldDescriptor) string { return f.TextName() + ": " })
		return "{ " + strings.Join(fields, ", ") + " }"
	case protoreflect.StringKind:
		return quoteProto(v.String())
	case protoreflect.BytesKind:
		return quoteProto(string(v.Bytes()))
	case protoreflect.EnumKind:
		if named := f.Enum().Values().ByNumber(v.Enum()); named != nil {
			return string(named.Name())
		}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return strings.TrimPrefix(strings.ToLower(v.String()), "+") // +Inf is written inf
	default:
	}
	return v.String()
}

func quoteProto(text string) string {
	out := []byte{'"'}
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == '"' || r == '\\':
			out = append(out, '\\', byte(r))
		case r != utf8.RuneError && !unicode.IsControl(r):
			out = append(out, text[:size]...)
		default:
			for _, b := range []byte(text[:size]) {
				out = fmt.Appendf(out, `\%03o`, b)
			}
		}
		text = text[size:]
	}
	return string(append(out, '"'))
}
