package lease

import (
	"fmt"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/record/removal"
)

// Command is *Report or *Open.
type Command interface {
	// AppendTo appends the logged form, which Decode reads.
	AppendTo(dst []byte) []byte
}

// Report holds the changes that the leader has made to the shard's lease sets since its
// previous Report.
type Report struct {
	Changes []Change
	// WithReasons says that Change.Settled holds only acknowledgements. Without it,
	// Change.Removed is logged as a part of Change.Settled.
	WithReasons bool
}

// Change is a Report's part about one set.
type Change struct {
	Partition record.PartitionID
	// Bytes is the total body size of Settled, Removed and DeadLettered.
	Bytes int64
	// Settled lists the offsets that were acknowledged.
	Settled []Range
	// Removed lists the offsets that are settled for another reason, or that never held a deliverable
	// record. It is applied last.
	Removed []Removal
	// Returned lists the records whose return counts as a delivery attempt. The settings decide
	// whether each record is redelivered, delayed or dead-lettered.
	Returned []Return
	// DeadLettered lists the records to dead-letter. They are settled instead if the queue has
	// no dead-letter target.
	DeadLettered []Death
	// Marks raise the limit up to which records may be delivered. A mark that directly follows
	// a higher mark of the same priority lowers the limit: deliveries have stopped there.
	Marks []Mark
	// TimedLeases are the changes to timed leases, in order. Term is the reporting leader's
	// term.
	TimedLeases []TimedLeaseChange
	Term        record.Term
	// Annotated lists the new annotations of records, in order. It is applied first.
	Annotated []*Annotated

	records         int64 // how many of the dispatcher's pending records this change holds, without Returned
	annotationBytes int   // the total size of Annotated
}

// Return is a return of a record that counts as a delivery attempt.
type Return struct {
	Offset   record.Offset
	Priority uint8
}

// Death marks records for dead-lettering. With reason Expired it applies only if log time has
// reached Deadline and expiry is not suspended; otherwise the records are requeued.
type Death struct {
	Range
	Reason   Reason
	Deadline record.LogTime
}

// Open creates a lease set over all records of a partition, if it has none. The shard applies
// it by calling Define and Append.
type Open struct {
	Partition record.PartitionID
	Settings  *Settings
}

// TimedLeaseChange changes a record's timed lease. Except for TimedGrant, it identifies the
// lease by Term and Counter, and is ignored if that lease is no longer current.
type TimedLeaseChange struct {
	What    TimedLeaseOp
	Offset  record.Offset
	Term    record.Term
	Counter uint64
	// Outcome is used by Settle.
	Outcome Outcome
	// New, Owner and For are the number, the owner and the duration in ms of the lease that
	// TimedGrant or Claim creates. With a negative duration the lease lasts until another owner
	// claims it. In an Extend, the duration is the new remaining time, and 0 releases the
	// record.
	New   uint64
	Owner string
	For   int64
	// Priority, Group and Size describe the record of a TimedGrant.
	Priority uint8
	Group    uint64
	Size     int32
	// Idle and Attempts are used by Claim: the lease's initial idle time in ms, and the
	// record's new return count.
	Idle     int64
	Attempts int32
}

// TimedLeaseOp is the operation of a TimedLeaseChange. Its numbers are stored in the log.
type TimedLeaseOp uint8

// The operations on timed leases.
const (
	TimedGrant TimedLeaseOp = iota
	Settle
	Extend
	Claim
	Forget // drop the timed lease: a session now has the record
	timedLeaseOps
)

// Special values of TimedLeaseChange.Attempts.
const (
	CountUp   int32 = -1
	CountKeep int32 = -2
)

// The first byte of a logged command. They never change their meaning.
const (
	kindReport      = 1
	kindOpen        = 2
	kindTimedLeases = 3 // a report in which each change ends with its timed leases
	kindWithReasons = 4 // a report in which each change ends with its timed leases and its removals
	kindAnnotated   = 5 // a report of another kind, followed by the annotations of each change
)

// AppendTo implements Command.
func (c *Open) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, kindOpen), c.Partition)
	return codec.AppendBytes(dst, c.Settings.AppendTo(nil))
}

// AppendTo implements Command.
func (c *Report) AppendTo(dst []byte) []byte {
	if c.hasAnnotations() {
		return c.appendAnnotations(c.appendChanges(append(dst, kindAnnotated)))
	}
	return c.appendChanges(dst)
}

// appendChanges appends the report without its annotations.
func (c *Report) appendChanges(dst []byte) []byte {
	kind := byte(kindReport)
	if c.WithReasons {
		kind = kindWithReasons
	} else if c.hasTimedLeases() {
		kind = kindTimedLeases
	}
	dst = codec.AppendUvarint(append(dst, kind), uint(len(c.Changes)))
	for i := range c.Changes {
		x := c.Changes[i]
		if !c.WithReasons {
			x.dropReasons()
		}
		dst = x.appendTo(dst)
		if kind != kindReport {
			dst = x.appendTimedLeases(dst)
		}
		if c.WithReasons {
			dst = x.appendRemoved(dst)
		}
	}
	return dst
}

// dropReasons moves the removals to a copy of c.Settled.
func (c *Change) dropReasons() {
	c.Settled = slices.Clip(c.Settled)
	for _, x := range c.Removed {
		c.Settled = append(c.Settled, x.Range)
	}
	if len(c.Removed) > 0 {
		c.mergeSettled()
	}
}

