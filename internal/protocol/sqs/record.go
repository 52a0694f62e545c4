package sqs

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/lib/awskey"
	"github.com/polylog-mq/polylog/internal/record"
)

// A message is stored as a record (docs/protocol/mapping.md): the body becomes the value, and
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

// toRecord returns the record of a message. It aliases what it was given.
func toRecord(m *sendEntry, deduplication, trace []byte, sender string, now int64) record.Record {
	r := record.Record{Timestamp: now, Value: m.Body}
	if len(m.GroupID) > 0 {
		r.Key = m.GroupID
	}
	if len(deduplication) > 0 {
		r.Headers.Add(headerDeduplication, deduplication)
	}
	if len(trace) > 0 {
		r.Headers.Add(headerTrace, trace)
	}
	if sender != "" {
		r.Headers.Add(headerSender, []byte(sender))
	}
	if len(m.Attributes) == 0 {
		return r
	}
	types, named := make([]string, len(m.Attributes)), make(map[string]string, len(m.Attributes))
	for i, a := range slices.Backward(m.Attributes) { // backwards, so that the first of two equal names wins, as it does for readers
		types[i] = a.Value.DataType
		named[typeKey([]byte(a.Name), a.Value.bytes())] = a.Value.DataType
	}
	encoded, _ := json.Marshal(named) // cannot fail: only strings
	r.Headers.Add(headerNamedTypes, encoded)
	encoded, _ = json.Marshal(types)
	r.Headers.Add(headerTypes, encoded)
	for i := range m.Attributes {
		r.Headers.Add(m.Attributes[i].Name, m.Attributes[i].Value.bytes())
	}
	return r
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

// received is a message as it was read. It aliases the record.
type received struct {
	body       []byte
	attributes []messageAttribute
	group      []byte
	// The system attributes.
	deduplication, trace, sender []byte
	// source is the queue that last dead-lettered the message, or "".
	source string
	// firstReceive is when it was first received before being dead-lettered, in ms; 0 if
	// unknown.
	firstReceive int64
	// partition and offset are where the message was originally written.
	partition record.PartitionID
	offset    record.Offset
}

// fromRecord converts a record of the given partition to an SQS message. The record may have
// been written through another protocol.
func fromRecord(r *record.Record, partition record.PartitionID) received {
	m := received{body: r.Value, partition: partition, offset: r.Offset}
	if r.Value == nil {
		m.body = []byte{}
	}
	if !isText(m.body) {
		m.body = base64.StdEncoding.AppendEncode(nil, r.Value)
		m.add(attributeEncoding, "String", []byte("base64"))
	}
	switch {
	case r.Key == nil:
	case isID(r.Key):
		m.group = r.Key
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
			if types = types[1:]; canBeAttribute(string(name), dataType, value) {
				m.add(string(name), dataType, value)
				continue
			}
			types = nil // a program that forwarded the record has changed its headers
		}
		switch string(name) {
		case headerDeduplication:
			m.deduplication = value
		case headerTrace:
			m.trace = value
		case headerSender:
			m.sender = value
		case headerTypes:
			if named == nil {
				_ = json.Unmarshal(value, &types) // ignore a foreign header of that name
			}
		case deadletter.HeaderDeaths:
			if deaths, err := deadletter.Deaths(r); err == nil && len(deaths) > 0 {
				m.source, m.firstReceive = deaths[0].Queue, deaths[0].FirstReceive
			}
		case deadletter.HeaderOrigin:
			if len(value) == 16 {
				m.partition = record.PartitionID(binary.BigEndian.Uint64(value))
				m.offset = record.Offset(binary.BigEndian.Uint64(value[8:]))
			}
		default:
			if !record.InternalHeader(name) {
				m.foreign(string(name), value)
			}
		}
	}
	return m
}

