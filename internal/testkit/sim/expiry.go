package sim

import (
	"time"

	"github.com/polylog-mq/polylog/internal/broker"
	"github.com/polylog-mq/polylog/internal/broker/queues"
	"github.com/polylog-mq/polylog/internal/record"
)

// expiresAfter is how long an expiryClient's queue may be unused.
const expiresAfter = 40 * time.Second

// expiryClient declares an expiring queue and keeps using it at the queue's leader, so the
// other nodes do not see the use. The queue must not be deleted.
type expiryClient struct {
	w *world
	// expiryClient.used is when the queue was last used, or 0 before it is declared.
	// expiryClient.neglected is set after a pause so long that the queue may have expired.
	used      time.Duration
	neglected bool
}

func (k *expiryClient) begin()       { k.w.every(2*time.Second, k.tick) }
func (k *expiryClient) finish()      {}
func (k *expiryClient) busy() string { return "" }

func (k *expiryClient) tick() {
	const name = "expiring"
	w, now := k.w, k.w.clock.Mono()
	k.neglected = k.neglected || k.used > 0 && now-k.used > expiresAfter/2
	n := w.leader(record.MetadataShard)
	if k.neglected || n == nil || n.paused {
		return
	}
	switch q := n.broker.Queue("", name); {
	case q != nil:
		if at := w.leader(q.Partition().Shard()); at != nil && !at.paused && at.broker.Queue("", name) != nil {
			at.broker.Queue("", name).Use()
			k.used = now
		}
	case k.used > 0:
		w.fail("a queue has expired %v after it was used", now-k.used)
	case !w.healed:
		spec := &broker.QueueSpec{Name: name, Durable: true, Settings: queues.DefaultQueueSettings()}
		spec.Settings.Expires = expiresAfter.Milliseconds()
		n.run(func() { n.broker.DeclareQueue(nil, spec, func(*queues.Queue, bool, error) {}) })
	}
}
