package sim

import (
	"math"
	"strings"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/metadata"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// fuzzer sends invalid requests. Commands are logged before they are validated, so a command
// that panics when it is applied would crash every node at every start. The only check is that
// the nodes survive.
type fuzzer struct {
	w      *world
	ending bool
}

func (c *fuzzer) begin()       { c.w.after(around(c.w.clients, time.Second), c.tick) }
func (c *fuzzer) finish()      { c.ending = true }
func (c *fuzzer) busy() string { return "" }

func (c *fuzzer) tick() {
	if c.ending {
		return
	}
	c.w.after(around(c.w.clients, time.Second), c.tick)
	c.w.cover.Fuzzed++
	n := c.w.randomNode()
	if l := c.w.leader(record.ShardID(c.w.clients.IntN(int(c.w.groupCount())))); l != nil {
		n = l
	}
	c.w.ask(n, 0, func(b *broker.Broker, _ func(func())) {
		switch c.w.clients.IntN(5) {
		case 0:
			c.records(b)
		case 1:
			c.offsets(b)
		case 2:
			c.membership(b)
		case 3:
			c.transactions(b)
		default:
			c.topics(b)
		}
	}, func() {})
}

// odd returns a boundary value.
func (c *fuzzer) odd() int64 {
	all := []int64{-1, 0, 1, -2, math.MaxInt64, math.MinInt64, math.MaxInt32, math.MinInt32, 1 << 40, -1 << 40}
	return all[c.w.clients.IntN(len(all))]
}

func (c *fuzzer) name() string {
	all := []string{"", "junk", ".", "..", "a/b", "\x00", strings.Repeat("x", 250), strings.Repeat("y", group.MaxName+1), "junk-2"}
	return all[c.w.clients.IntN(len(all))]
}

// records sends well-formed batches with extreme producer ids and timestamps to the fuzzer's
// own topic.
func (c *fuzzer) records(b *broker.Broker) {
	p := partitionAt(b, "junk", 0)
	if p == nil {
		b.Metadata.CreateTopics(nil, []metadata.NewTopic{{Name: "junk", Partitions: 1, Replication: -1}}, false, func([]metadata.TopicResult) {})
		return
	}
	h := record.Template(record.None)
	h.ProducerID, h.ProducerEpoch, h.BaseSequence = c.odd(), int16(c.odd()), int32(c.odd())
	var builder record.Builder
	builder.Reset(h)
	for range 1 + c.w.clients.IntN(3) {
		builder.Add(record.Record{Timestamp: c.odd() / 2, Value: []byte(c.name())})
	}
	batch, err := builder.AppendTo(nil)
	if err != nil {
		return
	}
	if _, err := record.Validate(batch, record.Checks{Produced: true}); err != nil {
		return // the protocol layer would reject it
	}
	p.Append(&shard.Append{Batch: batch, Done: func(*shard.Append) {}})
	p.DeleteRecords(nil, record.Offset(c.odd()), func(record.Offset, error) {})
}

// offsets commits and deletes invalid offsets.
func (c *fuzzer) offsets(b *broker.Broker) {
	g := "junk-group"
	commit := &group.Commit{Group: g, Member: c.name(), Generation: int32(c.odd()), Retention: c.odd()}
	for range c.w.clients.IntN(3) {
		commit.Topics = append(commit.Topics, group.CommitTopic{
			Topic: record.TopicID(c.odd()), Name: c.name(),
			Partitions: []group.CommitPartition{{
				Partition: int32(c.odd()),
				Offset:    record.Offset(c.odd()),
				Epoch:     record.Epoch(c.odd()),
				Metadata:  c.name(),
			}},
		})
	}
	if c.w.clients.IntN(2) == 0 {
		commit.Member, commit.Generation = "", -1
	}
	b.Groups.CommitOffsets(commit, func(error) {})
	b.Groups.DeleteOffsets(&group.DeleteOffsets{Group: g, Topics: []group.DeleteTopic{{
		Topic: record.TopicID(c.odd()), Name: c.name(), Partitions: []int32{int32(c.odd())},
	}}}, func([]error, error) {})
	if c.w.clients.IntN(10) == 0 {
		b.DeleteGroup(nil, c.name(), func(error) {})
	}
}

// membership joins, syncs and leaves with invalid arguments.
func (c *fuzzer) membership(b *broker.Broker) {
	g := "junk-members"
	b.Groups.JoinGroup(&group.Join{
		Group: g, Member: c.name(), Instance: c.name(), ClientID: c.name(), SessionTimeout: int32(c.odd()), RebalanceTimeout: int32(c.odd()),
		ProtocolType: c.name(), Protocols: []group.Protocol{{Name: c.name(), Metadata: []byte(c.name())}},
	}, func(group.JoinReply) {})
	b.Groups.JoinGroup(&group.Join{
		Group: g, SessionTimeout: group.MinSessionTimeout, RebalanceTimeout: int32(c.odd()), ProtocolType: "consumer",
		Protocols: []group.Protocol{{Name: "range"}},
	}, func(r group.JoinReply) {
		b.Groups.SyncGroup(&group.Sync{Group: g, Member: r.Member, Generation: r.Generation, Assignments: []group.Assignment{
			{Member: c.name(), Data: []byte(c.name())}, {Member: r.Member}, {Member: r.Member, Data: []byte("twice")},
		}}, func(group.SyncReply) {})
	})
	b.Groups.LeaveGroup(&group.Leave{Group: g, Members: []group.Leaver{{Member: c.name(), Instance: c.name()}, {}}}, func([]error, error) {})
}

// topics asks for invalid topics.
func (c *fuzzer) topics(b *broker.Broker) {
	settings := []string{"retention.ms", "segment.ms", "retention.bytes", "segment.bytes", "max.message.bytes", "cleanup.policy", "no.such"}
	config := []metadata.Config{{Name: settings[c.w.clients.IntN(len(settings))], Value: time.Duration(c.odd()).String()}}
	b.Metadata.CreateTopics(nil, []metadata.NewTopic{{
		Name: c.name(), Partitions: int32(min(c.odd(), 3)), Replication: int16(c.odd()), Config: config,
	}}, c.w.clients.IntN(2) == 0, func([]metadata.TopicResult) {})
	b.Metadata.CreatePartitions(nil, []metadata.GrowTopic{{Name: "junk-2", Partitions: int32(c.odd())}},
		false, func([]metadata.TopicResult) {})
	b.Metadata.DeleteTopics(nil, []metadata.TopicRef{{Name: "junk-2"}, {}}, func([]metadata.TopicResult) {})
}

// transactions asks for invalid transactions.
func (c *fuzzer) transactions(b *broker.Broker) {
	id, producer, epoch := c.name(), c.odd(), int16(c.odd())
	spare := func(txn.Reply, error) {}
	b.Groups.InitTransactions(&txn.Init{ID: id, Timeout: int32(c.odd()), Producer: producer, Epoch: epoch}, spare)
	b.Groups.InitTransactions(&txn.Init{
		ID:       "junk",
		Timeout:  1 + int32(c.w.clients.IntN(5000)),
		Producer: -1,
		Epoch:    -1,
	}, func(r txn.Reply, err error) {
		if err == nil && c.w.clients.IntN(2) == 0 {
			producer, epoch = r.Producer, r.Epoch
		}
	})
	add := &txn.Add{ID: "junk", Producer: producer, Epoch: epoch, Bumps: c.w.clients.IntN(2) == 0, Groups: []string{"junk-group", c.name()}}
	add.Partitions = []txn.Partition{{Topic: record.TopicID(c.odd()), Name: c.name(), Number: int32(c.odd()), ID: record.PartitionID(c.odd())}}
	if p := partitionAt(b, "junk", 0); p != nil {
		add.Partitions = append(add.Partitions, p.InTransaction())
		if producer >= 0 && epoch >= 0 {
			b.Groups.EndByHand(nil, producer, epoch, c.w.clients.IntN(2) == 0, []*shard.Partition{p}, func([]error) {})
		}
	}
	b.Groups.AddToTransaction(add, func([]error, error) {})
	commit := &group.TxnCommit{Producer: producer, Epoch: epoch}
	commit.Group, commit.Member, commit.Generation, commit.Retention = "junk-group", c.name(), int32(c.odd()), c.odd()
	commit.Topics = []group.CommitTopic{{
		Topic:      record.TopicID(c.odd()),
		Name:       c.name(),
		Partitions: []group.CommitPartition{{Offset: record.Offset(c.odd()), Epoch: record.Epoch(c.odd())}},
	}}
	b.Groups.CommitInTransaction([]string{"", "junk", id}[c.w.clients.IntN(3)], commit, func(error) {})
	b.Groups.EndTransaction(&txn.End{
		ID:       "junk",
		Producer: producer,
		Epoch:    epoch,
		Commit:   c.w.clients.IntN(2) == 0,
		Bumps:    c.w.clients.IntN(2) == 0,
	}, spare)
}
