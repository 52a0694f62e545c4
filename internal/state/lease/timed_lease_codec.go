package lease

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// appendTimedLeases encodes the timed lease changes, with delta-encoded offsets.
func (c *Change) appendTimedLeases(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, c.Term)
	dst = codec.AppendUvarint(dst, uint(len(c.TimedLeases)))
	at := record.Offset(0)
	for i := range c.TimedLeases {
		x := &c.TimedLeases[i]
		dst = codec.AppendVarint(append(dst, byte(x.What)), x.Offset-at)
		at = x.Offset
		dst = x.appendTo(dst)
	}
	return dst
}

func (c *TimedLeaseChange) appendTo(dst []byte) []byte {
	if c.What != TimedGrant {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, c.Term), c.Counter)
	}
	switch c.What {
	case TimedGrant:
		dst = codec.AppendUvarint(dst, c.New)
		dst = codec.AppendBytes(dst, c.Owner)
		dst = codec.AppendVarint(dst, c.For)
		dst = codec.AppendUvarint(append(dst, c.Priority), c.Group)
		dst = codec.AppendVarint(dst, c.Size)
	case Settle:
		dst = append(dst, byte(c.Outcome))
	case Extend:
		dst = codec.AppendVarint(dst, c.For)
	case Claim:
		dst = codec.AppendUvarint(dst, c.New)
		dst = codec.AppendBytes(dst, c.Owner)
		dst = codec.AppendVarint(dst, c.For)
		dst = codec.AppendVarint(codec.AppendVarint(dst, c.Idle), c.Attempts)
	case Forget: // no further fields
	}
	return dst
}

// timedLeases reads what appendTimedLeases wrote.
func (r *reader) timedLeases(c *Change) {
	c.Term = record.Term(r.Uvarint(math.MaxUint64))
	c.TimedLeases = make([]TimedLeaseChange, r.Count(maxItems, 3))
	at := record.Offset(0)
	for i := range c.TimedLeases {
		x := &c.TimedLeases[i]
		x.What, x.Offset = TimedLeaseOp(r.Byte()), r.step(&at)
		if x.What >= timedLeaseOps {
			r.Fail("unknown timed lease operation %d", x.What)
		}
		r.timedLeaseChange(x)
	}
}

func (r *reader) timedLeaseChange(x *TimedLeaseChange) {
	if x.What != TimedGrant {
		x.Term, x.Counter = record.Term(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)
	}
	switch x.What {
	case TimedGrant:
		x.New, x.Owner, x.For = r.Uvarint(math.MaxUint64), r.String(maxOwner), r.long()
		x.Priority, x.Group, x.Size = r.Byte(), r.Uvarint(math.MaxUint64), int32(r.Varint(0, math.MaxInt32))
	case Settle:
		x.Outcome = Outcome(r.Byte())
		if x.Outcome > Reject {
			r.Fail("unknown outcome %d", x.Outcome)
		}
	case Extend:
		x.For = r.long()
	case Claim:
		x.New, x.Owner, x.For = r.Uvarint(math.MaxUint64), r.String(maxOwner), r.long()
		x.Idle, x.Attempts = r.Varint(0, math.MaxInt64), int32(r.Varint(int64(CountKeep), math.MaxInt32))
	case Forget:
	}
}

// encode writes a page of timed leases.
func (p *timedLeasePage) encode(dst []byte) []byte {
	at := record.Offset(0)
	for i := range p.list {
		l := &p.list[i]
		dst = codec.AppendVarint(dst, l.Offset-at)
		at = l.Offset
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, l.Term), l.Counter)
		dst = codec.AppendBytes(dst, l.Owner)
		dst = codec.AppendUvarint(append(dst, l.Priority), l.Group)
		dst = codec.AppendVarint(dst, l.Size)
		dst = codec.AppendVarint(codec.AppendVarint(dst, l.Since), l.Until)
		dst = l.appendEnd(dst)
	}
	return dst
}

// Flag bits at the end of an encoded timed lease.
const (
	timedLeaseOver    = 1 << iota
	timedLeaseEarlier // the record was leased before, and First follows
	timedLeaseFlags   = 1<<iota - 1
)

func (l *TimedLease) appendEnd(dst []byte) []byte {
	flags := byte(0)
	if l.Over {
		flags = timedLeaseOver
	}
	if l.First == l.Since {
		return append(dst, flags)
	}
	return codec.AppendVarint(append(dst, flags|timedLeaseEarlier), l.First)
}

// timedLeasePage reads what encode wrote.
func (r *reader) timedLeasePage(number uint64) *timedLeasePage {
	p := &timedLeasePage{}
	at := record.Offset(0)
	for r.Len() > 0 && len(p.list) < timedLeasesPerPage {
		before := at
		l := TimedLease{ID: ID{Offset: r.step(&at)}}
		l.Term, l.Counter = record.Term(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)
		l.Owner, l.Priority, l.Group = r.String(maxOwner), r.Byte(), r.Uvarint(math.MaxUint64)
		l.Size = int32(r.Varint(0, math.MaxInt32))
		l.Since, l.Until = record.LogTime(r.long()), record.LogTime(r.long())
		r.timedLeaseEnd(&l)
		if timedLeasePageOf(at) != number || len(p.list) > 0 && at <= before {
			r.Fail("a timed lease at offset %d", at)
		}
		p.list = append(p.list, l)
	}
	return p
}

func (r *reader) timedLeaseEnd(l *TimedLease) {
	flags := r.Byte()
	if flags > timedLeaseFlags {
		r.Fail("a timed lease with flags %#x", flags)
	}
	l.Over, l.First = flags&timedLeaseOver != 0, l.Since
	if flags&timedLeaseEarlier != 0 {
		l.First = record.LogTime(r.long())
	}
}
