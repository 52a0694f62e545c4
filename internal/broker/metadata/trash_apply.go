package metadata

import (
	"cmp"
	"fmt"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/route"
	"github.com/polylog-mq/polylog/internal/state/topic"
)

// This file applies the commands about the trash, and erases what has expired or takes needed space. All of it
// runs on the metadata group's loop.

// restoreResult is the result of a topic.RestoreTopic.
type restoreResult struct {
	Restored
	topic *topic.Topic
}

// checkTrashCommand returns the refusals of a command that depend on more than the catalog.
func (m *machine) checkTrashCommand(cmd topic.CatalogCommand) error {
	switch cmd := cmd.(type) {
	case *topic.RestoreTopic:
		if t := m.catalog.InTrash(cmd.UUID); t != nil && t.Lease != nil {
			return m.checkQueueLimit(t.Tenant, cmp.Or(cmd.Name, t.Name))
		}
	case *topic.EraseTopic:
		if t := m.catalog.InTrash(cmd.UUID); t != nil && cmd.Reason == topic.EraseExpired && (m.held || !m.expired(t, m.now)) {
			return fmt.Errorf("%w: %q has not expired", topic.ErrStale, t.Name)
		}
	}
	return nil
}

// expired reports whether a topic's time in the trash is over. Nothing expires while a restored backup is paused.
func (m *machine) expired(t *topic.Topic, now record.LogTime) bool {
	return t.Trash.Until <= now && !m.backup.Snapshot().Paused
}

// rebind restores the bindings of a topic in the trash that returns under a name. They belong to the old name.
func (m *machine) rebind(trashed *topic.Topic, name string, dryRun bool) route.Rebinding {
	if name == trashed.Name {
		return m.routes.RestoreBindings(trashed.Tenant, trashed.ID, trashed.Trash.Bindings, dryRun)
	}
	r := m.routes.RestoreBindings(trashed.Tenant, trashed.ID, trashed.Trash.Bindings, true)
	return route.Rebinding{Lost: r.Lost + r.Restored}
}

// afterRestore performs the side effects of a topic.RestoreTopic.
func (m *machine) afterRestore(result *topic.Result) restoreResult {
	t := result.Topic
	// First, so that an auto-delete exchange does not go with the replaced topic.
	r := restoreResult{Restored{Rebinding: m.rebind(result.LeftTrash, t.Name, false)}, t}
	if t.Lease != nil {
		m.queues[t.Tenant]++
	}
	m.meta.node.Topics.LeaveTrash(t.ID, t.TrashCount)
	if old := result.Replaced; old != nil {
		r.Replaced = old.ID
		m.afterCatalogCommand(&topic.TrashTopic{}, &topic.Result{Topic: old}, true)
		// The name has publishers. Until the shards are ready they are told to retry, where an invisible
		// queue would have its messages confirmed as unroutable.
		m.meta.publishTopic(t)
	}
	m.whenSettled(t, func(t *topic.Topic, err error) {
		if err == nil && !t.Deleted { // policies may have changed meanwhile
			m.reconcileTopic(t)
			m.reconcileQueue(t)
		}
	})
	return r
}

// afterErasure performs the side effects of a topic.EraseTopic.
func (m *machine) afterErasure(t *topic.Topic, reason topic.EraseReason) {
	m.meta.erased[reason].Add(1)
	log := m.meta.node.Log.Info
	if reason == topic.EraseForLimit || reason == topic.EraseForSpace {
		log = m.meta.node.Log.Warn
	}
	log("an object in the trash was erased", "name", t.Name, "vhost", route.TenantName(t.Tenant), "reason", reason.String())
	m.meta.node.Topics.LeaveTrash(t.ID, t.TrashCount)
	m.meta.forgetTopic(t)
}

// eraseNow erases a topic in the trash as part of another command.
func (m *machine) eraseNow(t *topic.Topic, reason topic.EraseReason) *topic.Topic {
	result, err := m.catalog.Apply(m.now, &topic.EraseTopic{TrashEntry: t.Entry(), Reason: reason})
	if err != nil {
		panic(fmt.Sprintf("erasing topic %d, which is in the trash: %v", t.ID, err))
	}
	m.afterErasure(result.Topic, reason)
	return result.Topic
}

// tickTrash is called after the commands of every entry.
func (m *machine) tickTrash(e *replica.Entry) {
	if e.Rewound > 0 {
		for _, t := range m.catalog.RewindTrash(e.Now) {
			m.meta.node.ShowInTrash(m.meta.viewOf(t))
		}
	}
	for t := m.catalog.TrashSurplus(); t != nil; t = m.catalog.TrashSurplus() {
		m.eraseNow(t, topic.EraseForLimit)
	}
	m.watchTrash()
}

// trashWatch is a node's periodic look at the trash.
type trashWatch struct {
	armed bool
	// erasing has the topics whose erasure this node has proposed in the last freeingTime.
	erasing map[topic.TrashEntry]erasure
}

// erasure says when a topic's erasure was proposed, on the monotonic clock, and how many bytes it frees here.
type erasure struct {
	at    time.Duration
	bytes int64
}

// watchTrash arranges the next look, unless the trash is empty.
func (m *machine) watchTrash() {
	w, node := &m.trashWatch, m.meta.node
	if w.armed || m.catalog.TrashLen() == 0 || m.meta.opts.Trash.Frozen || node.Closed() {
		return
	}
	w.armed = true
	node.Clock.AfterFunc(trashInterval, func() {
		m.Post(func() {
			w.armed = false
			m.lookAtTrash()
			m.watchTrash()
		})
	})
}

// lookAtTrash proposes the erasures that are due. The leader erases what has expired. Any node erases the oldest
// objects that take its disk space, until they make up for what it lacks.
func (m *machine) lookAtTrash() {
	w, node := &m.trashWatch, m.meta.node
	mono, now, wanted := node.Clock.Mono(), record.LogTime(node.Clock.Now().UnixMilli()), m.meta.opts.SpaceWanted()
	for entry, e := range w.erasing {
		if mono-e.at >= freeingTime {
			delete(w.erasing, entry)
		} else {
			wanted -= e.bytes
		}
	}
	expires := m.Leads() && m.Group().Hold() == replica.NoHold
	if !expires && wanted <= 0 {
		return
	}
	for _, t := range m.catalog.Trashed() {
		reason := topic.EraseForSpace
		if expires && m.expired(t, now) {
			reason = topic.EraseExpired
		} else if wanted <= 0 || fault.On(fault.TrashFillsDisk) {
			continue
		}
		_, proposed := w.erasing[t.Entry()]
		if bytes := m.localBytes(t); !proposed && (bytes > 0 || reason == topic.EraseExpired) {
			w.erasing[t.Entry()], wanted = erasure{mono, bytes}, wanted-bytes
			cmd := &topic.EraseTopic{TrashEntry: t.Entry(), Reason: reason}
			m.Proposer().ProposeOwn(shard.KindCatalog, cmd.AppendTo(nil), func(any, error) {}) // a later look tries again
		}
	}
}

// localBytes estimates how much of this node's disk a topic takes.
func (m *machine) localBytes(t *topic.Topic) (bytes int64) {
	for _, at := range t.Partitions {
		if r := m.meta.node.Shard(at.Shard).ReplicaOf(at.ID); r != nil {
			bytes += r.LocalBytes()
		}
	}
	return bytes
}
