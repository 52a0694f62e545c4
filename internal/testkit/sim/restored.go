package sim

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/lease"
	"github.com/polylog-mq/polylog/internal/state/txn"
)

// restored checks a restored cluster against the history of the original. Its logs must be
// prefixes of the original's, and together hold no effect without its cause.
type restored struct {
	// w is the original's world. r is the restored cluster's, and n its only node.
	w, r *world
	n    *node
	cut  *writtenCut
	// clients holds a new incarnation of each transactional producer.
	clients map[*txnProducer]*incarnation
	// ends holds the offset after each partition's last record, apart from markers.
	ends map[record.PartitionID]record.Offset
}

func (c *restored) verify() {
	if !c.r.await(c.replaying) || !c.restartTxnProducers() || !c.r.await(c.settling) {
		return
	}
	c.r.tiering.auditObjects()
	c.verifyWatermarks()
	c.verifyRecords()
	c.verifyQueues()
	c.verifyPuts()
	c.verifyOffsets()
	c.verifyShares()
	c.verifyStreams()
	c.verifySchemas()
	c.verifyJobs()
}

func (c *restored) failed() bool { return c.w.failure != nil || c.r.failure != nil }

func (c *restored) replaying() string {
	select {
	case <-c.n.broker.Ready():
		return ""
	default:
		return "the restored node is not ready"
	}
}

// restartTxnProducers starts each transactional producer again, as after a real restore. That ends
// the transaction that was open at the cut, and fetches the producer's committed input offset.
func (c *restored) restartTxnProducers() bool {
	c.clients = map[*txnProducer]*incarnation{}
	waiting := 0
	for _, a := range c.w.actors {
		x, ok := a.(*txnProducer)
		if !ok || c.n.broker.Metadata.Topic(x.input.name) == nil {
			continue
		}
		s := &incarnation{x: &txnProducer{w: c.r, id: x.id, input: x.input}}
		c.clients[x] = s
		waiting++
		s.try("begins", func(b *broker.Broker, done answer) {
			begin := &txn.Init{ID: x.id, Timeout: int32(txnTimeout.Milliseconds()), Producer: -1, Epoch: -1}
			b.Groups.InitTransactions(begin, func(_ txn.Reply, err error) { done(err, nil) })
		}, func() { s.findInput(func() { waiting-- }) })
	}
	c.r.until(c.r.clock.Mono() + time.Second) // changes of topics that the cut has interrupted also end now
	return c.r.await(func() string {
		if waiting > 0 {
			return "a transactional producer cannot start"
		}
		return ""
	})
}

// settling describes work that the cut has interrupted and that is not finished, "" if there is none.
func (c *restored) settling() string {
	for _, plan := range c.w.queues.plans {
		if q := c.n.broker.Queue("", plan.name); q != nil && q.Stats().DeadLettering > 0 {
			return "the dead letters of " + plan.name + " are not moved"
		}
	}
	if t := c.n.broker.Metadata.Topic(reshardedTopic); t != nil && !t.Writable() {
		return "a reshard is not finished"
	}
	return c.r.undecided()
}

// verifyWatermarks checks that the cut has all records that were committed before it.
func (c *restored) verifyWatermarks() {
	for _, p := range c.n.partitions() {
		if high := c.cut.before.high[p.ID()]; p.Replica().HighWatermark() < high {
			c.w.fail("partition %d ends at %d, and had reached %d before the cut", p.ID(), p.Replica().HighWatermark(), high)
		}
	}
	for _, id := range c.w.order {
		if l := c.w.logs[id]; c.cut.before.high[id] > 0 && !l.topic.passing && c.n.partition(id) == nil {
			c.w.fail("%s is missing, and had records before the cut", l.name)
		}
	}
	for _, plan := range c.w.queues.plans {
		if c.cut.before.accepted[plan] > 0 && c.n.broker.Queue("", plan.name) == nil {
			c.w.fail("the queue %s is missing, and had messages before the cut", plan.name)
		}
	}
}

// verifyRecords reads the topics with the checks of any other node. A transaction that the original
// has committed after the cut is aborted here, so all outcomes are found anew.
func (c *restored) verifyRecords() {
	w := c.w
	original := make([]transaction, len(w.txns))
	for i, t := range w.txns {
		original[i], t.txnOutcome = *t, undecided
	}
	c.ends = map[record.PartitionID]record.Offset{}
	for _, id := range w.order {
		if p := c.n.partition(id); p != nil && !c.failed() {
			c.verifyPartition(p, *w.logs[id])
		}
	}
	c.verifyTransactions(original)
	for i, t := range w.txns {
		*t = original[i]
	}
}

