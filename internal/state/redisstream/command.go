package redisstream

import (
	"fmt"
	"math"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Command is a logged command for a stream or its groups. Commands that name entries also carry
// their offsets, since the state cannot read records.
type Command interface {
	// AppendTo appends the logged form (docs/format/redisstream.md).
	AppendTo(dst []byte) []byte
	// Of returns the partition and group that the command applies to.
	Of() *In
	apply(s *State, now record.LogTime, log Log) (result any, err error)
}

// In names the group that a command is for.
type In struct {
	Partition record.PartitionID
	Group     string
}

// Create creates a group, or changes the position of an existing one. The result is nil.
// Errors: ErrExists, ErrUnknown, ErrTooMany.
type Create struct {
	In
	Exists bool // reposition an existing group
	At     Position
	// End positions the group at the end of the log, ignoring the id and offset in At.
	End bool
}

// Destroy deletes a group. The result is the int 1. Errors: ErrUnknown.
type Destroy struct{ In }

// Join creates a consumer or, if Leave is set, deletes the consumer and its pending entries.
// The result is an int: 1 if the consumer was created or, for a deletion, its number of pending
// entries. Errors: ErrUnknown, ErrTooMany.
type Join struct {
	In
	Consumer string
	Leave    bool
}

// Read delivers to a consumer the listed Entries that come after the group's position, up to
// the number in Read.Most. Other consumers may have taken some entries since the command was
// proposed. With no entries it only updates the consumer's last-seen time. The result is a
// Taken. Errors: ErrUnknown, ErrMoved, ErrTooMany.
type Read struct {
	In
	Consumer string
	// Entries are consecutive entries of the log, starting with the first one whose id is
	// greater than After.
	After   record.EntryID
	Entries []Run
	Most    int
	// Settled says that the entries need not be acknowledged.
	Settled bool
}

// Taken says which entries of a Read were delivered: Skipped counts the leading entries that
// were left out, and N counts the delivered entries that follow them.
type Taken struct{ Skipped, N int }

// Run is N entries with consecutive ids and offsets.
type Run struct {
	ID     record.EntryID
	Offset record.Offset
	N      int
}

// Ack acknowledges pending entries. The result is their number, as an int. Errors: ErrUnknown.
type Ack struct {
	In
	IDs []record.EntryID
}

// Claim transfers pending entries to another consumer. The result is the claimed entries, as
// []PendingEntry. Errors: ErrUnknown, ErrTooMany.
type Claim struct {
	In
	Consumer string
	Entries  []Run // one entry per Run; offsets are used only if Force is set
	// MinIdle is how many ms must have passed since the last delivery.
	MinIdle int64
	Redelivery
	// Force also claims entries that are not pending.
	Force bool
	// Last becomes the group's position if it is beyond the current position.
	Last Position
}

// Redelivery says how a pending entry is updated when it is delivered again.
type Redelivery struct {
	// Idle is the entry's new idle time, in ms.
	Idle int64
	// Count is the new delivery count, or CountUp or CountSame.
	Count int64
}

// Special values that change a delivery count instead of setting it. The numbers are logged.
const (
	CountUp   = -1
	CountSame = -2
	CountDown = -3
)

// Reclaim gives a consumer the pending entries that have been idle longest, and for at least
// MinIdle ms; released entries come first. The result is a Reclaimed. Errors: ErrUnknown,
// ErrTooMany.
type Reclaim struct {
	In
	Consumer string
	MinIdle  int64
	Most     int
}

// Reclaimed holds the time of a Reclaim and the pending entries that it took, in their previous
// state.
type Reclaimed struct {
	At             record.LogTime
	PendingEntries []PendingEntry
}

// Release takes pending entries from their consumers, so that any consumer can claim them
// immediately. The result is their number, as an int. Errors: ErrUnknown.
type Release struct {
	In
	// Entries are runs of one entry each. An entry with an offset is released even if it is not
	// pending.
	Entries []Run
	// Count is the new delivery count, or CountSame or CountDown.
	Count int64
}

// Sweep claims the pending entries that have been idle long enough, starting at an id
// (XAUTOCLAIM). The result is a *Swept. Errors: ErrUnknown, ErrTooMany.
type Sweep struct {
	In
	Consumer string
	From     record.EntryID
	MinIdle  int64
	Most     int // limit on the entries claimed plus those found deleted
	Redelivery
}

// Swept is the result of a Sweep.
type Swept struct {
	Claimed []PendingEntry
	Missing []record.EntryID // deleted from the log, and no longer pending
	Next    record.EntryID   // where to continue; zero if finished
}

// Repeat redelivers a consumer's own pending entries after an id. The result is those entries,
// as []PendingEntry. Errors: ErrUnknown, ErrTooMany.
type Repeat struct {
	In
	Consumer string
	After    record.EntryID
	Most     int
}

// The kinds of commands. The numbers are logged.
const (
	kindCreate = iota + 1
	kindDestroy
	kindJoin
	kindRead
	kindAck
	kindClaim
	kindSweep
	kindRepeat
	kindReclaim
	kindRelease
	kindDelete
	kindShorten
	kindConfigure
	kindRecord
	kindExpire
	kindCountMissed
	kindCountLosses
)

// Of implements Command.
func (x *In) Of() *In { return x }

// Note appends the next entry to Entries.
func (x *Read) Note(id record.EntryID, o record.Offset) {
	if n := len(x.Entries); n > 0 {
		last := &x.Entries[n-1]
		if last.Offset+record.Offset(last.N) == o && last.ID.Time == id.Time && last.ID.Seq+uint64(last.N) == id.Seq {
			last.N++
			return
		}
	}
	x.Entries = append(x.Entries, Run{ID: id, Offset: o, N: 1})
}

func (x *In) begin(dst []byte, kind byte) []byte {
	return codec.AppendBytes(codec.AppendUvarint(append(dst, kind), uint64(x.Partition)), x.Group)
}

func appendID(dst []byte, id record.EntryID) []byte {
	return codec.AppendUvarint(codec.AppendUvarint(dst, uint64(id.Time)), id.Seq)
}

func readID(r *codec.Reader) record.EntryID {
	return record.EntryID{Time: record.LogTime(r.Uvarint(math.MaxUint64)), Seq: r.Uvarint(math.MaxUint64)}
}

func appendPosition(dst []byte, p Position) []byte {
	return codec.AppendVarint(codec.AppendVarint(appendID(dst, p.ID), int64(p.Next)), p.Read)
}

func readPosition(r *codec.Reader) Position {
	return Position{ID: readID(r), Next: record.Offset(r.Varint(0, math.MaxInt64)), Read: r.Varint(-1, math.MaxInt64)}
}

func appendRuns(dst []byte, runs []Run) []byte {
	dst = codec.AppendUvarint(dst, uint64(len(runs)))
	for _, r := range runs {
		dst = codec.AppendVarint(appendID(dst, r.ID), int64(r.Offset))
		dst = codec.AppendUvarint(dst, uint64(r.N))
	}
	return dst
}

func readRuns(r *codec.Reader) []Run {
	runs := make([]Run, r.Count(MaxIDs, 4))
	n := 0
	for i := range runs {
		runs[i] = Run{ID: readID(r), Offset: record.Offset(r.Varint(-1, math.MaxInt64)), N: int(r.Uvarint(MaxIDs))}
		n += runs[i].N
		if n > MaxIDs {
			r.Fail("a command names %d entries", n)
			return nil
		}
	}
	return runs
}

func (x *Redelivery) appendTo(dst []byte) []byte {
	return codec.AppendVarint(codec.AppendVarint(dst, x.Idle), x.Count)
}

func readRedelivery(r *codec.Reader) Redelivery {
	return Redelivery{Idle: r.Varint(0, math.MaxInt64), Count: r.Varint(CountSame, math.MaxInt64)}
}

// AppendTo implements Command.
func (x *Create) AppendTo(dst []byte) []byte {
	dst = codec.AppendBool(x.begin(dst, kindCreate), x.Exists)
	return codec.AppendBool(appendPosition(dst, x.At), x.End)
}

// AppendTo implements Command.
func (x *Destroy) AppendTo(dst []byte) []byte { return x.begin(dst, kindDestroy) }

// AppendTo implements Command.
func (x *Join) AppendTo(dst []byte) []byte {
	return codec.AppendBool(codec.AppendBytes(x.begin(dst, kindJoin), x.Consumer), x.Leave)
}

// AppendTo implements Command.
func (x *Read) AppendTo(dst []byte) []byte {
	dst = codec.AppendBytes(x.begin(dst, kindRead), x.Consumer)
	dst = codec.AppendUvarint(appendID(dst, x.After), uint64(x.Most))
	return codec.AppendBool(appendRuns(dst, x.Entries), x.Settled)
}

// AppendTo implements Command.
func (x *Ack) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(x.begin(dst, kindAck), uint64(len(x.IDs)))
	for _, id := range x.IDs {
		dst = appendID(dst, id)
	}
	return dst
}

