package deadletter

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/polylog-mq/polylog/internal/record"
)

// The headers of a record that the broker itself reads and writes
// (docs/reference/mapping.md).
const (
	// HeaderDeaths holds the record's dead-lettering history, as JSON. It is the first header.
	HeaderDeaths = "polylog.deaths"
	// HeaderOrigin holds a record's original partition and offset, by which SQS
	// identifies it: 8 bytes each, big endian.
	HeaderOrigin = record.HeaderOrigin
	// HeaderExchange and HeaderRoutingKey say how AMQP has routed the record.
	HeaderExchange   = "amqp.exchange"
	HeaderRoutingKey = "amqp.routing-key"
	// HeaderProperties holds the AMQP properties in wire format, flags first. HeaderBlindCopies
	// holds, as a JSON array, the routing keys of the BCC header, which is removed from the
	// properties.
	HeaderProperties  = record.HeaderAMQPProperties
	HeaderBlindCopies = record.HeaderAMQPBlindCopies
	// HeaderAnnotations holds the annotations that a consumer gave the record in an earlier queue.
	HeaderAnnotations = record.HeaderAMQPAnnotations
)

// Death records that a record was dead-lettered from a queue for a reason, once or more, like
// an entry of RabbitMQ's x-death header. A record's history has the latest first, and each
// (queue, reason) once.
type Death struct {
	Queue  string `json:"queue"`
	Reason string `json:"reason"` // rejected, expired, maxlen, delivery_limit
	Count  int64  `json:"count"`
	// Time is when the record was first dead-lettered, in ms since the Unix epoch.
	Time int64 `json:"time"`
	// Exchange and Keys are where the record was published before it came to the
	// queue.
	Exchange string   `json:"exchange"`
	Keys     []string `json:"routing-keys"`
	// Rekeyed is set if dead-lettering replaced Keys with another routing key.
	Rekeyed bool `json:"rekeyed,omitempty"`
	// FirstReceive is when the record was first received, in ms since the Unix epoch, if it was
	// dead-lettered for exceeding a receive limit; 0 if unknown.
	FirstReceive int64 `json:"first-receive,omitempty"`
}

// Deaths returns a record's history of dead-lettering, nil if it has none.
func Deaths(r *record.Record) ([]Death, error) {
	value, ok := r.Headers.Get(HeaderDeaths)
	if !ok {
		return nil, nil
	}
	var history []Death
	if err := json.Unmarshal(value, &history); err != nil {
		return nil, fmt.Errorf("%w: the header %s: %w", record.ErrInvalid, HeaderDeaths, err)
	}
	return history, nil
}

// FirstReceive returns when a record that is now in queue was first received in the queues that
// dead-lettered it, 0 if that is not known. It also returns 0 for a record that was redriven to
// its original queue.
func FirstReceive(history []Death, queue string) int64 {
	if len(history) == 0 || history[0].Queue == queue {
		return 0
	}
	return history[0].FirstReceive
}

// AddDeath adds one dead-lettering event to a record's history.
func AddDeath(history []Death, d Death) []Death {
	for i, old := range history {
		if old.Queue == d.Queue && old.Reason == d.Reason {
			d.Count, d.Time = old.Count+1, old.Time
			d.Exchange, d.Keys, d.Rekeyed = old.Exchange, old.Keys, old.Rekeyed || d.Rekeyed
			history = append(history[:i:i], history[i+1:]...)
			break
		}
	}
	return append([]Death{d}, history...)
}

// Cycles reports whether dead-lettering a record to queue would return it to a queue that it
// has already left, with no consumer having rejected it in between. Such a record is dropped,
// since it would loop forever.
func Cycles(history []Death, queue string) bool {
	for _, d := range history {
		if d.Reason == "rejected" {
			return false
		}
		if d.Queue == queue {
			return true
		}
	}
	return false
}

// WithOrigin returns a copy of r for another partition, with HeaderOrigin added unless
// present. Key and value are shared.
func WithOrigin(r *record.Record, partition record.PartitionID, offset record.Offset) record.Record {
	out := record.Record{Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
	known := false
	for name, value := range r.Headers.All() {
		known = known || string(name) == HeaderOrigin
		out.Headers.Add(string(name), value)
	}
	if !known {
		place := binary.BigEndian.AppendUint64(nil, uint64(partition))
		out.Headers.Add(HeaderOrigin, binary.BigEndian.AppendUint64(place, uint64(offset)))
	}
	return out
}

// WithAnnotations returns a copy of r with the given HeaderAnnotations in place of an earlier one, or r
// itself if annotations is empty. Key and value are shared.
func WithAnnotations(r *record.Record, annotations []byte) *record.Record {
	if len(annotations) == 0 {
		return r
	}
	out := *r
	out.Headers = record.Headers{}
	for name, value := range r.Headers.All() {
		if string(name) != HeaderAnnotations || !record.HiddenHeader(name, value) { // a client's own header stays
			out.Headers.Add(string(name), value)
		}
	}
	out.Headers.Add(HeaderAnnotations, annotations)
	return &out
}

// Letter returns the record to publish for a dead-lettered record.
func Letter(r *record.Record, history []Death, exchange, key []byte) (record.Record, error) {
	value, err := json.Marshal(history)
	if err != nil {
		return record.Record{}, fmt.Errorf("writing the history of a dead letter: %w", err)
	}
	out := record.Record{Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
	out.Headers.Add(HeaderDeaths, value)
	for name, value := range r.Headers.All() {
		switch string(name) {
		case HeaderDeaths:
			continue
		case HeaderExchange:
			value = exchange
		case HeaderRoutingKey:
			value = key
		case HeaderBlindCopies:
			if history[0].Rekeyed {
				continue
			}
		}
		out.Headers.Add(string(name), value)
	}
	return out, nil
}
