package kinesis

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
)

// Definition describes a stream in a definitions file. A zero field means Amazon's default. The
// values are validated as in the corresponding Kinesis operations, but no permissions are
// checked: the caller must be allowed to import definitions.
type Definition struct {
	Name   string `json:"name"`
	Tenant string `json:"vhost,omitempty"`
	// Shards counts the open shards. They are created with equal ranges of hash keys.
	Shards         int64    `json:"shards,omitempty"`
	Mode           string   `json:"mode,omitempty"`
	RetentionHours int64    `json:"retention_hours,omitempty"`
	RecordKiB      int64    `json:"max_record_kib,omitempty"`
	Distribution   string   `json:"distribution,omitempty"`
	WarmMiBps      *int64   `json:"warm_throughput_mibps,omitempty"`
	KeyID          string   `json:"key_id,omitempty"`
	Metrics        []string `json:"shard_level_metrics,omitempty"`
	labels
	Consumers []consumerDefinition `json:"consumers,omitempty"`
	// ClosedShards counts the shards that were split or merged. An import does not restore
	// closed shards; it uses the count to report that.
	ClosedShards int `json:"closed_shards,omitempty"`
}

type consumerDefinition struct {
	Name string `json:"name"`
	labels
}

// DefinitionOf returns a topic's Kinesis settings, or nil if it has none. The second result is
// true if the topic has the settings that CreateStream gives it, so that the definition is
// enough to recreate the topic.
func DefinitionOf(t *shard.Topic) (d *Definition, whole bool) {
	var members struct{ Kinesis json.RawMessage }
	if !isStream(t) || json.Unmarshal(t.ProtocolAttributes, &members) != nil || members.Kinesis == nil {
		return nil, false
	}
	s := streamOf(t)
	n := &s.attributes
	d = &Definition{
		Name:      t.Name,
		Tenant:    t.Tenant,
		Mode:      provisioned,
		RecordKiB: n.RecordKiB,
		WarmMiBps: n.WarmMiBps,
		KeyID:     n.KeyID,
		Metrics:   n.Metrics,
		labels:    n.labels,
	}
	d.ClosedShards = len(t.Partitions) - len(t.Lineage().Open)
	if n.OnDemand {
		d.Mode = onDemand
	}
	if n.Auto {
		d.Distribution = autoDistribution
	}
	for _, c := range n.Consumers {
		d.Consumers = append(d.Consumers, consumerDefinition{c.Name, c.labels})
	}
	hours := s.retentionHours()
	whole = hours >= minRetentionHours && slices.Equal(t.Config, streamConfig(hours))
	if whole {
		d.Shards, d.RetentionHours = int64(len(t.Lineage().Open)), hours
	}
	return d, whole
}

// plan checks the definition, and returns its attributes and shard count. The given time, in s
// since the Unix epoch, becomes the consumers' registration time.
func (d *Definition) plan(now int64) (n attributes, shards int64, err error) {
	in := createStreamInput{StreamName: aws.Text(d.Name), WarmMiBps: d.WarmMiBps, Tags: d.tagsAfter("")}
	if d.Mode == provisioned || d.Mode != onDemand && d.Shards != 0 { // CreateStream takes no count for an on-demand stream
		in.ShardCount = new(cmp.Or(d.Shards, 1))
	}
	if d.Mode != "" {
		in.Mode = &modeDetails{aws.Text(d.Mode)}
	}
	if d.RecordKiB != 0 {
		in.RecordKiB = &d.RecordKiB
	}
	if d.Distribution != "" {
		in.Distribution = aws.Text(d.Distribution)
	}
	if err := d.check(&in); err != nil {
		return n, 0, err
	}
	if n, shards, err = in.plan(); err != nil {
		return n, 0, err
	}
	n.KeyID, n.Metrics, n.Policy = d.KeyID, d.Metrics, d.Policy
	for _, x := range d.Consumers {
		c := consumer{Name: x.Name, Created: now, labels: labels{Policy: x.Policy}}
		if err := c.addTags(x.tagsAfter("")); err != nil {
			return n, 0, err
		}
		if n.consumer(consumerID{name: c.Name}) != nil {
			return n, 0, fmt.Errorf("it has the consumer %s twice", c.Name)
		}
		n.Consumers = append(n.Consumers, c)
	}
	slices.SortFunc(n.Consumers, func(a, b consumer) int { return cmp.Compare(a.Name, b.Name) })
	return n, cmp.Or(d.Shards, shards), nil
}