// AppendTo implements Command.
func (x *Claim) AppendTo(dst []byte) []byte {
	dst = appendRuns(codec.AppendBytes(x.begin(dst, kindClaim), x.Consumer), x.Entries)
	dst = x.Redelivery.appendTo(codec.AppendVarint(dst, x.MinIdle))
	return appendPosition(codec.AppendBool(dst, x.Force), x.Last)
}

// AppendTo implements Command.
func (x *Sweep) AppendTo(dst []byte) []byte {
	dst = appendID(codec.AppendBytes(x.begin(dst, kindSweep), x.Consumer), x.From)
	dst = codec.AppendUvarint(codec.AppendVarint(dst, x.MinIdle), uint64(x.Most))
	return x.Redelivery.appendTo(dst)
}

// AppendTo implements Command.
func (x *Repeat) AppendTo(dst []byte) []byte {
	dst = appendID(codec.AppendBytes(x.begin(dst, kindRepeat), x.Consumer), x.After)
	return codec.AppendUvarint(dst, uint64(x.Most))
}

// AppendTo implements Command.
func (x *Reclaim) AppendTo(dst []byte) []byte {
	dst = codec.AppendVarint(codec.AppendBytes(x.begin(dst, kindReclaim), x.Consumer), x.MinIdle)
	return codec.AppendUvarint(dst, uint64(x.Most))
}