// addNamed adds a header as a message attribute, with the type that the given map lists for the
// header, and reports whether it did. It refuses a value that is invalid for that type, which
// happens if a program that forwarded the record changed the header.
func (m *received) addNamed(named map[string]string, name, value []byte) bool {
	dataType, ok := named[typeKey(name, value)]
	if !ok || !canBeAttribute(string(name), dataType, value) || m.has(string(name)) ||
		strings.HasPrefix(dataType, "Number") && checkNumber("", value) != nil {
		return false
	}
	m.add(string(name), dataType, value)
	return true
}

func canBeAttribute(name, dataType string, value []byte) bool {
	return len(value) > 0 && isAttributeName(name) && (isBinary(dataType) || isText(value))
}

func (m *received) has(name string) bool {
	return slices.ContainsFunc(m.attributes, func(a messageAttribute) bool { return a.Name == name })
}

func (m *received) add(name, dataType string, value []byte) {
	v := attributeValue{DataType: dataType}
	if isBinary(dataType) {
		v.BinaryValue = value
	} else {
		v.StringValue = value
	}
	m.attributes = append(m.attributes, messageAttribute{name, v})
}

// foreign adds another protocol's header as an attribute, if its name is valid in SQS. AMQP's
// internal headers are skipped.
func (m *received) foreign(name string, value []byte) {
	if len(value) == 0 || !isAttributeName(name) || strings.HasPrefix(name, "amqp.") || m.has(name) {
		return
	}
	if isText(value) {
		m.add(name, "String", value)
	} else {
		m.add(name, "Binary", value)
	}
}

func isAttributeName(name string) bool {
	return name != "" && len(name) <= maxAttributeLen && consistsOf(name, nameCharacters+".") && attributeNamed(name)
}

// isID reports whether b can be the id of a group, or of a deduplication: letters,
// digits and punctuation.
func isID(b []byte) bool { return awskey.IsGroupID(b) }

// message converts a delivery to the message in a ReceiveMessage response.
func (r *request) message(d *queues.Delivery, in *receiveInput) message {
	m := fromRecord(&d.Record, r.queue.ID())
	cluster := r.engine.Cluster()
	out := message{
		MessageID:     messageID(cluster, m.partition, m.offset),
		ReceiptHandle: receiptOf(cluster, d.Lease),
		Body:          m.body, BodyMD5: bodySum(m.body),
	}
	for _, a := range m.attributes {
		if selected(in.MessageNames, a.Name) {
			out.Attributes = append(out.Attributes, a)
		}
	}
	out.AttributesMD5 = attributesSum(out.Attributes)
	if len(in.AttributeNames)+len(in.SystemNames) > 0 {
		out.System = r.systemAttributes(d, &m, in)
	}
	return out
}

// systemAttributes returns the system attributes that a receive asks for.
func (r *request) systemAttributes(d *queues.Delivery, m *received, in *receiveInput) (all []queueAttribute) {
	add := func(name, value string) {
		if value != "" && (selected(in.AttributeNames, name) || selected(in.SystemNames, name)) {
			all = append(all, queueAttribute{name, value})
		}
	}
	sender := string(m.sender)
	if sender == "" {
		sender = r.Account
	}
	add("SenderId", sender)
	add("SentTimestamp", strconv.FormatInt(max(0, d.Record.Timestamp), 10))
	add("ApproximateReceiveCount", strconv.FormatInt(int64(d.Attempts)+1, 10))
	add("ApproximateFirstReceiveTimestamp", strconv.FormatInt(r.firstReceive(d, m), 10))
	add("MessageGroupId", string(m.group))
	add("MessageDeduplicationId", string(m.deduplication))
	add(traceHeader, string(m.trace))
	if r.queue.Config().FIFO() {
		add("SequenceNumber", sequenceNumber(d.Record.Offset))
	}
	if m.source != "" && m.source != r.queue.Name() { // otherwise it was redriven
		add("DeadLetterQueueSourceArn", arn(r.Region, r.tenant, m.source))
	}
	return all
}
