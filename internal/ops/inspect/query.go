package inspect

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/sns"
	"github.com/polylog-mq/polylog/internal/protocol/sqs"
	"github.com/polylog-mq/polylog/internal/record"
)

// headerMessageID holds AMQP's property message-id.
const headerMessageID = "message-id"

// Query says which records to find. Each field that is not empty must match.
type Query struct {
	// Text has the syntax of ParseFilter. If it is a UUID, the record with that SQS message id matches too.
	Text string
	// Key is the whole key or routing key.
	Key string
	// ID is a message id of SQS, SNS or AMQP. A Search also takes a Redis entry id.
	ID string
}

// entryID returns ID as a Redis entry id, or nil if it is none.
func (q *Query) entryID() *record.EntryID {
	msText, seqText, _ := strings.Cut(q.ID, "-")
	ms, errTime := strconv.ParseUint(msText, 10, 64)
	seq, errSeq := strconv.ParseUint(seqText, 10, 64)
	if errTime != nil || errSeq != nil {
		return nil
	}
	return &record.EntryID{Time: record.LogTime(ms), Seq: seq}
}

// sqsID returns the id by which alone the query may ask for an SQS message.
func (q *Query) sqsID() (id uuid.UUID, ok bool) {
	if q.Key != "" || q.Text != "" && q.ID != "" {
		return id, false
	}
	return parseSQSID(cmp.Or(q.ID, q.Text))
}

func parseSQSID(text string) (id uuid.UUID, ok bool) {
	text = strings.TrimSpace(text)
	id, err := uuid.Parse(text)
	return id, err == nil && len(text) == len(id.String()) && id.Version() == 4
}

// readsValues reports whether the text has a term that values can match.
func (q *Query) readsValues() bool {
	return slices.ContainsFunc(terms(q.Text), func(t term) bool { return !t.ignoresValue() })
}

// Filter returns a filter that sees decoded keys and values. The error is that of ParseFilter.
func (d *Decoder) Filter(q Query) (Filter, error) {
	hasText, err := ParseFilter(q.Text)
	if err != nil || strings.TrimSpace(q.Text) == "" && q.Key == "" && q.ID == "" {
		return hasText, err
	}
	textID, textIsID := parseSQSID(q.Text)
	hasID, key, decoded := d.idFilter(q.ID), []byte(q.Key), new(record.Record)
	readsValues := q.readsValues()
	return func(rec *record.Record) bool {
		switch {
		case q.ID != "" && !hasID(rec), q.Key != "" && !d.hasKey(rec, key):
			return false
		case q.Text == "", textIsID && d.hasSQSID(rec, textID):
			return true
		}
		if readsValues {
			d.decodeAndCount(decoded, rec)
		} else if d.decode(decoded, rec) {
			d.tally.undecoded++
		}
		return hasText(decoded)
	}, nil
}

// decodeAndCount is decodeInflated, and counts a value that stays unreadable.
func (d *Decoder) decodeAndCount(dst, rec *record.Record) {
	switch cut, failed := d.decodeInflated(dst, rec); {
	case cut:
		d.tally.TooLarge++
	case failed:
		d.tally.undecoded++
	default:
		d.tally.count(dst.Value)
	}
}

func (d *Decoder) hasKey(rec *record.Record, want []byte) bool {
	if bytes.Equal(rec.Key, want) || bytes.Equal(routingKey(rec), want) {
		return true
	}
	key, decoded := d.Key(rec)
	if !decoded {
		return false
	}
	var text string
	return bytes.Equal(key, want) || json.Unmarshal(key, &text) == nil && text == string(want)
}

func (d *Decoder) idFilter(id string) Filter {
	sqsID, isUUID := parseSQSID(id)
	inEnvelope := []byte(`"MessageId":` + strconv.Quote(id))
	return func(rec *record.Record) bool {
		for name, value := range rec.Headers.All() {
			if string(value) == id && (string(name) == headerMessageID || string(name) == sns.HeaderMessageID) {
				return true
			}
		}
		return isUUID && (d.hasSQSID(rec, sqsID) || bytes.Contains(rec.Value, inEnvelope))
	}
}

// readableBySQS reports whether the records have SQS ids, which those of a topic with several partitions lack.
func (d *Decoder) readableBySQS() bool { return len(d.queue.Topic().Partitions) == 1 }

func (d *Decoder) hasSQSID(rec *record.Record, want uuid.UUID) bool {
	return d.readableBySQS() && d.sqsID(rec) == want
}

// sqsID returns the id under which SQS shows a record. A dead letter keeps the id of its origin.
func (d *Decoder) sqsID(rec *record.Record) uuid.UUID {
	partition, offset := d.queue.ID(), rec.Offset
	if origin, _ := rec.Headers.Get(record.HeaderOrigin); len(origin) == 16 {
		partition, offset = record.PartitionID(binary.BigEndian.Uint64(origin)), record.Offset(binary.BigEndian.Uint64(origin[8:]))
	}
	return sqs.MessageID(d.broker.ClusterID(), partition, offset)
}

// messageID returns the id that the clients of the queue know a record by, "" if it has none.
func (d *Decoder) messageID(rec *record.Record) string {
	if _, ofSQS := sqs.DefinitionOf(d.queue); ofSQS {
		return d.sqsID(rec).String()
	}
	id, _ := rec.Headers.Get(headerMessageID)
	return string(excerpt(id))
}