// AppendTo implements Command.
func (x *Release) AppendTo(dst []byte) []byte {
	return codec.AppendVarint(appendRuns(x.begin(dst, kindRelease), x.Entries), x.Count)
}

// Encode returns a command's logged form. It fails with ErrName or codec.ErrMalformed if the
// command could not be decoded again, since such a command would stop every node that applies
// it.
func Encode(c Command) ([]byte, error) {
	b := c.AppendTo(make([]byte, 0, 64))
	_, err := DecodeCommand(b)
	return b, err
}

// DecodeCommand reads what AppendTo wrote. It keeps nothing of b.
func DecodeCommand(b []byte) (Command, error) {
	r := codec.NewReader(b)
	longest := 0
	name := func() string {
		s := r.String(len(b))
		longest = max(longest, len(s))
		return s
	}
	kind := r.Byte()
	in := In{Partition: record.PartitionID(r.Uvarint(math.MaxUint64)), Group: name()}
	var c Command
	switch kind {
	case kindCreate:
		c = &Create{In: in, Exists: r.Bool(), At: readPosition(&r), End: r.Bool()}
	case kindDestroy:
		c = &Destroy{In: in}
	case kindJoin:
		c = &Join{In: in, Consumer: name(), Leave: r.Bool()}
	case kindRead:
		c = &Read{
			In: in, Consumer: name(), After: readID(&r), Most: int(r.Uvarint(MaxIDs)),
			Entries: readRuns(&r), Settled: r.Bool(),
		}
	case kindAck:
		x := &Ack{In: in, IDs: make([]record.EntryID, r.Count(MaxIDs, 2))}
		for i := range x.IDs {
			x.IDs[i] = readID(&r)
		}
		c = x
	case kindClaim:
		c = &Claim{
			In: in, Consumer: name(), Entries: readRuns(&r), MinIdle: r.Varint(0, math.MaxInt64),
			Redelivery: readRedelivery(&r), Force: r.Bool(), Last: readPosition(&r),
		}
	case kindSweep:
		c = &Sweep{
			In: in, Consumer: name(), From: readID(&r), MinIdle: r.Varint(0, math.MaxInt64),
			Most: int(r.Uvarint(MaxIDs)), Redelivery: readRedelivery(&r),
		}
	case kindRepeat:
		c = &Repeat{In: in, Consumer: name(), After: readID(&r), Most: int(r.Uvarint(MaxIDs))}
	case kindReclaim:
		c = &Reclaim{In: in, Consumer: name(), MinIdle: r.Varint(0, math.MaxInt64), Most: int(r.Uvarint(MaxIDs))}
	case kindRelease:
		c = &Release{In: in, Entries: readRuns(&r), Count: r.Varint(CountDown, math.MaxInt64)}
	default:
		c = readStreamCommand(&r, kind, in)
	}
	if longest > MaxNameLen {
		return nil, ErrName
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command about groups: %w", err)
	}
	return c, nil
}

// readStreamCommand reads the rest of a command that is about the stream itself.
func readStreamCommand(r *codec.Reader, kind byte, in In) Command {
	switch kind {
	case kindDelete:
		return &Delete{In: in, Ack: r.Bool(), Refs: readRefs(r), Entries: readRuns(r)}
	case kindShorten:
		return &Shorten{In: in, Trim: ReadTrim(r)}
	case kindConfigure:
		return &Configure{In: in, Window: readWindow(r)}
	case kindRecord:
		return &Record{In: in, Message: ReadMessage(r), ID: readID(r)}
	case kindCountMissed:
		return &CountMissed{In: in}
	case kindCountLosses:
		return &CountLosses{In: in}
	case kindExpire:
		return &Expire{In: in, At: readTime(r), If: Condition(r.Byte())}
	}
	r.Fail("a command of kind %d", kind)
	return nil
}
