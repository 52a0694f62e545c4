// Package aws drives the real binary with Amazon's own client libraries.
package aws

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	kinesistypes "github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

// refused lists the fields of the SDK's API structures that Polylog does not support, with the
// reason.
var refused = map[string]string{
	"StringListValues":  "Amazon has only the name: no release implements it",
	"BinaryListValues":  "as StringListValues",
	"StreamId":          "Amazon reserves it for later",
	"ChannelCount":      "there are no channels",
	"ChannelCountLimit": "as ChannelCount",
	"QueueCount":        "nor has Kinesis its queues",
}

// shapes holds testdata/shapes.txt: each structure's members and their types, and each
// operation's input and output.
type shapes struct {
	operations map[string][2]string
	members    map[string]map[string]string
}

func readShapes(t *testing.T, path string) shapes {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s := shapes{map[string][2]string{}, map[string]map[string]string{}}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if operation, types, ok := strings.Cut(line, ": "); ok {
			in, out, _ := strings.Cut(types, " ")
			s.operations[operation] = [2]string{in, out}
			continue
		}
		name, list, _ := strings.Cut(strings.TrimSuffix(line, "}"), " {")
		s.members[name] = map[string]string{}
		for m := range strings.SplitSeq(list, ", ") {
			member, kind, _ := strings.Cut(m, " ")
			s.members[name][strings.ToLower(member)] = kind // "tags" is Tags in Go
		}
	}
	return s
}

// TestShapes compares the service's API with the newest SDK, to detect missing operations and
// members.
func TestShapes(t *testing.T) {
	readShapes(t, "../../internal/protocol/sqs/testdata/shapes.txt").compareClient(t, reflect.TypeFor[*sqs.Client]())
	s := readShapes(t, "../../internal/protocol/kinesis/testdata/shapes.txt")
	s.compareClient(t, reflect.TypeFor[*kinesis.Client](), "Channel", "Queue")
	s.compare(t, "SubscribeToShard event", s.operations["SubscribeToShard"][1], reflect.TypeFor[kinesistypes.SubscribeToShardEvent]())
}

// compareClient compares the operations of an SDK client with shapes.txt. It skips operations
// whose names contain one of the given words.
func (s shapes) compareClient(t *testing.T, client reflect.Type, absent ...string) {
	found := 0
	for m := range client.Methods() {
		if m.Type.NumIn() != 4 || m.Type.NumOut() != 2 || !strings.HasSuffix(m.Type.In(2).String(), "Input") {
			continue // not an operation, such as the Options method
		}
		if slices.ContainsFunc(absent, func(word string) bool { return strings.Contains(m.Name, word) }) {
			continue
		}
		found++
		types, ok := s.operations[m.Name]
		if !ok {
			t.Errorf("the operation %s is missing", m.Name)
			continue
		}
		s.compare(t, m.Name+" request", types[0], m.Type.In(2).Elem())
		s.compare(t, m.Name+" answer", types[1], m.Type.Out(0).Elem())
	}
	if found != len(s.operations) {
		t.Errorf("the library has %d operations, the service %d", found, len(s.operations))
	}
}

// compare compares a structure with the SDK's.
func (s shapes) compare(t *testing.T, path, name string, theirs reflect.Type) {
	for f := range theirs.Fields() {
		if !f.IsExported() || f.Name == "ResultMetadata" || refused[f.Name] != "" {
			continue
		}
		kind, ok := s.members[name][strings.ToLower(f.Name)]
		at := path + "." + f.Name
		if !ok {
			t.Errorf("%s is missing", at)
			continue
		}
		want, inner := kindOf(f.Type)
		words := strings.Fields(kind)
		last := words[len(words)-1]
		if inner != nil {
			want += last
		}
		if kind != want {
			t.Errorf("%s is a %s, and for the library a %s", at, kind, want)
			continue
		}
		if inner != nil {
			s.compare(t, at, last, inner)
		}
	}
}

// kindOf returns a field's type in the notation of shapes.txt, and the structure type that the
// field contains, if any.
func kindOf(t reflect.Type) (kind string, inner reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch t.Kind() {
	case reflect.Struct:
		if t == reflect.TypeFor[time.Time]() {
			return "timestamp", nil
		}
		return "", t
	case reflect.Map:
		kind, inner = kindOf(t.Elem())
		return "map of " + kind, inner
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "blob", nil
		}
		kind, inner = kindOf(t.Elem())
		return "list of " + kind, inner
	case reflect.Bool:
		return "boolean", nil
	case reflect.String:
		return "string", nil
	}
	if slices.Contains([]reflect.Kind{reflect.Int32, reflect.Int64}, t.Kind()) {
		return "integer", nil
	}
	return t.String(), nil
}
