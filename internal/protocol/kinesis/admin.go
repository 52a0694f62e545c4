package kinesis

import (
	"context"
	"errors"
	"math/big"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/clock"
	"github.com/polylog-mq/polylog/internal/protocol/aws"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// Admin lets an operator inspect and change one stream, by the rules of the corresponding Kinesis
// operations. It checks no permissions. Its methods block until the change is committed, and
// return an *aws.Error or an error of the broker. It is not safe for concurrent use.
type Admin struct{ r *request }

// NewAdmin returns an Admin for a topic. DefinitionOf must return a definition for that topic.
func NewAdmin(ctx context.Context, b *broker.Broker, t *shard.Topic) Admin {
	s := &service{Options: Options{Broker: b, Clock: clock.System()}}
	return Admin{
		&request{Call: &aws.Call{Context: ctx, Client: shard.ClientOf(ctx)}, service: s, byOperator: true, tenant: t.Tenant, stream: streamOf(t)},
	}
}

// Shard is a shard of a stream, with ids and hash keys in the form that ListShards returns.
type Shard struct {
	*topic.KinesisShard
	ID, FirstKey, LastKey string
	ParentIDs             []string
}

// Shards returns the shards that have not expired, sorted by id.
func (a Admin) Shards() (all []Shard) {
	shards, horizon := a.r.stream.Lineage().KinesisShards, a.r.horizon()
	for i := range shards {
		s := &shards[i]
		if s.Closed != 0 && s.Closed < horizon {
			continue
		}
		described := Shard{KinesisShard: s, ID: shardID(s.Number), FirstKey: formatHashKey(s.First), LastKey: formatHashKey(s.Last)}
		for _, parent := range s.Parents {
			described.ParentIDs = append(described.ParentIDs, shardID(parent))
		}
		all = append(all, described)
	}
	return all
}

// Change sets the number of open shards, as UpdateShardCount does, and the retention. A zero
// leaves that setting as it is. Both values are validated before either is changed.
func (a Admin) Change(shards, retentionHours int64) error {
	var v violations
	v.number("shards", &shards, 0, maxOpenShards)
	if retentionHours != 0 {
		v.number("retentionHours", &retentionHours, minRetentionHours, maxRetentionHours)
	}
	if err := v.err(); err != nil {
		return err
	}
	if shards != 0 && shards != int64(len(a.r.stream.Lineage().Open)) {
		if _, err := a.r.updateShardCount(&shardCountInput{Target: &shards}); err != nil {
			return err
		}
	}
	if retentionHours == 0 {
		return nil
	}
	return a.r.setRetention(retentionHours, retentionHours > a.r.stream.retentionHours())
}

// Split splits an open shard. The second child starts at the given decimal hash key or, if that is
// "", in the middle of the shard's range.
func (a Admin) Split(id, hashKey string) error {
	s, err := a.r.openShard(aws.Text(id))
	if err != nil {
		return err
	}
	if hashKey == "" {
		first, _ := new(big.Int).SetString(formatHashKey(s.First), 10)
		sum, _ := new(big.Int).SetString(formatHashKey(s.Last), 10)
		sum.Add(sum, first).Add(sum, big.NewInt(1))
		hashKey = sum.Rsh(sum, 1).String()
	}
	var v violations
	v.decimal("hashKey", aws.Text(hashKey), hashKeyDigits)
	if err := v.err(); err != nil {
		return err
	}
	_, err = a.r.splitShard(&splitShardInput{Shard: aws.Text(id), At: aws.Text(hashKey)})
	return err
}

// Merge merges two adjacent open shards, which may be given in either order.
func (a Admin) Merge(id, adjacentID string) error {
	s, err := a.r.openShard(aws.Text(id))
	if err != nil {
		return err
	}
	adjacent, err := a.r.openShard(aws.Text(adjacentID))
	if err != nil {
		return err
	}
	if adjacent.Precedes(s) {
		id, adjacentID = adjacentID, id
	}
	_, err = a.r.mergeShards(&mergeShardsInput{Shard: aws.Text(id), Adjacent: aws.Text(adjacentID)})
	return err
}

// RegisterConsumer registers a consumer for enhanced fan-out.
func (a Admin) RegisterConsumer(name string) error {
	var v violations
	v.requiredName("consumerName", aws.Text(name))
	if err := v.err(); err != nil {
		return err
	}
	_, err := a.r.registerConsumer(&registerConsumerInput{Name: aws.Text(name)})
	return err
}

// DeregisterConsumer deletes a registered consumer.
func (a Admin) DeregisterConsumer(name string) error {
	a.r.consumer = consumerID{name: name}
	if a.r.stream.attributes.consumer(a.r.consumer) == nil {
		return errNotFound.Say("Stream %s has no consumer %s.", a.r.stream.Name, name)
	}
	_, err := a.r.deregisterConsumer(nil)
	return err
}

// IsNotFound reports whether an error of Admin means that a shard or consumer does not exist.
func IsNotFound(err error) bool { return errors.Is(err, errNotFound) }

// IsConflict reports whether an error of Admin means that the stream's state forbids the change.
func IsConflict(err error) bool { return errors.Is(err, errInUse) || errors.Is(err, errLimit) }
