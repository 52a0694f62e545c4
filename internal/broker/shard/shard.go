package shard

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/dedup"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
	"github.com/polylog-mq/polylog/internal/store"
)

// Shard is the state machine of one data shard: partitions, the producers that
// write to them, and components such as consumer groups. It implements
// replica.StateMachine; all that is not in Member belongs to the shard's loop.
type Shard struct {
	Member

	topics      *topic.Partitions
	producers   *dedup.Table
	dedupKeys   *dedup.Keys // by Entry.Stamp
	countedKeys int64       // this shard's share of Node.dedupKeys
	// groupNumbers has the highest Order.Number of each partition's message groups, by Entry.Stamp. Each of its
	// entries comes with a deduplication key, so their limit bounds it too. A purge keeps it, because
	// consumers may have had those messages.
	groupNumbers *dedup.Keys
	tiers        *tier.Index
	// tiersChanged lists the partitions whose objects the current entry may have changed.
	tiersChanged []record.PartitionID
	// splices collects the batches that Splice does not copy, while splicing is set.
	splices  []store.Splice
	splicing bool
	encoding record.LogTime // log time of the entry being encoded
	// components are the parts of the shard besides its partitions and producers. They are
	// ticked and checkpointed in this order.
	components []Component
	// owners are the components by command kind. partitionComponent is the one that is
	// notified of partition changes, nil if there is none.
	owners             [KindRoute]Component
	partitionComponent PartitionComponent
	peerHandler        PeerHandler // nil if there is none

	// parts holds the handles of the partitions that this replica of the shard has.
	parts map[record.PartitionID]*Partition

	away remoteState
	// stored is set if the replica had a checkpoint when it was opened. moving is set during AddReplica
	// and DropReplica, and any goroutine may use it.
	stored bool
	moving atomic.Bool
	// lastParts holds the partitions of a dropped replica, until the store has removed them.
	lastParts map[record.PartitionID]*Partition
	// recoveries and recoveredEnds are those of topics, for other goroutines.
	recoveries    atomic.Uint32
	recoveredEnds atomicptr.Pointer[topic.RecoveredEnds]
	// forgotten is the term of the last recovery that the node has noted. It belongs to the metadata
	// group's loop.
	forgotten  record.Term
	accounting accounting
	work       workCounters

	// Reused from entry to entry.
	entry    replica.Entry
	locals   Locals
	fx       topic.Effects
	runs     []store.Run
	touched  []*Partition
	chains   []*Partition
	condsBuf []byte
	retains  bool // see Retains

	pages Pages
}

// newShard returns a shard without state.
func newShard(n *Node, id record.ShardID) *Shard {
	s := &Shard{parts: map[record.PartitionID]*Partition{}}
	s.init(n, id)
	if n.Components != nil {
		s.components = n.Components(s)
	}
	for _, c := range s.components {
		for _, k := range c.Kinds() {
			if k.ofMetadata() {
				panic(fmt.Sprintf("shard: a component has kind %d, which is the metadata group's", k))
			}
			s.owners[k] = c
		}
		if t, ok := c.(PeerHandler); ok {
			s.peerHandler = t
		}
		if f, ok := c.(PartitionComponent); ok {
			s.partitionComponent = f
		}
	}
	s.reset()
	return s
}

// Apply implements replica.StateMachine.
func (s *Shard) Apply(e replica.Entry, batch []replica.Proposal) {
	s.entry, s.retains = e, false
	if err := s.apply(&s.entry, batch); err != nil {
		// Another replica may have applied the entry, so this replica would diverge if it
		// continued.
		panic(fmt.Sprintf("shard %d cannot apply entry %d: %v", s.id, e.Index, err))
	}
}

// Retains implements replica.Retainer. Appends keep nothing of their entry.
func (s *Shard) Retains() bool { return s.retains }

