package lease

import (
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// appendLoans encodes the loan changes, with delta-encoded offsets.
func (c *Change) appendLoans(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, c.Term)
	dst = codec.AppendUvarint(dst, uint(len(c.Loans)))
	at := record.Offset(0)
	for i := range c.Loans {
		x := &c.Loans[i]
		dst = codec.AppendVarint(append(dst, byte(x.What)), x.Offset-at)
		at = x.Offset
		dst = x.appendTo(dst)
	}
	return dst
}

func (c *LoanChange) appendTo(dst []byte) []byte {
	if c.What != Lend {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, c.Term), c.Counter)
	}
	switch c.What {
	case Lend:
		dst = codec.AppendUvarint(dst, c.New)
		dst = codec.AppendBytes(dst, c.Owner)
		dst = codec.AppendVarint(dst, c.For)
		dst = codec.AppendUvarint(append(dst, c.Priority), c.Group)
		dst = codec.AppendVarint(dst, c.Size)
	case Settle:
		dst = append(dst, byte(c.Verdict))
	case Extend:
		dst = codec.AppendVarint(dst, c.For)
	case Claim:
		dst = codec.AppendUvarint(dst, c.New)
		dst = codec.AppendBytes(dst, c.Owner)
		dst = codec.AppendVarint(dst, c.For)
		dst = codec.AppendVarint(codec.AppendVarint(dst, c.Idle), c.Attempts)
	case Forget: // there is no more to it
	}
	return dst
}

// loans reads what appendLoans wrote.
func (r *reader) loans(c *Change) {
	c.Term = record.Term(r.Uvarint(math.MaxUint64))
	c.Loans = make([]LoanChange, r.Count(maxItems, 3))
	at := record.Offset(0)
	for i := range c.Loans {
		x := &c.Loans[i]
		x.What, x.Offset = LoanOp(r.Byte()), r.step(&at)
		if x.What >= loanOps {
			r.Fail("change %d of a loan", x.What)
		}
		r.loanChange(x)
	}
}

func (r *reader) loanChange(x *LoanChange) {
	if x.What != Lend {
		x.Term, x.Counter = record.Term(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)
	}
	switch x.What {
	case Lend:
		x.New, x.Owner, x.For = r.Uvarint(math.MaxUint64), r.String(maxOwner), r.long()
		x.Priority, x.Group, x.Size = r.Byte(), r.Uvarint(math.MaxUint64), int32(r.Varint(0, math.MaxInt32))
	case Settle:
		if x.Verdict = Verdict(r.Byte()); x.Verdict >= verdicts {
			r.Fail("verdict %d", x.Verdict)
		}
	case Extend:
		x.For = r.long()
	case Claim:
		x.New, x.Owner, x.For = r.Uvarint(math.MaxUint64), r.String(maxOwner), r.long()
		x.Idle, x.Attempts = r.Varint(0, math.MaxInt64), int32(r.Varint(int64(CountKeep), math.MaxInt32))
	case Forget:
	}
}

// encode writes a page of loans.
func (p *loanPage) encode(dst []byte) []byte {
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

// The bits that end a loan on a page.
const (
	loanOver    = 1 << iota
	loanEarlier // it was lent before, and First follows
	loanFlags   = 1<<iota - 1
)

func (l *Loan) appendEnd(dst []byte) []byte {
	flags := byte(0)
	if l.Over {
		flags = loanOver
	}
	if l.First == l.Since {
		return append(dst, flags)
	}
	return codec.AppendVarint(append(dst, flags|loanEarlier), l.First)
}

// loanPage reads what encode wrote.
func (r *reader) loanPage(number uint64) *loanPage {
	p := &loanPage{}
	at := record.Offset(0)
	for r.Len() > 0 && len(p.list) < loansPerPage {
		before := at
		l := Loan{ID: ID{Offset: r.step(&at)}}
		l.Term, l.Counter = record.Term(r.Uvarint(math.MaxUint64)), r.Uvarint(math.MaxUint64)
		l.Owner, l.Priority, l.Group = r.String(maxOwner), r.Byte(), r.Uvarint(math.MaxUint64)
		l.Size = int32(r.Varint(0, math.MaxInt32))
		l.Since, l.Until = record.LogTime(r.long()), record.LogTime(r.long())
		r.loanEnd(&l)
		if loanPageOf(at) != number || len(p.list) > 0 && at <= before {
			r.Fail("a loan of offset %d", at)
		}
		p.list = append(p.list, l)
	}
	return p
}

func (r *reader) loanEnd(l *Loan) {
	flags := r.Byte()
	if flags > loanFlags {
		r.Fail("a loan with flags %#x", flags)
	}
	l.Over, l.First = flags&loanOver != 0, l.Since
	if flags&loanEarlier != 0 {
		l.First = record.LogTime(r.long())
	}
}
