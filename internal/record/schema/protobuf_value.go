package schema

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// findMessage returns the message with the given short or full name. The name "" selects the
// first message.
func (s *protoSchema) findMessage(name string) (protoreflect.MessageDescriptor, error) {
	if m := searchMessages(s.file.Messages(), name); m != nil {
		return m, nil
	}
	return nil, errors.New(strings.TrimSpace("the schema defines no message " + name))
}

func searchMessages(among protoreflect.MessageDescriptors, name string) (nested protoreflect.MessageDescriptor) {
	for i := range among.Len() {
		m := among.Get(i)
		if name == "" || strings.HasSuffix("."+string(m.FullName()), "."+name) {
			return m
		}
		if nested == nil {
			nested = searchMessages(m.Messages(), name)
		}
	}
	return nested
}

var errIndexes = errors.New("the value's message indexes name no message of the schema")

// cutIndexes reads the message type at the start of a payload: a count and that many indexes
// into nested messages, as zigzag varints. A count of 0 means the first message.
func (s *protoSchema) cutIndexes(payload []byte) (m protoreflect.MessageDescriptor, rest []byte, err error) {
	among := s.file.Messages()
	count, n := binary.Varint(payload)
	if n <= 0 || count < 0 || among.Len() == 0 {
		return nil, nil, errIndexes
	}
	m, rest = among.Get(0), payload[n:]
	for range count {
		i, n := binary.Varint(rest)
		if n <= 0 || i < 0 || i >= int64(among.Len()) {
			return nil, nil, errIndexes
		}
		m, rest = among.Get(int(i)), rest[n:]
		among = m.Messages()
	}
	return m, rest, nil
}

func messageIndexes(m protoreflect.Descriptor) []byte {
	var indexes []int
	for ; m.Parent() != nil; m = m.Parent() {
		indexes = append(indexes, m.Index())
	}
	if slices.Equal(indexes, []int{0}) {
		indexes = nil
	}
	out := binary.AppendVarint(nil, int64(len(indexes)))
	for _, i := range slices.Backward(indexes) {
		out = binary.AppendVarint(out, int64(i))
	}
	return out
}

func (s *protoSchema) recordName(payload []byte) (string, error) {
	if len(payload) == 0 {
		payload = []byte{0}
	}
	m, _, err := s.cutIndexes(payload)
	if err != nil {
		return "", err
	}
	return string(m.FullName()), nil
}

func (s *protoSchema) encode(name string, text []byte) ([]byte, error) {
	kind, err := s.findMessage(name)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(kind)
	if err := (protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: maxDepth}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(messageIndexes(kind), m)
}

func (s *protoSchema) validate(payload []byte) error {
	kind, body, err := s.cutIndexes(payload)
	if err != nil {
		return err
	}
	w := protoWalker{types: s.types, steps: valueBudget(len(body))}
	return w.message(kind, body, 0)
}

func (s *protoSchema) decode(payload []byte) ([]byte, error) {
	kind, body, err := s.cutIndexes(payload)
	if err != nil {
		return nil, err
	}
	m, err := s.unmarshal(kind, body)
	if err != nil {
		return nil, err
	}
	return s.toJSON(m)
}

func (s *protoSchema) unmarshal(kind protoreflect.MessageDescriptor, body []byte) (*dynamicpb.Message, error) {
	w := protoWalker{types: s.types, decoding: true, steps: maxDecoded}
	if err := w.message(kind, body, 0); err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(kind)
	return m, proto.UnmarshalOptions{Resolver: s.types}.Unmarshal(body, m)
}

