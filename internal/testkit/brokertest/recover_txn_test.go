package brokertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// doomed is a cluster in which one shard is on the nodes 2, 3 and 4, and will continue from node 4. Node 1 has
// the other shards.
type doomed struct {
	*spread
	id record.ShardID
	// inside is a partition of that shard, and outside one of another.
	inside, outside int
}

func newDoomed(t *testing.T) *doomed {
	c := &doomed{spread: newSpread(t), outside: 1}
	parts := c.nodes[1].Create("t", 2).Partitions
	c.id = parts[c.inside].Shard()
	if parts[c.outside].Shard() == c.id {
		t.Fatal("both partitions are in one shard")
	}
	c.place(c.id, []record.NodeID{1}, 2, 3)
	c.place(c.id, firstThree)
	c.move(c.id, 1, 4)
	c.lead(c.id, 2)
	return c
}

// name returns a name of a group or transactional id whose home is, or is not, the doomed shard.
func (c *doomed) name(prefix string, inside bool) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint(prefix, i); (c.nodes[1].Groups.HomeOf(name) == c.id) == inside {
			return name
		}
	}
}

func (c *doomed) home(name string) *Node { return c.leader(c.nodes[1].Groups.HomeOf(name)) }

// partition returns a partition at its leader.
func (c *doomed) partition(number int) *shard.Partition {
	return c.leader(c.nodes[1].Metadata.Topic("t").Partitions[number].Shard()).Metadata.Topic("t").Partitions[number]
}

func (c *doomed) start(id string) *transactor {
	x := &transactor{id: id}
	c.must(func(done func(error)) {
		c.home(id).Groups.InitTransactions(&txn.Init{ID: id, Timeout: txn.MaxTimeout, Producer: -1, Epoch: -1}, func(r txn.Reply, err error) {
			x.producer, x.epoch = r.Producer, r.Epoch
			done(err)
		})
	})
	return x
}

func (c *doomed) write(x *transactor, number int, value string) {
	c.t.Helper()
	w := x.write(c.partition(number), 0, value)
	c.until("an append is not answered", func() bool { return w.Answered })
	wantErr(c.t, "writing "+value, w.Err, nil)
}

func (c *doomed) commitOffset(x *transactor, name string) {
	c.t.Helper()
	wantErr(c.t, "an offset", c.home(name).commitInTxn(x, name, c.nodes[1].Metadata.Topic("t").ID, 0), nil)
}

func (c *doomed) finish(x *transactor, commit bool) error {
	e := c.home(x.id).end(x, commit)
	c.until("the end is not answered", func() bool { return e.answered })
	if e.err == nil {
		x.epoch = e.reply.Epoch
	}
	return e.err
}

// lag makes node 4 miss the shard's further entries.
func (c *doomed) lag() {
	c.nodes[1].Advance(time.Second)
	c.nodes[1].network.loses = func(to record.NodeID, m *replica.Message) bool { return to == 4 && m.Group == c.id }
}

func (c *doomed) lose() {
	for _, id := range []record.NodeID{2, 3} {
		c.nodes[id].Halt()
		delete(c.nodes, id)
	}
	c.nodes[1].network.loses = nil
}

func (c *doomed) recover() {
	c.t.Helper()
	wantErr(c.t, "the recovery", recoverShard(c.nodes[1].Broker, c.nodes[4].Broker, c.id, []record.NodeID{2, 3}, c.await), nil)
}

func (c *doomed) wantReport(want ...string) {
	c.t.Helper()
	c.nodes[1].Advance(2 * time.Second)
	var got []string
	c.must(func(done func(error)) {
		c.nodes[1].Groups.RecoveredTransactions(func(report []txn.Ended, err error) {
			for _, e := range report {
				got = append(got, fmt.Sprint(e.Outcome, " ", e.Producer, " ", e.ID, e.Group))
			}
			done(err)
		})
	})
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		c.t.Errorf("the report is %q, want %q", got, want)
	}
}

func line(o txn.Outcome, x *transactor, name string) string {
	return fmt.Sprint(o, " ", x.producer, " ", name)
}

func (c *doomed) wantStable(number int, want ...string) {
	c.t.Helper()
	p := c.partition(number)
	if got := c.leader(p.Shard()).stable(p); !slices.Equal(got, want) || p.Replica().InOpenTransaction() {
		c.t.Errorf("partition %d has %q, want %q; a transaction is open: %t", number, got, want, p.Replica().InOpenTransaction())
	}
}

