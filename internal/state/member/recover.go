package member

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// Recover gives up the majority of a group: Keeper becomes its only voter, and the Lost nodes are
// retired at once, although other placements may still have them (ADR 56). After is the revision of the
// placement that it was planned from. For the metadata group, whose keeper appends the command to its
// own log, After is ignored, and the other nodes stay as learners. It needs MovableReplicas.
//
// Errors: ErrStale, ErrUnknownNode, ErrInvalid.
type Recover struct {
	Shard  record.ShardID
	After  uint32
	Keeper record.NodeID
	Lost   []record.NodeID
	Source Source
	// Term is above every term that the group has had.
	Term record.Term
}

// Source is where a recovered shard's data comes from. The numbers are part of the log's format.
type Source uint8

// The sources. For all but FromReplica, the keeper begins with an empty replica.
const (
	FromReplica Source = iota
	FromBackup
	FromNothing
)

// String returns "replica", "backup" or "nothing".
func (s Source) String() string { return [...]string{"replica", "backup", "nothing"}[s] }

// Recovery is the last Recover of a group. It is zero if there was none.
type Recovery struct {
	// Count is the number of the group's recoveries, and Revision that of the placement which the last
	// one made.
	Count, Revision uint32
	Source          Source
	Term            record.Term
}

// skippedRevisions is how many placement revisions a recovery of the metadata group leaves out. Its lost
// entries may have given them to Raft members.
const skippedRevisions = 1000

// Recovery returns a group's last recovery.
func (s *Snapshot) Recovery(id record.ShardID) Recovery { return s.recoveries[id] }

// Recovering reports whether a node is the keeper of a recovery that is not known to be carried out.
func (s *Snapshot) Recovering(id record.ShardID, n record.NodeID) bool {
	r := s.recoveries[id]
	return r.Revision > 0 && s.Placement(id).Settled < r.Revision && slices.Equal(s.Placement(id).Voters, []record.NodeID{n})
}

// Holders returns the nodes for which Keeps is true, ascending.
func (p *Placement) Holders() []record.NodeID {
	return slices.Sorted(slices.Values(slices.Concat(p.Voters, p.Learners, p.leaving)))
}

func (*Recover) command() {}

func (s *State) recover(cmd *Recover) error {
	old, isData := s.snapshot.Placement(cmd.Shard), cmd.Shard != record.MetadataShard
	if err := s.snapshot.CheckRecover(cmd); err != nil {
		return err
	}
	for _, id := range cmd.Lost {
		n := *s.snapshot.Node(id)
		n.Retired, n.Retiring = true, false
		s.put(&n)
	}
	place := &Place{Voters: []record.NodeID{cmd.Keeper}}
	s.root(func(next *Snapshot) {
		next.revision++
		if !isData {
			next.revision += skippedRevisions
			place.Learners = without(slices.Concat(old.Voters, old.Learners), slices.Concat(cmd.Lost, place.Voters)...)
			place.Learners = slices.DeleteFunc(place.Learners, func(n record.NodeID) bool { return next.Node(n).Retired })
			slices.Sort(place.Learners)
		}
	})
	revision := s.snapshot.revision
	unsettled := *old
	unsettled.Revision = revision // so that the new placement is not Done, even if it has the same nodes
	p := unsettled.next(revision, place, true)
	if cmd.Source != FromReplica {
		p.again[cmd.Keeper] = revision
	}
	s.putPlace(cmd.Shard, p)
	s.putRecovery(cmd.Shard, Recovery{s.snapshot.Recovery(cmd.Shard).Count + 1, revision, cmd.Source, cmd.Term})
	return nil
}

// CheckRecover returns the error with which Apply would refuse a command, or nil.
func (s *Snapshot) CheckRecover(cmd *Recover) error {
	old, isData := s.Placement(cmd.Shard), cmd.Shard != record.MetadataShard
	if err := s.require(MovableReplicas); err != nil {
		return err
	}
	if isData && old.Revision != cmd.After || cmd.Term <= s.Recovery(cmd.Shard).Term {
		return fmt.Errorf("%w: shard %d has revision %d", ErrStale, cmd.Shard, old.Revision)
	}
	for _, id := range with(cmd.Lost, cmd.Keeper) {
		if s.Node(id) == nil {
			return fmt.Errorf("%w: %d", ErrUnknownNode, id)
		}
	}
	hasData := cmd.Source == FromReplica && old.Keeps(cmd.Keeper) || isData && (cmd.Source == FromBackup || cmd.Source == FromNothing)
	keeper := s.Node(cmd.Keeper)
	if old.Revision == 0 || keeper.Gateway || keeper.Retired || !hasData || slices.Contains(cmd.Lost, cmd.Keeper) {
		return fmt.Errorf("%w: node %d cannot recover shard %d", ErrInvalid, cmd.Keeper, cmd.Shard)
	}
	return nil
}

func (s *State) putRecovery(id record.ShardID, r Recovery) {
	page.Touch(s.pages, pageKey{kind: pageRecovery, id: uint64(id)})
	next := *s.snapshot
	next.recoveries = map[record.ShardID]Recovery{}
	maps.Copy(next.recoveries, s.snapshot.recoveries)
	next.recoveries[id] = r
	s.snapshot = &next
}

// keepRecoveries carries the recoveries over a Dissolve, as finished ones: the shards still count them.
func (s *State) keepRecoveries(old *Snapshot) {
	for _, id := range slices.Sorted(maps.Keys(old.recoveries)) {
		r := old.recoveries[id]
		r.Revision = 0
		s.putRecovery(id, r)
	}
}

// AppendTo implements Command.
func (c *Recover) AppendTo(dst []byte) []byte {
	dst = codec.AppendUvarint(codec.AppendUvarint(codec.AppendUvarint(append(dst, kindRecover), c.Shard), c.After), c.Keeper)
	return codec.AppendUvarint(append(AppendNodes(dst, c.Lost), byte(c.Source)), c.Term)
}

func readRecover(r *codec.Reader) *Recover {
	return &Recover{
		record.ShardID(r.Uvarint(math.MaxUint32)), uint32(r.Uvarint(math.MaxUint32)), readNode(r), ReadNodes(r),
		Source(r.Byte()), record.Term(r.Uvarint(math.MaxUint64)),
	}
}

func (r Recovery) appendTo(dst []byte) []byte {
	return codec.AppendUvarint(append(codec.AppendUvarint(codec.AppendUvarint(dst, r.Count), r.Revision), byte(r.Source)), r.Term)
}

func readRecovery(r *codec.Reader) Recovery {
	return Recovery{
		uint32(r.Uvarint(math.MaxUint32)), uint32(r.Uvarint(math.MaxUint32)),
		Source(r.Uvarint(uint64(FromNothing))), record.Term(r.Uvarint(math.MaxUint64)),
	}
}
