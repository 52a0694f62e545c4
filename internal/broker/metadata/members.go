package metadata

import (
	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/lib/atomicptr"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/state/member"
	"github.com/polylog-mq/polylog/internal/state/route"
)

// members is a published snapshot of the cluster's nodes.
type members struct {
	*member.Snapshot
	changed chan struct{} // closed when the snapshot is replaced
}

// Members returns the nodes of the cluster and where shards are kept. It takes no lock.
func (x *Metadata) Members() *member.Snapshot { return atomicptr.Load(&x.members).Snapshot }

// WatchMembers is Members with a channel that is closed once something has changed.
func (x *Metadata) WatchMembers() (*member.Snapshot, <-chan struct{}) {
	m := atomicptr.Load(&x.members)
	return m.Snapshot, m.changed
}

// publishMembers makes the current members readable from any goroutine. Once the broker is
// open, only the metadata group's loop calls it.
func (x *Metadata) publishMembers(s *member.Snapshot) {
	old := atomicptr.Load(&x.members)
	if old != nil && old.Snapshot == s {
		return
	}
	x.node.PublishLevel(s)
	atomicptr.Store(&x.members, &members{s, make(chan struct{})})
	if old != nil {
		close(old.changed)
	}
}

// ChangeMembers proposes a membership command. Errors: ErrNotLeader and those of
// package member.
func (x *Metadata) ChangeMembers(cmd member.Command, done func(member.Result, error)) {
	x.machine.ProposeOwn(shard.KindMember, cmd.AppendTo(nil), func(result any, err error) {
		r, _ := result.(member.Result)
		done(r, err)
	})
}

// applyMember applies a membership command.
func (m *machine) applyMember(now record.LogTime, payload []byte) error {
	cmd, err := member.DecodeCommand(payload)
	if err != nil {
		return err
	}
	local := m.locals.Command()
	before := m.members.Snapshot()
	result, err := m.changeMembers(now, cmd)
	if recovery, ok := cmd.(*member.Recover); ok && err == nil {
		m.backup.Recovered(recovery.Shard)
	}
	after := m.members.Snapshot()
	if !before.Has(member.DeadLetterStrategy) && after.Has(member.DeadLetterStrategy) {
		m.startPolicyPass(nil)
	}
	if !before.Has(member.Trash) && after.Has(member.Trash) {
		m.catalog.TrashBecameAvailable()
	}
	for _, n := range before.Nodes() {
		if now := after.Node(n.ID); !before.Has(member.MovableReplicas) || now == nil || !now.Retired {
			continue
		}
		// A retired node never starts again, so its exclusive queues are deleted now.
		end := &route.StartNode{Node: n.ID}
		if _, err := m.routes.Apply(end, m); err == nil {
			m.cascadeRoute(now, end)
		}
	}
	if local != nil {
		local.Result, local.Err = result, err
	}
	return nil
}
