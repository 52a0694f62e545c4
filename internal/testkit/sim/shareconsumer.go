package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/group"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// shareConsumer is a worker of the share group. It accepts, releases, rejects and renews
// records, stalls past its lock timeouts, leaves, and sometimes disappears silently.
type shareConsumer struct {
	*shareHistory
	number, sessions int
	ending           bool
	current          *shareConsumerSession
}

// shareConsumerSession is one session of a share consumer, under a member id of its own.
type shareConsumerSession struct {
	at      *process
	session *sharegroups.Session
	held    []map[record.Offset]*shareDelivery // by partition
}

func (k *shareConsumer) begin()       { k.w.after(around(k.w.clients, k.w.o.Pace), k.tick) }
func (k *shareConsumer) finish()      { k.ending = true }
func (k *shareConsumer) busy() string { return "" }

func (k *shareConsumer) tick() {
	if k.current != nil && (k.current.at.over() || k.w.clients.IntN(40) == 0) {
		k.leave()
	}
	if k.current == nil && !k.connect() {
		k.begin()
		return
	}
	current, sent := k.current, k.w.clock.Mono()
	vanish := func() { k.current = nil; k.begin() }
	k.w.ask(current.at.n, 0, func(b *broker.Broker, reply func(func())) {
		if current.at.over() {
			return
		}
		req := k.request(current, b.Metadata.Topic(k.topic.name))
		asked := slices.Clone(req.Parts)
		epochs := epochsOf(req)
		current.session.Prepare(req, func() {
			current.session.Exchange(req, func() {
				req.Release()
				if !slices.Equal(epochs, epochsOf(req)) {
					clear(epochs)
				}
				reply(func() { k.answered(req, asked, epochs, sent) })
			})
		})
	}, vanish)
}

func epochsOf(req *sharegroups.Request) (epochs []record.Epoch) {
	for _, p := range req.Parts {
		epochs = append(epochs, p.Partition.Epoch()+1)
	}
	return epochs
}

// connect opens a session at a random partition's leader, if that node has the group's
// settings.
func (k *shareConsumer) connect() bool {
	n := k.w.findLeader(k.topic.name, k.w.clients.Int32N(k.topic.partitions))
	if !k.ready || n == nil || n.down || !n.broker.Metadata.GroupConfig(shareGroup).Has("share.auto.offset.reset") ||
		n.broker.Metadata.Topic(k.topic.name) == nil {
		return false
	}
	k.sessions++
	session, err := n.broker.ShareGroups.OpenShareSession(shareGroup, fmt.Sprintf("sharer-%d-%d", k.number, k.sessions))
	if err != nil {
		panic(err)
	}
	k.current = &shareConsumerSession{at: n.process, session: session}
	for range k.topic.partitions {
		k.current.held = append(k.current.held, map[record.Offset]*shareDelivery{})
	}
	return true
}

// leave ends the session, in half of the cases without telling the node.
func (k *shareConsumer) leave() {
	current := k.current
	k.current = nil
	if current.at.over() || k.w.clients.IntN(2) == 0 {
		return
	}
	for _, held := range current.held {
		for _, d := range held {
			d.until = 0
		}
	}
	current.at.run(func() { current.session.Close(func() {}) })
}

// request builds a request that acknowledges held records and fetches more.
func (k *shareConsumer) request(current *shareConsumerSession, t *shard.Topic) *sharegroups.Request {
	req := &sharegroups.Request{
		MaxRecords: 1 + k.w.clients.IntN(20),
		MaxBytes:   1 << (8 + k.w.clients.IntN(12)),
		Exact:      k.w.clients.IntN(2) == 0,
	}
	if k.ending {
		req.MaxRecords, req.MaxBytes = 1000, 1<<20
	}
	outcomes := []lease.AckType{lease.AckRelease, lease.AckRelease, lease.AckReject, lease.AckRenew}
	for _, i := range k.w.clients.Perm(len(current.held)) {
		p := sharegroups.Part{Partition: t.Partitions[i], Fetch: true}
		for _, o := range slices.Sorted(maps.Keys(current.held[i])) {
			d, v := current.held[i][o], lease.AckAccept
			if n := k.w.clients.IntN(16); n < len(outcomes) && !k.ending {
				v = outcomes[n]
			}
			k.record(d.sharePlace).asked[v] = true
			if v != lease.AckRenew {
				d.until = 0
			}
			p.Acks = append(p.Acks, lease.Ack{Range: lease.Range{First: o, Last: o}, Type: v})
		}
		req.Parts = append(req.Parts, p)
	}
	return req
}

func (k *shareConsumer) answered(req *sharegroups.Request, asked []sharegroups.Part, epochs []record.Epoch, sent time.Duration) {
	acquired := false
	for i, p := range req.Parts {
		part := p.Partition.Number()
		held := k.current.held[part]
		k.w.note("sharer %d: partition %d: %v: %v; %v: %v", k.number, part, asked[i].Acks, p.AckErr, p.Acquired, p.Err)
		for _, a := range asked[i].Acks {
			d := held[a.First]
			if p.AckErr == nil && a.Type == lease.AckRenew {
				d.until = sent + slow(shareLock)
				continue
			}
			delete(held, a.First)
			if p.AckErr == nil {
				k.confirmed(d, a.Type)
			}
			d.until = 0
		}
		for _, a := range p.Acquired {
			for o := a.First; o <= a.Last; o++ {
				held[o], acquired = &shareDelivery{sharePlace{part, o}, a.Delivery, epochs[i], sent + slow(shareLock)}, true
				k.delivered(held[o])
			}
		}
		if is(p.Err, lease.ErrUnknownShare) {
			k.join()
		}
	}
	k.rest(acquired)
}

// rest schedules the next request. A consumer that acquired nothing may move to another node.
func (k *shareConsumer) rest(acquired bool) {
	if !acquired && k.w.clients.IntN(3) == 0 {
		k.leave()
	}
	switch {
	case k.ending:
		k.w.after(20*time.Millisecond, k.tick)
	case k.w.clients.IntN(20) == 0:
		k.w.after(shareLock+upTo(k.w.clients, 2*k.w.o.Pace), k.tick)
	default:
		k.begin()
	}
}

// join adds a member to the group, which needs one before it can consume a partition.
func (k *shareConsumer) join() {
	beat := &group.Heartbeat{Type: group.Share, Group: shareGroup, Member: fmt.Sprint("sharer-", k.number), Topics: []string{k.topic.name}}
	k.w.ask(k.w.randomNode(), 0, func(b *broker.Broker, _ func(func())) {
		b.Groups.GroupHeartbeat(beat, func(group.HeartbeatReply) {})
	}, func() {})
}
