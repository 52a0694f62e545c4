package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/store"
)

// This file repairs the records that the store lists as damaged (ADR 39). A job copies one
// range of records into new files: from the local store as far as that can be read, and the
// rest from other members. The repair takes effect once this node's checkpoint covers every
// entry that the sources had applied, because those entries may have deleted, compacted or
// settled records of the range.

// RepairOptions holds the callbacks that repairs need from the layers above. Any goroutine may
// call the functions.
type RepairOptions struct {
	// GroupOf returns the group that a partition belongs to; false if it is not known.
	GroupOf func(record.PartitionID) (record.ShardID, bool)
	// Describe names a partition for the operator.
	Describe func(record.PartitionID) string
}

// repairer runs the repairs of a node, one at a time. The host's work queue owns it.
type repairer struct {
	RepairOptions
	host  *Host
	store *store.Store

	ticking bool
	ticks   int
	ranges  []store.DamagedRange // as of the last tick
	job     *repairJob
	waiting []*repairJob // complete, but not covered by a checkpoint yet
	failed  map[store.DamagedRange]repairFailure
	// unreadable holds the result of Host.Unreadable.
	unreadable atomicptr.Pointer[[]record.ShardID]
}

// repairFailure says when to try a range again.
type repairFailure struct {
	retryAt, pause time.Duration
	local          bool // the local store has failed to supply the range
	// localStart is the partition's local log start offset at the failure. Once it rises, the
	// damaged records may no longer be needed.
	localStart record.Offset
}

// repairJob is the repair of one range.
type repairJob struct {
	g    *Group
	bad  store.DamagedRange
	into *store.Repair
	left Range // the range still to be copied

	// twin is set while the job requests one batch of a compacted partition. Only an exact copy
	// of the damaged batch is accepted, so that data from different compaction passes is not
	// mixed.
	twin *store.DamagedBatch
	// j.whole is set once the range was widened to everything that compaction may have touched.
	// All records must then come from the current source, within one compaction epoch. j.epoch
	// is that epoch, 0 until the first answer.
	whole bool
	epoch uint64
	// j.fetching is set while the next records are to come from another member. j.asked is set
	// while a request is unanswered.
	fetching, asked bool
	turn            int // selects the source
	refusals        int // since the last progress
	ticks           int // since the request, or since the job was complete
	// j.need is the log index that the checkpoint must cover. j.known is set once that index is
	// final.
	need  record.Index
	known bool
}

// Repair makes the host repair damaged files from now on. It is called once, before Run or
// the first Step.
func (h *Host) Repair(o RepairOptions) {
	r := h.repairs
	r.RepairOptions = o
	start := func() {
		h.work.add(func() {
			if !r.ticking {
				r.tick()
			}
		})
	}
	r.store.OnDamage(start)
	if len(r.store.Damage()) > 0 {
		start()
	}
}

// Replicated reports whether a checkpoint's Conf names more than one member. It is for
// store.Options.
func Replicated(conf []byte) bool {
	m, err := parseCutMeta(conf)
	return err == nil && len(m.conf.GetVoters())+len(m.conf.GetLearners()) > 1
}

// Unreadable returns the groups, in order, of which this node holds data that it cannot read.
// Another member should lead them. Any goroutine may call it; the result is read only.
func (h *Host) Unreadable() []record.ShardID {
	if h.repairs == nil {
		return nil
	}
	if groups := atomicptr.Load(&h.repairs.unreadable); groups != nil {
		return *groups
	}
	return nil
}

// tick drives the repairs for as long as the store lists damage.
func (r *repairer) tick() {
	damage := r.store.Damage()
	r.survey(damage)
	r.ticking = len(damage) > 0 && !r.host.failed.Load()
	if !r.ticking {
		r.close()
		return
	}
	r.host.clock.AfterFunc(tickInterval, func() { r.host.work.add(r.tick) })
	cut := r.store.RetireDamaged()
	r.waiting = slices.DeleteFunc(r.waiting, r.commit)
	r.ticks++
	if (cut || len(r.waiting) > 0) && r.ticks%repairCutTicks == 1 {
		r.host.startCut()
	}
	switch j := r.job; {
	case j == nil:
		r.begin()
	case j.asked:
		j.ticks++
		if j.ticks >= repairRetryTicks {
			r.refused(j)
		}
	case j.fetching:
		r.ask(j)
	}
}

// survey notes the damaged ranges and their groups.
func (r *repairer) survey(damage []store.Damage) {
	var groups []record.ShardID
	failed := map[store.DamagedRange]repairFailure{}
	r.ranges = nil
	for i := range damage {
		if damage[i].Checkpoint {
			r.host.groupsMu.RLock()
			for id := range r.host.groupsMu.byID {
				groups = append(groups, id)
			}
			r.host.groupsMu.RUnlock()
		}
		for _, bad := range damage[i].Ranges {
			if id, ok := r.GroupOf(bad.Partition); ok {
				groups, r.ranges, failed[bad] = append(groups, id), append(r.ranges, bad), r.failed[bad]
			}
		}
	}
	slices.Sort(groups)
	groups, r.failed = slices.Compact(groups), failed
	atomicptr.Store(&r.unreadable, &groups)
}

