package sns

import "sync/atomic"

// Counts counts the successful calls of Notify on this node since its start.
type Counts struct {
	Published atomic.Int64
	// Delivered counts the queues that have a message, also from an earlier attempt that failed, and
	// Filtered those whose filter policies have rejected it.
	Delivered, Filtered atomic.Int64
}

// counting wraps Notify's callback. candidates is the number of queues before filtering.
func (c *Counts) counting(candidates int, done func(Notified, error)) func(Notified, error) {
	return func(n Notified, err error) {
		if err == nil {
			c.Published.Add(1)
			c.Delivered.Add(int64(n.Queues))
			c.Filtered.Add(int64(candidates - n.Queues))
		}
		done(n, err)
	}
}
