package guardtest

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var kafkaProtocol = protocol{
	name: "kafka", operations: kafkaOperations, answer: kafkaAnswer,
	logIn: func(n *node, c net.Conn, user string) {
		if answer := kafkaLogIn(c, user, password); !strings.Contains(answer, "ErrorCode:0 ") {
			n.t.Fatalf("logging in to Kafka: %q", answer)
		}
	},
	// The four codes *_AUTHORIZATION_FAILED, and UNKNOWN_TOPIC_ID for a topic named by its id.
	refusal: regexp.MustCompile(`ErrorCode:(29|30|31|53|100) `),
	open:    regexp.MustCompile(`^(ApiVersions|Sasl.*|DescribeCluster|ListGroups|ListTransactions)$`),
}

func kafkaFrame(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
}

func kafkaLogIn(c net.Conn, user, password string) (answer string) {
	for _, req := range []kmsg.Request{
		&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"},
		&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)},
	} {
		_, _ = c.Write(kafkaFrame(req))
		answer = kafkaAnswer(c, kafkaFrame(req))
	}
	return answer
}

func kafkaAnswer(c net.Conn, request []byte) string {
	var size uint32
	if binary.Read(c, binary.BigEndian, &size) != nil {
		return ""
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c, frame); err != nil {
		return ""
	}
	if len(request) > longList {
		return "not decoded, which would count as the server's memory"
	}
	resp, body := kmsg.ResponseForKey(int16(binary.BigEndian.Uint16(request[4:]))), frame[4:]
	resp.SetVersion(int16(binary.BigEndian.Uint16(request[6:])))
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%+v %q", resp, frame)
}

// kafkaOperations returns a request for each Kafka API, in its newest version.
func kafkaOperations(n *node, user string) (all []operation) {
	names, newest := map[int16]string{}, map[int16]int16{}
	for _, line := range n.promised("kafka") {
		var key, version int16
		var name string
		if _, err := fmt.Sscan(line, &key, &name, &version); err != nil {
			n.t.Fatalf("%q: %v", line, err)
		}
		names[key], newest[key] = name, max(newest[key], version)
	}
	for _, key := range slices.Sorted(maps.Keys(names)) {
		fields := map[string]bool{}
		build := func(oversize string) []byte {
			req := kmsg.RequestForKey(key)
			(&kafkaFiller{n.or(wide), user, n.Broker().Metadata.Topic(n.or(wide)).UUID, oversize, fields}).fill("", reflect.ValueOf(req).Elem())
			if d, ok := req.(*kmsg.DeleteTopicsRequest); ok { // delete by name, sparing the topic that other requests use
				for i := range d.Topics {
					d.Topics[i] = kmsg.DeleteTopicsRequestTopic{Topic: new(n.or(queue))}
				}
			}
			req.SetVersion(newest[key])
			return kafkaFrame(req)
		}
		op := operation{name: names[key], plain: build("nothing"), oversized: map[string][]byte{}}
		for field := range fields {
			if n.target != "" {
				break
			}
			if request := build(field); !slices.Equal(request, op.plain) { // if they are equal, this version lacks the field
				op.oversized[field] = request
			}
		}
		op.unfinished = append(binary.BigEndian.AppendUint32(nil, 1<<20), op.plain[4:]...)
		all = append(all, op)
	}
	return all
}

// kafkaFiller fills every field of a request, with one element per list.
type kafkaFiller struct {
	name     string
	group    string // one group per user, so that test runs do not share members
	topicID  [16]byte
	oversize string          // the path of the one field that is made large
	fields   map[string]bool // collects all field paths
}

func (f *kafkaFiller) fill(path string, v reflect.Value) {
	f.fields[path] = true
	large := path == f.oversize
	switch name := path[strings.LastIndex(path, ".")+1:]; {
	case name == "UnknownTags", strings.HasSuffix(name, "Millis"): // leave zero, so that no request waits
	case name == "Acks":
		v.SetInt(-1)
	case name == "ResourceType":
		v.SetInt(int64(kmsg.ConfigResourceTypeTopic))
	case name == "ConfigNames" && !large: // an empty list selects all settings
	case v.Type() == reflect.TypeOf(f.topicID):
		v.Set(reflect.ValueOf(f.topicID))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			f.fill(path+"."+v.Type().Field(i).Name, v.Field(i))
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(path, v.Elem())
	case v.Kind() == reflect.Slice:
		element := reflect.New(v.Type().Elem()).Elem()
		f.fill(path+"[]", element)
		for v.Len() == 0 || large && v.Len() < longList {
			v.Set(reflect.Append(v, element))
		}
	case v.Kind() == reflect.String && large:
		v.SetString(strings.Repeat("x", longText))
	case v.Kind() == reflect.String && strings.HasPrefix(name, "Group"):
		v.SetString(f.group)
	case v.Kind() == reflect.String:
		v.SetString(f.name)
	case v.CanInt() && large:
		v.SetInt(1<<(v.Type().Bits()-1) - 1)
	}
}
