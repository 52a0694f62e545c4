package redisstream

import (
	"maps"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/record"
)

// Refs says how the removal of an entry treats the groups that refer to it. The numbers
// are logged.
type Refs uint8

// The values of Refs.
const (
	// KeepRefs removes the entry but leaves it in the groups' pending lists.
	KeepRefs Refs = iota
	// DropRefs removes the entry from the log and from all pending lists.
	DropRefs
	// OnlyAcked keeps an entry that some group has not read or not acknowledged.
	OnlyAcked
)

// Delete removes single entries. The result is an Outcome for each, as []Outcome.
type Delete struct {
	In
	// Ack makes the group acknowledge the entries before they are deleted. The offsets are then
	// taken from the group's pending entries, and an entry that is not pending gets the outcome
	// Absent. If Ack is false, In.Group is unused.
	Ack     bool
	Refs    Refs
	Entries []Run // one entry each; Offset is -1 if it is not in the log
}

// Outcome is what Delete did with an entry, as Redis numbers it.
type Outcome int8

// The outcomes.
const (
	Absent     Outcome = -1
	Deleted    Outcome = 1
	Referenced Outcome = 2
)

// AppendTo implements Command.
func (x *Delete) AppendTo(dst []byte) []byte {
	return appendRuns(append(codec.AppendBool(x.begin(dst, kindDelete), x.Ack), byte(x.Refs)), x.Entries)
}

func readRefs(r *codec.Reader) Refs { return Refs(r.Uvarint(uint64(OnlyAcked))) }

func (x *Delete) apply(s *State, now record.LogTime, log Log) (any, error) {
	outcomes := slices.Repeat([]Outcome{Absent}, len(x.Entries))
	g := s.Group(x.Partition, x.Group)
	if x.Ack && g == nil {
		return outcomes, nil
	}
	groups := s.referring(x.Partition, x.Refs)
	var highest record.EntryID
	doomed := map[record.Offset]bool{}
	for i, e := range x.Entries {
		if x.Ack {
			l, ok := g.settle(e.ID)
			if !ok {
				continue
			}
			e.Offset, outcomes[i] = l.Offset, Deleted
		}
		switch {
		case !unrefer(groups, x.Refs, e.ID):
			outcomes[i] = Referenced
		case log.Has(e.Offset) && !doomed[e.Offset]:
			doomed[e.Offset], outcomes[i] = true, Deleted
			if e.ID.Compare(highest) > 0 {
				highest = e.ID
			}
		}
	}
	if len(doomed) > 0 {
		was := log.Ends()
		log.Delete(slices.Sorted(maps.Keys(doomed)), highest)
		for _, g := range s.Groups(x.Partition) {
			g.skipDeleted(now, log, &was)
		}
	}
	return outcomes, nil
}

// referring returns the partition's groups whose references affect a removal: none for
// KeepRefs, and otherwise all.
func (s *State) referring(p record.PartitionID, refs Refs) []*Group {
	if refs == KeepRefs {
		return nil
	}
	return s.Groups(p)
}

// unrefer applies refs to the groups' references to an entry, and reports whether the entry may
// be removed.
func unrefer(groups []*Group, refs Refs, id record.EntryID) bool {
	for _, g := range groups {
		if refs == DropRefs {
			g.settle(id)
		} else if _, pending := g.pendingEntries.get(id); pending || g.position.ID.Compare(id) < 0 {
			return false
		}
	}
	return true
}
