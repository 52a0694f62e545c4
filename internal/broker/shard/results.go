package shard

import (
	"math"
	"time"

	"github.com/polylog-mq/polylog/internal/lib/codec"
	"github.com/polylog-mq/polylog/internal/lib/fault"
	"github.com/polylog-mq/polylog/internal/record"
	"github.com/polylog-mq/polylog/internal/replica"
)

// A node without a replica cannot get the results of its commands by applying them. So every
// replica computes those results and keeps them in memory for a while. The leader sends them, and
// after a leader change its successor sends the ones that the node still lacks.

const (
	// A replica keeps each node's latest results, up to the window of a proposal queue. It forgets
	// all of them when the node has sent no command for resultLifetime.
	maxKeptResults = proposalQueueMaxCommands
	maxKeptBytes   = proposalQueueMaxBytes
	resultLifetime = time.Minute
)

// keptResults holds the encoded results of one node's latest commands. The shard's loop owns it.
type keptResults struct {
	incarnation uint64
	// list[i] is the result of the command with the sequence number first+i. bytes is their size.
	first uint64
	list  []keptResult
	bytes int
	// usedAt is the monotonic time of the latest result.
	usedAt time.Duration
}

type keptResult struct {
	index   record.Index // of the entry with the command
	encoded []byte
}

// add appends a result. The older ones are dropped if there is a gap, as after a snapshot.
func (k *keptResults) add(from *origin, r keptResult) {
	if from.incarnation != k.incarnation || from.seq != k.first+uint64(len(k.list)) {
		k.incarnation, k.first, k.list, k.bytes = from.incarnation, from.seq, nil, 0
	}
	k.list, k.bytes = append(k.list, r), k.bytes+len(r.encoded)
}

// trim drops the oldest results that exceed the limits, but never the newest one.
func (k *keptResults) trim() {
	for len(k.list) > maxKeptResults || len(k.list) > 1 && k.bytes > maxKeptBytes {
		k.bytes -= len(k.list[0].encoded)
		k.list[0] = keptResult{}
		k.list, k.first = k.list[1:], k.first+1
	}
}

// find returns the result of a command. k may be nil.
func (k *keptResults) find(incarnation, seq uint64) (keptResult, bool) {
	if k == nil || incarnation != k.incarnation || seq < k.first || seq-k.first >= uint64(len(k.list)) {
		return keptResult{}, false
	}
	return k.list[seq-k.first], true
}

// keepsResultsOf reports whether this replica computes the results of a node's commands.
func (m *Member) keepsResultsOf(node record.NodeID) bool {
	return m.id != record.MetadataShard && node != m.node.ID && m.MayBeRemote(node) && (!fault.On(fault.ResultOnLeaderOnly) || m.Leads())
}

// keepResults stores the results that an entry has for nodes without a replica. The leader also
// sends them.
func (s *Shard) keepResults(i record.Index) {
	results := s.locals.results
	for _, r := range results {
		k := s.keptResults[r.from.node]
		if k == nil {
			k = &keptResults{}
			s.keptResults[r.from.node] = k
			s.expireResults(r.from.node, resultLifetime)
		}
		k.add(&r.from, keptResult{i, s.encodeResult(r)})
		k.usedAt = s.node.Clock.Mono()
	}
	for _, r := range results {
		if v := s.remoteSenders[r.from.node]; v != nil {
			s.sendResults(v)
		}
		s.keptResults[r.from.node].trim()
	}
	clear(results)
	s.locals.results = results[:0]
}

// expireResults forgets a node's results after the given time, unless there are newer ones.
func (m *Member) expireResults(node record.NodeID, after time.Duration) {
	m.node.Clock.AfterFunc(after, func() {
		m.Post(func() {
			if left := m.keptResults[node].usedAt + resultLifetime - m.node.Clock.Mono(); left > 0 {
				m.expireResults(node, left)
			} else {
				delete(m.keptResults, node)
			}
		})
	})
}

// sendResults sends a node without a replica the results of its applied commands, as far as it
// lacks them. A result that this replica does not have is sent as empty.
func (m *Member) sendResults(v *remoteProposalQueue) {
	if v.resultsFrom == 0 || v.resultsDue || !m.Leads() {
		return
	}
	next := m.senders.Next(v.from, v.incarnation)
	if v.resultsFrom >= next {
		return
	}
	// v.resultsFrom may date from an earlier term of this node. The sender never has more than a
	// window of commands in the log without their results.
	v.resultsFrom = max(v.resultsFrom, next-min(next, proposalQueueMaxCommands))
	x := &peerMessage{typ: msgResults, incarnation: v.incarnation, number: v.resultsFrom}
	for seq := v.resultsFrom; seq < next; seq++ {
		r, ok := m.keptResults[v.from].find(v.incarnation, seq)
		if !ok {
			r.index = m.Seen()
		}
		x.body = codec.AppendBytes(codec.AppendUvarint(x.body, r.index), r.encoded)
	}
	if m.node.send(v.from, m.id, x) {
		v.resultsFrom = next
	} else if m.node.Connected(v.from) { // otherwise the node asks again when it reconnects
		v.resultsDue = true
		m.node.Clock.AfterFunc(ResendDelay, func() {
			m.Post(func() {
				v.resultsDue = false
				m.sendResults(v)
			})
		})
	}
}

// handleResults answers the pending commands from the given sequence number on. Results that this
// node already has are skipped.
func (s *Shard) handleResults(seq uint64, r *codec.Reader) {
	for ; r.Len() > 0; seq++ {
		index, encoded := record.Index(r.Uvarint(math.MaxUint64)), r.Bytes(math.MaxInt32)
		if r.Err() != nil {
			break
		}
		if len(encoded) == 0 && s.willApply(seq) {
			continue
		}
		s.NoteSeen(index)
		switch p := s.proposalQueue.popApplied(seq); {
		case p == nil || p.local == nil:
		case len(encoded) == 0:
			p.complete(replica.ErrUnknown)
		default:
			p.complete(s.decodeResult(p, encoded))
		}
	}
	s.proposalQueue.advance()
}

// willApply reports whether this node's own replica follows the log and has yet to apply one of the
// node's commands, so that it will compute the result itself.
func (s *Shard) willApply(seq uint64) bool {
	g := s.Group()
	return g != nil && !g.Dropped() && !g.Starved() && g.Status().Member && seq >= s.nextSenderSeq()
}
