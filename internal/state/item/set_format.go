package item

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
)

// This file has the commands and pages of sorted sets (docs/format/item.md).

// IsSetCommand reports whether a logged command is a SetCommand.
func IsSetCommand(b []byte) bool { return len(b) > 0 && (b[0] == kindSet || b[0] == kindHeldSet) }

// AppendTo appends the logged form.
func (c *SetCommand) AppendTo(dst []byte) []byte {
	if c.Hold == 0 {
		dst = append(dst, kindSet)
	} else {
		dst = codec.AppendUvarint(append(dst, kindHeldSet), c.Hold)
	}
	dst = appendKey(dst, c.Key)
	dst = codec.AppendUvarint(codec.AppendUvarint(dst, c.Mirror), c.Promoted)
	return AppendOperations(codec.AppendVarint(dst, c.MaxResult), c.Operations)
}

// DecodeSetCommand decodes a command written by AppendTo. It does not retain b.
func DecodeSetCommand(b []byte) (*SetCommand, error) {
	r := codec.NewReader(b)
	c := new(SetCommand)
	if kind := r.Byte(); kind == kindHeldSet {
		c.Hold = r.Uvarint(math.MaxUint64)
	} else if kind != kindSet {
		r.Fail("a command of kind %d", kind)
	}
	c.Key, c.Mirror, c.Promoted = readKey(&r), r.Uvarint(math.MaxUint64), r.Uvarint(math.MaxUint64)
	c.MaxResult, c.Operations = r.Varint(0, MaxResultBytes), ReadOperations(&r)
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about a sorted set: %w", err)
	}
	return c, nil
}

// AppendOperations appends the form that operations have in the log and between nodes.
func AppendOperations(dst []byte, operations []Operation) []byte {
	dst = codec.AppendUvarint(dst, uint(len(operations)))
	for i := range operations {
		op := &operations[i]
		dst = AppendMembers(append(dst, byte(op.Kind), byte(op.Flags)), op.Members)
		if r := &op.Range; op.Kind > Remove {
			dst = appendBound(appendBound(append(dst, byte(r.By)), &r.Min), &r.Max)
			dst = codec.AppendVarint(codec.AppendVarint(codec.AppendBool(dst, r.Reverse), r.Offset), r.Count)
		}
	}
	return dst
}

// ReadOperations decodes what AppendOperations wrote.
func ReadOperations(r *codec.Reader) (operations []Operation) {
	for n := r.Count(math.MaxInt32, 3); len(operations) < n && r.Err() == nil; {
		op := Operation{Kind: OperationKind(r.Byte()), Flags: AddFlags(r.Byte()), Members: ReadMembers(r)}
		if op.Kind > Remove {
			op.Range = Range{By: By(r.Byte()), Min: readBound(r), Max: readBound(r), Reverse: r.Bool(), Offset: readInt(r), Count: readInt(r)}
		}
		if op.Kind < Add || op.Kind > Scan || op.Flags >= PutBack<<1 || op.Range.By > ByName {
			r.Fail("an operation of kind %d with the flags %d and a range of kind %d", op.Kind, op.Flags, op.Range.By)
		}
		operations = append(operations, op)
	}
	return operations
}

// AppendMembers appends a list of members.
func AppendMembers(dst []byte, members []Member) []byte {
	dst = codec.AppendUvarint(dst, uint(len(members)))
	for _, m := range members {
		dst = appendMember(dst, m)
	}
	return dst
}

// ReadMembers decodes what AppendMembers wrote.
func ReadMembers(r *codec.Reader) (members []Member) {
	for n := r.Count(math.MaxInt32, 2); len(members) < n && r.Err() == nil; {
		members = append(members, readMember(r))
	}
	return members
}

func appendMember(dst []byte, m Member) []byte {
	return codec.AppendUvarint(codec.AppendBytes(dst, m.Name), math.Float64bits(m.Score))
}

func readMember(r *codec.Reader) Member {
	return Member{r.String(math.MaxInt32), math.Float64frombits(r.Uvarint(math.MaxUint64))}
}

func appendBound(dst []byte, b *Bound) []byte {
	return codec.AppendBool(appendMember(codec.AppendVarint(dst, b.Rank), Member{b.Name, b.Score}), b.Exclusive)
}

func readBound(r *codec.Reader) Bound {
	rank, m := readInt(r), readMember(r)
	return Bound{Rank: rank, Score: m.Score, Name: m.Name, Exclusive: r.Bool()}
}

func readInt(r *codec.Reader) int64 { return r.Varint(math.MinInt64, math.MaxInt64) }

// memberKey names the page of one member.
type memberKey struct {
	set    Key
	digest Digest
}

func (k memberKey) encode() []byte { return append(appendKey(nil, k.set), k.digest[:]...) }

func (s *State) encodeMember(dst []byte, k memberKey) ([]byte, bool) {
	m := s.Members(k.set)
	e := m.find(k.digest)
	if e == nil {
		return dst, false
	}
	return appendMember(dst, e.Member), true
}

// restoreMember keeps a member until Restored, because the page of its set may come later.
func (s *State) restoreMember(set Key, digest, value []byte) error {
	r := codec.NewReader(value)
	e := &stored{readMember(&r), Digest(digest)}
	if err := r.Close(); err != nil {
		return fmt.Errorf("restoring a member of a sorted set: %w", err)
	}
	s.restoring[set] = append(s.restoring[set], e)
	return nil
}

// Restored ends a restore. It fails if the pages of a sorted set and of its members disagree.
func (s *State) Restored() error {
	for k, list := range s.restoring {
		m, i := Members{}.with(list), s.Get(k)
		if !i.IsSet() || i.Set.Len != m.len() || i.Set.Bytes != m.bytes {
			return fmt.Errorf("restoring the sorted set %q: it does not match the %d pages of its members", k.Name, len(list))
		}
		s.sets[k] = &m
		delete(s.restoring, k)
	}
	return nil
}
