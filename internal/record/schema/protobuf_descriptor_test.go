package schema

import (
	"encoding/base64"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

func TestDescriptorWithoutJSONNames(t *testing.T) {
	message := &descriptorpb.DescriptorProto{Name: new("Pair")}
	for i, name := range []string{"left_side", "right_side"} {
		message.Field = append(message.Field, &descriptorpb.FieldDescriptorProto{
			Name: new(name), Number: new(int32(i + 1)),
			Type: descriptorpb.FieldDescriptorProto_TYPE_INT32.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
		})
	}
	raw, err := proto.Marshal(&descriptorpb.FileDescriptorProto{Syntax: new("proto3"), MessageType: []*descriptorpb.DescriptorProto{message}})
	if err != nil {
		t.Fatal(err)
	}
	c, err := Compile(Source{Format: Protobuf, Text: base64.StdEncoding.EncodeToString(raw)}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(c.Text(), "int32 right_side = 2;") {
		t.Error(c.Text())
	}
}
