package metadata

import (
	"slices"
	"sync/atomic"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/backup"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/tier"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// restoredProducerIDs is how many producer ids a restored cluster skips. The lost cluster may have
// assigned ids after the cut, and their producers may still run.
const restoredProducerIDs = 1 << 32

// publishedBackup is the state of the backup, readable from any goroutine.
type publishedBackup struct {
	state      atomicptr.Pointer[backup.Snapshot]
	lastChange atomic.Uint64
	changed    shard.Signal
	// setting is the tier setting at the last signal. It belongs to the group's loop.
	setting *tier.Setting
}

// Backup returns this node's snapshot of the backup's state. It takes no lock.
func (x *Metadata) Backup() *backup.Snapshot { return atomicptr.Load(&x.backup.state) }

// WatchBackup returns a channel that is closed by the next change of Backup or TierSetting.
func (x *Metadata) WatchBackup() <-chan struct{} { return x.backup.changed.Watch() }

// LastChange returns the index of the last entry with a command that is not about the backup, or
// 0 if this process has applied none.
func (x *Metadata) LastChange() record.Index { return record.Index(x.backup.lastChange.Load()) }

// ChangeBackup proposes a command; the tier setting must have a URL. Request and Resume may be
// proposed at any node, and all other commands only at the leader. done receives the index of the
// entry, and must not block. Errors: those of package backup and of shard.Proposer.
func (x *Metadata) ChangeBackup(cmd backup.Command, done func(record.Index, error)) {
	answer := func(result any, err error) {
		index, _ := result.(record.Index)
		done(index, err)
	}
	switch cmd.(type) {
	case *backup.Request, *backup.Resume:
		x.machine.Proposer().Propose(shard.NoClient, shard.KindBackup, cmd.AppendTo(nil), answer)
	default:
		x.machine.ProposeOwn(shard.KindBackup, cmd.AppendTo(nil), answer)
	}
}

// StartRestored turns the replayed metadata of a lost cluster into that of a new, paused node. It
// forgets the old nodes, deletes their exclusive queues, and skips producer ids. This node must
// lead the group. done runs on the group's loop.
func (x *Metadata) StartRestored(cmd *backup.Restore, done func(error)) {
	m := x.machine
	m.Post(func() {
		owners := m.owningNodes()
		answered := shard.Gather(len(owners)+3, done)
		propose := func(kind shard.Kind, body []byte) {
			m.ProposeOwn(kind, body, func(_ any, err error) { answered(err) })
		}
		propose(shard.KindMember, (&member.Dissolve{}).AppendTo(nil))
		propose(shard.KindBackup, cmd.AppendTo(nil))
		for _, node := range owners {
			propose(shard.KindRoute, (&route.StartNode{Node: node}).AppendTo(nil))
		}
		m.skipProducerIDs(answered)
	})
}

// SkipProducerIDs makes sure that no producer gets an id which lost entries may have assigned. Two
// producers with one id would have each other's batches dropped as duplicates. This node must lead
// the group. done runs on the group's loop.
func (x *Metadata) SkipProducerIDs(done func(error)) {
	x.machine.Post(func() { x.machine.skipProducerIDs(done) })
}

func (m *machine) skipProducerIDs(done func(error)) {
	const blocks = restoredProducerIDs / topic.MaxProducerIDBlock
	skip, answered := (&topic.AllocateProducerIDs{Count: topic.MaxProducerIDBlock}).AppendTo(nil), shard.Gather(blocks, done)
	for range blocks {
		m.ProposeOwn(shard.KindCatalog, skip, func(_ any, err error) { answered(err) })
	}
}

// owningNodes returns the nodes whose processes or sessions own queues, in order.
func (m *machine) owningNodes() (nodes []record.NodeID) {
	for owner := range m.owned {
		nodes = append(nodes, owner.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// applyBackup applies a command about the backup. New tiered objects follow the backup to a new
// timeline.
func (m *machine) applyBackup(now record.LogTime, payload []byte) error {
	cmd, err := backup.DecodeCommand(payload)
	if err != nil {
		return err
	}
	err = m.backup.Apply(now, m.index, cmd)
	if err == nil {
		switch cmd := cmd.(type) {
		case *backup.Begin:
			if from := m.tierLocation.Setting().Timeline; from != cmd.Timeline {
				err = m.tierLocation.Apply(now, &tier.SetTimeline{From: from, To: cmd.Timeline}, nil)
			}
		case *backup.Restore:
			m.tierLocation.Restore(cmd.URL, cmd.Timeline)
		}
	}
	if local := m.locals.Command(); local != nil {
		local.Result, local.Err = m.index, err
	}
	return nil
}

// publishBackup makes the state readable from any goroutine. The tier setting is published
// before it.
func (m *machine) publishBackup() {
	p, s, setting := &m.meta.backup, m.backup.Snapshot(), m.tierLocation.Setting()
	if atomicptr.Load(&p.state) != s || p.setting != setting {
		atomicptr.Store(&p.state, s)
		p.setting = setting
		p.changed.Notify()
	}
}
