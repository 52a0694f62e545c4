package schema

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// rootFile is the file name of the schema itself.
const rootFile = "default"

// protoSchema is a linked Protobuf file.
type protoSchema struct {
	file protoreflect.FileDescriptor
	// types finds the messages and extensions of the file and of all its imports.
	types *dynamicpb.Types
	// undeclared holds the options that were left out of file.
	undeclared undeclaredOptions
}

func compileProtobuf(root document, references []document, opts Options) (*Compiled, error) {
	if strings.TrimSpace(root.text) == "" {
		return nil, root.errorAt(0, "the schema is empty")
	}
	s, file, err := linkProto(root, references, opts)
	if err != nil {
		return nil, err
	}
	text := printProto(s.undeclared.restore(file), s.types)
	if len(text) > MaxText {
		return nil, errPrintedTooLong
	}
	// The printed text is stored instead of the original, so compile the printed text and
	// return that result.
	if text != root.text {
		if s, file, err = linkProto(document{text: text}, references, opts); err != nil {
			return nil, &Error{Message: "the schema has no valid form as .proto text: " + err.Error()}
		}
	}
	serialized, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		return nil, &Error{Message: err.Error()}
	}
	c := &Compiled{format: Protobuf, codec: s, text: text, normalized: text, warnings: s.undeclared.warnings()}
	if !slices.IsSorted(file.GetDependency()) {
		sortImports(file)
		c.normalized = printProto(s.undeclared.restore(file), s.types)
	}
	c.inlined, c.serialized = c.normalized, base64.StdEncoding.EncodeToString(serialized)
	return c, nil
}

func sortImports(file *descriptorpb.FileDescriptorProto) {
	sorted := slices.Sorted(slices.Values(file.GetDependency()))
	for _, indexes := range [][]int32{file.GetPublicDependency(), file.GetWeakDependency()} {
		for i, old := range indexes {
			indexes[i] = int32(slices.Index(sorted, file.GetDependency()[old]))
		}
	}
	file.Dependency = sorted
}

// linkProto compiles a schema and its imports. The caller owns the returned descriptor.
func linkProto(root document, references []document, opts Options) (*protoSchema, *descriptorpb.FileDescriptorProto, error) {
	sources := protoSources{}
	for _, doc := range references {
		sources[doc.name] = withUnixLines(doc, true)
	}
	sources[rootFile] = withUnixLines(root, opts.Lenient)
	linked, undeclared, err := sources.linkWithUndeclared()
	if err != nil {
		return nil, nil, protoError(err)
	}
	files := new(protoregistry.Files)
	file, err := registerFile(files, linked)
	if err != nil {
		return nil, nil, protoError(err)
	}
	return &protoSchema{file, dynamicpb.NewTypes(files), undeclared}, protoutil.ProtoFromFileDescriptor(linked), nil
}

// withUnixLines converts a document's line ends to "\n", the only one at which the parser ends a
// comment. A stored text with such line ends stays as it is if it would no longer parse: it has a
// stray "\r" inside a comment or a string.
func withUnixLines(doc document, stored bool) document {
	converted := document{doc.name, textfile.UnixLines(doc.text)}
	if ends := strings.Count(doc.text, "\n"); stored && ends > 0 && ends < strings.Count(converted.text, "\n") {
		if _, err := parseProto(rootFile, converted, new(atomic.Int64), nil); err != nil {
			return doc
		}
	}
	return converted
}

// protoSources holds the documents of a schema by their paths.
type protoSources map[string]document

// link compiles rootFile. filter, which may be nil, sees each document that is text.
func (s protoSources) link(filter optionFilter) (linker.File, error) {
	var declarations atomic.Int64
	// The resolver knows only these documents, so that an import can never read a file.
	resolver := protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
		if file := standardImport(path); file != nil {
			return protocompile.SearchResult{Desc: file}, nil
		}
		if doc, found := s[path]; found {
			return parseProto(path, doc, &declarations, filter)
		}
		if text, found := builtInImport(path); found {
			return parseProto(path, document{path, text}, &declarations, nil)
		}
		return protocompile.SearchResult{}, fmt.Errorf("%.200q is not built in: add a reference with this name, or paste the messages into the schema", path)
	})
	linked, err := (&protocompile.Compiler{Resolver: resolver, MaxParallelism: 1}).Compile(context.Background(), rootFile)
	if err != nil {
		return nil, err
	}
	return linked[0], nil
}

// registerFile adds a file and its imports to the registry. It rebuilds them as the Protobuf
// runtime's own descriptors. Rebuilding validates a file that was supplied as a descriptor, and
// the runtime's descriptors look up a field in constant time.
func registerFile(files *protoregistry.Files, linked protoreflect.FileDescriptor) (protoreflect.FileDescriptor, error) {
	if file, err := files.FindFileByPath(linked.Path()); err == nil {
		return file, nil
	}
	for i := range linked.Imports().Len() {
		if _, err := registerFile(files, linked.Imports().Get(i).FileDescriptor); err != nil {
			return nil, err
		}
	}
	file := standardImport(linked.Path())
	if file == nil {
		var err error
		if file, err = protodesc.NewFile(protoutil.ProtoFromFileDescriptor(linked), files); err != nil {
			return nil, err
		}
	}
	return file, files.RegisterFile(file)
}

func protoError(err error) error {
	if own := (*Error)(nil); errors.As(err, &own) {
		return own
	}
	e := &Error{}
	if placed := reporter.ErrorWithPos(nil); errors.As(err, &placed) {
		position := placed.GetPosition()
		e.Line, e.Column, err = position.Line, position.Col, placed.Unwrap()
		if position.Filename != rootFile {
			e.Reference = position.Filename
		}
	}
	e.Message = fmt.Sprintf("%.1000s", err)
	return e
}

