package mapping

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

// This file restates the rules of docs/reference/mapping.md, without the server's code.

type header = kgo.RecordHeader

// message is what a client wrote. A Redis entry has only headers: its fields.
type message struct {
	writer    string
	key, body []byte
	headers   []header
	// m.stored is the record that a Kafka client read. m.added holds the header that the client
	// added when it forwarded the record.
	stored *kgo.Record
	added  []header
}

func internal(name string) bool {
	return slices.Contains([]string{
		"amqp.properties", "amqp.sections", "amqp.bcc", "sqs.types", "sqs.types:named", "redis.fields", "polylog.origin",
	}, name)
}

func isAMQP(writer string) bool { return writer == "amqp" || writer == "amqp10" }

func named(name string) func(header) bool { return func(h header) bool { return h.Key == name } }

// reserved reports whether a header name, without any leading "header." prefixes, is one of the
// given field names.
func reserved(name string, fields ...string) bool {
	rest, prefixed := strings.CutPrefix(name, "header.")
	if prefixed {
		return reserved(rest, fields...)
	}
	return slices.Contains(fields, name)
}

func escaped(name string, fields ...string) string {
	if reserved(name, fields...) {
		return "header." + name
	}
	return name
}

func hasReserved(headers []header, fields ...string) bool {
	return slices.ContainsFunc(headers, func(h header) bool { return reserved(h.Key, fields...) })
}

// show formats bytes so that null and empty differ.
func show(b []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%q", b)
}

func showHeaders(headers []header) (list []string) {
	for _, h := range headers {
		list = append(list, fmt.Sprintf("%q=%s", h.Key, show(h.Value)))
	}
	return list
}

// showStored shows a record without the encodings in its internal headers. Clients of AMQP and
// SQS write their headers in any order.
func showStored(writer string, key, value []byte, headers []header) string {
	headers = slices.Clone(headers)
	for i, h := range headers {
		if writer != "kafka" && internal(h.Key) {
			headers[i].Value = nil
		}
	}
	if writer == "sqs" { // sqs.sender depends on the access key
		headers = slices.DeleteFunc(headers, named("sqs.sender"))
	}
	list := showHeaders(headers)
	if isAMQP(writer) || writer == "sqs" {
		slices.Sort(list)
	}
	var object map[string]string
	if writer == "redis" && json.Unmarshal(value, &object) == nil {
		value, _ = json.Marshal(object)
	}
	return fmt.Sprint(show(key), " ", show(value), " ", list)
}

// wantStored returns the record that a message is stored as, in the form of showStored.
func (m *message) wantStored(destination string) string {
	headers := m.headers
	switch m.writer {
	case "amqp", "amqp10":
		headers = []header{
			{Key: "amqp.exchange", Value: []byte{}},
			{Key: "amqp.routing-key", Value: []byte(destination)},
			{Key: "amqp.properties"},
		}
		if m.writer == "amqp10" {
			headers = append(headers, header{Key: "amqp.sections"})
		}
		for _, h := range m.headers {
			if !internal(h.Key) {
				headers = append(headers, h)
			}
		}
	case "sqs":
		if len(headers) > 0 {
			headers = append([]header{{Key: "sqs.types:named"}, {Key: "sqs.types"}}, headers...)
		}
	case "redis":
		key, value, rest, _ := storedEntry(m.headers)
		return showStored(m.writer, key, value, rest)
	}
	return showStored(m.writer, m.key, m.body, headers)
}

// storedEntry returns the record of a Redis entry, and the names that are reserved when a
// header is added to it.
func storedEntry(fields []header) (key, value []byte, headers []header, taken []string) {
	payload, keyAt := -1, slices.IndexFunc(fields, named("key"))
	for _, name := range []string{"value", "payload", "body", "data"} {
		if payload < 0 {
			payload = slices.IndexFunc(fields, named(name))
		}
	}
	if payload < 0 && len(fields) == 1 {
		payload, keyAt = 0, -1
	}
	if keyAt >= 0 {
		key = fields[keyAt].Value
	}
	layout := []header{{Key: "redis.fields"}}
	object, list, usable, text := map[string]string{}, []byte{}, true, true
	for i, f := range fields {
		usable = usable && utf8.ValidString(f.Key) && !reservedName.MatchString(f.Key)
		text = text && utf8.Valid(f.Value)
		object[f.Key] = string(f.Value)
		list = append(binary.AppendUvarint(list, uint64(len(f.Key))), f.Key...)
		list = append(binary.AppendUvarint(list, uint64(len(f.Value))), f.Value...)
		if i != payload && i != keyAt {
			headers = append(headers, f)
		}
	}
	taken = slices.AppendSeq([]string{"key", "value"}, maps.Keys(object))
	switch {
	case !usable, payload < 0 && (!text || len(object) < len(fields)):
		return key, list, layout, taken
	case payload < 0:
		value, _ = json.Marshal(object)
		return key, value, layout, taken
	}
	taken = []string{"key", "value", fields[payload].Key}
	if fields[payload].Key != "value" || payload != keyAt+1 || keyAt > 0 || hasReserved(headers, taken...) {
		headers = append(layout, headers...)
	}
	return key, fields[payload].Value, headers, taken
}

