package guardtest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/testkit/brokertest"
)

// Two followers can commit a write, acknowledge it and serve it, while the leader still syncs it.
func TestASlowLeaderKnowsWhatItsFollowersHaveApplied(t *testing.T) {
	t.Parallel()
	c := startTrio(t)
	for _, check := range []func(*trio){
		offsetsStayValid, shareStartsAtTheEnd, streamStartsAtTheLast, deletionSeesMarkers, xdelSeesMarkers, freshBoundsAreCurrent,
	} {
		c.until("the first node leads every shard", c.leadsAll)
		check(c)
	}
}

// A consumer that returns from a follower would reset its offset if the leader denied it.
func offsetsStayValid(c *trio) {
	d := c.prepare(hasTopic + `kafka Fetch {"Version":4,"Topics":[{"Topic":"$","Partitions":[{"FetchOffset":1}]}]}`)
	d.wantBehind(appendRecord, d.request(), "ErrorCode:0 HighWatermark:1 ")
	const epochEnd = `kafka OffsetForLeaderEpoch {"Version":2,"Topics":[{"Topic":"$","Partitions":[{"CurrentLeaderEpoch":-1,"LeaderEpoch":%d}]}]}`
	d.wantBehind(appendRecord, d.step(fmt.Sprintf(epochEnd, d.partitionAt(c.Broker()).Epoch())), "EndOffset:2 ")
}

func shareStartsAtTheEnd(c *trio) {
	d := c.prepare(hasTopic + joinShare + "; " + fetchShare + "}")
	d.wantBehind(appendRecord, d.request(), "AcquiredRecords:[] ")
}

func streamStartsAtTheLast(c *trio) {
	d := c.prepare(hasRecord + `stomp SUBSCRIBE|id:s|destination:/amq/queue/$|ack:client|prefetch-count:1|x-stream-offset:last`)
	request := d.request()
	request.confirmed = func(c net.Conn) (string, bool) {
		for frames := bufio.NewReader(c); ; {
			if frame, err := frames.ReadString(0); !strings.Contains(frame, "RECEIPT") {
				return frame, err == nil
			}
		}
	}
	d.wantBehind(appendRecord, request, "x-stream-offset:1\n")
}

// A group that has skipped only aborted records and markers must not be reported as having missed any.
func deletionSeesMarkers(c *trio) {
	d := c.prepare(hasTopic + `kafka DeleteRecords {"Topics":[{"Topic":"$","Partitions":[{"Offset":4}]}]}`)
	abort := d.openTransactions(2) // interleaved, so that only a read of the log finds the aborted records
	d.wantBehind(abort, d.request(), "LowWatermark:4 ")
	if end := d.partitionAt(c.Broker()).Replica().RemovedEnd(); end != 0 {
		c.t.Errorf("the aborted records below offset %d count as removed", end)
	}
}

func xdelSeesMarkers(c *trio) {
	d := c.prepare(hasTopic + `redis XDEL $ 9999999999999-1`)
	abort := d.openTransactions(1)
	d.succeed(`redis XADD $ 9999999999999-1 f v`)
	d.wantBehind(abort, d.request(), ":1 ")
}

// A failed SQL statement deletes the topics that it has created, if these bounds say that they are empty.
func freshBoundsAreCurrent(c *trio) {
	d := c.prepare(hasTopic)
	p := d.partitionAt(c.Broker())
	d.behind(appendRecord, func() {
		err := c.Broker().RenewBounds(c.t.Context(), []*shard.Partition{p}, shard.Fresh)
		if bounds, _ := p.LastBounds(); err != nil || bounds.High != 1 {
			c.t.Errorf("fresh bounds after one record: %+v, %v", bounds, err)
		}
	})
}

// followerWrite changes a partition through the first follower.
type followerWrite func(p *shard.Partition, done func(error))

func appendRecord(p *shard.Partition, done func(error)) {
	p.Forward(&shard.Append{Batch: brokertest.Batch("order"), Done: func(a *shard.Append) { done(a.Err) }})
}

// openTransactions writes one record in each of n transactions.
func (d *dialogue) openTransactions(n int) (abort followerWrite) {
	producers := make([]int64, n)
	for i := range producers {
		for _, step := range []string{initTxn, addPartition, produceTo + `<transactional>}]}],"Acks":-1,"TransactionID":"$"}`} {
			d.succeed(strings.Replace(step, `ID":"$`, fmt.Sprint(`ID":"$-`, i), 1))
		}
		producers[i], _ = strconv.ParseInt(d.field("ProducerID"), 10, 64)
	}
	return func(p *shard.Partition, done func(error)) {
		groups, aborted := d.followers[0].Broker().Groups, shard.Gather(n, done)
		for _, producer := range producers {
			groups.EndByHand(nil, producer, 0, false, []*shard.Partition{p}, func(each []error) { aborted(errors.Join(each...)) })
		}
	}
}

func (d *dialogue) partitionAt(b *broker.Broker) *shard.Partition {
	d.until("the node knows the topic", func() bool { return b.Metadata.Topic(d.name) != nil })
	p := b.Metadata.Topic(d.name).Partitions[0]
	d.until("its shard has created the partition", func() bool { return p.Settings() != nil })
	return p
}

func (d *dialogue) wantBehind(write followerWrite, request pending, want string) {
	d.behind(write, func() {
		if answer, ok := request.send(); !ok || !strings.Contains(answer, want) {
			d.t.Errorf("%s: %q, want %q", request.what, answer, want)
		}
	})
}

// behind calls ask after a write that only the followers have applied.
func (d *dialogue) behind(write followerWrite, ask func()) {
	p := d.partitionAt(d.followers[0].Broker())
	d.leaderDisk.Lock()
	release := sync.OnceFunc(d.leaderDisk.Unlock)
	defer release()
	if err := broker.Await(func(done func(error)) { write(p, done) }); err != nil {
		d.t.Fatal(err)
	}
	// A false answer needs no waiting, and a slow machine can only make the test miss one.
	time.AfterFunc(200*time.Millisecond, release)
	ask()
}
