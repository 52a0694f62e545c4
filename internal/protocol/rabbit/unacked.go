package rabbit

import "github.com/polylog-mq/polylog/internal/broker/queues"

// unacked holds a channel's unacknowledged deliveries. Delivery tags are consecutive, so a
// delivery's index is its tag minus base.
type unacked struct {
	base uint64     // tag of ring[0]
	ring []delivery // deliveries starting at tag u.base; settled ones are zeroed
	live int
	// keep is set while settled deliveries must keep their slots, since a rollback may restore them.
	keep bool
}

// delivery is an entry in a channel's list of unacknowledged deliveries. Its field live is true
// until the delivery is settled.
type delivery struct {
	lease queues.LeaseID
	// consumer is the recipient, nil for Channel.Get and for links.
	consumer *Subscription
	live     bool
}

// next returns the tag that the next delivery gets.
func (u *unacked) next() uint64 {
	if u.base == 0 {
		u.base = 1
	}
	return u.base + uint64(len(u.ring))
}

// add appends a delivery and returns its tag. A delivery without d.live needs no
// acknowledgement and only uses up a tag.
func (u *unacked) add(d delivery) (tag uint64) {
	tag = u.next()
	if !d.live && len(u.ring) == 0 {
		u.base++
		return tag
	}
	u.ring = append(u.ring, d)
	if d.live {
		u.live++
	}
	return tag
}

// take removes the delivery with this tag, or all deliveries up to the tag if the multiple flag
// is set, and calls fn for each in order. It reports whether the tag was outstanding. Tag 0
// with the multiple flag removes all deliveries, and succeeds even if there are none.
func (u *unacked) take(tag uint64, multiple bool, fn func(tag uint64, d delivery)) bool {
	switch {
	case tag == 0 && !multiple:
		return false
	case tag == 0 && u.live == 0:
		return true
	case tag == 0:
		tag = u.next() - 1
	case !u.has(tag):
		return false
	}
	at := int(tag - u.base)
	from := at
	if multiple {
		from = 0
	}
	for i := from; i <= at; i++ {
		if d := u.ring[i]; d.live {
			u.ring[i] = delivery{}
			u.live--
			fn(u.base+uint64(i), d)
		}
	}
	u.trim()
	return true
}

// has reports whether a tag is outstanding.
func (u *unacked) has(tag uint64) bool {
	return tag < u.next() && tag >= u.base && u.ring[tag-u.base].live
}

// restore puts back a delivery that was removed while u.keep was set.
func (u *unacked) restore(tag uint64, d delivery) {
	u.ring[tag-u.base] = d
	u.live++
}

// trim drops the settled deliveries at the front of the ring.
func (u *unacked) trim() {
	if u.keep {
		return
	}
	n := 0
	for n < len(u.ring) && !u.ring[n].live {
		n++
	}
	u.base += uint64(n)
	if n == len(u.ring) {
		u.ring = u.ring[:0]
		return
	}
	u.ring = u.ring[n:]
}