var (
	reservedName  = regexp.MustCompile(`^(redis|amqp|sqs|polylog)\..`)
	attributeName = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)
	groupID       = regexp.MustCompile(`^[!-~]{1,128}$`)
)

// addedField returns the field name of a header that a forwarding program adds to a Redis entry.
func addedField(entry []header, name string) string {
	_, _, own, taken := storedEntry(entry)
	own = slices.DeleteFunc(own, named("redis.fields"))
	if !hasReserved(own, taken...) {
		return escaped(name, taken...)
	}
	// The entry's own fields are never escaped, so the added header avoids their names.
	hides := slices.Contains(taken, name)
	if slices.ContainsFunc(own, func(h header) bool { return slices.Contains(taken, h.Key) }) {
		hides = name == "key" && !slices.ContainsFunc(entry, named("key")) // the entry repeats a reserved name
	}
	for hides {
		name = "header." + name
		hides = slices.ContainsFunc(own, named(name))
	}
	return name
}

// wantRedis returns the fields that a Redis client reads.
func (m *message) wantRedis() string {
	if m.writer == "redis" {
		fields := slices.Clone(m.headers)
		for _, h := range m.added {
			fields = append(fields, header{Key: addedField(m.headers, h.Key), Value: h.Value})
		}
		return fmt.Sprint(showHeaders(fields))
	}
	var fields []header
	r := m.stored
	if r.Key != nil {
		fields = append(fields, header{Key: "key", Value: r.Key})
	}
	if r.Value != nil {
		fields = append(fields, header{Key: "value", Value: r.Value})
	}
	for _, h := range r.Headers {
		if !internal(h.Key) {
			fields = append(fields, header{Key: escaped(h.Key, "key", "value"), Value: append([]byte{}, h.Value...)})
		}
	}
	if len(fields) == 0 {
		fields = []header{{Key: "value", Value: []byte{}}}
	}
	return fmt.Sprint(showHeaders(fields))
}

func showAMQP(body []byte, contentType string, table amqp.Table) string {
	return fmt.Sprintf("%q %q %#v", body, contentType, map[string]any(table))
}

// wantAMQP returns what an AMQP 0-9-1 client reads, as the arguments of showAMQP.
func (m *message) wantAMQP() ([]byte, string, amqp.Table) {
	table, contentType, r := amqp.Table{}, "", m.stored
	headers, taken := r.Headers, []string{"key"}
	if isAMQP(m.writer) {
		maps.Copy(table, tableOf(m.headers))
		if hasReserved(m.headers, "key") {
			taken = nil
		}
		headers = m.added
	}
	if r.Key != nil {
		table["key"] = textOrBinary(r.Key)
	}
	for _, h := range headers {
		switch name := escaped(h.Key, taken...); {
		case internal(h.Key), len(name) > 255:
		case h.Key == "content-type" && len(h.Value) <= 255:
			contentType = string(h.Value)
		default:
			table[name] = textOrBinary(h.Value)
		}
	}
	return r.Value, contentType, table
}

func tableOf(headers []header) amqp.Table {
	table := amqp.Table{}
	for _, h := range headers {
		table[h.Key] = string(h.Value)
	}
	return table
}

// sqsText reports whether SQS can carry bytes as text.
func sqsText(b []byte) bool {
	return utf8.Valid(b) && !slices.ContainsFunc(b, func(c byte) bool { return c < ' ' && !strings.ContainsRune("\t\n\r", rune(c)) })
}

// sentType returns the data type that the test's SQS client sets for an attribute. Each
// attribute name gets a distinct type.
func sentType(h header) string {
	label := "Binary"
	if sqsText(h.Value) {
		label = "String"
	}
	return fmt.Sprint(label, ".t", slices.Index(names, h.Key))
}

func showAttribute(value []byte) string {
	if sqsText(value) {
		return "String " + string(value)
	}
	return "Binary " + string(value)
}

// wantSQS returns the body, group and attributes that an SQS client reads.
func (m *message) wantSQS() string {
	r, group, attributes := m.stored, "", map[string]string{}
	body := string(r.Value)
	if !sqsText(r.Value) {
		body, attributes["polylog.encoding"] = base64.StdEncoding.EncodeToString(r.Value), "String base64"
	}
	if groupID.Match(r.Key) {
		group = string(r.Key)
	} else if len(r.Key) > 0 {
		attributes["polylog.key"] = showAttribute(r.Key)
	}
	headers := r.Headers
	if m.writer == "sqs" {
		for _, h := range m.headers {
			attributes[h.Key] = sentType(h) + " " + string(h.Value)
		}
		headers = m.added
	}
	for _, h := range headers {
		_, repeated := attributes[h.Key]
		if !repeated && len(h.Value) > 0 && len(h.Key) <= 256 && attributeName.MatchString(h.Key) &&
			!internal(h.Key) && !strings.HasPrefix(h.Key, "amqp.") {
			attributes[h.Key] = showAttribute(h.Value)
		}
	}
	return fmt.Sprintf("%q %q %q", body, group, attributes)
}

// wantKinesis returns the partition key and data that a Kinesis client reads.
func (m *message) wantKinesis() string {
	return fmt.Sprintf("%q %q", string([]rune(string(m.stored.Key))), m.stored.Value)
}
