package sqsmessage

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
)

// A message is stored as a record (docs/reference/mapping.md): the body becomes the value, and
// the message group id the key. The record starts with internal headers that only SQS reads,
// followed by one header per message attribute, with the attribute's name.
//
// headerNamedTypes maps attribute names to their types. headerTypes lists the types by
// position, for nodes that run commit 2fcfbc7. Those nodes ignore headerNamedTypes, because its
// name is not a valid attribute name.
const (
	headerDeduplication = "sqs.deduplication-id"
	headerTrace         = "sqs.trace"
	headerSender        = "sqs.sender"
	headerTypes         = record.HeaderSQSTypes
	headerNamedTypes    = record.HeaderSQSNamedTypes

	// attributeEncoding marks a body that had to be base64-encoded for SQS. attributeKey
	// carries a record key that is not a valid group id.
	attributeEncoding = "polylog.encoding"
	attributeKey      = "polylog.key"
)

// Message is a message of SQS or SNS.
type Message struct {
	Body       []byte
	Attributes []Attribute
	// Group and Deduplication are the ids, and Trace is the trace header; nil if absent.
	Group, Deduplication, Trace []byte
	// Sender is the name of the user who sent it, or "".
	Sender string
}

// Record returns the record of a message sent at now, in ms since the Unix epoch. It aliases the
// message.
func (m *Message) Record(now int64) record.Record {
	r := record.Record{Timestamp: now, Value: m.Body}
	if len(m.Group) > 0 {
		r.Key = m.Group
	}
	if len(m.Deduplication) > 0 {
		r.Headers.Add(headerDeduplication, m.Deduplication)
	}
	if len(m.Trace) > 0 {
		r.Headers.Add(headerTrace, m.Trace)
	}
	if m.Sender != "" {
		r.Headers.Add(headerSender, []byte(m.Sender))
	}
	if len(m.Attributes) == 0 {
		return r
	}
	types, named := make([]string, len(m.Attributes)), make(map[string]string, len(m.Attributes))
	for i, a := range slices.Backward(m.Attributes) { // backwards, so that the first of two equal names wins, as it does for readers
		types[i] = a.Type
		named[typeKey([]byte(a.Name), a.Value)] = a.Type
	}
	encoded, _ := json.Marshal(named) // cannot fail: only strings
	r.Headers.Add(headerNamedTypes, encoded)
	encoded, _ = json.Marshal(types)
	r.Headers.Add(headerTypes, encoded)
	for i := range m.Attributes {
		r.Headers.Add(m.Attributes[i].Name, m.Attributes[i].Value)
	}
	return r
}

// ContentID returns the deduplication id that content-based deduplication gives a body.
func ContentID(body []byte) []byte {
	sum := sha256.Sum256(body)
	return hex.AppendEncode(nil, sum[:])
}

// typeKey returns an attribute's key in headerNamedTypes. An attribute may be named like a header
// that the server writes; a checksum of the value then tells the two apart.
func typeKey(name, value []byte) string {
	switch string(name) {
	case headerDeduplication, headerTrace, headerSender, deadletter.HeaderDeaths:
	default:
		if !record.InternalHeader(name) {
			return string(name)
		}
	}
	return string(name) + "=" + strconv.FormatUint(uint64(crc32.ChecksumIEEE(value)), 10)
}

// Received is a message as it was read. It aliases the record.
type Received struct {
	Message
	// FederatedID and Subject are those of an SNS message that a federation link has delivered, or "".
	FederatedID, Subject string
	// Source is the queue that last dead-lettered the message, or "".
	Source string
	// FirstReceive is when it was first received before being dead-lettered, in ms; 0 if
	// unknown.
	FirstReceive int64
	// Partition and Offset are where the message was originally written.
	Partition record.PartitionID
	Offset    record.Offset
}

