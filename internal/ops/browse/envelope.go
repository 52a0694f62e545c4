package browse

import (
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/broker/deadletter"
	"github.com/polylog-mq/polylog/internal/ops/apitypes"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/field"
	"github.com/polylog-mq/polylog/internal/protocol/rabbit/message"
	"github.com/polylog-mq/polylog/internal/record"
)

// ownHeaders are the headers that a protocol or the broker adds.
var ownHeaders = []string{
	deadletter.HeaderDeaths, deadletter.HeaderExchange, deadletter.HeaderRoutingKey, deadletter.HeaderProperties, deadletter.HeaderBlindCopies,
	"sqs.types", "sqs.deduplication-id", "sqs.trace", "sqs.sender",
}

// Field is a header or a property. Its value may point into the record.
type Field struct {
	Name  string
	Value []byte
}

// Envelope is what a record has besides its key and value.
type Envelope struct {
	// Protocol says in words how the record was written, as far as its headers show that.
	Protocol string
	// Headers were set by the sender. Properties were added by a protocol.
	Headers, Properties []Field
}

// EnvelopeOf separates the sender's headers from the protocol's properties.
func EnvelopeOf(rec *record.Record) (e Envelope) {
	var p field.Properties
	encoded, ofAMQP := rec.Headers.Get(deadletter.HeaderProperties)
	ofAMQP = ofAMQP && p.Parse(encoded) == nil
	e.Protocol = "Kafka, Kinesis, SQS or the console" // these producers do not always add a header
	if ofAMQP {
		e.Protocol = "AMQP"
	}
	for name, value := range rec.Headers.All() {
		switch key := string(name); {
		case key == record.HeaderSQSNamedTypes: // duplicates the header sqs.types
		case strings.HasPrefix(key, "sqs."):
			e.Protocol = "SQS"
			e.Properties = append(e.Properties, Field{strings.TrimPrefix(key, "sqs."), value})
		case strings.HasPrefix(key, "redis."):
			e.Protocol = "Redis"
		case slices.Contains(ownHeaders, key), record.HiddenHeader(name, value):
			if key == deadletter.HeaderExchange || key == deadletter.HeaderRoutingKey {
				e.Properties = append(e.Properties, Field{strings.TrimPrefix(key, "amqp."), value})
			}
		case ofAMQP && isProperty(&p, key):
			e.Properties = append(e.Properties, Field{key, value})
		default:
			e.Headers = append(e.Headers, Field{key, value})
		}
	}
	e.Headers = append(e.Headers, AnnotationsOf(rec)...)
	if ofAMQP && p.Flags&field.HasDeliveryMode != 0 {
		e.Properties = append(e.Properties, Field{
			"delivery-mode",
			[]byte(map[bool]string{true: "2, persistent", false: "1, transient"}[p.DeliveryMode == 2]),
		})
	}
	if ofAMQP && p.Flags&field.HasExpiration != 0 {
		e.Properties = append(e.Properties, Field{"expiration", []byte(string(p.Expiration) + " ms")})
	}
	return e
}

// AnnotationsOf returns the annotations with a text that AMQP 1.0 consumers have added to a dead letter.
func AnnotationsOf(rec *record.Record) (all []Field) {
	stored, _ := rec.Headers.Get(record.HeaderAMQPAnnotations)
	added, _ := message.ParseAnnotations(stored)
	for name, v := range added.All() {
		if text, ok := v.Str(); ok {
			all = append(all, Field{string(name), text})
		}
	}
	return all
}

// isProperty reports whether the record header with this name holds an AMQP property, rather
// than an entry of the AMQP headers table.
func isProperty(p *field.Properties, name string) bool {
	flag, ok := map[string]uint16{
		"content-type":     field.HasContentType,
		"content-encoding": field.HasContentEncoding,
		"correlation-id":   field.HasCorrelationID,
		"reply-to":         field.HasReplyTo,
		"message-id":       field.HasMessageID,
		"type":             field.HasType,
		"user-id":          field.HasUserID,
		"app-id":           field.HasAppID,
		"priority":         field.HasPriority,
		"timestamp":        field.HasTimestamp,
	}[name]
	return ok && p.Flags&flag != 0
}

// PathOf returns the queues from which a record was dead-lettered, the latest first. It returns nil if there are
// none, or if the header was not written by the broker.
func PathOf(rec *record.Record) (path []apitypes.Hop) {
	deaths, err := deadletter.Deaths(rec)
	if err != nil {
		return nil
	}
	for i := range deaths {
		d := &deaths[i]
		path = append(path, apitypes.Hop{Queue: d.Queue, Reason: d.Reason, Count: d.Count, Time: d.Time})
	}
	return path
}
