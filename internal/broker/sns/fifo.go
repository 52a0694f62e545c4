package sns

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A FIFO topic has no log in which to recognize a repeat. A message therefore first claims its deduplication key in
// the shard that the topic's name hashes to, and takes its id and sequence number from that claim (ADR 62).

// sequenceNumber returns 20 digits for a time in ns since the Unix epoch.
func sequenceNumber(ns uint64) string { return strconv.FormatUint(1e19+ns, 10) }

// PublishingNode reports whether another node must publish a topic's messages, so that they have one order in all queues.
// That is the leader of a FIFO topic's home shard, which is 0 during an election.
func (x *Service) PublishingNode(topic *route.Exchange) (home record.ShardID, leader record.NodeID, elsewhere bool) {
	home = x.node.Home(topic.Name)
	s := x.node.Shard(home)
	if !topic.FIFO || s == nil || !s.Shared() {
		return home, x.node.ID, false
	}
	leader = s.Leader()
	return home, leader, leader != x.node.ID
}

// publishInOrder is publish for a FIFO topic: it publishes the message under the claim of its key, or of its former
// key. The checks that may block come first, with a provisional id and number, because the claim is answered on a
// shard's loop. That loop also gives the messages of one node the same order in all queues.
func (o *outgoing) publishInOrder(done func(Notified, error)) {
	m := &o.message
	if m.Deduplication == nil {
		m.Deduplication = sqsmessage.ContentID(m.Body)
	}
	var former [16]byte
	o.dedupKey = deduplicationKey(o.topic, nil, m.Deduplication)
	if o.topic.Arguments.SNSAttribute(route.FIFOThroughputScope) == route.ScopeMessageGroup {
		// The original may have been published while the scope was still the topic.
		former, o.dedupKey = o.dedupKey, deduplicationKey(o.topic, m.Group, m.Deduplication)
	}
	o.envelope.SequenceNumber = sequenceNumber(0)
	forms, _, err := o.build()
	if err == nil {
		err = checkEachForm(forms, shard.CurrentSchemas)
	}
	if err != nil {
		done(Notified{}, err)
		return
	}
	o.service.node.Claim(o.client, o.topic.Name, o.dedupKey, former, func(c dedup.Claim, err error) {
		if err != nil {
			done(Notified{}, err)
			return
		}
		if c.Former {
			o.dedupKey = former
		} else {
			o.formerKey = former // the original has no claim if a release before 1.0.0 has published it
		}
		o.publishClaimed(c, done)
	})
}

// publishClaimed publishes a message unless its original has reached all queues. It does not block.
func (o *outgoing) publishClaimed(c dedup.Claim, done func(Notified, error)) {
	e := &o.envelope
	e.MessageID, e.SequenceNumber = claimedID(o.dedupKey, c), sequenceNumber(uint64(c.Number)*1000)
	if c.Fulfilled {
		o.service.Counts.Published.Add(1)
		done(Notified{MessageID: e.MessageID, SequenceNumber: e.SequenceNumber}, nil)
		return
	}
	_, parts, err := o.build()
	if err != nil {
		done(Notified{}, err)
		return
	}
	if len(parts) > 1 || len(parts) == 1 && len(parts[0].queues) > 1 {
		o.order = &shard.Order{Group: deduplicationKey(o.topic, o.message.Group, nil), Number: c.Number, Topic: uint64(o.topic.ID)}
	}
	o.publishParts(parts, shard.LocalSchemas, func(result Notified, err error) {
		if err == nil { // if this command is lost, the queues that have the message still drop a repeat
			o.service.node.Fulfill(o.topic.Name, o.dedupKey, c)
		}
		done(result, err)
	})
}

// claimedID derives a message id that looks random.
func claimedID(key [16]byte, c dedup.Claim) string {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(key[:], uint64(c.Number)))
	return asRandomUUID(uuid.UUID(sum[:16]))
}

// deduplicationKey returns the key by which queues recognize a repeated message of a FIFO topic. It
// includes the topic's name and id, so that the messages of another topic, or of a deleted one with
// the same name, are never taken for repeats. group is nil if the scope of the id is the whole topic.
func deduplicationKey(topic *route.Exchange, group, id []byte) [16]byte {
	b := append(binary.AppendUvarint([]byte("\xff"+topic.Name+" "), uint64(topic.ID)), group...)
	sum := sha256.Sum256(append(append(b, ' '), id...)) // ids have no spaces
	return [16]byte(sum[:16])
}

// keyOf returns the deduplication key of a form, which is zero for a standard topic. Each dead letter has its own, since
// one queue may get several.
func (o *outgoing) keyOf(form *Envelope) [16]byte {
	if form.missing == "" || !o.topic.FIFO {
		return o.dedupKey
	}
	sum := sha256.Sum256(append(o.dedupKey[:], form.missing...))
	return [16]byte(sum[:16])
}