// verifyPartition checks a partition against a copy of its history, which it shortens to the cut.
// The restored cluster has appended markers of its own from there on.
func (c *restored) verifyPartition(p *shard.Partition, l partitionLog) {
	end := p.Replica().HighWatermark()
	for end > p.Replica().LogStartOffset() && isMarker(p, end-1) {
		end--
	}
	c.ends[l.id] = end
	l.cells, l.high, l.epoch = slices.Clone(l.cells[:min(len(l.cells), int(end))]), 0, 0
	all, ok := c.w.readAll(c.n, p, &l)
	if !ok {
		return
	}
	c.w.readCommitted(c.n, p, &l)
	if l.topic.compacted {
		c.w.verifyCompacted(c.n, &l, p.Replica().LogStartOffset(), p.Replica().HighWatermark(), all)
	}
}

func isMarker(p *shard.Partition, o record.Offset) bool {
	var res shard.Result
	defer res.Release()
	if err := p.Replica().Read(&res, o, o+1, 1, true); err != nil {
		return false // readAll reports the error
	}
	for _, b := range res.Batches {
		if h, err := record.ParseHeader(b); err == nil && h.Control() {
			return true
		}
	}
	return false
}

// verifyTransactions checks that a committed transaction has all its records, its input offset,
// and the transactions whose records it has read. original holds the outcomes in the original.
func (c *restored) verifyTransactions(original []transaction) {
	w := c.w
	for i, t := range w.txns {
		s := c.clients[t.by]
		switch {
		case original[i].txnOutcome == aborted:
			w.decided(t, aborted, "the original has aborted it")
		case original[i].txnOutcome != committed || t.from < 0 || s == nil:
		case s.pos >= t.to:
			w.decided(t, committed, fmt.Sprint("its input is committed up to ", s.pos))
		default:
			w.decided(t, aborted, fmt.Sprint("its input is committed only up to ", s.pos))
		}
	}
	for id := range w.records {
		if r := &w.records[id]; r.txn != nil && r.txn.txnOutcome == committed && r.state == acked && r.offset >= c.ends[r.part] {
			w.fail("%s is committed (%s) without its record at %d of %s: it is torn", r.txn.name, r.txn.why, r.offset, w.logs[r.part].name)
		}
	}
	for _, t := range w.txns {
		for source := range t.reads {
			if t.txnOutcome == committed && source.txnOutcome == aborted {
				w.fail("%s is committed, and has read from a transaction that is not", t.name)
			}
		}
	}
}

// verifyQueues checks that each dead letter has its message. A message that no client had settled
// must be in its queue or among the dead letters, and one that was settled before the cut must be gone.
func (c *restored) verifyQueues() {
	w, h, b := c.w, &c.w.queues, c.n.broker
	letters := b.Queue("", dead)
	if letters == nil || c.failed() {
		return
	}
	for i := range h.messages {
		h.messages[i].dead = 0
	}
	if err := h.countDead(letters.Partition()); err != nil {
		w.fail("the dead letters cannot be read: %v", err)
	}
	unsettled := map[*queuePlan]int64{}
	for id := range h.messages {
		m := &h.messages[id]
		q := b.Queue("", m.queue.name)
		stored := q != nil && m.stored <= q.Partition().Replica().HighWatermark()
		switch {
		case m.copied || m.stored == 0:
		case m.dead > 1, m.dead == 1 && !m.rejecting && !m.mayBeDeadLettered():
			w.fail("message %d is %d times among the dead letters; rejected: %v", id, m.dead, m.rejecting)
		case m.dead == 1 && !stored:
			w.fail("message %d is among the dead letters, and has never reached its queue", id)
		case m.dead == 0 && stored && (id >= len(c.cut.settling) || !c.cut.settling[id]):
			unsettled[m.queue]++
		}
	}
	for _, plan := range h.plans {
		q := b.Queue("", plan.name)
		if q == nil {
			continue // verifyWatermarks reports a missing queue
		}
		s, stored, accepted := q.Stats(), int64(q.Partition().Replica().HighWatermark()), c.cut.before.accepted[plan]
		switch held := s.Ready + s.Unacked + s.Scheduled; {
		case held+s.DeadLettering < unsettled[plan]:
			w.fail("%d messages of %s are neither settled nor dead letters, and the queue has %+v", unsettled[plan], plan.name, s)
		case held > stored-accepted:
			w.fail("%d of the %d messages of %s were settled before the cut, and the queue has %+v", accepted, stored, plan.name, s)
		}
	}
}