// begin starts a job for the first range that is due.
func (r *repairer) begin() {
	for ; len(r.ranges) > 0 && r.job == nil; r.ranges = r.ranges[1:] {
		bad := r.ranges[0]
		id, ok := r.GroupOf(bad.Partition)
		g, last := r.host.Group(id), r.failed[bad]
		hopeless := last.local && last.localStart == r.store.LocalStart(bad.Partition)
		if !ok || g == nil || r.host.clock.Mono() < last.retryAt || hopeless && len(r.sources(g)) == 0 ||
			slices.ContainsFunc(r.waiting, func(j *repairJob) bool { return j.bad.Partition == bad.Partition }) {
			continue
		}
		if into := r.store.NewRepair(bad); into != nil {
			j := &repairJob{g: g, bad: bad, into: into, left: Range{Partition: bad.Partition}}
			j.left.From, j.left.Next = into.Range()
			r.job = j
			r.host.work.add(func() { r.copyLocal(j) })
		}
	}
}

// sources returns the members that may be asked for records.
func (r *repairer) sources(g *Group) []record.NodeID {
	if r.host.AwaitsUpgrade() {
		return nil
	}
	voters, learners := g.Members()
	return slices.DeleteFunc(append(voters, learners...), func(n record.NodeID) bool { return n == r.host.node })
}

// copyLocal copies the next records from this node's store, or switches to another member if
// they are damaged.
func (r *repairer) copyLocal(j *repairJob) {
	if r.job != j {
		return
	}
	if r.skipEvicted(j) {
		return
	}
	m := &SnapshotMessage{From: j.left.From, Range: j.left}
	switch damaged, err := j.g.readData(m); {
	case err == nil:
		r.add(j, m)
	case !errors.Is(err, store.ErrDamaged):
		r.giveUp(j, err)
	case len(r.sources(j.g)) == 0:
		r.giveUp(j, errNoSource)
	case r.store.CompactionEpoch(j.bad.Partition) == 0 || fault.On(fault.MixCompacted):
		r.ask(j)
	case damaged.Size > 0 && damaged.Base >= j.left.From && damaged.Last < j.left.Next:
		j.twin = &damaged
		r.ask(j)
	default:
		j.widen()
		r.ask(j)
	}
}

// skipEvicted moves a job past the records that this node has evicted, which the other members
// may lack too. It reports whether that has finished the job.
func (r *repairer) skipEvicted(j *repairJob) (finished bool) {
	local := r.store.LocalStart(j.left.Partition)
	if local <= j.left.From {
		return false
	}
	if j.twin != nil && j.twin.Base < local {
		j.twin = nil
	}
	j.left.From = local
	if local < j.left.Next {
		return false
	}
	r.finish(j)
	return true
}

// wanted returns the range to ask another member for.
func (j *repairJob) wanted() Range {
	if j.twin != nil {
		return Range{Partition: j.left.Partition, From: j.twin.Base, Next: j.twin.Last + 1}
	}
	return j.left
}

var (
	errNoSource = errors.New("there is no other member to ask")
	errNoCopy   = errors.New("no other member has sent a good copy")
	errBehind   = errors.New("this member is behind the one that sent the copy")
)

// widen restarts the job with a range that covers every record that compaction may have
// touched.
func (j *repairJob) widen() {
	j.into.Widen()
	j.left.From, j.left.Next = j.into.Range()
	j.whole, j.epoch, j.twin = true, 0, nil
}

// ask requests the next records from the current source. If the node's rate limit is used up, a
// later tick sends the request.
func (r *repairer) ask(j *repairJob) {
	sources := r.sources(j.g)
	if j.twin != nil && j.refusals >= len(sources) { // the others have compacted that batch
		j.widen()
		j.refusals = 0
	}
	if r.skipEvicted(j) {
		return
	}
	if j.refusals >= repairRounds*len(sources) {
		r.giveUp(j, errNoCopy)
		return
	}
	j.fetching, j.asked, j.ticks = true, r.host.moves.ready(r.host.clock.Mono()), 0
	if j.asked {
		m := &SnapshotMessage{Kind: WantRepair, From: j.wanted().From, Range: j.wanted()}
		r.host.send(sources[j.turn%len(sources)], Message{Group: j.g.id, Snapshot: m})
	}
}

// refused switches to the next source, which the next tick asks.
func (r *repairer) refused(j *repairJob) {
	j.turn, j.refusals, j.asked = j.turn+1, j.refusals+1, false
	if j.whole {
		j.widen()
	}
}

