package queues

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"sync"

	"github.com/google/uuid"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/broker/sqsmessage"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// A FIFO topic has no log in which to recognize a repeat. A message therefore first claims its deduplication key in
// the shard that the topic's name hashes to, and takes its id and sequence number from that claim (ADR 79).

// sequencer numbers the messages of FIFO topics below feature level 3. It is locked while a message is submitted,
// so that the messages published through one node have the same order in all queues.
type sequencer struct {
	sync.Mutex
	last uint64
}

// sequenceNumber returns 20 digits for a time in ns since the Unix epoch.
func sequenceNumber(ns uint64) string { return strconv.FormatUint(1e19+ns, 10) }

// publishInOrder is publish for a FIFO topic.
func (o *outgoing) publishInOrder(done func(Notified, error)) {
	x, m := o.queues, &o.message
	if m.Deduplication == nil {
		m.Deduplication = sqsmessage.ContentID(m.Body)
	}
	o.dedupKey = deduplicationKey(o.topic, m)
	if x.node.FeatureLevel() >= member.Level3 {
		o.claim(done)
		return
	}
	s := &x.sequencers[o.topic.ID%topicSequencers]
	s.Lock()
	defer s.Unlock()
	s.last = max(s.last+1, uint64(max(0, x.node.Clock.Now().UnixNano())))
	o.envelope.SequenceNumber = sequenceNumber(s.last)
	o.publish(done)
}

// claim publishes the message under the claim of its key. The checks that may block come first, with a
// provisional id and number, because the claim is answered on a shard's loop. That loop also gives the messages of
// one node the same order in all queues.
func (o *outgoing) claim(done func(Notified, error)) {
	o.envelope.SequenceNumber = sequenceNumber(0)
	forms, _, err := o.build()
	if err == nil {
		err = checkEachForm(forms, shard.CurrentSchemas)
	}
	if err != nil {
		done(Notified{}, err)
		return
	}
	o.queues.node.Claim(o.client, o.topic.Name, o.dedupKey, func(c dedup.Claim, err error) {
		if err != nil {
			done(Notified{}, err)
			return
		}
		o.publishClaimed(c, done)
	})
}

// publishClaimed publishes a message unless its original has reached all queues. It does not block.
func (o *outgoing) publishClaimed(c dedup.Claim, done func(Notified, error)) {
	e := &o.envelope
	e.MessageID, e.SequenceNumber = claimedID(o.dedupKey, c), sequenceNumber(uint64(c.Number)*1000)
	if c.Fulfilled {
		o.queues.NotifyCounts.Published.Add(1)
		done(Notified{MessageID: e.MessageID, SequenceNumber: e.SequenceNumber}, nil)
		return
	}
	_, parts, err := o.build()
	if err != nil {
		done(Notified{}, err)
		return
	}
	o.publishParts(parts, shard.LocalSchemas, func(result Notified, err error) {
		if err == nil { // if this command is lost, the queues that have the message still drop a repeat
			o.queues.node.Fulfill(o.topic.Name, o.dedupKey, c)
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
// the same name, are never taken for repeats.
func deduplicationKey(topic *route.Exchange, m *sqsmessage.Message) (key [16]byte) {
	b := binary.AppendUvarint([]byte("\xff"+topic.Name+" "), uint64(topic.ID))
	if topic.Arguments.SNSAttribute(route.FIFOThroughputScope) == route.ScopeMessageGroup {
		b = append(b, m.Group...)
	}
	sum := sha256.Sum256(append(append(b, ' '), m.Deduplication...)) // ids have no spaces
	copy(key[:], sum[:])
	return key
}