func (s *Shard) apply(e *replica.Entry, batch []replica.Proposal) error {
	s.locals.Begin(batch)
	if e.Rewound > 0 {
		s.rewindTime(e)
	}
	cmds, err := OpenBody(e.Data)
	if err != nil {
		return err
	}
	commands := uint64(0)
	for ; ; commands++ {
		kind, payload, more, err := s.NextCommand(&cmds, &s.locals)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		s.retains = s.retains || kind != KindAppend
		switch kind {
		case KindAppend:
			err = s.applyAppend(e, payload, cmds.pos)
		case KindTopic:
			err = s.applyTopic(e, payload)
		case KindBundle:
			err = s.applyBundle(e, payload, cmds.pos)
		case KindClaim:
			err = s.applyClaim(e, payload)
		case KindTier:
			err = s.applyTier(e, payload)
		case KindMirror:
			err = s.applyMirror(e, payload, cmds.pos)
		case KindMark:
			err = s.applyMark(e, payload, cmds.pos)
		default:
			err = s.applyComponent(e, kind, payload, cmds.pos)
		}
		if err != nil {
			return err
		}
	}
	if s.Leads() {
		s.work.bytes.Add(uint64(len(e.Data)))
		s.work.commands.Add(commands)
	}
	s.tick(e)
	if err := s.applyEffects(e); err != nil {
		return err
	}
	s.EndEntry(e.Index, &s.locals)
	s.keepResults(e.Index)
	if s.Remote() {
		s.appliedRemotely(e.Index)
	}
	return nil
}

// TopicResult is the result of a command of KindTopic.
type TopicResult struct {
	// Revision is the catalog's revision that the shard has applied.
	Revision topic.Revision
	// LogStart is the partition's log start offset after a topic.DeleteRecords.
	LogStart record.Offset
}

func (s *Shard) applyTopic(e *replica.Entry, payload []byte) error {
	local := s.locals.Command()
	cmd, err := topic.DecodeShardCommand(payload)
	if err != nil {
		return err
	}
	err = s.topics.Apply(e.Now, e.Term, cmd, &s.fx)
	s.publishRecoveries()
	if _, ok := cmd.(*topic.StartAccounting); ok {
		s.accountingStarted()
	}
	result := TopicResult{Revision: s.topics.Revision()}
	if c, ok := cmd.(*topic.DeleteRecords); ok {
		if c.Before < 0 { // so that purged messages can be published again
			s.dedupKeys.Forget(e.Stamp(), c.Partition)
		}
		if err == nil {
			result.LogStart = s.topics.Lookup(c.Partition).LogStart()
		}
	}
	if local != nil {
		local.Result, local.Err = result, err
	}
	return nil
}

func (s *Shard) applyComponent(e *replica.Entry, kind Kind, payload []byte, end int) error {
	local := s.locals.Command()
	if int(kind) < len(s.owners) && s.owners[kind] != nil {
		return s.owners[kind].Apply(e, kind, payload, end, local)
	}
	return fmt.Errorf("%w: command of unknown kind %d", ErrBody, kind)
}

// tick handles the deadlines that have passed.
func (s *Shard) tick(e *replica.Entry) {
	if at, ok := s.topics.NextDeadline(); ok && at <= e.Now {
		s.topics.Tick(e.Now, e.Hold, &s.fx)
	}
	if at, ok := s.producers.NextDeadline(); ok && at <= e.Now {
		s.producers.Tick(e.Now, e.Hold)
	}
	for _, keys := range [...]*dedup.Keys{s.dedupKeys, s.groupNumbers} {
		if at, ok := keys.NextDeadline(); ok && at <= e.Stamp() {
			keys.Tick(e.Stamp(), e.Hold)
		}
	}
	s.countDedupKeys()
	for _, c := range s.components {
		c.Tick(e)
	}
}

// applyEffects carries out an entry's effects: it updates the store, then publishes the state
// to readers, then wakes the waiters.
func (s *Shard) applyEffects(e *replica.Entry) error {
	if len(s.runs) > 0 {
		s.node.Store.AddRuns(s.id, e.Index, s.runs)
		s.runs = s.runs[:0]
	}
	for _, f := range s.fx.LogStarts {
		s.node.Store.SetLogStart(s.id, e.Index, f.Partition, store.AllPriorities, f.Offset)
		s.trimTiers(e, f.Partition, f.Offset)
		if p := s.parts[f.Partition]; p != nil {
			p.trimmedAt = e.Now
			p.publish()
			p.publishEpochs()
			atomicptr.Store(&p.holes, p.state.Holes())
			p.waiters.wakeAll()
			if p.listener != nil {
				p.listener.Trimmed(f.Offset, f.Reason)
			}
		}
	}
	for _, st := range s.fx.HolesAdded {
		if p := s.parts[st.ID()]; p != nil {
			atomicptr.Store(&p.holes, st.Holes())
			atomicptr.Store(&p.gaps.logged, st.Gaps())
		}
	}
	for _, st := range s.fx.Defined {
		s.define(st)
		s.compact(e.Index, st)
	}
	for _, st := range s.fx.Compactions {
		s.compact(e.Index, st)
	}
	for _, p := range s.touched {
		p.touched = false
		if p.state.Dropped() {
			continue
		}
		stable := p.LastReplica().LastStable()
		p.publish()
		p.waiters.notifyAppended(p.addedBytes, p.addedStableBytes(stable))
		if s.Leads() {
			p.written.Add(int64(p.addedBytes))
		}
		p.addedBytes, p.txnEnded = 0, false
	}
	s.touched = s.touched[:0]
	var err error
	if s.partitionComponent != nil {
		err = s.partitionComponent.EntryApplied()
	}
	for _, id := range s.fx.Dropped {
		s.node.Store.DropPartition(s.id, e.Index, id)
		s.trimTiers(e, id, math.MaxInt64)
		s.drop(id)
	}
	s.publishTiers(e)
	s.fx.Reset()
	return err
}

