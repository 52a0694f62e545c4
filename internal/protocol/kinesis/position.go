package kinesis

import (
	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// The types of iterators, beside atTimestamp.
const (
	atSequence    = "AT_SEQUENCE_NUMBER"
	afterSequence = "AFTER_SEQUENCE_NUMBER"
	trimHorizon   = "TRIM_HORIZON"
	latest        = "LATEST"
)

var iteratorTypes = []string{afterSequence, latest, atTimestamp, atSequence, trimHorizon}

// position is where a reader wants to begin.
type position struct {
	Type      aws.Text       `aws:"Type"`
	Sequence  aws.Text       `aws:"SequenceNumber"`
	Timestamp *aws.Timestamp `aws:"Timestamp"`
}

// shard returns the stream's shard with the given number, for reading. A shard that this node
// does not know may be a new child shard that another node has already reported, and KCL treats
// a missing shard as ended. So the shard is reported missing only after checking the cluster's
// latest list of shards.
func (r *request) shard(number int32) (*topic.KinesisShard, error) {
	for number >= r.stream.Lineage().Next() {
		next, err := broker.AwaitValue(func(done func(int32, error)) { r.Broker.Metadata.NextKinesisShard(r.stream.Topic, done) })
		if err != nil {
			return nil, err
		}
		if number >= next {
			break
		}
		if err := r.retry(aws.ErrUnavailable.Say("The stream is being resharded.")); err != nil {
			return nil, err
		}
	}
	if s := r.stream.Lineage().KinesisShard(number); s != nil {
		return s, nil
	}
	return nil, errNotFound.Say("Shard %s in stream %s does not exist", shardID(number), r.under(r.stream.Name))
}

// fresh waits until this node has all records of a shard that any node has acknowledged.
func (r *request) fresh(s *topic.KinesisShard) error {
	if s.Partition == topic.NoPartition {
		return nil
	}
	return broker.Await(func(done func(error)) { r.Broker.ReadBarrier(r.stream.Partitions[s.Partition].Shard(), done) })
}

// seek returns a cursor at position p in the shard with the given id.
func (r *request) seek(id aws.Text, p *position) (*cursor, error) {
	number, ok := parseShardID(string(id))
	if !ok {
		return nil, r.noShard(string(id))
	}
	s, err := r.shard(number)
	if err != nil {
		return nil, err
	}
	c, kind := &cursor{shard: s, recoveries: r.recoveries(s)}, string(p.Type)
	if err := r.fresh(s); err != nil {
		return nil, err
	}
	const either = "Must either specify (1) AT_SEQUENCE_NUMBER or AFTER_SEQUENCE_NUMBER and StartingSequenceNumber or " +
		"(2) TRIM_HORIZON or LATEST and no StartingSequenceNumber. Request specified %s and %s StartingSequenceNumber."
	switch bySequence := kind == atSequence || kind == afterSequence; {
	case bySequence && p.Sequence == nil:
		err = errArgument.Say(either, kind, "no")
	case bySequence:
		c.next, err = r.offsetOfSequence(s, p.Sequence, kind == afterSequence)
		q, _ := parseSequence(p.Sequence)
		c.following = q.index > 0 || q.behind // a shard's StartingSequenceNumber asks for the oldest record
	case p.Sequence != nil:
		err = errArgument.Say(either, kind, "also a")
	case kind == latest:
		var x shard.Extent
		x, _, err = r.stream.Extent(s)
		c.next, c.following = x.To, s.Closed == 0
	case kind == atTimestamp:
		c.next, err = r.offsetOfTime(s, p.Timestamp)
		c.following = s.Closed == 0
	}
	return c, err
}

func (r *request) offsetOfSequence(s *topic.KinesisShard, digits aws.Text, after bool) (record.Offset, error) {
	const invalid = "StartingSequenceNumber %s used in GetShardIterator on shard %s in stream %s is invalid%s."
	var err error
	q, ok := parseSequence(digits)
	if ok && q.shard == s.Number && q.opened == s.Second {
		if q, err = r.surviving(s, q); err != nil {
			return 0, err
		}
	}
	x, _, err := r.stream.Extent(s)
	switch {
	case err != nil:
		return 0, err
	case !ok:
		return 0, errArgument.Say(invalid, digits, shardID(s.Number), r.under(r.stream.Name), "")
	case q.shard != s.Number:
		return 0, errArgument.Say("Invalid StartingSequenceNumber. It encodes %s, while it was used in a call to a shard with %s",
			shardID(q.shard), shardID(s.Number))
	case q.opened != s.Second || q.index > x.To && q.index != endIndex && s.Closed == 0:
		return 0, errArgument.Say(invalid, digits, shardID(s.Number), r.under(r.stream.Name), " because it did not come from this stream")
	case after || q.behind:
		return q.index, nil
	default:
		return max(q.index-1, 0), nil
	}
}

func (r *request) offsetOfTime(s *topic.KinesisShard, t *aws.Timestamp) (record.Offset, error) {
	x, log, err := r.stream.Extent(s)
	switch now := r.now(); {
	case err != nil:
		return 0, err
	case t == nil:
		return 0, errArgument.Say("Must specify timestampInMillis parameter for iterator of type AT_TIMESTAMP. Current request has no timestamp parameter.")
	case int64(*t) > now+clockSkew.Milliseconds():
		return 0, errArgument.Say("The timestampInMillis parameter cannot be greater than the currentTimestampInMillis. "+
			"timestampInMillis: %d, currentTimestampInMillis: %d", *t, now)
	case x.From == x.To:
		return x.To, nil
	}
	found, err := log.OffsetForTime(int64(*t), x.To)
	if found.Offset < 0 {
		return x.To, err
	}
	return found.Offset, err
}

type getIteratorInput struct {
	streamRef
	ShardID   aws.Text       `aws:"ShardId"`
	Type      aws.Text       `aws:"ShardIteratorType"`
	Sequence  aws.Text       `aws:"StartingSequenceNumber"`
	Timestamp *aws.Timestamp `aws:"Timestamp"`
	DryRun    bool           `aws:"DryRun"`
}

type getIteratorOutput struct {
	Iterator string `aws:"ShardIterator"`
}

func (in *getIteratorInput) check(v *violations) {
	v.requiredName("shardId", in.ShardID)
	v.oneOf("shardIteratorType", in.Type, iteratorTypes...)
	v.decimal("startingSequenceNumber", in.Sequence, sequenceDigits)
	in.streamRef.check(v)
}

func (r *request) getIterator(in *getIteratorInput) (*getIteratorOutput, error) {
	p := &position{in.Type, in.Sequence, in.Timestamp}
	c, err := r.seek(in.ShardID, p)
	switch {
	case err != nil:
		return nil, err
	case in.DryRun:
		return nil, errDryRun
	}
	if err := r.arrive(c, p); err != nil {
		return nil, err
	}
	return &getIteratorOutput{r.iteratorOf(c)}, nil
}

func (r *request) iteratorOf(c *cursor) string {
	return r.issue(iteratorToken, token{shard: c.shard.Number, at: int64(c.next), recoveries: c.recoveries, following: c.following})
}
