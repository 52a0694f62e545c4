package schema

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// fileName is what errors call the schema.
const fileName = "schema.proto"

func compileProtobuf(text, name string) (func([]byte) ([]byte, error), error) {
	// This resolver returns only the schema itself, so that an import can never read a file
	// from the server's disk.
	only := protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
		if path != fileName {
			return protocompile.SearchResult{}, fmt.Errorf("only google/protobuf files can be imported: paste the messages of %q into the schema", path)
		}
		return protocompile.SearchResult{Source: strings.NewReader(text)}, nil
	})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(only)}
	files, err := compiler.Compile(context.Background(), fileName)
	if err != nil {
		return nil, err
	}
	file, types := files[0], files.AsResolver()
	usual := findMessage(file.Messages(), name)
	if usual == nil {
		return nil, errors.New(strings.TrimSpace("it defines no message " + name))
	}
	return func(value []byte) (text []byte, err error) {
		kind := usual
		if _, rest, framed := CutID(value); framed { // unambiguous: no Protobuf field starts with a zero byte
			if kind, value, err = cutIndexes(file.Messages(), rest); err != nil {
				return nil, err
			}
		}
		m := dynamicpb.NewMessage(kind)
		if err := (proto.UnmarshalOptions{Resolver: types, RecursionLimit: maxDepth}).Unmarshal(value, m); err != nil {
			return nil, err
		}
		if len(value) > 0 && len(m.GetUnknown()) == len(value) {
			return nil, fmt.Errorf("it has no field of %s", kind.FullName())
		}
		if text, err = (protojson.MarshalOptions{Resolver: types, UseProtoNames: true, EmitDefaultValues: true}).Marshal(m); err != nil {
			return nil, err
		}
		var compact bytes.Buffer // protojson varies its spaces on purpose
		err = json.Compact(&compact, text)
		return compact.Bytes(), err
	}, nil
}

// findMessage returns the message with the given short or full name, or nil. The name ""
// selects the first message.
func findMessage(among protoreflect.MessageDescriptors, name string) (nested protoreflect.MessageDescriptor) {
	for i := range among.Len() {
		m := among.Get(i)
		if name == "" || strings.HasSuffix("."+string(m.FullName()), "."+name) {
			return m
		}
		if nested == nil {
			nested = findMessage(m.Messages(), name)
		}
	}
	return nested
}

var errIndexes = errors.New("its header names no message of the schema")

// cutIndexes reads the message type that follows a registry header: a count and that many
// indexes into nested messages, as zigzag varints. A count of 0 means the first message.
func cutIndexes(among protoreflect.MessageDescriptors, value []byte) (m protoreflect.MessageDescriptor, rest []byte, err error) {
	count, n := binary.Varint(value)
	if n <= 0 || count < 0 {
		return nil, nil, errIndexes
	}
	m, rest = among.Get(0), value[n:]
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
