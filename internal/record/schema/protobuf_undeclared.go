package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Other registries accept options that neither descriptor.proto nor an import declares, which a
// Protobuf compiler refuses. Such an option cannot affect the encoding. It is taken out for
// linking, and is printed as it was written.

type rawOption = descriptorpb.UninterpretedOption

// undeclaredOptions maps the position of a declaration, in the order of eachDeclaration, to its
// undeclared options.
type undeclaredOptions map[int][]*rawOption

// optionFilter may remove options from a parsed file, before the file is linked.
type optionFilter func(path string, file *descriptorpb.FileDescriptorProto)

// linkWithUndeclared links a schema, and returns the undeclared options of its own file.
func (s protoSources) linkWithUndeclared() (linker.File, undeclaredOptions, error) {
	linked, strictErr := s.link(nil)
	if strictErr == nil {
		return linked, nil, nil
	}
	// The declared extensions are known only after linking, so first link without custom options.
	var hasCustom atomic.Bool
	bare, err := s.link(func(_ string, file *descriptorpb.FileDescriptorProto) {
		if len(removeUndeclared(file, func(protoreflect.FullName) bool { return false })) > 0 {
			hasCustom.Store(true)
		}
	})
	if !hasCustom.Load() {
		return nil, nil, strictErr
	} else if err != nil {
		return nil, nil, err
	}
	files := map[string]linker.File{}
	collectImports(files, bare)
	var own undeclaredOptions
	linked, err = s.link(func(path string, file *descriptorpb.FileDescriptorProto) {
		visible := linker.ResolverFromFile(files[path])
		removed := removeUndeclared(file, func(name protoreflect.FullName) bool {
			extension, err := visible.FindExtensionByName(name)
			return err == nil && extension != nil
		})
		if path == rootFile {
			own = removed
		}
	})
	return linked, own, err
}

func collectImports(files map[string]linker.File, file linker.File) {
	if file == nil || files[file.Path()] != nil {
		return
	}
	files[file.Path()] = file
	for i := range file.Imports().Len() {
		collectImports(files, file.FindImportByPath(file.Imports().Get(i).Path()))
	}
}

// declaration is a part of a file descriptor that can have options.
type declaration struct {
	protoreflect.Message
	// scope is the full name of the declaration, or the package for a file.
	scope protoreflect.FullName
}

// eachDeclaration visits a file and its declarations, in an order that linking does not change.
func eachDeclaration(file *descriptorpb.FileDescriptorProto, visit func(position int, d declaration)) {
	position := 0
	var walk func(d declaration)
	walk = func(d declaration) {
		visit(position, d)
		position++
		for fields, i := d.Descriptor().Fields(), 0; i < fields.Len(); i++ {
			f := fields.Get(i)
			if !f.IsList() || f.Message() == nil || f.Message().Fields().ByName("options") == nil {
				continue
			}
			for list, j := d.Get(f).List(), 0; j < list.Len(); j++ {
				child := declaration{list.Get(j).Message(), d.scope}
				if name := f.Message().Fields().ByName("name"); name != nil {
					child.scope = d.scope.Append(protoreflect.Name(child.Get(name).String()))
				}
				walk(child)
			}
		}
	}
	walk(declaration{file.ProtoReflect(), protoreflect.FullName(file.GetPackage())})
}

func (d declaration) optionsField() protoreflect.FieldDescriptor {
	return d.Descriptor().Fields().ByName("options")
}

// rawOptions returns the declaration's uninterpreted options, which the caller may change.
func (d declaration) rawOptions() protoreflect.List {
	options := d.Mutable(d.optionsField()).Message()
	return options.Mutable(options.Descriptor().Fields().ByName(rawOptionsField)).List()
}

const rawOptionsField = "uninterpreted_option"

// removeUndeclared takes the undeclared options out of a parsed file.
func removeUndeclared(file *descriptorpb.FileDescriptorProto, isExtension func(protoreflect.FullName) bool) undeclaredOptions {
	removed := undeclaredOptions{}
	eachDeclaration(file, func(position int, d declaration) {
		if !d.Has(d.optionsField()) {
			return
		}
		list, kept := d.rawOptions(), 0
		for i := range list.Len() {
			if option := list.Get(i).Message().Interface().(*rawOption); !d.resolve(option, isExtension) {
				removed[position] = append(removed[position], option)
				continue
			}
			list.Set(kept, list.Get(i))
			kept++
		}
		list.Truncate(kept)
	})
	return removed
}

