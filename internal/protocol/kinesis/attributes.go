package kinesis

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// attributesVersion is the version of the JSON object in a topic's protocol attributes.
const attributesVersion = 1

// attributes holds a stream's Kinesis-specific settings (docs/format/kinesis.md). A topic
// created by another protocol has the zero value.
type attributes struct {
	labels
	OnDemand bool `json:"on-demand,omitempty"`
	// Auto says that records are distributed without regard to their keys.
	Auto      bool       `json:"auto,omitempty"`
	RecordKiB int64      `json:"record-kib,omitempty"`
	WarmMiBps *int64     `json:"warm-mibps,omitempty"`
	KeyID     string     `json:"key-id,omitempty"`
	Metrics   []string   `json:"metrics,omitempty"`
	Consumers []consumer `json:"consumers,omitempty"` // by name
}

// labels holds the tags and resource policy of a stream or a consumer.
type labels struct {
	Tags   map[string]string `json:"tags,omitempty"`
	Policy string            `json:"policy,omitempty"`
}

// consumer is a reader that is registered for enhanced fan-out.
type consumer struct {
	labels
	Name    string `json:"name"`
	Created int64  `json:"created"` // s since the Unix epoch
}

// consumer returns a consumer, nil if there is none.
func (n *attributes) consumer(id consumerID) *consumer {
	for i := range n.Consumers {
		if c := &n.Consumers[i]; c.Name == id.name && (id.created == 0 || id.created == c.Created) {
			return c
		}
	}
	return nil
}

// labelsOf returns a consumer's labels, or the stream's if id names no consumer.
func (n *attributes) labelsOf(id consumerID) *labels {
	if c := n.consumer(id); c != nil {
		return &c.labels
	}
	return &n.labels
}

func (n *attributes) recordKiB() int64 { return cmp.Or(n.RecordKiB, defaultRecordKiB) }

// decodeAttributes reads the Kinesis part of a topic's protocol attributes.
func decodeAttributes(b []byte) (attributes, error) {
	var all struct {
		Version int        `json:"version"`
		Kinesis attributes `json:"kinesis"`
	}
	if len(b) == 0 {
		return attributes{}, nil
	}
	if err := json.Unmarshal(b, &all); err != nil {
		return attributes{}, fmt.Errorf("decoding the attributes of a stream: %w", err)
	}
	if all.Version != attributesVersion {
		return attributes{}, fmt.Errorf("the attributes of a stream have version %d, which this program does not know", all.Version)
	}
	return all.Kinesis, nil
}

// encode returns a copy of the given protocol attributes with n as their Kinesis part. The SQS
// part is preserved.
func (n *attributes) encode(old []byte) ([]byte, error) {
	var others map[string]json.RawMessage
	if len(old) > 0 {
		if err := json.Unmarshal(old, &others); err != nil {
			return nil, fmt.Errorf("decoding the attributes of a stream: %w", err)
		}
	}
	all := map[string]any{"version": attributesVersion}
	for name, member := range others {
		all[name] = member
	}
	all["kinesis"] = n
	b, err := json.Marshal(all)
	if err != nil {
		return nil, fmt.Errorf("encoding the attributes of a stream: %w", err)
	}
	if len(b) > topic.MaxProtocolAttributesLen {
		return nil, errLimit.Say("The tags and policies of a stream and its consumers have at most %d bytes together.", topic.MaxProtocolAttributesLen)
	}
	return b, nil
}

// stream is a view of a topic with its attributes decoded. All requests share it, so the
// attributes are read-only.
type stream struct {
	*shard.Topic
	attributes attributes
	throttle   *throttle     // nil unless the stream asks for Amazon's limits
	turn       atomic.Uint64 // chooses the next shard if attributes.Auto is set
}

func streamOf(t *shard.Topic) *stream {
	return t.ReadProtocolAttributes(shard.KinesisAttributes, func(t *shard.Topic) any {
		s := &stream{Topic: t}
		s.attributes, _ = decodeAttributes(t.ProtocolAttributes) // a newer format is read as empty; request.change refuses to overwrite it
		if s.attributes.Tags[throttleTag] == "on" {
			s.throttle = &throttle{shards: map[int32]*allowance{}}
		}
		return s
	}).(*stream)
}

// change applies the given function to a copy of the stream's attributes, and stores the
// result. After a concurrent change, the function is called again.
func (r *request) change(edit func(*attributes) error) error {
	for {
		t := r.stream.Topic
		n, err := decodeAttributes(t.ProtocolAttributes)
		if err != nil {
			return err
		}
		if err := edit(&n); err != nil {
			return err
		}
		c := &metadata.QueueChange{Was: t.ProtocolAttributes}
		if c.ProtocolAttributes, err = n.encode(t.ProtocolAttributes); err != nil {
			return err
		}
		err = broker.Await(func(done func(error)) { r.Broker.AnnotateTopic(r.Call, t, c, done) })
		if !errors.Is(err, broker.ErrChanged) {
			return err
		}
		if err := r.retry(err); err != nil {
			return err
		}
	}
}

// set is like request.change, for an edit that cannot fail and an operation with an empty
// response.
func (r *request) set(edit func(*attributes)) (*nothing, error) {
	return &nothing{}, r.change(func(n *attributes) error {
		edit(n)
		return nil
	})
}