// parseProto parses .proto text or a descriptor in base64, and checks its limits.
func parseProto(path string, doc document, declarations *atomic.Int64, filter optionFilter) (result protocompile.SearchResult, err error) {
	file := new(descriptorpb.FileDescriptorProto)
	// Text is never valid base64, because each statement has a semicolon or a brace.
	if raw, notBase64 := base64.StdEncoding.DecodeString(strings.TrimSpace(doc.text)); notBase64 == nil {
		if (proto.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(raw, file) != nil {
			return result, doc.errorAt(0, "the schema is neither .proto text nor a FileDescriptorProto in base64")
		}
		file.Name, file.SourceCodeInfo = &path, nil
		fillJSONNames(file.MessageType)
		result.Proto, filter = file, nil
	} else {
		if err := checkProtoText(doc); err != nil {
			return result, err
		}
		handler := reporter.NewHandler(nil)
		if result.AST, err = parser.Parse(path, strings.NewReader(doc.text), handler); err != nil {
			return result, protoError(err)
		}
		parsed, err := parser.ResultFromAST(result.AST, false, handler)
		if err != nil {
			return result, protoError(err)
		}
		file = parsed.FileDescriptorProto()
		if adoptMapEntries(file.GetMessageType()) {
			result = protocompile.SearchResult{Proto: file}
		}
	}
	if problem := checkDescriptor(file.ProtoReflect(), 0, declarations); problem != "" {
		return result, &Error{Reference: doc.name, Message: problem}
	}
	if filter == nil {
		return result, nil
	}
	if result.AST != nil { // the compiler would validate the tree, and convert it with all its options
		parsed, err := parser.ResultFromAST(result.AST, true, reporter.NewHandler(nil))
		if err != nil {
			return result, protoError(err)
		}
		result, file = protocompile.SearchResult{ParseResult: parsed}, parsed.FileDescriptorProto()
	}
	filter(path, file)
	return result, nil
}

// checkDescriptor returns a description of the limit that a descriptor exceeds, or "". nameLen
// is the length of the enclosing full name. The last argument is the running count of
// declarations in all files.
func checkDescriptor(descriptor protoreflect.Message, nameLen int, declarations *atomic.Int64) string {
	if declarations.Add(1) > maxDeclarations {
		return fmt.Sprintf("a schema and its references may have %d declarations", maxDeclarations)
	}
	var lists []protoreflect.List
	for field, value := range descriptor.Range {
		switch name := field.Name(); {
		case field.Kind() == protoreflect.StringKind && (name == "package" || name == "name"):
			nameLen += 1 + len(value.String())
		case !field.IsList():
		case value.List().Len() > maxRanges &&
			(name == "oneof_decl" || name == "extension_range" || strings.HasPrefix(string(name), "reserved_")):
			return fmt.Sprintf("a message or enum may have %d oneofs, ranges or reserved names", maxRanges)
		case field.Message() != nil:
			lists = append(lists, value.List())
		}
	}
	if nameLen > maxNameLen {
		return fmt.Sprintf("a full name may have %d bytes", maxNameLen)
	}
	for _, list := range lists {
		for i := range list.Len() {
			if problem := checkDescriptor(list.Get(i).Message(), nameLen, declarations); problem != "" {
				return problem
			}
		}
	}
	return ""
}

// adoptMapEntries interprets "option map_entry = true", and reports whether it found any. Java
// serializers write a map in this form, which a Protobuf compiler refuses in text.
func adoptMapEntries(messages []*descriptorpb.DescriptorProto) (found bool) {
	for _, m := range messages {
		for _, option := range m.GetOptions().GetUninterpretedOption() {
			if name := option.GetName(); len(name) == 1 && name[0].GetNamePart() == "map_entry" && option.GetIdentifierValue() == "true" {
				m.Options, found = &descriptorpb.MessageOptions{MapEntry: new(true)}, true
			}
		}
		found = adoptMapEntries(m.GetNestedType()) || found
	}
	return found
}

// checkProtoText enforces two limits that the parser lacks: on the nesting of brackets, and on
// the work for long lines. The parser rescans a line from its start for each position that it
// records.
func checkProtoText(doc document) error {
	skipPast := func(from int, end string) int {
		if n := strings.Index(doc.text[from:], end); n >= 0 {
			return from + n + len(end) - 1
		}
		return len(doc.text)
	}
	lineStart, scanned := 0, 0
	for i, depth := 0, 0; i < len(doc.text); i++ {
		switch c := doc.text[i]; {
		case strings.HasPrefix(doc.text[i:], "//"):
			i = skipPast(i, "\n")
			lineStart = i
		case c == '\n':
			lineStart = i
		case c == ';' || c == ',' || c == '=':
			scanned += i - lineStart
			if scanned > maxLineScan {
				return doc.errorAt(i, "the line is too long: put each declaration on its own line")
			}
		case strings.HasPrefix(doc.text[i:], "/*"):
			i = skipPast(i+2, "*/")
		case c == '"' || c == '\'':
			for i++; i < len(doc.text) && doc.text[i] != c && doc.text[i] != '\n'; i++ {
				if doc.text[i] == '\\' {
					i++
				}
			}
		case c == '{' || c == '[' || c == '<':
			depth++
			if depth > maxNesting {
				return doc.errorAt(i, "the text is nested more than %d levels deep", maxNesting)
			}
		case c == '}' || c == ']' || c == '>':
			depth = max(depth-1, 0)
		}
	}
	return nil
}

// fillJSONNames gives each field without a json_name the default one. Otherwise the linker
// takes two such fields for a conflict.
func fillJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.GetJsonName() == "" {
				f.JsonName = new(defaultJSONName(f.GetName()))
			}
		}
		fillJSONNames(m.NestedType)
	}
}
