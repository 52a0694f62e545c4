package schema

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/polylog-mq/polylog/internal/lib/textfile"
)

// Format is a schema language, named as in the registry's REST API.
type Format string

// The supported formats.
const (
	Avro     Format = "AVRO"
	Protobuf Format = "PROTOBUF"
	JSON     Format = "JSON"
)

// Source is a schema with all that it references.
type Source struct {
	Format Format
	// Text is the schema. For Protobuf it is .proto text or a FileDescriptorProto in base64.
	Text       string
	References []Reference
}

// Reference is a schema that another one uses. Name is the full name of an Avro type, the path
// of a Protobuf import, or the URL of a $ref. References may share their Source.
type Reference struct {
	Name   string
	Source Source
}

// Options change how Compile treats a schema.
type Options struct {
	// Lenient accepts faults that other registries let through and that do not prevent
	// decoding, such as a hyphen in an Avro name. It is for imported and stored schemas.
	Lenient bool
}

// Error is a fault in a schema.
type Error struct {
	// Reference names the referenced schema that has the fault, or is "" for the schema itself.
	Reference string
	// Line and Column start at 1. They are 0 if the fault has no place in a text.
	Line, Column int
	Message      string
}

// Error returns the position and the message.
func (e *Error) Error() string {
	text := e.Message
	if e.Line > 0 {
		text = fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, text)
	}
	if e.Reference != "" {
		text = fmt.Sprintf("reference %q: %s", e.Reference, text)
	}
	return text
}

// document is the text of a schema, and its name if it is a reference.
type document struct{ name, text string }

// errorAt returns an *Error at a byte offset of the document.
func (d document) errorAt(offset int, format string, args ...any) error {
	before := textfile.UnixLines(d.text[:min(max(offset, 0), len(d.text))])
	return &Error{
		Reference: d.name,
		Line:      1 + strings.Count(before, "\n"),
		Column:    1 + utf8.RuneCountInString(before[strings.LastIndexByte(before, '\n')+1:]),
		Message:   fmt.Sprintf(format, args...),
	}
}

// codec is the part of a compiled schema that depends on its format.
type codec interface {
	recordName(payload []byte) (string, error)
	decode(payload []byte) ([]byte, error)
	encode(message string, text []byte) ([]byte, error)
	validate(payload []byte) error
	// compare reports to c why the receiver cannot read data of writer, which has its format.
	compare(c *comparison, writer codec)
}

// Compiled is a valid schema. It is immutable and may be used from any goroutine.
type Compiled struct {
	format                                Format
	text, normalized, inlined, serialized string
	codec                                 codec
	memory                                int
	warnings                              []string
}

// Compile parses and checks a schema. Every error is an *Error.
func Compile(src Source, opts Options) (c *Compiled, err error) {
	all := sources{format: src.Format, seen: map[document]bool{}}
	if err := all.add("", src); err != nil {
		return nil, err
	}
	last := len(all.documents) - 1
	root, references := all.documents[last], all.documents[:last]
	switch src.Format {
	case Avro:
		c, err = compileAvro(root, references, opts)
	case Protobuf:
		c, err = compileProtobuf(root, references, opts)
	case JSON:
		c, err = compileJSONSchema(root, references, opts)
	default:
		err = &Error{Message: fmt.Sprintf("the schema type is AVRO, PROTOBUF or JSON, not %.40q", src.Format)}
	}
	if err != nil {
		return nil, err
	}
	// The stored text must compile too.
	if len(c.text) > MaxText {
		return nil, errPrintedTooLong
	}
	if all.separators-countSeparators(root.text)+countSeparators(c.text) > maxSeparators {
		return nil, errTooManySeparators
	}
	c.memory = all.keptMemory(c)
	return c, nil
}

// sources flattens a tree of references: each document appears once, after those that it uses.
type sources struct {
	format                       Format
	documents                    []document
	seen                         map[document]bool
	references, size, separators int
}