// take handles a SendRepair.
func (r *repairer) take(g *Group, from record.NodeID, m *SnapshotMessage) {
	j, sources := r.job, r.sources(g)
	if j == nil || j.g != g || !j.fetching || m.Range.Partition != j.left.Partition || m.From != j.wanted().From || len(sources) == 0 {
		return // late or duplicate
	}
	current := from == sources[j.turn%len(sources)]
	good := !m.Last && m.check(j.wanted()) == nil && (j.twin == nil || j.twin.Matches(m.Body))
	epoch := uint64(m.Least)
	switch {
	case !current && (j.whole || !good):
	case !good, j.epoch != 0 && j.epoch != epoch:
		r.refused(j)
	case epoch != 0 && !j.whole && j.twin == nil && !fault.On(fault.MixCompacted):
		j.widen()
		r.ask(j)
	default:
		r.host.moves.spent(len(m.Body))
		r.store.Stats().RepairFetched.Add(uint64(len(m.Body)))
		j.fetching, j.asked, j.twin, j.need = false, false, nil, max(j.need, m.At)
		if j.whole {
			j.epoch = epoch
		} else {
			j.refusals = 0 // not reset for a widened range, which could start over forever
		}
		r.add(j, m)
	}
}

// add writes records, and goes on with the job.
func (r *repairer) add(j *repairJob, m *SnapshotMessage) {
	var err error
	for i := 0; i < len(m.Runs) && err == nil; i++ {
		if !fault.On(fault.RepairDropsRun) || i > 0 {
			err = j.into.Add(m.Runs[i], m.Body)
		}
	}
	j.left.From = m.Range.Next
	switch {
	case err != nil:
		r.giveUp(j, err)
	case j.left.From >= j.left.Next:
		r.finish(j)
	case j.whole:
		r.ask(j)
	default:
		r.host.work.add(func() { r.copyLocal(j) })
	}
}

// finish puts a complete job on the list of jobs that wait for a checkpoint, and starts the
// next job.
func (r *repairer) finish(j *repairJob) {
	if err := j.into.Finish(); err != nil {
		r.giveUp(j, err)
		return
	}
	r.job, r.waiting, j.ticks = nil, append(r.waiting, j), 0
	// The local store is a source too, so the checkpoint must also cover this node's applied
	// index. Read that index on the loop, where it includes every entry that has changed the
	// store.
	j.g.Post(func() {
		applied := j.g.Applied()
		r.host.work.add(func() { j.need, j.known = max(j.need, applied), true })
	})
	r.begin()
}

// commit lets a complete job take effect if the checkpoint allows it, and reports whether
// the job has ended.
func (r *repairer) commit(j *repairJob) (ended bool) {
	if durable, _, _, _ := r.store.Applied(j.g.id); j.known && durable >= j.need && !j.into.NeedsCheckpoint() {
		if err := j.into.Commit(); err != nil {
			r.giveUp(j, err)
		}
		return true
	}
	j.ticks++
	if j.ticks < repairWaitTicks {
		return false
	}
	r.giveUp(j, errBehind)
	return true
}

// giveUp ends a job. Its range is tried again after a pause that doubles each time.
func (r *repairer) giveUp(j *repairJob, err error) {
	j.into.Abort()
	if r.job == j {
		r.job = nil
	}
	last := r.failed[j.bad]
	if last.pause == 0 && !errors.Is(err, store.ErrConflict) {
		r.host.logger.Warn("damaged records cannot be repaired at present: keep the data of all nodes, start those that are down, and see 'polylog manual operate/damage'",
			"shard", uint32(j.g.id), "of", r.Describe(j.bad.Partition), "first", int64(j.bad.First), "last", int64(j.bad.Last), "reason", err)
	}
	pause := min(max(2*last.pause, minRepairPause), maxRepairPause)
	r.failed[j.bad] = repairFailure{
		retryAt: r.host.clock.Mono() + pause, pause: pause,
		local: errors.Is(err, errNoSource), localStart: r.store.LocalStart(j.bad.Partition),
	}
}

// close aborts all jobs.
func (r *repairer) close() {
	if r.job != nil {
		r.job.into.Abort()
	}
	for _, j := range r.waiting {
		j.into.Abort()
	}
	r.job, r.waiting = nil, nil
}

// serve answers a WantRepair from the local store.
func (r *repairer) serve(g *Group, to record.NodeID, m *SnapshotMessage) {
	p := m.Range.Partition
	answer := &SnapshotMessage{Kind: SendRepair, From: m.From, Range: m.Range}
	epoch := r.store.CompactionEpoch(p)
	// Records that this member has not received yet, or has evicted, must not be reported as
	// deleted. The asking member evicts damaged records itself once it knows that they are tiered.
	_, next, err := r.store.Bounds(p)
	if err == nil && next >= m.Range.Next {
		_, err = g.readData(answer)
	}
	if err != nil || next < m.Range.Next || answer.Least != 0 || r.store.CompactionEpoch(p) != epoch {
		answer = &SnapshotMessage{Kind: SendRepair, From: m.From, Range: m.Range, Last: true}
	}
	g.Post(func() {
		if !g.stopped {
			answer.At, answer.Least = g.Applied(), record.Index(epoch)
			r.host.send(to, Message{Group: g.id, Snapshot: answer})
		}
	})
}
