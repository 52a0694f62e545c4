package brokertest

import (
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/redisgroups"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/redisstream"
)

func (n *Node) createRedisStream(name string) {
	n.tb.Helper()
	if err := n.Await(func(done func(error)) {
		n.CreateStream(nil, "", name, func(_ *shard.Topic, _ bool, err error) { done(err) })
	}); err != nil {
		n.tb.Fatal(err)
	}
}

// expireSoon gives a topic a TTL of one minute, as Redis's EXPIRE does.
func (n *Node) expireSoon(name string) {
	n.tb.Helper()
	p := n.Metadata.Topic(name).Partitions[0]
	cmd := &redisstream.Expire{In: redisstream.In{Partition: p.ID()}, At: record.LogTime(n.Clock.Now().Add(time.Minute).UnixMilli())}
	if err := n.Await(func(done func(error)) { n.RedisGroups.Propose(nil, p, nil, cmd, func(_ any, err error) { done(err) }) }); err != nil {
		n.tb.Fatal(err)
	}
}

// keeps checks that a topic outlives the next minutes, and shows no TTL.
func (n *Node) keeps(name string) {
	n.tb.Helper()
	n.Advance(2 * time.Minute)
	t := n.Metadata.Topic(name)
	if t == nil {
		n.tb.Fatalf("%s has expired again after its restore", name)
	}
	var state redisstream.Stream
	err := n.Await(func(done func(error)) {
		n.RedisGroups.Inspect(t.Partitions[0], redisgroups.Selection{}, func(info *redisgroups.StreamInfo, err error) {
			state = info.State
			done(err)
		})
	})
	if err != nil || state.Expires != 0 || state.Expired {
		n.tb.Errorf("%s has the state %+v, %v", name, state, err)
	}
}

func TestARestoreCancelsAPastExpiry(t *testing.T) {
	n := startWithTrash(t, Options{})
	for _, name := range []string{"expired", "deleted-first", "restored-first"} {
		n.Create(name, 1)
		n.expireSoon(name)
	}
	n.createRedisStream("of-redis")
	n.expireSoon("of-redis")
	n.deleteAs(byPerson, "deleted-first")
	n.restore(n.deleteAs(byPerson, "restored-first"), metadata.RestoreSpec{})

	n.Advance(2 * time.Minute)
	if n.Metadata.Topic("of-redis") != nil || len(n.Metadata.Trash()) != 3 {
		t.Fatalf("the trash has %q, want all but the Redis stream, which must be gone", n.trashNames())
	}
	trashed := n.Metadata.Trash()
	for _, x := range trashed {
		n.restore(x, metadata.RestoreSpec{})
		n.keeps(x.Name)
	}
	n = n.Restart()
	for _, x := range trashed {
		n.keeps(x.Name)
	}
}

// A Redis client with replies off is shard.NoClient, which otherwise deletes permanently.
func TestAnOldRedisStreamGoesToTheTrashWithRepliesOff(t *testing.T) {
	n := startWithTrash(t, Options{})
	n.createRedisStream("old")
	n.Advance(11 * time.Minute)
	n.createRedisStream("young")
	for _, name := range []string{"old", "young"} {
		wantErr(t, "deleting", n.Await(func(done func(error)) { n.DeleteKey(shard.NoClient, n.Metadata.Topic(name), done) }), nil)
	}
	want(t, "the trash", n.trashNames(), "old")
}
