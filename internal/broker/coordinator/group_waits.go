package coordinator

import (
	"slices"
	"time"

	"github.com/polylog-mq/polylog/internal/broker/shard"
	"github.com/polylog-mq/polylog/internal/replica"
	"github.com/polylog-mq/polylog/internal/state/group"
)

// GroupWait is a JoinGroup or a SyncGroup that may have to wait for other
// members.
type GroupWait struct{ w groupWait }

// Cancel reports that the requester's connection is closed. The member stays in the group,
// unless it never received its id: then it is removed at once, so that it does not hold up the
// others. done may still be called.
func (w *GroupWait) Cancel() { w.w.cancel() }

// groupWait is a request that waits, in groups.joins or groups.syncs.
type groupWait struct {
	g    *groups
	key  memberKey
	done func(group.Reply)
	// Only the shard's loop uses the remaining fields.
	since     time.Duration // when it was parked
	in        map[memberKey]*groupWait
	cancelled bool
}

// park stores a join or sync that this node proposed and that must wait for other members. An
// earlier waiting request of the same member is superseded and answered.
func (g *groups) park(in map[memberKey]*groupWait, key memberKey, local *shard.Command, r group.Reply) {
	w := local.Result.(*groupWait)
	local.Result = r
	if _, ok := g.state.Session(key.group, key.member); ok {
		g.sessions.touch(key)
	}
	if !r.Waiting {
		return
	}
	if old := in[key]; old != nil {
		delete(in, key)
		old.done(errorReply(group.ErrRebalanceInProgress))
	}
	w.since, w.in = g.all.node.Clock.Mono(), in
	in[key] = w
	switch {
	case w.cancelled:
		g.disconnected(w)
	case g.s.Closed():
		delete(in, key)
		w.done(errorReply(replica.ErrStopped))
	}
}

// wake answers a member's parked request. There may be none: its connection was closed, or it
// was parked on an earlier leader.
func (g *groups) wake(in map[memberKey]*groupWait, key memberKey, r group.Reply) {
	if _, ok := g.state.Session(key.group, key.member); ok {
		g.sessions.touch(key)
	}
	if w := in[key]; w != nil {
		delete(in, key)
		w.done(r)
	}
}

// failWaiters fails all waiting joins and syncs.
func (g *groups) failWaiters(err error) {
	for _, in := range []map[memberKey]*groupWait{g.joins, g.syncs} {
		for _, key := range sortedMembers(in) {
			w := in[key]
			delete(in, key)
			w.done(errorReply(err))
		}
	}
}

func sortedMembers(in map[memberKey]*groupWait) []memberKey {
	keys := make([]memberKey, 0, len(in))
	for k := range in {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, memberKey.compare)
	return keys
}

func errorReply(err error) group.Reply {
	return group.Reply{Err: err, Join: group.JoinReply{Err: err, Generation: -1}, Sync: group.SyncReply{Err: err}}
}

func (w *groupWait) cancel() {
	if w.g == nil {
		return // it was refused at once
	}
	w.g.s.Post(func() {
		w.cancelled = true
		if w.in != nil && w.in[w.key] == w {
			w.g.disconnected(w)
		}
	})
}

// disconnected removes a request whose connection has closed.
func (g *groups) disconnected(w *groupWait) {
	delete(w.in, w.key)
	known, ok := g.state.Session(w.key.group, w.key.member)
	switch {
	case !ok:
	case known.New:
		g.proposeOwn(&group.Expire{Group: w.key.group, Member: w.key.member, Seen: known.Seen})
	default:
		g.sessions.touch(w.key)
	}
}
