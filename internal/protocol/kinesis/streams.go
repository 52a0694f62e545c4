package kinesis

import (
	"errors"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/access"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// active is the only status of streams and consumers, because a change is complete by the time
// its response is sent.
const active = "ACTIVE"

type createStreamInput struct {
	StreamName   aws.Text     `aws:"StreamName"`
	ShardCount   *int64       `aws:"ShardCount"`
	Mode         *modeDetails `aws:"StreamModeDetails"`
	Tags         []tag        `aws:"Tags,,map"`
	RecordKiB    *int64       `aws:"MaxRecordSizeInKiB"`
	Distribution aws.Text     `aws:"RecordDistributionStrategy"`
	WarmMiBps    *int64       `aws:"WarmThroughputMiBps"`
}

func (in *createStreamInput) check(v *violations) {
	v.number("shardCount", in.ShardCount, 1, topic.MaxPartitionsPerTopic)
	v.requiredName("streamName", in.StreamName)
	v.number("maxRecordSizeInKiB", in.RecordKiB, defaultRecordKiB, maxRecordKiB)
	v.warmThroughput(in.WarmMiBps)
	v.tags(in.Tags)
	in.Mode.check(v)
	if in.Distribution != nil {
		v.distribution(in.Distribution)
	}
}

func (in *createStreamInput) locate(r *request) error {
	return r.allowed(access.Topic, string(in.StreamName))
}

// plan returns the stream's attributes and shard count.
func (in *createStreamInput) plan() (n attributes, shards int64, err error) {
	n = attributes{OnDemand: in.ShardCount == nil, Auto: string(in.Distribution) == autoDistribution, WarmMiBps: in.WarmMiBps}
	if in.Mode != nil {
		n.OnDemand = in.Mode.onDemand()
	}
	if in.RecordKiB != nil {
		n.RecordKiB = *in.RecordKiB
	}
	switch {
	case n.OnDemand && in.ShardCount != nil:
		return n, 0, errArgument.Say("ShardCount cannot be set while creating stream in On-Demand StreamMode")
	case n.OnDemand:
		shards = onDemandShards
	case n.Auto:
		return n, 0, errAutoProvisioned
	case in.ShardCount == nil:
		return n, 0, errArgument.Say("A stream in PROVISIONED mode needs a ShardCount.")
	case *in.ShardCount > maxOpenShards:
		return n, 0, errTooManyShards
	default:
		shards = *in.ShardCount
	}
	err = n.addTags(in.Tags)
	return n, shards, err
}

// streamConfig returns the settings of a stream's topic, sorted by name.
func streamConfig(retentionHours int64) []metadata.Config {
	return []metadata.Config{
		{Name: "cleanup.policy", Value: "delete"}, // whatever the defaults of the brokers are
		{Name: "max.message.bytes", Value: strconv.Itoa(maxBatch)},
		{Name: "message.timestamp.type", Value: "LogAppendTime"}, // so that AT_TIMESTAMP goes by arrival
		{Name: "retention.bytes", Value: "-1"},
		{Name: "retention.ms", Value: millis(time.Duration(retentionHours) * time.Hour)},
		{Name: "segment.ms", Value: millis(segmentSpan)},
	}
}

func (r *request) createStream(in *createStreamInput) (*nothing, error) {
	n, shards, err := in.plan()
	if err != nil {
		return nil, err
	}
	t := metadata.NewTopic{
		Tenant:      r.tenant,
		Name:        string(in.StreamName),
		Partitions:  int32(shards),
		Replication: -1,
		Config:      streamConfig(minRetentionHours),
	}
	if t.ProtocolAttributes, err = n.encode(nil); err != nil {
		return nil, err
	}
	if !r.Broker.Metadata.Tenant(r.tenant) {
		if _, err := broker.AwaitValue(func(done func(bool, error)) {
			r.Broker.Metadata.CreateTenant(r.Call, r.tenant, metadata.TenantInfo{}, done)
		}); err != nil {
			return nil, err
		}
	}
	switch err := createTopic(r.Call, r.Broker, t); {
	case !errors.Is(err, broker.ErrTopicExists):
		return &nothing{}, err
	case r.isQueue(t.Name):
		return nil, errInUse.Say("The name %s is that of a queue: streams and queues share their names here.", r.under(t.Name))
	}
	return nil, errInUse.Say("Stream %s already exists.", r.under(t.Name))
}

// createTopic creates a stream's topic. If the stream's name is already taken as a Kafka topic
// name, the topic gets a different Kafka name.
func createTopic(client shard.Client, b *broker.Broker, t metadata.NewTopic) error {
	t.AnyKafkaName = true
	return awaitTopic(func(done func([]metadata.TopicResult)) {
		b.Metadata.CreateTopics(client, []metadata.NewTopic{t}, false, done)
	})
}

func (r *request) isQueue(name string) bool {
	t := r.Broker.Metadata.TopicOf(r.tenant, name)
	return t != nil && !isStream(t)
}

func millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// awaitTopic waits for a change of one topic.
func awaitTopic(start func(done func([]metadata.TopicResult))) error {
	return broker.Await(func(done func(error)) {
		start(func(results []metadata.TopicResult) { done(results[0].Err) })
	})
}

type deleteStreamInput struct {
	streamRef
	Enforce bool `aws:"EnforceConsumerDeletion"`
}

func (r *request) deleteStream(in *deleteStreamInput) (*nothing, error) {
	for {
		err := r.tryDeleting(in.Enforce)
		if !errors.Is(err, broker.ErrChanged) {
			return &nothing{}, err
		}
		if err := r.retry(err); err != nil {
			return nil, err
		}
	}
}

// tryDeleting fails with broker.ErrChanged if a consumer may have been registered since the stream was looked up.
func (r *request) tryDeleting(withConsumers bool) error {
	if len(r.stream.attributes.Consumers) > 0 && !withConsumers {
		return errInUse.Say("Stream %s has registered consumers: deregister them, or set EnforceConsumerDeletion.", r.under(r.stream.Name))
	}
	if err := r.stream.Mirror.Phase.Refusal(); err != nil {
		return err
	}
	if !withConsumers {
		return broker.Await(func(done func(error)) { r.Broker.Metadata.DeleteUnchanged(r.Call, r.stream.Topic, done) })
	}
	return awaitTopic(func(done func([]metadata.TopicResult)) {
		r.Broker.Metadata.DeleteTopics(r.Call, []metadata.TopicRef{{UUID: r.stream.UUID}}, done)
	})
}

// streamNames is how answers name a stream.
type streamNames struct {
	Name string `aws:"StreamName"`
	ARN  string `aws:"StreamARN"`
}

func (r *request) namesOf(s *stream) streamNames { return streamNames{s.Name, r.arnOf(s)} }

type streamSummary struct {
	streamNames
	Status  string        `aws:"StreamStatus"`
	Mode    modeDetails   `aws:"StreamModeDetails"`
	Created aws.Timestamp `aws:"StreamCreationTimestamp"`
}

func (r *request) summaryOf(s *stream) streamSummary {
	mode := provisioned
	if s.attributes.OnDemand {
		mode = onDemand
	}
	return streamSummary{r.namesOf(s), active, modeDetails{aws.Text(mode)}, aws.Timestamp(s.Created / 1000 * 1000)}
}

// streamFacts holds the members common to DescribeStream and DescribeStreamSummary.
type streamFacts struct {
	streamSummary
	Retention  int64             `aws:"RetentionPeriodHours"`
	Monitoring []enhancedMetrics `aws:"EnhancedMonitoring"`
	Encryption string            `aws:"EncryptionType"`
	KeyID      string            `aws:"KeyId"`
}

type enhancedMetrics struct {
	Metrics []string `aws:"ShardLevelMetrics,,always"`
}

func (r *request) facts() streamFacts {
	s := r.stream
	f := streamFacts{r.summaryOf(s), s.retentionHours(), []enhancedMetrics{{s.attributes.Metrics}}, unencrypted, s.attributes.KeyID}
	if f.KeyID != "" {
		f.Encryption = kms
	}
	return f
}

type describeStreamInput struct {
	streamRef
	Limit *int64   `aws:"Limit"`
	After aws.Text `aws:"ExclusiveStartShardId"`
}

type describeStreamOutput struct {
	Description streamDescription `aws:"StreamDescription"`
}

type streamDescription struct {
	streamFacts
	Shards []shardDescription `aws:"Shards,,always"`
	More   bool               `aws:"HasMoreShards"`
}

func (in *describeStreamInput) check(v *violations) {
	v.number("limit", in.Limit, 1, maxAsked)
	v.name("exclusiveStartShardId", in.After)
	in.streamRef.check(v)
}

func (r *request) describeStream(in *describeStreamInput) (*describeStreamOutput, error) {
	shards, next := r.shardPage(token{shard: r.firstAfter(in.After)}, limitOf(in.Limit, namesPerPage))
	return &describeStreamOutput{streamDescription{r.facts(), shards, next != nil}}, nil
}

type describeSummaryOutput struct {
	Summary descriptionSummary `aws:"StreamDescriptionSummary"`
}

type descriptionSummary struct {
	streamFacts
	OpenShards   int64           `aws:"OpenShardCount"`
	Consumers    int64           `aws:"ConsumerCount"`
	RecordKiB    int64           `aws:"MaxRecordSizeInKiB"`
	Distribution string          `aws:"RecordDistributionStrategy"`
	Warm         *warmThroughput `aws:"WarmThroughput"`
}

func (r *request) describeSummary(*streamRef) (*describeSummaryOutput, error) {
	n := &r.stream.attributes
	s := descriptionSummary{
		streamFacts: r.facts(), OpenShards: int64(len(r.stream.Lineage().Open)), Consumers: int64(len(n.Consumers)), RecordKiB: n.recordKiB(),
	}
	switch {
	case n.Auto:
		s.Distribution = autoDistribution
	case n.OnDemand:
		s.Distribution = keyDistribution
	}
	if n.WarmMiBps != nil {
		s.Warm = &warmThroughput{*n.WarmMiBps, *n.WarmMiBps}
	}
	return &describeSummaryOutput{s}, nil
}

type listStreamsInput struct {
	anyStream
	Limit     *int64   `aws:"Limit"`
	After     aws.Text `aws:"ExclusiveStartStreamName"`
	NextToken aws.Text `aws:"NextToken"`
}

type listStreamsOutput struct {
	Names     []string        `aws:"StreamNames,,always"`
	Summaries []streamSummary `aws:"StreamSummaries,,always"`
	More      bool            `aws:"HasMoreStreams"`
	NextToken string          `aws:"NextToken"`
}

func (in *listStreamsInput) check(v *violations) {
	v.number("limit", in.Limit, 1, maxAsked)
	v.name("exclusiveStartStreamName", in.After)
}

func (r *request) listStreams(in *listStreamsInput) (*listStreamsOutput, error) {
	after := string(in.After)
	if in.NextToken != nil {
		if err := r.redeem(streamsToken, in.NextToken); err != nil {
			return nil, err
		}
		after = r.token.word
	}
	out := new(listStreamsOutput)
	for s := range r.streams {
		if s.Name <= after {
			continue
		}
		if n := len(out.Names); n == limitOf(in.Limit, namesPerPage) {
			out.More, out.NextToken = true, r.issue(streamsToken, token{word: out.Names[n-1]})
			break
		}
		out.Names, out.Summaries = append(out.Names, s.Name), append(out.Summaries, r.summaryOf(s))
	}
	return out, nil
}
