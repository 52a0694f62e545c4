package queues

import "github.com/polylog-mq/polylog/internal/broker/shard"

// An exclusive consumer may have an epoch, which is a fencing token: it displaces a consumer with a lower one. So
// a client that returns at another node does not wait for proxyTimeout, and its former consumer cannot win the
// queue back when both attach to a new leader. A consumer without an epoch neither displaces nor is displaced.

// UseEpochs sets the function that returns the epoch of a new exclusive consumer on this node, or 0 for none.
// It must be called before the shards open.
func (h Hooks) UseEpochs(epochOf func(*shard.Topic) uint64) { h.x.epochOf = epochOf }

// displaceBefore cancels the consumers of earlier epochs with ErrExclusive, and requeues their records.
func (d *dispatcher) displaceBefore(epoch uint64) {
	if epoch == 0 {
		return
	}
	for _, number := range shard.SortedKeys(d.holders) {
		if h := d.holders[number]; h != nil && h.epoch != 0 && h.epoch < epoch {
			d.expel(h, number, ErrExclusive)
			d.q.touch(d)
		}
	}
}