func (d *Definition) check(in *createStreamInput) error {
	var v violations
	in.check(&v)
	v.number("shards", &d.Shards, 0, maxOpenShards)
	v.number("retention_hours", new(cmp.Or(d.RetentionHours, minRetentionHours)), minRetentionHours, maxRetentionHours)
	v.length("key_id", aws.Text(d.KeyID), 0, maxKeyIDLen)
	v.number("consumers", new(int64(len(d.Consumers))), 0, maxConsumers)
	for _, m := range d.Metrics {
		v.oneOf("shard_level_metrics", aws.Text(m), shardMetrics...)
	}
	policies := []string{d.Policy}
	for _, c := range d.Consumers {
		v.requiredName("consumers.name", aws.Text(c.Name))
		v.tags(c.tagsAfter(""))
		policies = append(policies, c.Policy)
	}
	for _, p := range policies {
		if err := checkPolicy(p); p != "" && err != nil {
			return err
		}
	}
	return v.err()
}

// Create creates the stream. An existing stream is left unchanged; if it differs from the
// definition, the error wraps broker.ErrNotEquivalent.
func (d *Definition) Create(client shard.Client, b *broker.Broker) error {
	t, err := d.NewTopic(b.Metadata.TopicOf(d.Tenant, d.Name))
	if t == nil {
		return err
	}
	err = createTopic(client, b, *t)
	// Another node imports the same file.
	if existing := b.Metadata.TopicOf(d.Tenant, d.Name); errors.Is(err, broker.ErrTopicExists) && existing != nil {
		_, err = d.NewTopic(existing)
	}
	return err
}

// NewTopic validates the definition, and returns the topic that Create would create. If a topic of that name is given
// as existing, it returns nil, with the result of their comparison.
func (d *Definition) NewTopic(existing *shard.Topic) (*metadata.NewTopic, error) {
	n, shards, err := d.plan(clock.System().Now().Unix())
	switch {
	case err != nil:
		return nil, err
	case existing != nil:
		return nil, d.compare(existing, &n)
	}
	t := &metadata.NewTopic{
		Tenant: d.Tenant, Name: d.Name, Partitions: int32(shards), Replication: -1, AnyKafkaName: true,
		Config: streamConfig(cmp.Or(d.RetentionHours, minRetentionHours)),
	}
	if t.ProtocolAttributes, err = n.encode(nil); err != nil {
		return nil, err
	}
	return t, nil
}

// compare returns an error if an existing topic differs from the definition, whose attributes
// are given as the last parameter.
func (d *Definition) compare(t *shard.Topic, wanted *attributes) error {
	if !isStream(t) {
		return errors.New("a queue has that name")
	}
	s := streamOf(t)
	for i := range wanted.Consumers {
		if c := s.attributes.consumer(consumerID{name: wanted.Consumers[i].Name}); c != nil {
			wanted.Consumers[i].Created = c.Created
		}
	}
	has, _ := s.attributes.encode(nil) // cannot fail: these attributes were encoded before
	want, err := wanted.encode(nil)
	switch open := int64(len(t.Lineage().Open)); {
	case err != nil:
		return err
	case d.Shards != 0 && d.Shards != open:
		return fmt.Errorf("%w: it has %d open shards", broker.ErrNotEquivalent, open)
	case d.RetentionHours != 0 && d.RetentionHours != s.retentionHours():
		return fmt.Errorf("%w: its retention is %d hours", broker.ErrNotEquivalent, s.retentionHours())
	case !bytes.Equal(has, want):
		return fmt.Errorf("%w: its mode, tags, consumers or other settings differ", broker.ErrNotEquivalent)
	}
	return nil
}

// Apply sets the Kinesis attributes on a topic that another protocol's definition has just
// created. That definition determines partitions and retention.
func (d *Definition) Apply(client shard.Client, b *broker.Broker) error {
	t := b.Metadata.TopicOf(d.Tenant, d.Name)
	c, err := d.Change(t)
	if err != nil {
		return err
	}
	return broker.Await(func(done func(error)) { b.AnnotateTopic(client, t, c, done) })
}

// Change validates the definition, and returns the change that Apply would make to a topic, which may be nil.
func (d *Definition) Change(t *shard.Topic) (*metadata.QueueChange, error) {
	switch {
	case !isStream(t):
		return nil, errors.New("the definitions also have it as a kind of object that Kinesis cannot use")
	case d.Shards != 0 || d.RetentionHours != 0:
		return nil, errors.New("the definitions also have it as a topic or stream, which determines its shards and retention")
	}
	n, _, err := d.plan(clock.System().Now().Unix())
	if err != nil {
		return nil, err
	}
	c := &metadata.QueueChange{Was: t.ProtocolAttributes}
	c.ProtocolAttributes, err = n.encode(t.ProtocolAttributes)
	return c, err
}
