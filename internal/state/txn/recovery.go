package txn

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// This file has what transactions do about a shard that has gone back in time (ADR 56).

// Recovered follows a shard's recoveries up to Count. It does nothing unless Count is above State.Followed.
type Recovered struct {
	Shard record.ShardID
	Count uint32
	// Own is set if Shard is the coordinator's. The lost entries may have used any later epoch and number of
	// its producers, so all of them are fenced permanently, and the next Init assigns a new producer id.
	Own bool
	// Affected lists the transactions with a partition or group in Shard. The undecided ones are aborted, and
	// their producers fenced.
	Affected []Ref
}

// Ref names one transaction of a transactional id.
type Ref struct {
	ID     string
	Number uint64
}

// Swept adds to the report the orphans that the shard's leader ends in its partitions and groups.
type Swept struct {
	// Recoveries is State.Recoveries at the start of the search if no orphan is left, and otherwise 0.
	Recoveries uint64
	Ended      []Ended
}

// Part is a transaction in one partition or, if Partition is 0, in a group.
type Part struct {
	Producer  int64
	Number    uint64
	Partition record.PartitionID
	Group     string
}

// Outcome is what becomes of a transaction after a recovery. The numbers are part of the log's format.
type Outcome uint8

// The outcomes. Of the answers of all coordinators about a Part, the highest is valid.
const (
	// Aborted is for an orphan whose decision no coordinator knows.
	Aborted Outcome = iota
	// Committed is for an orphan that has lost the marker of a commit which its coordinator remembers.
	Committed
	// Owned is for a part that its coordinator will end.
	Owned
	// Fenced is for a transaction that its coordinator has aborted.
	Fenced
	// Incomplete is for a transaction whose commit was already decided, but not yet applied everywhere.
	Incomplete
)

// String returns the outcome's name in lower case.
func (o Outcome) String() string {
	return [...]string{"aborted", "committed", "owned", "fenced", "incomplete"}[o]
}

// Ended is a line of the report. An orphan has a partition or group, and any other transaction an ID.
type Ended struct {
	ID string
	Part
	Outcome Outcome
}

// recoveries is how far a shard's transactions have followed the recoveries of all shards.
type recoveries struct {
	followed map[record.ShardID]uint32
	// swept is the sum of followed as of the last complete search for orphans.
	swept  uint64
	report []Ended
}

// recoveriesPage is the key of the page of recoveries. No transactional id is empty.
const recoveriesPage = ""

// Followed returns the number of a shard's recoveries that the transactions have followed.
func (s *State) Followed(id record.ShardID) uint32 { return s.recoveries.followed[id] }

// Recoveries returns the sum of Followed over all shards.
func (s *State) Recoveries() (sum uint64) {
	for _, count := range s.recoveries.followed {
		sum += uint64(count)
	}
	return sum
}

// Swept returns the number of Recoveries that have no orphans left in this shard.
func (s *State) Swept() uint64 { return s.recoveries.swept }

// Report returns the first transactions that the last recovery has ended. Recoveries with no complete search
// for orphans between them share a report. The caller owns the result.
func (s *State) Report() []Ended { return slices.Clone(s.recoveries.report) }

// Affected returns the undecided or committing transactions that have a partition or group for which the given
// function is true, ordered by id.
func (s *State) Affected(partition func(Partition) bool, group func(string) bool) (found []Ref) {
	for _, t := range s.sorted() {
		if (t.phase == Ongoing || t.phase == PrepareCommit) &&
			(slices.ContainsFunc(t.partitions, partition) || slices.ContainsFunc(t.groups, group)) {
			found = append(found, Ref{t.id, t.number})
		}
	}
	return found
}

// Outcomes returns what this coordinator knows of each part: Owned, Committed, or else Aborted.
func (s *State) Outcomes(parts []Part) []Outcome {
	byProducer := make(map[int64]*txn, len(parts))
	for _, p := range parts {
		byProducer[p.Producer] = nil
	}
	for _, t := range s.ids {
		if _, wanted := byProducer[t.producer]; wanted {
			byProducer[t.producer] = t
		}
	}
	outcomes := make([]Outcome, len(parts))
	for i, p := range parts {
		switch t := byProducer[p.Producer]; {
		case t == nil || t.number != p.Number:
		case t.phase == CompleteCommit:
			outcomes[i] = Committed
		case t.has(p):
			outcomes[i] = Owned
		}
	}
	return outcomes
}