func (c *Change) appendRemoved(dst []byte) []byte {
	at := record.Offset(0)
	dst = codec.AppendUvarint(dst, uint(len(c.Removed)))
	for _, x := range c.Removed {
		dst = append(appendRange(dst, x.Range, &at), byte(x.Reason))
	}
	return dst
}

func (r *reader) removed(c *Change) {
	at := record.Offset(0)
	for range r.Count(maxItems, 3) {
		c.Removed = append(c.Removed, Removal{r.span(&at), removal.ReadReason(&r.Reader)})
	}
}

// hasTimedLeases reports whether the report changes any timed lease.
func (c *Report) hasTimedLeases() bool {
	return slices.ContainsFunc(c.Changes, func(x Change) bool { return len(x.TimedLeases) > 0 })
}

// appendTo delta-encodes the offsets.
func (c *Change) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(dst, c.Partition)
	dst = codec.AppendVarint(dst, c.Bytes)
	at := record.Offset(0)
	dst = codec.AppendUvarint(dst, uint(len(c.Settled)))
	for _, r := range c.Settled {
		dst = appendRange(dst, r, &at)
	}
	dst = codec.AppendUvarint(dst, uint(len(c.Returned)))
	for _, x := range c.Returned {
		dst = append(codec.AppendVarint(dst, x.Offset-at), x.Priority)
		at = x.Offset
	}
	dst = codec.AppendUvarint(dst, uint(len(c.DeadLettered)))
	for _, d := range c.DeadLettered {
		dst = appendRange(dst, d.Range, &at)
		dst = codec.AppendVarint(append(dst, byte(d.Reason)), d.Deadline)
	}
	dst = codec.AppendUvarint(dst, uint(len(c.Marks)))
	for _, m := range c.Marks {
		dst = codec.AppendVarint(append(dst, m.Priority), m.Below)
	}
	return dst
}

func appendRange(dst []byte, r Range, at *record.Offset) []byte {
	dst = codec.AppendVarint(dst, r.First-*at)
	*at = r.Last
	return codec.AppendVarint(dst, r.Last-r.First)
}

// Decode reads what AppendTo of a command wrote. It keeps nothing of b.
func Decode(b []byte) (Command, error) {
	r := reader{codec.NewReader(b)}
	var cmd Command
	switch kind := r.Byte(); kind {
	case kindAnnotated:
		cmd = r.annotatedReport()
	case kindOpen:
		cmd = &Open{Partition: r.partition(), Settings: r.settings()}
	default:
		cmd = r.report(kind)
	}
	if err := r.Close(); err != nil {
		return nil, fmt.Errorf("decoding a command of lease sets: %w", err)
	}
	return cmd, nil
}

// reader reads commands and pages.
type reader struct{ codec.Reader }

// report reads a report of the given kind, which has no annotations.
func (r *reader) report(kind byte) *Report {
	if kind != kindReport && kind != kindTimedLeases && kind != kindWithReasons {
		r.Fail("command kind %d", kind)
		return &Report{}
	}
	c := &Report{Changes: make([]Change, r.Count(maxChanges, 6)), WithReasons: kind == kindWithReasons}
	for i := range c.Changes {
		r.change(&c.Changes[i])
		if kind != kindReport {
			r.timedLeases(&c.Changes[i])
		}
		if c.WithReasons {
			r.removed(&c.Changes[i])
		}
	}
	if !c.WithReasons && (kind == kindTimedLeases) != c.hasTimedLeases() {
		r.Fail("report kind %d", kind)
	}
	return c
}

func (r *reader) partition() record.PartitionID {
	return record.PartitionID(r.Uvarint(math.MaxUint64))
}

func (r *reader) offset() record.Offset { return record.Offset(r.Varint(0, math.MaxInt64)) }

func (r *reader) long() int64 { return r.Varint(math.MinInt64, math.MaxInt64) }

func (r *reader) settings() *Settings {
	b := r.Bytes(maxSettings)
	if r.Err() != nil {
		return nil
	}
	s, err := DecodeSettings(b)
	if err != nil {
		r.Fail("%v", err)
	}
	return s
}

// step reads a delta-encoded offset.
func (r *reader) step(at *record.Offset) record.Offset {
	o := *at + record.Offset(r.Varint(-int64(*at), math.MaxInt64-int64(*at)))
	*at = o
	return o
}

func (r *reader) span(at *record.Offset) Range {
	first := r.step(at)
	last := first + record.Offset(r.Varint(0, math.MaxInt64-int64(first)))
	*at = last
	return Range{first, last}
}

func (r *reader) change(c *Change) {
	c.Partition, c.Bytes = r.partition(), r.long()
	at := record.Offset(0)
	c.Settled = make([]Range, r.Count(maxItems, 2))
	for i := range c.Settled {
		c.Settled[i] = r.span(&at)
	}
	c.Returned = make([]Return, r.Count(maxItems, 2))
	for i := range c.Returned {
		c.Returned[i] = Return{r.step(&at), r.Byte()}
	}
	c.DeadLettered = make([]Death, r.Count(maxItems, 4))
	for i := range c.DeadLettered {
		d := &c.DeadLettered[i]
		d.Range, d.Reason, d.Deadline = r.span(&at), Reason(r.Byte()), record.LogTime(r.long())
		if d.Reason >= reasons || d.Last-d.First >= maxDeaths {
			r.Fail("a death of %d records for reason %d", d.Last-d.First+1, d.Reason)
		}
	}
	c.Marks = make([]Mark, r.Count(256, 2))
	for i := range c.Marks {
		c.Marks[i] = Mark{Priority: r.Byte(), Below: r.offset()}
	}
}
