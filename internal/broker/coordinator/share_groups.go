package coordinator

import "github.com/polylog-mq/polylog/internal/state/group"

// ShareGroupActive reports to done whether a share group has members, according to this node's
// replica of the group's shard. It also works on a follower.
func (h Hooks) ShareGroupActive(id string, done func(bool)) {
	home := h.c.node.Home(id)
	h.c.node.Shard(home).Post(func() {
		s, _ := h.c.groups[home].state.Summary(id)
		done(s.Type == group.Share && s.Phase != group.Empty)
	})
}

// CheckShareGroupEmpty answers with nil if a share group has no members. It works on any node.
// Errors: group.ErrUnknownGroup (also for a group of another type), group.ErrNotEmpty,
// ErrNotLeader, ErrClosed.
func (co *Coordinator) CheckShareGroupEmpty(id string, done func(error)) {
	home := co.node.Home(id)
	co.node.Shard(home).ConfirmLead(func(err error) {
		if err != nil {
			done(co.node.Explain(err))
			return
		}
		switch s, _ := co.groups[home].state.Summary(id); {
		case s.Type != group.Share:
			err = group.ErrUnknownGroup
		case s.Phase != group.Empty:
			err = group.ErrNotEmpty
		}
		done(err)
	})
}