func (s *protoSchema) toJSON(m proto.Message) ([]byte, error) {
	text, err := protojson.MarshalOptions{Resolver: s.types, UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // protojson varies its spaces on purpose
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// protoWalker checks a binary message without building it.
type protoWalker struct {
	types *dynamicpb.Types
	// decoding is set if the message will be built and printed after the walk. w.steps then
	// estimates the bytes of memory and JSON, and a field with the wrong wire type is treated
	// as unknown, as in Protobuf runtimes.
	decoding bool
	steps    budget
}

// messageOverhead is about the memory of an empty dynamic message, in bytes.
const messageOverhead = 128

func (w *protoWalker) message(m protoreflect.MessageDescriptor, body []byte, depth int) error {
	if depth >= maxDepth {
		return errTooDeep
	}
	if w.decoding {
		w.steps.spend(messageOverhead)
		for i := range m.Fields().Len() { // defaults are printed too
			w.steps.spend(len(m.Fields().Get(i).Name()) + w.enumNameLen(m.Fields().Get(i), 0))
		}
	}
	required := m.RequiredNumbers()
	var present map[protowire.Number]bool
	if required.Len() > 0 {
		present = map[protowire.Number]bool{}
	}
	var typeURL, packedValue []byte // of a google.protobuf.Any
	for len(body) > 0 && w.steps.spend(1) {
		number, wireType, content, rest, err := cutField(body)
		if err != nil {
			return fmt.Errorf("invalid %s: %w", m.FullName(), err)
		}
		body = rest
		f := w.fieldOf(m, number)
		if f == nil {
			continue
		}
		if err := w.field(f, wireType, content, depth); err != nil {
			return &valueError{string(f.Name()), err}
		}
		switch {
		case f.Cardinality() == protoreflect.Required:
			present[number] = true
		case number == 1 && wireType == protowire.BytesType:
			typeURL = content
		case number == 2 && wireType == protowire.BytesType:
			packedValue = content
		}
	}
	if w.steps < 0 {
		return errTooComplex
	}
	for i := range required.Len() {
		if !present[required.Get(i)] {
			return fmt.Errorf("the required field %s is missing", m.Fields().ByNumber(required.Get(i)).FullName())
		}
	}
	if w.decoding && m.FullName() == "google.protobuf.Any" {
		if packed, err := w.types.FindMessageByURL(string(typeURL)); err == nil && w.steps.spend(len(packedValue)) {
			return w.message(packed.Descriptor(), packedValue, depth+1)
		}
	}
	return nil
}

// cutField splits off the first field of a message. The content has no length or end marker.
func cutField(body []byte) (number protowire.Number, wireType protowire.Type, content, rest []byte, err error) {
	number, wireType, n := protowire.ConsumeTag(body)
	if n < 0 {
		return 0, 0, nil, nil, protowire.ParseError(n)
	}
	body = body[n:]
	switch wireType {
	case protowire.BytesType:
		content, n = protowire.ConsumeBytes(body)
	case protowire.StartGroupType:
		content, n = protowire.ConsumeGroup(number, body)
	default:
		n = protowire.ConsumeFieldValue(number, wireType, body)
		content = body[:max(n, 0)]
	}
	return number, wireType, content, body[max(n, 0):], protowire.ParseError(n)
}

func (w *protoWalker) fieldOf(m protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if f := m.Fields().ByNumber(number); f != nil || !m.ExtensionRanges().Has(number) {
		return f
	}
	if extension, err := w.types.FindExtensionByNumber(m.FullName(), number); err == nil {
		w.steps.spend(len(extension.TypeDescriptor().FullName()) / 16)
		return extension.TypeDescriptor()
	}
	return nil
}

func (w *protoWalker) enumNameLen(f protoreflect.FieldDescriptor, number uint64) int {
	if w.decoding && f.Enum() != nil {
		if named := f.Enum().Values().ByNumber(protoreflect.EnumNumber(number)); named != nil {
			return len(named.Name())
		}
	}
	return 0
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch encodingOf(kind) {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind:
		return protowire.VarintType
	case protoreflect.Fixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	default:
		return protowire.BytesType
	}
}

func (w *protoWalker) field(f protoreflect.FieldDescriptor, got protowire.Type, content []byte, depth int) error {
	want := wireTypeOf(f.Kind())
	packed := got == protowire.BytesType && f.IsList() && f.Message() == nil
	switch {
	case got != want && !packed:
		if !w.decoding {
			return fmt.Errorf("wire type %d is not that of a %s", got, f.Kind())
		}
	case f.Message() != nil:
		return w.message(f.Message(), content, depth+1)
	case want == protowire.BytesType:
		if f.Kind() == protoreflect.StringKind && f.Syntax() == protoreflect.Proto3 && !utf8.Valid(content) {
			return errors.New("the string is not valid UTF-8")
		}
	default:
		for len(content) > 0 {
			n := protowire.ConsumeFieldValue(f.Number(), want, content)
			if n < 0 {
				return protowire.ParseError(n)
			}
			number, _ := protowire.ConsumeVarint(content)
			w.steps.spend(w.enumNameLen(f, number))
			content = content[n:]
		}
	}
	return nil
}