// verifyPuts checks the records of the Kinesis shards.
func (c *restored) verifyPuts() {
	if t := c.n.broker.Metadata.Topic(reshardedTopic); t != nil && c.w.reshards != nil && !c.failed() {
		c.w.reshards.verifyRecords(c.n, t)
	}
}

// verifyOffsets checks that no consumer group has committed an offset beyond the log.
func (c *restored) verifyOffsets() {
	var input *topicPlan
	for _, a := range c.w.actors {
		if m, ok := a.(*member); ok {
			input = m.topic
		}
	}
	if input == nil || c.failed() {
		return
	}
	t := c.n.broker.Metadata.Topic(input.name)
	if t == nil {
		return
	}
	waiting := 0
	for _, p := range t.Partitions {
		for i := range 2 {
			waiting++
			c.r.committed(groupName(i), input, p.Number(), c.n, func(o record.Offset) {
				waiting--
				if o > p.Replica().HighWatermark() {
					c.w.fail("%s has committed %d for %s/%d, which ends at %d", groupName(i), o, t.Name, p.Number(), p.Replica().HighWatermark())
				}
			})
		}
	}
	c.r.await(func() string {
		if waiting > 0 {
			return "committed offsets cannot be fetched"
		}
		return ""
	})
}

// verifyShares checks that each dead letter of the share group has its record, and that the group has
// passed only records that are accepted or have a dead letter.
func (c *restored) verifyShares() {
	h, letters := c.w.shares, partitionAt(c.n.broker, shareLetters, 0)
	if h == nil || letters == nil || c.failed() {
		return
	}
	starts := map[int32]record.Offset{}
	c.r.insist("fetching the share group's offsets", func(b *broker.Broker, done func(error)) {
		b.ShareGroups.ShareOffsets(shareGroup, func(all []sharegroups.Offset, err error) {
			for _, o := range all {
				starts[o.Partition.Number()] = o.Start
			}
			done(err)
		})
	})
	for _, r := range h.records {
		r.letters = 0
	}
	if err := h.readLetters(letters); err != nil {
		c.w.fail("reading %s: %v", shareLetters, err)
	}
	for part := range h.topic.partitions {
		end := partitionAt(c.n.broker, h.topic.name, part).Replica().HighWatermark()
		for o := range max(h.starts[part], starts[part]) {
			switch r, passed := h.record(sharePlace{part, o}), o < starts[part]; {
			case r.letters > 1, o >= end && (passed || r.letters > 0):
				c.w.fail("share group: {%d %d} has %d dead letters; the group is at %d of %d", part, o, r.letters, starts[part], end)
			case passed && r.letters == 0 && (!r.asked[lease.AckAccept] || r.final != nil && !r.accepted):
				c.w.fail("share group: {%d %d} is lost", part, o)
			}
		}
	}
}

// verifyStreams audits the Redis streams against what their clients knew before the cut.
func (c *restored) verifyStreams() {
	audit := c.cut.before.auditStreams
	if audit == nil || c.failed() {
		return
	}
	c.r.insist("auditing the streams", func(b *broker.Broker, done func(error)) {
		if at := (&streamCall{b: b, end: func(err error, _ func()) { done(err) }}); at.open() {
			audit(at)
		} else {
			c.w.fail("a stream is missing, and was set up before the cut")
		}
	})
}

// verifySchemas checks that each id names the original's schema, and that none is missing.
func (c *restored) verifySchemas() {
	for _, a := range c.w.actors {
		if r, ok := a.(*registrar); ok {
			r.inspect(c.n, c.n.broker.Registry.Tenant("").Local(), c.cut.before.schemas...)
		}
	}
}

// verifyJobs resumes the cluster and flushes its jobs. Their sinks must again hold the result of
// each input exactly once.
func (c *restored) verifyJobs() {
	r, p := c.r, c.n.process
	if !c.w.o.Jobs || c.failed() {
		return
	}
	for _, id := range c.cut.before.jobs {
		if p.broker.Metadata.Jobs().Jobs.Job(id) == nil {
			c.w.fail("job %v is missing, and was created before the cut", id)
		}
	}
	r.resumeRestored()
	p.startJobs(nodeClock{r.clock, c.n, p}, slog.New(slog.DiscardHandler))
	var clients []*jobClient
	for _, a := range c.w.actors {
		if k, ok := a.(*jobClient); ok && p.broker.Metadata.Jobs().Jobs.Job(k.id) != nil {
			client := &jobClient{w: r, plan: k.plan, id: k.id, ending: true, acked: k.acked, restored: true}
			clients = append(clients, client)
			client.begin()
		}
	}
	for _, client := range clients {
		r.await(client.busy)
	}
}
