package replica

import (
	"errors"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
)

// ErrRolledBack means that a member's log lacks entries that it has acknowledged: its data
// folder is an old copy.
var ErrRolledBack = errors.New("this folder is older than what the node has told the others")

// Position is how far a member's durable state goes: its term and its last entry.
type Position struct {
	// Revision is that of the member's id or, for a dropped replica, of the placement that removed it.
	// A later revision ends the promises of the node's earlier replicas.
	Revision uint32
	Term     record.Term
	Index    record.Index
}

func (p Position) before(o Position) bool {
	if p.Revision != o.Revision && !fault.On(fault.PromiseAfterDrop) {
		return p.Revision < o.Revision
	}
	return p.Term < o.Term || p.Term == o.Term && p.Index < o.Index
}

// Recovered returns each open group's position at the time it was opened, and the revisions of the
// dropped ones.
func (h *Host) Recovered() map[record.ShardID]Position {
	all := map[record.ShardID]Position{}
	if h.repairs != nil {
		for _, id := range h.repairs.store.Groups() {
			if r, err := h.stored(id); err == nil && r.dropped {
				all[id] = Position{Revision: r.revision}
			}
		}
	}
	h.groupsMu.RLock()
	defer h.groupsMu.RUnlock()
	for id, g := range h.groupsMu.byID {
		all[id] = g.recovered
	}
	return all
}

// Promises records the positions that another node has acknowledged as durable, so that the
// node can be refused if it restarts with an older state: such a node could vote twice, or
// elect a leader that lacks committed entries. The zero value is ready to use, and safe for
// concurrent use.
type Promises struct {
	mu   sync.Mutex
	made map[record.ShardID]Position
}

// Note records the position that a message from the node acknowledges.
func (p *Promises) Note(m *Message) {
	kind := m.Raft.GetType()
	if kind != raftpb.MsgAppResp && kind != raftpb.MsgVoteResp || m.Raft.GetReject() {
		return // other messages do not wait for the disk
	}
	at := Position{MemberID(m.Raft.GetFrom()).Revision(), record.Term(m.Raft.GetTerm()), record.Index(m.Raft.GetIndex())}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.made == nil {
		p.made = map[record.ShardID]Position{}
	}
	if p.made[m.Group].before(at) {
		p.made[m.Group] = at
	}
}

// Kept reports whether the positions that a restarted node has recovered cover everything it
// acknowledged before. A shorter log is valid only in a later term.
func (p *Promises) Kept(recovered map[record.ShardID]Position) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, at := range p.made {
		if recovered[id].before(at) {
			return fault.On(fault.TrustOldFolder)
		}
	}
	return true
}