// FromRecord converts a record of the given partition to an SQS message. The record may have
// been written through another protocol.
func FromRecord(r *record.Record, partition record.PartitionID) Received {
	m := Received{Message: Message{Body: r.Value}, Partition: partition, Offset: r.Offset}
	if r.Value == nil {
		m.Body = []byte{}
	}
	if !IsText(m.Body) {
		m.Body = base64.StdEncoding.AppendEncode(nil, r.Value)
		m.add(attributeEncoding, "String", []byte("base64"))
	}
	switch {
	case r.Key == nil:
	case awskey.IsGroupID(r.Key):
		m.Group = r.Key
	default:
		m.foreign(attributeKey, r.Key)
	}
	var named map[string]string
	if encoded, ok := r.Headers.Get(headerNamedTypes); ok && json.Unmarshal(encoded, &named) != nil {
		named = nil // another program's header
	}
	var types []string // types of the following headers, by position; used if there are no types by name
	for name, value := range r.Headers.All() {
		if named != nil && m.addNamed(named, name, value) {
			continue
		}
		if len(types) > 0 {
			dataType := types[0]
			types = types[1:]
			if canBeAttribute(string(name), dataType, value) {
				m.add(string(name), dataType, value)
				continue
			}
			types = nil // a program that forwarded the record has changed its headers
		}
		switch string(name) {
		case headerDeduplication:
			m.Deduplication = value
		case headerTrace:
			m.Trace = value
		case headerSender:
			m.Sender = string(value)
		case headerTypes:
			if named == nil {
				_ = json.Unmarshal(value, &types) // ignore a foreign header of that name
			}
		case deadletter.HeaderDeaths:
			if deaths, err := deadletter.Deaths(r); err == nil && len(deaths) > 0 {
				m.Source, m.FirstReceive = deaths[0].Queue, deaths[0].FirstReceive
			}
		case deadletter.HeaderOrigin:
			if len(value) == 16 {
				m.Partition = record.PartitionID(binary.BigEndian.Uint64(value))
				m.Offset = record.Offset(binary.BigEndian.Uint64(value[8:]))
			}
		default:
			if !record.InternalHeader(name) {
				m.foreign(string(name), value)
			}
		}
	}
	m.restoreFederated(r)
	return m
}

// addNamed adds a header as a message attribute, with the type that the given map lists for the
// header, and reports whether it did. It refuses a value that is invalid for that type, which
// happens if a program that forwarded the record changed the header.
func (m *Received) addNamed(named map[string]string, name, value []byte) bool {
	dataType, ok := named[typeKey(name, value)]
	return ok && m.addTyped(string(name), dataType, value)
}

// addTyped adds an attribute if it is valid and its name is new, and reports whether it did.
func (m *Received) addTyped(name, dataType string, value []byte) bool {
	if !canBeAttribute(name, dataType, value) || m.has(name) || strings.HasPrefix(dataType, "Number") && checkNumber("", value) != nil {
		return false
	}
	m.add(name, dataType, value)
	return true
}

func canBeAttribute(name, dataType string, value []byte) bool {
	return len(value) > 0 && isAttributeName(name) && (IsBinary(dataType) || IsText(value))
}

func (m *Received) has(name string) bool {
	return slices.ContainsFunc(m.Attributes, func(a Attribute) bool { return a.Name == name })
}

func (m *Received) add(name, dataType string, value []byte) {
	m.Attributes = append(m.Attributes, Attribute{name, dataType, value})
}

// foreign adds another protocol's header as an attribute, if its name is valid in SQS. AMQP's
// internal headers are skipped.
func (m *Received) foreign(name string, value []byte) {
	if len(value) == 0 || !isAttributeName(name) || strings.HasPrefix(name, "amqp.") || m.has(name) {
		return
	}
	if IsText(value) {
		m.add(name, "String", value)
	} else {
		m.add(name, "Binary", value)
	}
}

func isAttributeName(name string) bool {
	return name != "" && len(name) <= maxAttributeLen && IsName(name, ".") && attributeNamed(name)
}