func (s *sources) add(name string, src Source) error {
	refuse := func(format string, args ...any) error {
		return &Error{Reference: name, Message: fmt.Sprintf(format, args...)}
	}
	if len(src.Text) > MaxText {
		return refuse("a schema may have %d bytes, this one has %d", MaxText, len(src.Text))
	}
	if src.Format != s.format {
		return refuse("a %s schema cannot reference a %s schema", s.format, src.Format)
	}
	doc := document{name, strings.TrimPrefix(src.Text, "\uFEFF")}
	if s.seen[doc] {
		return nil
	}
	s.seen[doc] = true
	s.size += len(doc.text)
	if s.size > maxTotalText {
		return refuse("a schema and its references may have %d bytes together", maxTotalText)
	}
	s.separators += countSeparators(doc.text)
	if s.separators > maxSeparators {
		return errTooManySeparators
	}
	s.references += len(src.References)
	if s.references > MaxReferences {
		return refuse("a schema may have %d direct and indirect references", MaxReferences)
	}
	for _, ref := range src.References {
		if ref.Name == "" {
			return refuse("a reference needs a name")
		}
		if err := s.add(ref.Name, ref.Source); err != nil {
			return err
		}
	}
	s.documents = append(s.documents, doc)
	return nil
}

// Format returns the language of the schema.
func (c *Compiled) Format() Format { return c.format }

// Text returns the schema as this package prints it, so that white space does not affect
// identity. A Protobuf schema is .proto text without comments, even if it came as a descriptor.
func (c *Compiled) Text() string { return c.text }

// Normalized is like Text, but also independent of the order of JSON keys, imports and options,
// and of whether names are qualified.
func (c *Compiled) Normalized() string { return c.normalized }

// Inlined is like Normalized, but an Avro schema includes the definitions of the types that it
// references. It thus equals the Inlined text of the same schema written without references.
func (c *Compiled) Inlined() string { return c.inlined }

// Serialized returns a Protobuf schema as a FileDescriptorProto in base64, and any other as Text.
func (c *Compiled) Serialized() string { return c.serialized }

// Warnings describes up to maxWarnings faults that the schema may have, although they are probably
// mistakes: invalid Avro defaults, and undeclared Protobuf options. The caller must not change it.
func (c *Compiled) Warnings() []string { return c.warnings }

// RecordName returns the name that the record name strategies use: the full name of an Avro
// type, the title of a JSON schema, or the full name of the Protobuf message that the indexes at
// the start of payload select. An empty payload selects the first message.
func (c *Compiled) RecordName(payload []byte) (string, error) { return c.codec.recordName(payload) }

// Decode converts a payload of at most MaxValue bytes to compact JSON. Avro unions appear as
// their bare value, or as {"type": value} if Encode might choose another branch. Decimals appear
// as numbers, and bytes as one character per byte.
func (c *Compiled) Decode(payload []byte) ([]byte, error) {
	if len(payload) > MaxValue {
		return nil, errTooLarge
	}
	return c.codec.decode(payload)
}

// Encode converts JSON text of at most MaxValue bytes to a payload. It accepts what Decode
// returns, and Avro unions of the form {"type": value}. For Protobuf it uses the first message.
func (c *Compiled) Encode(text []byte) ([]byte, error) { return c.EncodeMessage("", text) }

// EncodeMessage is like Encode for the Protobuf message with the given short or full name. The
// other formats ignore the name.
func (c *Compiled) EncodeMessage(name string, text []byte) ([]byte, error) {
	if len(text) > MaxValue {
		return nil, errTooLarge
	}
	return c.codec.encode(name, text)
}

// Validate returns an error unless payload is a value of the schema. Its work is in proportion
// to the size of the payload, which for JSON Schema may be at most MaxValue bytes. A value
// that needs an unsupported "pattern" is refused.
func (c *Compiled) Validate(payload []byte) error { return c.codec.validate(payload) }
