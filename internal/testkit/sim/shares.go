package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sharegroups"
	"github.com/polylog-mq/polylog/internal/lib/kafkaconfig"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dynamic"
	"github.com/polylog-mq/polylog/internal/state/lease"
)

// The run has one share group. It consumes the topic "log", and has a dead-letter topic.
const (
	shareGroup   = "sharers"
	shareLetters = "dlq.log"
	shareLock    = 4 * time.Second
	shareLimit   = 4
)

// sharePlace names a record of the topic.
type sharePlace struct {
	part   int32
	offset record.Offset
}

// shareDelivery is one delivery of a record.
type shareDelivery struct {
	sharePlace
	count int32
	epoch record.Epoch  // the leader's epoch plus 1; 0 if uncertain
	until time.Duration // earliest expiry of its lock; 0 once released
}

// sharedRecord holds the workers' observations of one record. Its deliveries are ordered by
// delivery count, not by time, because a deposed leader may learn of a commit late.
type sharedRecord struct {
	deliveries [shareLimit + 1]*shareDelivery
	asked      [lease.AckRenew + 1]bool // the acknowledgement types that were sent
	// r.final is the delivery whose acceptance or rejection was confirmed.
	final    *shareDelivery
	accepted bool
	letters  int
}

// shareHistory sets the group up, watches its progress, and checks its workers' observations
// against the guarantees.
type shareHistory struct {
	w       *world
	topic   *topicPlan
	ready   bool
	records map[sharePlace]*sharedRecord
	starts  map[int32]record.Offset
}

func (w *world) makeShareActors(t *topicPlan) {
	if w.o.ShareConsumers == 0 {
		return
	}
	w.shares = &shareHistory{w: w, topic: t, records: map[sharePlace]*sharedRecord{}, starts: map[int32]record.Offset{}}
	w.actors = append(w.actors, w.shares)
	for i := range w.o.ShareConsumers {
		w.actors = append(w.actors, &shareConsumer{shareHistory: w.shares, number: i})
	}
}

func (h *shareHistory) begin() {
	cmd := &dynamic.Alter{Resource: dynamic.Resource{Level: dynamic.Group, Name: shareGroup}, Changes: []kafkaconfig.Change{
		{Name: "errors.deadletterqueue.topic.name", Value: shareLetters},
		{Name: "share.auto.offset.reset", Value: "earliest"},
		{Name: "share.delivery.count.limit", Value: fmt.Sprint(shareLimit)},
		{Name: "share.record.lock.duration.ms", Value: fmt.Sprint(shareLock.Milliseconds())},
	}}
	again := func() { h.w.after(time.Second, h.begin) }
	h.w.ask(h.w.servingNode(), 10*time.Second, func(b *broker.Broker, reply func(func())) {
		b.Metadata.AlterSettings(nil, cmd, false, func(err error) {
			h.ready = h.ready || err == nil
			if err != nil {
				reply(again)
				return
			}
			reply(func() {})
		})
	}, again)
}

// finish starts polling random nodes for the group's offsets.
func (h *shareHistory) finish() {
	h.w.after(time.Second, h.finish)
	h.w.ask(h.w.randomNode(), 0, func(b *broker.Broker, _ func(func())) {
		b.ShareGroups.ShareOffsets(shareGroup, func(all []sharegroups.Offset, _ error) {
			for _, o := range all {
				h.starts[o.Partition.Number()] = o.Start
			}
		})
	}, func() {})
}

// damaged reports whether a node may be unable to read the records.
func (h *shareHistory) damaged() bool {
	return slices.ContainsFunc(h.w.nodes, func(n *node) bool { return n.damaged })
}

func (h *shareHistory) busy() (what string) {
	h.w.alive(func(n *node) {
		for i := range h.topic.partitions {
			if p := replicaAt(n.broker, h.topic.name, i); p != nil && h.starts[i] < p.Replica().HighWatermark() && !h.damaged() {
				what = fmt.Sprintf("the share group is at %d of %d in partition %d", h.starts[i], p.Replica().HighWatermark(), i)
			}
		}
	})
	return what
}

func (h *shareHistory) record(at sharePlace) *sharedRecord {
	if h.records[at] == nil {
		h.records[at] = &sharedRecord{}
	}
	return h.records[at]
}

// delivered checks a delivery.
func (h *shareHistory) delivered(d *shareDelivery) {
	h.w.cover.Shared++
	r := h.record(d.sharePlace)
	if d.count < 1 || d.count > shareLimit || r.deliveries[d.count] != nil {
		h.w.fail("share group: %v comes with the delivery count %d, again or beyond the limit", d.sharePlace, d.count)
		return
	}
	r.deliveries[d.count] = d
	if was := r.deliveries[d.count-1]; was != nil && d.epoch > 0 && was.epoch == d.epoch && h.w.logged() < was.until {
		h.w.fail("share group: %v is delivered while it is locked until %v", d.sharePlace, was.until)
	}
	h.verifyFinal(r)
}

// confirmed records that an acknowledgement is committed.
func (h *shareHistory) confirmed(d *shareDelivery, v lease.AckType) {
	if r := h.record(d.sharePlace); v == lease.AckAccept || v == lease.AckReject {
		r.final, r.accepted = d, v == lease.AckAccept
		h.verifyFinal(r)
	}
}

func (h *shareHistory) verifyFinal(r *sharedRecord) {
	if f := r.final; f != nil && slices.ContainsFunc(r.deliveries[f.count+1:], func(d *shareDelivery) bool { return d != nil }) {
		h.w.fail("share group: delivery %d of %v was acknowledged, and there is a later one", f.count, f.sharePlace)
	}
}

// verify checks that every record was either accepted or dead-lettered exactly once.
func (h *shareHistory) verify() {
	if h == nil || h.damaged() {
		return
	}
	if err := h.readLetters(h.w.heldPartition(partitionAt(h.w.leader(0).broker, shareLetters, 0))); err != nil {
		h.w.fail("reading %s: %v", shareLetters, err)
	}
	for part := range h.topic.partitions {
		for o := range h.starts[part] {
			switch r := h.record(sharePlace{part, o}); {
			case r.letters > 1, r.final != nil && r.accepted == (r.letters == 1):
				h.w.fail("share group: {%d %d} has %d dead letters; accepted: %v", part, o, r.letters, r.accepted)
			case r.letters == 0 && !r.asked[lease.AckAccept]:
				h.w.fail("share group: {%d %d} is lost", part, o)
			}
		}
	}
	h.verifyAccounts()
}

func (h *shareHistory) readLetters(p *shard.Partition) error {
	var res shard.Result
	defer res.Release()
	for at := record.Offset(0); at < p.Replica().HighWatermark(); at = res.Next {
		if err := p.Replica().Read(&res, at, p.Replica().HighWatermark(), 1<<20, true); err != nil {
			return err
		}
	}
	for _, batch := range res.Batches {
		if err := record.Records(batch, h.letter); err != nil {
			return err
		}
	}
	return nil
}

func (h *shareHistory) letter(l record.Record) error {
	number := func(name string) int {
		v, _ := l.Headers.Get("__dlq.errors." + name)
		n, _ := strconv.Atoi(string(v))
		return n
	}
	at := sharePlace{int32(number("partition")), record.Offset(number("offset"))}
	r := h.record(at)
	r.letters++
	if !r.asked[lease.AckReject] && number("delivery.count") != shareLimit {
		return fmt.Errorf("%v was given up after %d deliveries", at, number("delivery.count"))
	}
	return nil
}
