package kinesis

import (
	"errors"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

var errTooManyShards = errLimit.Say("This request would exceed the shard limit: a stream has at most %d open shards.", maxOpenShards)

// reshard executes the steps that the given function derives from the stream's history of
// splits and merges. After a concurrent reshard, the function is called again.
func (r *request) reshard(plan func() ([]topic.Step, error)) error {
	for {
		if r.stream.attributes.OnDemand {
			return errValidation.Say("Request is invalid. Stream %s is in On-Demand mode.", r.under(r.stream.Name))
		}
		steps, err := plan()
		if err != nil || len(steps) == 0 {
			return err
		}
		cmd := &topic.Reshard{UUID: r.stream.UUID, Next: r.stream.Lineage().Next(), Expired: r.horizon(), Steps: steps}
		_, err = broker.AwaitValue(func(done func(*shard.Topic, error)) { r.Broker.Metadata.Reshard(r.Call, cmd, done) })
		if !errors.Is(err, broker.ErrChanged) {
			return err
		}
		if err := r.retry(err); err != nil {
			return err
		}
	}
}

func (r *request) noShard(id string) error {
	return errNotFound.Say("Could not find shard %s in stream %s.", id, r.under(r.stream.Name))
}

// openShard returns a shard that may be split or merged.
func (r *request) openShard(id aws.Text) (*topic.KinesisShard, error) {
	number, ok := parseShardID(string(id))
	switch s := r.stream.Lineage().KinesisShard(number); {
	case !ok:
		return nil, r.noShard(string(id))
	case s == nil:
		return nil, r.noShard(shardID(number))
	case s.Closed != 0:
		return nil, errArgument.Say("Shard %s in stream %s has already been merged or split, and thus is not eligible for merging or splitting.",
			id, r.under(r.stream.Name))
	default:
		return s, nil
	}
}

// mayRest refuses to merge shards that other protocols write to: Kafka producers would fail on
// the partition that is left without an open shard.
func (r *request) mayRest(shards ...*topic.KinesisShard) error {
	for _, s := range shards {
		if err := r.fresh(s); err != nil {
			return err
		}
		last, err := r.stream.Partitions[s.Partition].LastUnfenced()
		if err != nil {
			return err
		}
		if at := time.UnixMilli(int64(last)); r.Clock.Now().Sub(at) < quietBeforeMerge {
			return errInUse.Say("Shard %s is partition %d of the topic %s, to which another protocol wrote at %s. "+
				"Kafka's producers cannot follow a merge, so it is refused until %s.",
				shardID(s.Number), s.Partition, r.stream.Name, at.UTC().Format(time.RFC3339), at.Add(quietBeforeMerge).UTC().Format(time.RFC3339))
		}
	}
	return nil
}

type splitShardInput struct {
	streamRef
	Shard aws.Text `aws:"ShardToSplit"`
	At    aws.Text `aws:"NewStartingHashKey"`
}

func (in *splitShardInput) check(v *violations) {
	v.required("newStartingHashKey", in.At != nil)
	v.decimal("newStartingHashKey", in.At, hashKeyDigits)
	v.requiredName("shardToSplit", in.Shard)
	in.streamRef.check(v)
}

func (r *request) splitShard(in *splitShardInput) (*nothing, error) {
	return &nothing{}, r.reshard(func() ([]topic.Step, error) {
		s, err := r.openShard(in.Shard)
		at, ok := parseHashKey(in.At)
		switch {
		case err != nil:
			return nil, err
		case !ok || at.Compare(s.First) <= 0 || at.Previous() == s.First || at.Compare(s.Last) >= 0:
			return nil, errArgument.Say("NewStartingHashKey %s used in SplitShard() on shard %s in stream %s is not both greater than "+
				"one plus the shard's StartingHashKey %s and less than the shard's EndingHashKey %s.",
				in.At, shardID(s.Number), r.under(r.stream.Name), formatHashKey(s.First), formatHashKey(s.Last))
		case len(r.stream.Lineage().Open) >= maxOpenShards:
			return nil, errTooManyShards
		}
		return []topic.Step{{KinesisShard: s.Number, At: at}}, nil
	})
}

type mergeShardsInput struct {
	streamRef
	Shard    aws.Text `aws:"ShardToMerge"`
	Adjacent aws.Text `aws:"AdjacentShardToMerge"`
}

func (in *mergeShardsInput) check(v *violations) {
	v.requiredName("shardToMerge", in.Shard)
	v.requiredName("adjacentShardToMerge", in.Adjacent)
	in.streamRef.check(v)
}

func (r *request) mergeShards(in *mergeShardsInput) (*nothing, error) {
	return &nothing{}, r.reshard(func() ([]topic.Step, error) {
		a, err := r.openShard(in.Shard)
		if err != nil {
			return nil, err
		}
		b, err := r.openShard(in.Adjacent)
		if err != nil {
			return nil, err
		}
		if !a.Precedes(b) { // Amazon takes them only in this order
			return nil, errArgument.Say("Shards %s and %s in stream %s are not an adjacent pair of shards eligible for merging",
				shardID(a.Number), shardID(b.Number), r.under(r.stream.Name))
		}
		return []topic.Step{{KinesisShard: a.Number, Merge: true, With: b.Number}}, r.mayRest(a, b)
	})
}

type shardCountInput struct {
	streamRef
	Target  *int64   `aws:"TargetShardCount"`
	Scaling aws.Text `aws:"ScalingType"`
}

type shardCountOutput struct {
	streamNames
	Current int64 `aws:"CurrentShardCount"`
	Target  int64 `aws:"TargetShardCount"`
}

func (in *shardCountInput) check(v *violations) {
	v.required("targetShardCount", in.Target != nil)
	v.number("targetShardCount", in.Target, 1, topic.MaxPartitionsPerTopic)
	v.oneOf("scalingType", in.Scaling, "UNIFORM_SCALING")
	in.streamRef.check(v)
}

func (r *request) updateShardCount(in *shardCountInput) (*shardCountOutput, error) {
	out := &shardCountOutput{streamNames: r.namesOf(r.stream), Target: *in.Target}
	return out, r.reshard(func() ([]topic.Step, error) {
		l := r.stream.Lineage()
		out.Current = int64(len(l.Open))
		switch {
		case out.Target > maxOpenShards:
			return nil, errTooManyShards
		case r.stream.throttle != nil && (out.Target > 2*out.Current || 2*out.Target < out.Current):
			return nil, errLimit.Say("UpdateShardCount can at most double or halve the %d open shards.", out.Current)
		case out.Target < out.Current:
			if err := r.mayRest(l.Open...); err != nil {
				return nil, err
			}
		}
		return l.Scale(int(out.Target)), nil
	})
}