// resolve reports whether an option is declared, and then qualifies the extensions in its name.
// Unlike a compiler it searches all enclosing scopes, so the package io.confluent does not hide
// confluent.field_meta.
func (d declaration) resolve(option *rawOption, isExtension func(protoreflect.FullName) bool) bool {
	if first := option.GetName()[0]; !first.GetIsExtension() {
		name := first.GetNamePart()
		_, isField := d.Interface().(*fieldProto)
		if d.optionsField().Message().Fields().ByName(protoreflect.Name(name)) == nil &&
			!(isField && (name == "default" || name == "json_name")) {
			return false
		}
	}
	qualified := map[*descriptorpb.UninterpretedOption_NamePart]string{}
	for _, part := range option.GetName() {
		if !part.GetIsExtension() {
			continue
		}
		scope := d.scope
		name, absolute := strings.CutPrefix(part.GetNamePart(), ".")
		for !absolute && scope != "" && !isExtension(scope+"."+protoreflect.FullName(name)) {
			scope = scope.Parent()
		}
		if !absolute && scope != "" {
			name = string(scope) + "." + name
		} else if !isExtension(protoreflect.FullName(name)) {
			return false
		}
		qualified[part] = "." + name
	}
	for part, name := range qualified {
		part.NamePart = &name
	}
	return true
}

// restore returns a copy of a linked file that has the options again, for printing.
func (u undeclaredOptions) restore(file *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	if len(u) == 0 {
		return file
	}
	file = proto.CloneOf(file)
	eachDeclaration(file, func(position int, d declaration) {
		for _, option := range u[position] {
			d.rawOptions().Append(protoreflect.ValueOfMessage(option.ProtoReflect()))
		}
	})
	return file
}

// warnings describes the options, once for each name.
func (u undeclaredOptions) warnings() (list []string) {
	for _, options := range u {
		for _, option := range options {
			list = append(list, fmt.Sprintf("the option %.200s is not declared, and has no effect: import its file, or check its spelling", rawOptionName(option)))
		}
	}
	slices.Sort(list)
	list = slices.Compact(list)
	return slices.Clone(list[:min(len(list), maxWarnings)])
}

// rawAssignments returns "name = value" for each uninterpreted option, sorted by name.
func rawAssignments(options proto.Message) (list []string) {
	raw := options.(interface{ GetUninterpretedOption() []*rawOption }).GetUninterpretedOption()
	byName := func(a, b *rawOption) int { return cmp.Compare(rawOptionName(a), rawOptionName(b)) }
	for _, option := range slices.SortedStableFunc(slices.Values(raw), byName) {
		list = append(list, rawOptionName(option)+" = "+rawOptionValue(option))
	}
	return list
}

func rawOptionName(option *rawOption) string {
	var parts []string
	for _, part := range option.GetName() {
		name := part.GetNamePart()
		if part.GetIsExtension() {
			name = "(" + name + ")"
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, ".")
}

func rawOptionValue(option *rawOption) string {
	switch {
	case option.IdentifierValue != nil:
		return option.GetIdentifierValue()
	case option.PositiveIntValue != nil:
		return strconv.FormatUint(option.GetPositiveIntValue(), 10)
	case option.NegativeIntValue != nil:
		return strconv.FormatInt(option.GetNegativeIntValue(), 10)
	case option.DoubleValue != nil:
		text := strings.TrimPrefix(strings.ToLower(strconv.FormatFloat(option.GetDoubleValue(), 'g', -1, 64)), "+")
		if !strings.ContainsAny(text, ".en") { // it would be read back as an integer
			text += ".0"
		}
		return text
	case option.AggregateValue != nil: // the parser has joined its tokens with single spaces
		return "{ " + option.GetAggregateValue() + " }"
	}
	return quoteProto(string(option.GetStringValue()))
}