func (c *doomed) wantOffset(name string, want record.Offset) {
	c.t.Helper()
	if got := c.home(name).offset(name, c.nodes[1].Metadata.Topic("t").ID); got.Offset != want || got.Unstable {
		c.t.Errorf("group %s has %+v, want the offset %d", name, got, want)
	}
}

// TestRecoveryAbortsIncompleteTransactions: transactions lose a record or an offset, and must not commit. One
// that has nothing in the shard continues.
func TestRecoveryAbortsIncompleteTransactions(t *testing.T) {
	c := newDoomed(t)
	records, offsets, other := c.start(c.name("records", false)), c.start(c.name("offsets", false)), c.start(c.name("other", false))
	c.lag()
	for _, x := range []*transactor{records, offsets, other} {
		c.write(x, c.outside, x.id)
	}
	c.write(records, c.inside, "lost")
	c.commitOffset(offsets, c.name("g", true))
	c.lose()
	c.recover()

	wantErr(t, "the commit without a record", c.finish(records, true), txn.ErrFenced)
	wantErr(t, "the commit without an offset", c.finish(offsets, true), txn.ErrFenced)
	c.wantReport(line(txn.Fenced, records, records.id), line(txn.Fenced, offsets, offsets.id))
	wantErr(t, "the whole commit", c.finish(other, true), nil)
	records = c.start(records.id)
	c.write(records, c.inside, "again")
	wantErr(t, "the second attempt", c.finish(records, true), nil)
	c.wantStable(c.outside, other.id)
	c.wantStable(c.inside, "again")
}

// TestRecoveryEndsForgottenTransactions: a coordinator forgets one producer, and the last transactions of another.
func TestRecoveryEndsForgottenTransactions(t *testing.T) {
	c := newDoomed(t)
	stale, name := c.start(c.name("stale", true)), c.name("g", false)
	c.write(stale, c.outside, "first")
	c.lag()
	wantErr(t, "a commit", c.finish(stale, true), nil)
	for range 3 {
		c.write(stale, c.outside, "aborted")
		wantErr(t, "an abort", c.finish(stale, false), nil)
	}
	unknown := c.start(c.name("unknown", true))
	for _, x := range []*transactor{stale, unknown} {
		c.write(x, c.outside, "orphan")
		c.commitOffset(x, name)
	}
	c.lose()
	c.recover()

	want := []string{
		line(txn.Fenced, stale, stale.id), line(txn.Aborted, stale, ""), line(txn.Aborted, stale, name),
		line(txn.Aborted, unknown, ""), line(txn.Aborted, unknown, name),
	}
	c.wantReport(want...)
	c.wantStable(c.outside, "first")
	c.wantOffset(name, -1)
	wantErr(t, "the commit of the stale producer", c.finish(stale, true), txn.ErrFenced)
	wantErr(t, "the commit of the unknown producer", c.finish(unknown, true), txn.ErrUnknownProducer)

	// The transactional id works again, although the partition knows later epochs, and a restart fences nobody.
	stale = c.start(stale.id)
	c.write(stale, c.outside, "again")
	c.commitOffset(stale, name)
	c.nodes[1].Advance(time.Minute)
	c.crash(4)
	c.wantReport(want...)
	wantErr(t, "the second attempt", c.finish(stale, true), nil)
	c.wantStable(c.outside, "first", "again")
	c.wantOffset(name, 0)
}

// TestRecoveryRepeatsLostMarkers: a shard loses the ends of transactions whose coordinators are elsewhere.
func TestRecoveryRepeatsLostMarkers(t *testing.T) {
	c := newDoomed(t)
	committed, aborted, name := c.start(c.name("committed", false)), c.start(c.name("aborted", false)), c.name("g", true)
	c.write(committed, c.inside, "committed")
	c.commitOffset(committed, name)
	c.write(aborted, c.inside, "aborted")
	c.lag()
	wantErr(t, "a commit", c.finish(committed, true), nil)
	wantErr(t, "an abort", c.finish(aborted, false), nil)
	c.write(aborted, c.inside, "lost")
	c.lose()
	// The marker of this commit arrives after the recovery, and must not commit the aborted record.
	wantErr(t, "a commit during the outage", c.finish(aborted, true), nil)
	c.recover()

	c.wantReport(line(txn.Committed, committed, ""), line(txn.Committed, committed, name),
		line(txn.Incomplete, aborted, aborted.id), line(txn.Aborted, aborted, ""))
	c.wantStable(c.inside, "committed")
	c.wantOffset(name, 0)
}
