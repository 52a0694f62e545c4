package lease

import (
	"cmp"
	"slices"
)

// Consumer receives records from one dispatcher. The caller sets the exported fields
// before Dispatcher.Add and must not change them afterwards.
type Consumer struct {
	Holder *Holder
	// Exclusive forbids other consumers.
	Exclusive bool
	// NoAck settles records on delivery.
	NoAck bool
	// Priority: a higher one is served first.
	Priority int32
	// User is opaque data for the caller.
	User any

	credit    int64
	unlimited bool
	class     *class // nil while not added to a dispatcher
	waiting   bool   // it is in its class's round-robin list
	prev      *Consumer
	next      *Consumer
}

// Credit returns how many more records the consumer may receive, or -1 for unlimited.
func (c *Consumer) Credit() int64 {
	if c.unlimited {
		return -1
	}
	return max(c.credit, 0) // a negative grant can take more than is left
}

// HasCredit reports whether the consumer may receive another record.
func (c *Consumer) HasCredit() bool { return c.unlimited || c.credit > 0 }

// Holder owns leases: one session at one dispatcher.
type Holder struct {
	// User is opaque data for the caller.
	User any

	first     int32 // slot of the newest lease plus 1, or 0 if none
	leases    int
	consumers []*Consumer
}

// Leases returns the number of the holder's leases.
func (h *Holder) Leases() int { return h.leases }

// Consumers returns the holder's consumers. The slice is valid until one is added or removed.
func (h *Holder) Consumers() []*Consumer { return h.consumers }

// class is the consumers of one priority. Those with credit are served round-robin.
type class struct {
	priority    int32
	first, last *Consumer
	members     int
}

func (c *class) push(x *Consumer) {
	x.prev, x.next, x.waiting = c.last, nil, true
	if c.last != nil {
		c.last.next = x
	} else {
		c.first = x
	}
	c.last = x
}

func (c *class) remove(x *Consumer) {
	if !x.waiting {
		return
	}
	if x.prev != nil {
		x.prev.next = x.next
	} else {
		c.first = x.next
	}
	if x.next != nil {
		x.next.prev = x.prev
	} else {
		c.last = x.prev
	}
	x.prev, x.next, x.waiting = nil, nil, false
}

// consumers is a dispatcher's set of consumers.
type consumers struct {
	all     []*Consumer // in the order they were added
	classes []*class    // the highest priority first
	// single enables single active consumer: only the first is served.
	single bool
	// receives is a pseudo-consumer that stands for all waiting Receive calls. Its credit is
	// the number of those calls.
	receives Consumer
}

func (c *consumers) classOf(priority int32) *class {
	i, ok := slices.BinarySearchFunc(c.classes, priority, func(k *class, p int32) int { return cmp.Compare(p, k.priority) })
	if !ok {
		c.classes = slices.Insert(c.classes, i, &class{priority: priority})
	}
	return c.classes[i]
}

// add adds a consumer, or fails with ErrExclusive.
func (c *consumers) add(x *Consumer, credit int64) error {
	if len(c.all) > 0 && (x.Exclusive || c.all[0].Exclusive) {
		return ErrExclusive
	}
	x.class = c.classOf(x.Priority)
	x.class.members++
	c.all = append(c.all, x)
	x.Holder.consumers = append(x.Holder.consumers, x)
	c.limit(x, credit)
	c.updateEligibility(&c.receives)
	return nil
}

// remove removes a consumer. If it was the single active consumer, the next one takes over.
func (c *consumers) remove(x *Consumer) {
	if x.class == nil {
		return
	}
	x.class.remove(x)
	x.class.members--
	if x.class.members == 0 {
		c.classes = slices.DeleteFunc(c.classes, func(k *class) bool { return k == x.class })
	}
	x.class = nil
	c.all = withoutConsumer(c.all, x)
	x.Holder.consumers = withoutConsumer(x.Holder.consumers, x)
	if c.single && len(c.all) > 0 {
		c.updateEligibility(c.all[0])
	}
	c.updateEligibility(&c.receives)
}

// withoutConsumer removes x from a list. With thousands of consumers, moving the rest in one copy is
// several times faster than slices.DeleteFunc.
func withoutConsumer(list []*Consumer, x *Consumer) []*Consumer {
	if i := slices.Index(list, x); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// wait sets the number of waiting Receives.
func (c *consumers) wait(n int) {
	x := &c.receives
	if x.class == nil {
		x.class = c.classOf(x.Priority)
		x.class.members++ // the pseudo-consumer is never removed
	}
	c.limit(x, int64(n))
}

// limit replaces the credit of x; negative means unlimited.
func (c *consumers) limit(x *Consumer, n int64) {
	x.credit, x.unlimited = n, n < 0
	c.updateEligibility(x)
}

func (c *consumers) grant(x *Consumer, n int64) {
	x.credit += n
	c.updateEligibility(x)
}

// updateEligibility adds x to the round-robin, or removes it, according to its credit.
func (c *consumers) updateEligibility(x *Consumer) {
	may := x.class != nil && x.HasCredit() && (!c.single || c.first() == x)
	switch {
	case may && !x.waiting:
		x.class.push(x)
	case !may && x.waiting:
		x.class.remove(x)
	}
}

// first returns the single active consumer.
func (c *consumers) first() *Consumer {
	if len(c.all) == 0 {
		return &c.receives
	}
	return c.all[0]
}

// pick returns the next consumer to serve, or nil.
func (c *consumers) pick() *Consumer {
	for _, k := range c.classes {
		if k.first != nil {
			return k.first
		}
	}
	return nil
}

// NextConsumer returns the consumer that gets the next record, or nil. Waiting Receives appear as a
// consumer without a User.
func (d *Dispatcher) NextConsumer() *Consumer { return d.consumers.pick() }

// served takes one credit of x and moves it to the end of the round-robin.
func (c *consumers) served(x *Consumer) {
	if !x.unlimited {
		x.credit--
	}
	x.class.remove(x)
	c.updateEligibility(x)
}