func (t *txn) has(p Part) (found bool) {
	if p.Partition == 0 {
		_, found = slices.BinarySearch(t.groups, p.Group)
	} else {
		_, found = slices.BinarySearchFunc(t.partitions, Partition{ID: p.Partition}, byPartition)
	}
	return found
}

func (s *State) recovered(now record.LogTime, c *Recovered, fx *Effects) {
	r := &s.recoveries
	if c.Count <= r.followed[c.Shard] {
		return
	}
	page.Touch(s.pages, recoveriesPage)
	if r.swept == s.Recoveries() {
		r.report = nil
	}
	r.followed[c.Shard] = c.Count
	for _, ref := range c.Affected {
		switch t := s.ids[ref.ID]; {
		case t == nil || t.number != ref.Number:
		case t.phase == Ongoing:
			r.add(t.ended(Fenced))
			s.fence(now, t, fx)
		case t.phase == PrepareCommit || t.phase == CompleteCommit:
			r.add(t.ended(Incomplete))
		}
	}
	if !c.Own {
		return
	}
	for _, t := range s.sorted() {
		s.touch(t)
		t.epoch, t.lastEpoch, t.previous, t.next = lastEpoch+1, -1, -1, -1
		if t.phase == Ongoing {
			r.add(t.ended(Fenced))
			s.decide(now, t, PrepareAbort, fx)
		}
	}
}

func (t *txn) ended(o Outcome) Ended {
	return Ended{ID: t.id, Part: Part{Producer: t.producer, Number: t.number}, Outcome: o}
}

func (s *State) sweep(c *Swept) {
	page.Touch(s.pages, recoveriesPage)
	s.recoveries.swept = max(s.recoveries.swept, c.Recoveries)
	for _, e := range c.Ended {
		s.recoveries.add(e)
	}
}

// add ignores a line that the report has, because a leader repeats a search that has failed.
func (r *recoveries) add(e Ended) {
	e.ID, e.Group = shorten(e.ID), shorten(e.Group)
	if len(r.report) < maxReport && !slices.Contains(r.report, e) {
		r.report = append(r.report, e)
	}
}

func shorten(name string) string {
	if len(name) <= maxReportedName {
		return name
	}
	return strings.ToValidUTF8(name[:maxReportedName], "") + "..."
}

func (*Recovered) id() string { return "" }
func (*Swept) id() string     { return "" }

// AppendTo implements Command.
func (c *Recovered) AppendTo(dst []byte) []byte {
	return codec.AppendFields(append(dst, kindRecovered), c.fields)
}

func (c *Recovered) fields(f *codec.Fields) {
	codec.Uint(f, &c.Shard)
	codec.Uint(f, &c.Count)
	f.Bool(&c.Own)
	codec.List(f, &c.Affected, MaxIDs, func(f *codec.Fields, r *Ref) {
		f.String(&r.ID)
		codec.Uint(f, &r.Number)
	})
}

// AppendTo implements Command.
func (c *Swept) AppendTo(dst []byte) []byte {
	return codec.AppendFields(append(dst, kindSwept), c.fields)
}

func (c *Swept) fields(f *codec.Fields) {
	codec.Uint(f, &c.Recoveries)
	codec.List(f, &c.Ended, math.MaxInt32, EndedFields)
}

// PartFields describes the encoding of a Part.
func PartFields(f *codec.Fields, p *Part) {
	codec.Int(f, &p.Producer)
	codec.Uint(f, &p.Number)
	codec.Uint(f, &p.Partition)
	f.String(&p.Group)
}

// EndedFields describes the encoding of an Ended.
func EndedFields(f *codec.Fields, e *Ended) {
	f.String(&e.ID)
	PartFields(f, &e.Part)
	codec.Uint(f, &e.Outcome)
	f.Require(e.Outcome <= Incomplete, "outcome of a transaction")
}

func (r *recoveries) appendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(append(dst, pageVersion), uint(len(r.followed)))
	for _, id := range slices.Sorted(maps.Keys(r.followed)) {
		dst = codec.AppendUvarint(codec.AppendUvarint(dst, id), r.followed[id])
	}
	return codec.AppendFields(dst, (&Swept{r.swept, r.report}).fields)
}

// load reads the page after its version.
func (r *recoveries) load(in *reader) {
	for range in.Count(math.MaxInt32, 2) {
		id := record.ShardID(in.Uvarint(math.MaxUint32))
		r.followed[id] = uint32(in.Uvarint(math.MaxUint32))
	}
	var rest Swept
	in.Fields(rest.fields)
	r.swept, r.report = rest.Recoveries, rest.Ended
}