// addedStableBytes returns how many bytes the current entry made visible to read_committed
// consumers. The argument is the previous last stable offset. The end of a transaction exposes
// earlier records too, so in that case the result is large enough to wake every waiter.
func (p *Partition) addedStableBytes(was record.Offset) int {
	switch now := p.LastReplica().LastStable(); {
	case now == was:
		return 0
	case p.txnEnded:
		return math.MaxInt32
	}
	return p.addedBytes
}

// define makes a partition, its new settings or its seal known.
func (s *Shard) define(st *topic.Partition) {
	if st.Dropped() {
		return
	}
	p := s.parts[st.ID()]
	if p == nil {
		p = s.node.Handle(st.ID(), s)
		s.parts[st.ID()] = p
	}
	p.define(st)
	if s.partitionComponent != nil {
		s.partitionComponent.Defined(p)
	}
	s.notifyTrashWatchers(p)
	s.deleteSealed(st)
}

func (s *Shard) drop(id record.PartitionID) {
	if p := s.parts[id]; p != nil {
		delete(s.parts, id)
		s.node.Forget(id)
		s.dropped(p)
	}
}

// Component returns the component that applies the commands of a kind.
func (s *Shard) Component(k Kind) Component { return s.owners[k] }

// dropped tells the components that a partition is gone, and invalidates its handle.
func (s *Shard) dropped(p *Partition) {
	for _, c := range s.components {
		if f, ok := c.(Forgetter); ok {
			f.Forget(p.id)
		}
	}
	if s.partitionComponent != nil {
		s.partitionComponent.Dropped(p)
	}
	p.drop()
}

// finish proposes deferred work when the node closes.
func (s *Shard) finish() {
	if s.partitionComponent != nil {
		s.partitionComponent.Finish()
	}
}

// NextDeadline implements replica.StateMachine.
func (s *Shard) NextDeadline() (record.LogTime, bool) {
	next, ok := s.topics.NextDeadline()
	earlier := func(at record.LogTime, has bool) {
		if has && (!ok || at < next) {
			next, ok = at, true
		}
	}
	earlier(s.producers.NextDeadline())
	for _, keys := range [...]*dedup.Keys{s.dedupKeys, s.groupNumbers} {
		if at, has := keys.NextDeadline(); has {
			earlier(at-s.TimeOffset(), true)
		}
	}
	for _, c := range s.components {
		earlier(c.NextDeadline())
	}
	return next, ok
}

// LeaderChanged implements replica.StateMachine.
func (s *Shard) LeaderChanged(self bool, leader record.NodeID, term record.Term) {
	if self && s.Remote() {
		s.becomeLocal(math.MaxUint64) // a leader has applied everything
	}
	switch {
	case !s.Remote():
		led := s.Leads()
		s.changeLeader(self, leader, term)
		if led && !self {
			s.MembersChanged() // only its leadership may have kept the shard local
		} else if self {
			s.repeatLostDeletions()
		}
	case leader != 0:
		s.handleAnnouncement(leader, term, true)
		s.MembersChanged()
	}
}

// changeLeader tells the node's clients of a new leader, whether Raft or an announcement has named it.
func (s *Shard) changeLeader(self bool, leader record.NodeID, term record.Term) {
	led := s.Leads()
	s.SetLeader(self, leader, term)
	if self || led {
		s.announce()
	}
	for _, c := range s.components {
		c.LeaderChanged(self, leader, term)
	}
	for _, st := range s.topics.All() { // in a deterministic order
		s.parts[st.ID()].waiters.wakeAll()
		s.deleteSealed(st)
	}
	s.startAccounting()
	s.node.LeaderChanged(s.id, self, leader)
}
