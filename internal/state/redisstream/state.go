package redisstream

import (
	"cmp"
	"slices"

	"github.com/polylog-mq/polylog/internal/lib/deadline"
	"github.com/polylog-mq/polylog/internal/lib/page"
	"github.com/polylog-mq/polylog/internal/record"
)

// State is the groups of a shard. It belongs to the shard's loop.
type State struct {
	groups         map[uint64]*Group // by number
	byPartition    map[record.PartitionID]map[string]*Group
	last           uint64 // number of the newest group or producer
	pendingEntries int    // of all groups
	unpacked       unpacked
	counting       bool // CountMissed has been applied
	countingLosses bool // CountLosses has been applied

	streams    map[record.PartitionID]*stream
	expiring   deadline.Queue[*stream]
	producers  map[uint64]*producer // by number
	ageing     deadline.Queue[*producer]
	remembered int // messages of all producers

	pages     *page.Set[pageKey]
	touched   pageKey // the page last touched since Freeze
	restoring map[uint64]*Group
}

// New returns a state without groups.
func New() *State {
	s := &State{groups: map[uint64]*Group{}, byPartition: map[record.PartitionID]map[string]*Group{}, restoring: map[uint64]*Group{}}
	s.streams, s.producers = map[record.PartitionID]*stream{}, map[uint64]*producer{}
	s.pages = page.New(s.encodePage)
	return s
}

// Group returns the group of a name, nil if the partition has none.
func (s *State) Group(p record.PartitionID, name string) *Group { return s.byPartition[p][name] }

// Groups returns the groups of a partition, sorted by name.
func (s *State) Groups(p record.PartitionID) []*Group {
	list := make([]*Group, 0, len(s.byPartition[p]))
	for _, g := range s.byPartition[p] {
		list = append(list, g)
	}
	slices.SortFunc(list, func(a, b *Group) int { return cmp.Compare(a.name, b.name) })
	return list
}

// All returns the groups of the shard by their numbers, with the partition of each.
func (s *State) All(yield func(record.PartitionID, *Group) bool) {
	for _, n := range sortedNumbers(s.groups) {
		if g := s.groups[n]; !yield(g.partition, g) {
			return
		}
	}
}

// Drop forgets a partition that is gone.
func (s *State) Drop(p record.PartitionID) {
	for _, g := range s.Groups(p) {
		s.remove(g)
	}
	if s.streams[p] != nil {
		st := s.changeStream(p)
		s.forgetProducers(st)
		deadline.Remove(&s.expiring, st)
		delete(s.streams, p)
	}
}

func (s *State) newGroup(number uint64) *Group {
	g := &Group{number: number, byName: map[string]*Consumer{}, state: s}
	g.pendingEntries = pendingEntries{group: g, byNumber: map[uint64]*pendingEntryPage{}}
	return g
}

func (s *State) add(p record.PartitionID, name string) *Group {
	s.touch(pageKey{kind: pageState})
	s.last++
	g := s.newGroup(s.last)
	g.partition, g.name = p, name
	g.touch()
	s.index(g)
	return g
}

// index adds a group to the lookup maps.
func (s *State) index(g *Group) {
	s.groups[g.number] = g
	if s.byPartition[g.partition] == nil {
		s.byPartition[g.partition] = map[string]*Group{}
	}
	s.byPartition[g.partition][g.name] = g
}

func (s *State) remove(g *Group) {
	g.touch()
	if g.missed != (Missed{}) {
		g.touchMissed()
	}
	for _, c := range g.consumers {
		g.touchConsumer(c)
	}
	for _, p := range g.pendingEntries.pages {
		g.pendingEntries.touch(p.number)
	}
	s.pendingEntries -= g.pendingEntries.n
	delete(s.groups, g.number)
	delete(s.byPartition[g.partition], g.name)
	if len(s.byPartition[g.partition]) == 0 {
		delete(s.byPartition, g.partition)
	}
}

// leave deletes a consumer and its pending entries.
func (g *Group) leave(c *Consumer) {
	for f := (Filter{Of: c}); c.pendingEntries > 0; {
		for _, l := range g.List(f, MaxIDs) {
			g.settle(l.ID)
			f.From = l.ID
		}
	}
	g.touchConsumer(c)
	g.consumers = slices.DeleteFunc(g.consumers, func(x *Consumer) bool { return x == c })
	delete(g.byName, c.name)
}
